package gateway_test

import (
	"bytes"
	"context"
	"crypto/tls"
	"io"
	"log/slog"
	"net"
	"slices"
	"strconv"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/gateway"
	"chancery.example/chancery.git/gateway/internal/fake"
	commonv1 "chancery.example/chancery.git/proto/common/v1"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/rpc/transport"
	"chancery.example/chancery.git/services/testkit/pki"
)

// commitCoordinator answers commits with their topics, and keeps the first call until it is released.
type commitCoordinator struct {
	began, release chan struct{}

	mu sync.Mutex
	// calls are the groups of each call's commits.
	calls [][]string
}

func (c *commitCoordinator) Handle(_ context.Context, _ metadata.ShardKind, _ int32, e *commonv1.Envelope) (*commonv1.EnvelopeReply, error) {
	var groups []string
	answer := func(body []byte) []byte {
		q := kmsg.NewPtrOffsetCommitRequest()
		q.SetVersion(int16(e.GetApiVersion()))
		if err := q.ReadFrom(body); err != nil {
			panic(err)
		}
		groups = append(groups, q.Group)
		resp := kmsg.NewPtrOffsetCommitResponse()
		resp.SetVersion(q.Version)
		resp.Topics = []kmsg.OffsetCommitResponseTopic{{Topic: q.Topics[0].Topic}}
		return resp.AppendTo(nil)
	}
	reply := &commonv1.EnvelopeReply{Body: answer(e.GetBody())}
	for _, body := range e.GetMore() {
		reply.More = append(reply.More, answer(body))
	}
	c.mu.Lock()
	c.calls = append(c.calls, groups)
	first := len(c.calls) == 1
	c.mu.Unlock()
	if first {
		close(c.began)
		<-c.release
	}
	return reply, nil
}

func (c *commitCoordinator) HandleAll(context.Context, metadata.ShardKind, *commonv1.Envelope) ([]*commonv1.EnvelopeReply, error) {
	return nil, nil
}

func (c *commitCoordinator) expectCalls(t *testing.T, want [][]string) {
	t.Helper()
	c.mu.Lock()
	defer c.mu.Unlock()
	if !slices.EqualFunc(c.calls, want, slices.Equal[[]string]) {
		t.Errorf("calls with %v, want %v", c.calls, want)
	}
}

func numberedCommit(n int, version int16) *kmsg.OffsetCommitRequest {
	req := kmsg.NewPtrOffsetCommitRequest()
	req.Version = version
	req.Group = strconv.Itoa(n)
	req.Topics = []kmsg.OffsetCommitRequestTopic{{Topic: "topic-" + strconv.Itoa(n)}}
	return req
}

// serveCommits runs a gateway in front of a commitCoordinator.
func serveCommits(t *testing.T, properties map[string]string) (*gateway.Gateway, *commitCoordinator) {
	c := fake.NewCluster(1)
	c.AddTopic("__consumer_offsets", 1)
	coordinator := &commitCoordinator{began: make(chan struct{}), release: make(chan struct{})}
	return serveCoordinated(t, c, coordinator, properties), coordinator
}

// serveCoordinated runs a gateway in front of a coordinator.
func serveCoordinated(t *testing.T, c *fake.Cluster, coordinator gateway.Coordinator, properties map[string]string) *gateway.Gateway {
	g, err := gateway.New(gateway.Config{NodeID: 1, Properties: properties, Version: "test"}, gateway.Deps{
		Image: func() metadata.Reader { return c.Image() }, Await: c.Await, Storage: c.Storage, Controller: c, Coordinator: coordinator,
		Buffers: transport.NewDebugBuffers(), Logger: slog.New(slog.NewTextHandler(io.Discard, nil)),
	})
	if err != nil {
		t.Fatal(err)
	}
	if err := g.Start(t.Context()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := g.Stop(context.WithoutCancel(t.Context())); err != nil {
			t.Error(err)
		}
	})
	return g
}

// TestPipelinedCommitsShareACall: what a client has sent while its first commit was being executed goes to the coordinator in
// one call, in its order, up to the next request of another kind; each is answered by itself, in order, and one that is
// malformed closes the connection behind the responses of those before it.
func TestPipelinedCommitsShareACall(t *testing.T) {
	g, coordinator := serveCommits(t, map[string]string{"listeners": "PLAINTEXT://127.0.0.1:0"})
	k := dial(t, g)
	k.send(numberedCommit(0, 8))
	<-coordinator.began
	k.send(numberedCommit(1, 8), numberedCommit(2, 8), numberedCommit(3, 8), metadataOf(9), numberedCommit(4, 8), numberedCommit(5, 8), numberedCommit(6, 7))
	bad := k.frame(numberedCommit(7, 7))
	bad[len(bad)-1]++ // the last count says that more follows than does
	k.write(bad)
	close(coordinator.release)
	for n := range 8 {
		switch resp := k.recv().(type) {
		case *kmsg.OffsetCommitResponse:
			want := n
			if n > 4 {
				want = n - 1
			}
			if got := resp.Topics[0].Topic; got != "topic-"+strconv.Itoa(want) {
				t.Errorf("answer %d is that for %s", n, got)
			}
		case *kmsg.MetadataResponse:
			if n != 4 {
				t.Errorf("the metadata came as answer %d", n)
			}
		}
	}
	k.closed()
	coordinator.expectCalls(t, [][]string{{"0"}, {"1", "2", "3"}, {"4", "5"}, {"6"}})
}

// corked sends what is written only when it is about to read.
type corked struct {
	net.Conn
	held bytes.Buffer
}

func (c *corked) Write(p []byte) (int, error) { return c.held.Write(p) }

func (c *corked) Read(p []byte) (int, error) {
	if _, err := c.held.WriteTo(c.Conn); err != nil {
		return 0, err
	}
	return c.Conn.Read(p)
}

// Clients put each request into a TLS record of its own, and crypto/tls returns one record for each read.
func TestRequestsInSeparateTLSRecordsShareACall(t *testing.T) {
	ca := pki.New(t)
	g, coordinator := serveCommits(t, map[string]string{
		"listeners": "PLAINTEXT://127.0.0.1:0", "listener.security.protocol.map": "PLAINTEXT:SSL", "ssl.keystore.location": ca.Issue("server").File,
	})
	close(coordinator.release)
	k := dial(t, g)
	k.nc = tls.Client(&corked{Conn: k.nc}, &tls.Config{RootCAs: ca.Pool, ServerName: "localhost"})
	k.send(metadataOf(9))
	k.recv()
	for n := range 3 {
		k.send(numberedCommit(n, 8))
	}
	for range 3 {
		k.recv()
	}
	coordinator.expectCalls(t, [][]string{{"0", "1", "2"}})
}

func TestPipelinedCommitsBeforeTheOffsetsTopicExists(t *testing.T) {
	c := fake.NewCluster(1)
	c.Controller = func(context.Context, *commonv1.Envelope) (*commonv1.EnvelopeReply, error) {
		return nil, errcode.RequestTimedOut.Err()
	}
	k := dial(t, serve(t, c, nil))
	req := numberedCommit(0, 8)
	req.Topics[0].Partitions = make([]kmsg.OffsetCommitRequestTopicPartition, 1)
	legacy := *req
	legacy.Version = 1 // as old releases of sarama send it
	k.send(req, req, &legacy)
	for range 3 {
		wantCode(t, "commit", k.recv().(*kmsg.OffsetCommitResponse).Topics[0].Partitions[0].ErrorCode, errcode.CoordinatorNotAvailable)
	}
}
