package gateway_test

import (
	"context"
	"log/slog"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/gateway"
	"chancery.example/chancery.git/gateway/internal/fake"
	commonv1 "chancery.example/chancery.git/proto/common/v1"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/rpc/transport"
	"chancery.example/chancery.git/services/testkit/wait"
)

// cutOff is a cluster in which no coordinator answers. The gateway finds itself isolated once it has called one.
type cutOff struct{ isolated atomic.Bool }

func (*cutOff) Reaches(metadata.Member) bool { return true }
func (*cutOff) Replaced() bool               { return false }
func (c *cutOff) Isolated() bool             { return c.isolated.Load() }

func (c *cutOff) Handle(ctx context.Context, _ metadata.ShardKind, _ int32, _ *commonv1.Envelope) (*commonv1.EnvelopeReply, error) {
	c.isolated.Store(true)
	<-ctx.Done()
	return nil, errcode.CoordinatorNotAvailable.Wrap(ctx.Err())
}

func (*cutOff) HandleAll(context.Context, metadata.ShardKind, *commonv1.Envelope) ([]*commonv1.EnvelopeReply, error) {
	return nil, nil
}

// After a reset, franz-go asks the same address again and waits twice as long. Only an error makes it look for its coordinator.
func TestAWithdrawnGatewayAnswersWhatWaitsForACoordinator(t *testing.T) {
	t.Parallel()
	for _, when := range []string{"before", "after"} {
		t.Run("sent "+when, func(t *testing.T) {
			t.Parallel()
			c := fake.NewCluster(1)
			cut := &cutOff{}
			c.AddTopic("__transaction_state", 1)
			c.AddGateway(2, "", metarecord.Endpoint{Name: "PLAINTEXT", Host: "gw2", Port: 9092})
			g, err := gateway.New(gateway.Config{NodeID: 1, Properties: map[string]string{"listeners": "PLAINTEXT://127.0.0.1:0"}}, gateway.Deps{
				Image: c.Image, Await: c.Await, Storage: c.Storage, Controller: c, Coordinator: cut, Peers: cut,
				Buffers: transport.NewDebugBuffers(), Logger: slog.New(slog.DiscardHandler),
			})
			if err != nil {
				t.Fatal(err)
			}
			if err := g.Start(t.Context()); err != nil {
				t.Fatal(err)
			}
			defer g.Stop(context.Background())
			defer g.StartWatching(t.Context())()
			if when == "after" {
				cut.isolated.Store(true)
				wait.For(t, "the gateway to withdraw", func() bool { return g.Ready() != nil })
			}
			end := kmsg.NewPtrEndTxnRequest()
			end.Version = 3
			end.TransactionalID = "t"
			k := dial(t, g)
			wantCode(t, "EndTxn", ask[*kmsg.EndTxnResponse](k, end).ErrorCode, errcode.CoordinatorNotAvailable)
			k.closed()
		})
	}
}
