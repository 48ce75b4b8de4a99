package storagerpc

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	storagev1 "chancery.example/chancery.git/proto/storage/v1"
)

// deafStream takes frames, and passes them to nobody.
type deafStream struct{ storagev1.Storage_FetchClient }

func (deafStream) SendMsg(any) error { return nil }

func TestACancelledFetchWaitsWhileItsAnswerKeepsComing(t *testing.T) {
	for ends, want := range map[bool]error{true: nil, false: context.Canceled} {
		synctest.Test(t, func(t *testing.T) {
			s := &fetchStream{lane: &fetchLane{cancelGrace: cancelGrace}, grpc: deafStream{}, unanswered: map[uint64]*fetchCall{}}
			req := fetchOf(1, 8*chunkBytes)
			id, call := s.register(req)
			ctx, cancel := withoutTime()
			defer cancel()
			waited := make(chan error, 1)
			go func() { waited <- s.wait(ctx, id, call, req) }()
			for frame := range 8 {
				time.Sleep(cancelGrace * 2 / 3)
				s.take(&fetchResultFrame{id: id, last: ends && frame == 7})
			}
			if err := <-waited; !errors.Is(err, want) {
				t.Errorf("with a last frame %v: got %v, want %v", ends, err, want)
			}
		})
	}
}
