package storagerpc

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc/mem"

	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/services/rpc/transport"
	"chancery.example/chancery.git/services/testkit/proxy"
	"chancery.example/chancery.git/services/testkit/wait"
)

const mib = 1 << 20

// farLink is a proxy on which a round trip can take forever: once a connection has carried holdAfter bytes one way, nothing more
// passes the other way. What then still arrives is what one round trip moves.
type farLink struct {
	toNode, toClient atomic.Int64
	over             chan struct{}
}

// holdAfter is more than handshakes and requests, and less than a frame of records.
const holdAfter = 32 << 10

// direction counts what passes in own and total, until the connection's opposite direction has carried too much.
func (l *farLink) direction(own, opposite, total *atomic.Int64) proxy.Filter {
	return func(to io.Writer, from io.Reader) (int64, error) {
		b := make([]byte, 64<<10)
		for {
			n, err := from.Read(b)
			if opposite.Load() > holdAfter {
				<-l.over
				return own.Load(), net.ErrClosed
			}
			own.Add(int64(n))
			total.Add(int64(n))
			_, writeErr := to.Write(b[:n])
			if err != nil || writeErr != nil {
				return own.Load(), errors.Join(err, writeErr)
			}
		}
	}
}

// serveFar starts a node with the default window, and a client that reaches it over a farLink.
func serveFar(t *testing.T, node storage.Node) (*fixture, *farLink) {
	t.Helper()
	f := &fixture{clientPool: transport.NewBuffers()}
	link := &farLink{over: make(chan struct{})}
	options := transport.Options{Buffers: f.clientPool, WindowBytes: int32(configdef.GRPCWindowBytes.Of(configdef.NewNode(nil)))}
	var err error
	f.grpcServer, err = transport.NewServer("127.0.0.1:0", options, discard())
	if err != nil {
		t.Fatal(err)
	}
	f.rpcServer = Register(f.grpcServer, node, ServerConfig{Buffers: f.clientPool, Logger: discard()})
	if err := f.grpcServer.Start(t.Context()); err != nil {
		t.Fatal(err)
	}
	front := proxy.Start(t, "127.0.0.1:0", func(net.Conn) proxy.Route {
		var up, down atomic.Int64
		return proxy.Route{
			Address:   f.grpcServer.Address(),
			Requests:  link.direction(&up, &down, &link.toNode),
			Responses: link.direction(&down, &up, &link.toClient),
		}
	})
	config := ClientConfig{Dialer: transport.NewDialer(options, nil), Logger: discard()}
	f.client, err = NewClient(front.Address, config)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		close(link.over)
		_ = f.client.Close()
		f.stopServer()
	})
	return f, link
}

func awaitBytes(t *testing.T, carried *atomic.Int64, want int64) {
	t.Helper()
	wait.Until(t, "the records of one round trip", func() error {
		if got := carried.Load(); got < want {
			return fmt.Errorf("got %d bytes, want %d", got, want)
		}
		return nil
	})
}

// fullNode fills each partition of a fetch to its limit.
func fullNode() *fakeNode {
	return &fakeNode{onFetch: func(_ context.Context, req *storage.FetchRequest) (*storage.FetchResult, error) {
		res := &storage.FetchResult{Waited: time.Second, Interrupted: true}
		left := req.MaxBytes
		for _, p := range req.Partitions {
			n := min(left, p.MaxBytes)
			left -= n
			records := storage.Records{Buffers: storage.Buffers{mem.SliceBuffer(make([]byte, n))}}
			res.Partitions = append(res.Partitions, storage.FetchPartitionResult{Records: records})
		}
		return res, nil
	}}
}

func fullFetch(partitions int, maxBytes, partitionBytes int) *storage.FetchRequest {
	req := fetchOf(partitions, int32(maxBytes))
	for i := range req.Partitions {
		req.Partitions[i].MaxBytes = int32(partitionBytes)
	}
	return req
}

func TestOneRoundTripCarriesAppends(t *testing.T) {
	for _, size := range []int{32 << 10, mib} {
		t.Run(fmt.Sprint(size), func(t *testing.T) {
			f, link := serveFar(t, &fakeNode{onAppend: accept})
			topic := uuid.Random()
			for range 12 * mib / size {
				f.appendTo(topic, size, 0)
			}
			awaitBytes(t, &link.toNode, 12*mib)
		})
	}
}

func TestOneRoundTripCarriesAFetch(t *testing.T) {
	defaults := configdef.NewNode(nil)
	for name, req := range map[string]*storage.FetchRequest{
		"a consumer": fullFetch(12, 12*mib, mib),
		"a follower": fullFetch(16, configdef.ReplicaFetchResponseMaxBytes.Of(defaults), configdef.ReplicaFetchMaxBytes.Of(defaults)),
	} {
		t.Run(name, func(t *testing.T) {
			f, link := serveFar(t, fullNode())
			res, err := f.client.Fetch(t.Context(), req)
			if err != nil || res.Waited != time.Second || !res.Interrupted {
				t.Fatalf("got the error %v, or a result that does not say when it was read", err)
			}
			res.Release()
			awaitBytes(t, &link.toClient, 10*mib)
		})
	}
}

// serveBacklog returns a client whose connections for old records stand still with full windows, so a request that queued on one of them
// would never be answered.
func serveBacklog(t *testing.T, node *fakeNode) *fixture {
	t.Helper()
	var readers sync.WaitGroup
	t.Cleanup(readers.Wait)
	f, link := serveFar(t, node)
	for range 16 {
		readers.Go(func() {
			res, _ := f.client.Fetch(t.Context(), fullFetch(1, 50*mib, 17*mib))
			res.Release()
		})
	}
	awaitBytes(t, &link.toClient, 32*mib)
	return f
}

func TestSpreadAppendsPassABacklog(t *testing.T) {
	const count = 32
	var arrived atomic.Int64
	node := fullNode()
	// Without answers the appends reach the threshold, and are spread.
	node.onAppend = func(req *storage.AppendRequest, _ func(*storage.AppendResult)) {
		arrived.Add(int64(recordBytes(req)))
		releaseRecords(req)
	}
	f := serveBacklog(t, node)
	topic := uuid.Random()
	for p := range int32(count) {
		f.appendTo(topic, 16*kib, p)
	}
	awaitBytes(t, &arrived, count*16*kib)
}

func TestANewRecordPassesABacklog(t *testing.T) {
	f := serveBacklog(t, fullNode())
	req := fullFetch(1, 8*mib, 100)
	req.AtEnd = true
	res, err := f.client.Fetch(t.Context(), req)
	if err != nil || res.Partitions[0].Records.Len() != 100 {
		t.Fatalf("got %+v and the error %v, want the record", res, err)
	}
	res.Release()
}

func TestASessionDoesNotWaitForAFurtherConnection(t *testing.T) {
	f := serveWith(t, "127.0.0.1:0", fullNode(), transport.Options{}, mib)
	fetch := func(session *storage.FetchSession) {
		req := fullFetch(1, mib, 100)
		req.Session = session
		res, err := f.client.Fetch(wait.Context(t), req)
		if err != nil {
			t.Errorf("got the error %v, want the records", err)
		}
		res.Release()
	}
	fetch(nil)
	f.client.bulkLoads.BeginBulk(mib)
	second := f.client.fetches[2]
	second.opening.Lock() // The second bulk connection takes until the fetch has been answered.
	fetch(&storage.FetchSession{ID: 1})
	second.opening.Unlock()
	wait.Until(t, "the second bulk connection", func() error {
		if second.current() == nil {
			return errors.New("it has no stream")
		}
		return nil
	})
}

func TestAppendStreamsShareOneBound(t *testing.T) {
	const bound, size, count = 4 * mib, 512 << 10, 40
	node := newHeldNode()
	f := serveWith(t, "127.0.0.1:0", node, transport.Options{WindowBytes: 16 * mib}, bound)
	topic := uuid.Random()
	lanes := f.client.appends.lanes
	// Each answer brings its stream's credit. The second stream gets half.
	for _, first := range []int{1, size} {
		answer := f.appendTo(topic, first, 0)
		(<-node.taken).accept()
		<-answer
	}
	for range count {
		f.appendTo(topic, size, 0)
	}
	// The node takes its bound and releases nothing. Credit returns although no append is answered.
	const want = size + bound + bound/2
	wait.Until(t, "the stream to use its credit", func() error {
		f.client.appends.mu.Lock()
		defer f.client.appends.mu.Unlock()
		if s := lanes[1].stream; s.sentBytes != want || !s.lacksCredit() {
			return fmt.Errorf("it has sent %d bytes with a credit of %d, want %d", s.sentBytes, s.creditBytes, want)
		}
		return nil
	})
	for range count {
		(<-node.taken).accept()
	}
	f.expectNoLeaks(t)
}

func TestWhatIsQueuedBehindLostAppendsIsNotSent(t *testing.T) {
	const size = 512 << 10
	node := newHeldNode()
	f := serveWith(t, "127.0.0.1:0", node, transport.Options{}, mib)
	topic := uuid.Random()
	first := f.appendTo(topic, size, 0) // Its answer brings the credit, which the next ones use up.
	(<-node.taken).accept()
	<-first
	var last chan *storage.AppendResult
	for range 12 {
		last = f.appendTo(topic, size, 0)
	}
	arrived := <-node.taken
	appends := f.client.appends
	appends.mu.Lock()
	appends.lanes[1].stream.cancel()
	appends.mu.Unlock()
	select {
	case res := <-last:
		if p := res.Partitions[0]; p.Error != errcode.NotLeaderOrFollower || p.OutcomeUnknown {
			t.Errorf("got %+v, want NotLeaderOrFollower and OutcomeUnknown false", p)
		}
	case <-wait.Context(t).Done():
		t.Error("the last append still waits for the node, want it to fail with those before it")
	}
	arrived.accept()
}
