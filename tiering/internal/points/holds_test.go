package points

import (
	"context"
	"log/slog"
	"testing"

	storagev1 "chancery.example/chancery.git/proto/storage/v1"
	"chancery.example/chancery.git/services/cluster/storage"
)

// holdingNode begins each hold, whatever its caller gets to hear.
type holdingNode struct {
	storage.Node
	answer error
}

func (n holdingNode) HoldLogs(context.Context, *storagev1.HoldLogsRequest) (*storagev1.HoldLogsResponse, error) {
	return &storagev1.HoldLogsResponse{}, n.answer
}

func (holdingNode) DescribeTier(_ context.Context, req *storagev1.DescribeTierRequest) (*storagev1.DescribeTierResponse, error) {
	return &storagev1.DescribeTierResponse{Partitions: []*storagev1.TierDescription{{Held: req.GetHoldId() != 0}}}, nil
}

func TestAHoldThatMayHaveBegunLateDoesNotCount(t *testing.T) {
	for answer, want := range map[error]bool{nil: true, context.DeadlineExceeded: false} {
		e := &Env{
			Metadata: newPacking(t, 1, 1, 1).node,
			Nodes:    func(int32) (storage.Node, error) { return holdingNode{answer: answer}, nil },
			Logger:   slog.New(slog.DiscardHandler),
		}
		image := e.Metadata.Image()
		hold, release := e.holdLogs(t.Context(), image, 7)
		got := e.describeHeld(t.Context(), image, partitionsOf(image, recordsStage), hold)[0]
		release()
		if got.err != nil || got.GetHeld() != want {
			t.Errorf("after the answer %v: got held %t and error %v, want held %t", answer, got.GetHeld(), got.err, want)
		}
	}
}
