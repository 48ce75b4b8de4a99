package gateway_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sys/unix"

	"chancery.example/chancery.git/gateway"
	"chancery.example/chancery.git/gateway/internal/fake"
	commonv1 "chancery.example/chancery.git/proto/common/v1"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/rpc/transport"
	"chancery.example/chancery.git/services/testkit/wait"
)

// slowCoordinator keeps the first request until it is released, and answers commits.
type slowCoordinator struct {
	calls   atomic.Int32
	began   chan struct{}
	release chan struct{}
}

func (c *slowCoordinator) Handle(_ context.Context, _ metadata.ShardKind, _ int32, e *commonv1.Envelope) (*commonv1.EnvelopeReply, error) {
	if c.calls.Add(1) == 1 {
		close(c.began)
		<-c.release
	}
	resp := kmsg.NewPtrOffsetCommitResponse()
	resp.SetVersion(int16(e.GetApiVersion()))
	return &commonv1.EnvelopeReply{Body: resp.AppendTo(nil)}, nil
}

func (c *slowCoordinator) HandleAll(context.Context, metadata.ShardKind, *commonv1.Envelope) ([]*commonv1.EnvelopeReply, error) {
	return nil, nil
}

// TestCommitsLapseWithTheirClient: a commit that was kept waiting until its client gave up is not executed, since the client has
// gone on elsewhere; one that was sent right before the client closed is.
func TestCommitsLapseWithTheirClient(t *testing.T) {
	for name, test := range map[string]struct {
		held time.Duration
		want int32
	}{
		"kept waiting":        {1100 * time.Millisecond, 1},
		"sent before closing": {0, 2},
	} {
		t.Run(name, func(t *testing.T) {
			c := fake.NewCluster(1)
			c.AddTopic("__consumer_offsets", 1)
			slow := &slowCoordinator{began: make(chan struct{}), release: make(chan struct{})}
			now := newClock()
			g, err := gateway.New(gateway.Config{NodeID: 1, Properties: map[string]string{"listeners": "PLAINTEXT://127.0.0.1:0"}, Version: "test"}, gateway.Deps{
				Image: func() metadata.Reader { return c.Image() }, Await: c.Await, Storage: c.Storage, Controller: c, Coordinator: slow,
				Buffers: transport.NewDebugBuffers(), Logger: slog.New(slog.NewTextHandler(io.Discard, nil)),
				Now: now.now,
			})
			if err != nil {
				t.Fatal(err)
			}
			if err := g.Start(t.Context()); err != nil {
				t.Fatal(err)
			}
			k := dial(t, g)
			commit := func(version int16) *kmsg.OffsetCommitRequest {
				req := kmsg.NewPtrOffsetCommitRequest()
				req.Version = version
				req.Group = "g"
				return req
			}
			// Those of one version would be executed together.
			k.send(commit(7), commit(6))
			<-slow.began
			hangUp(t, k.nc.(*net.TCPConn))
			now.advance(test.held)
			close(slow.release)
			// Stopping waits for the connection to end.
			if err := g.Stop(t.Context()); err != nil {
				t.Fatal(err)
			}
			if got := slow.calls.Load(); got != test.want {
				t.Errorf("%d commits carried out, want %d", got, test.want)
			}
		})
	}
}

// TestProducesLapseWithTheirClient holds a first append, and with it a second request.
func TestProducesLapseWithTheirClient(t *testing.T) {
	t.Parallel()
	for name, properties := range map[string]map[string]string{
		"memory": {"queued.max.request.bytes": "150"},
		"order":  nil,
	} {
		for _, x := range []struct {
			acks int16
			held time.Duration
			want int64
		}{{1, time.Second, 1}, {0, time.Minute, 2}} {
			t.Run(fmt.Sprintf("%s/acks=%d/%v", name, x.acks, x.held), func(t *testing.T) {
				c := fake.NewCluster(1)
				at := newClock()
				id := c.AddTopic("a", 1)
				held := make(chan func(), 1)
				appends := new(atomic.Int32)
				c.Node(1).Hold = func(finish func()) {
					if appends.Add(1) == 1 {
						held <- finish
					} else {
						finish()
					}
				}
				g := serveAt(t, at.now, c, properties)
				k := dial(t, g)
				req := produce(9, "a", 0, batchOf(t, 1, 10, -1))
				req.Acks = x.acks
				k.send(req)
				finish := sync.OnceFunc(<-held)
				defer finish()
				want := x.want
				if name == "memory" {
					k.send(req)
					awaitMetric(t, g, "chancery_gateway_connections_waiting_for_memory", 1)
				} else {
					const maxInFlight = 256
					k.send(slices.Repeat([]kmsg.Request{req}, maxInFlight-1)...)
					want += maxInFlight - 1
					awaitMetric(t, g, "chancery_gateway_requests_in_flight", maxInFlight)
					k.send(req)
					awaitMetric(t, g, "chancery_gateway_request_memory_bytes", 2*transport.MinBufferBytes)
				}
				hangUp(t, k.nc.(*net.TCPConn))
				at.advance(x.held)
				finish()
				awaitMetric(t, g, "chancery_gateway_connections", 0)
				if got := c.Node(1).End(id, 0); got != want {
					t.Errorf("got %d records, want %d", got, want)
				}
			})
		}
	}
}

func TestAProduceIsNotRetriedForAClientThatHasGone(t *testing.T) {
	t.Parallel()
	c := fake.NewCluster(1, 2)
	id := c.AddTopic("a", 1)
	var refused atomic.Int32
	c.Node(1).Refuse = func(*storage.AppendRequest, *storage.PartitionAppend) storage.PartitionAppendResult {
		refused.Add(1)
		return storage.PartitionAppendResult{Error: errcode.NotLeaderOrFollower}
	}
	g := serveAt(t, newClock().now, c, nil)
	k := dial(t, g)
	k.send(produce(9, "a", 0, batchOf(t, 1, 10, -1)))
	wait.For(t, "a retry", func() bool { return refused.Load() > 1 })
	hangUp(t, k.nc.(*net.TCPConn))
	c.Lead("a", 0, 2)
	awaitMetric(t, g, "chancery_gateway_connections", 0)
	if got := c.Node(2).End(id, 0); got != 0 {
		t.Errorf("got %d records, want 0", got)
	}
}

// hangUp closes a connection, and returns when the other side's kernel knows.
func hangUp(t *testing.T, nc *net.TCPConn) {
	t.Helper()
	if err := nc.CloseWrite(); err != nil {
		t.Fatal(err)
	}
	raw, err := nc.SyscallConn()
	if err != nil {
		t.Fatal(err)
	}
	for acknowledged := false; !acknowledged; {
		outer := raw.Control(func(fd uintptr) {
			var info *unix.TCPInfo
			info, err = unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO)
			acknowledged = err == nil && info.State != finWait1
		})
		if err := errors.Join(outer, err); err != nil {
			t.Fatal(err)
		}
	}
	_ = nc.Close()
}

// finWait1 is the state of a TCP connection whose end the other side has not acknowledged, as the kernel numbers it.
const finWait1 = 4

// A client that has given up sends its batch again, unless it wants no acknowledgements.
func TestRelayedRequestsLapseWithTheirClient(t *testing.T) {
	r := startRelayed(t, nil)
	id := r.topic("t", "true", 2)
	c := dial(t, r.g)
	r.send(c, "t")
	first := <-r.uploads
	unacknowledged := produce(9, "t", 0, batchOf(t, 5, 100, -1))
	unacknowledged.Acks = 0
	c.send(unacknowledged)
	(<-r.uploads).outcome <- "stored"
	c.nc.Close()
	first.outcome <- "stored"
	wait.For(t, "the batch with acks=0", func() bool { return r.Node(2).End(id, 0) >= 5 })
	r.wantForms("reference")
}
