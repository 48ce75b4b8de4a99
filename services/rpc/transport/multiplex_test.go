package transport

import (
	"context"
	"io"
	"log/slog"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	commonv1 "chancery.example/chancery.git/proto/common/v1"
	controllerv1 "chancery.example/chancery.git/proto/controller/v1"
	"chancery.example/chancery.git/services/kafka/errcode"
)

func multiplexedClient(t *testing.T, address string) (controllerv1.ControllerClient, Conn) {
	t.Helper()
	conn, err := NewDialer(Options{}, nil).Dial(address)
	if err != nil {
		t.Fatal(err)
	}
	conn = Multiplexed(conn)
	t.Cleanup(func() { _ = conn.Close() })
	return controllerv1.NewControllerClient(conn), conn
}

// TestMultiplexedCallsAreMatched: each of many calls at once gets its own answer, in whatever order they end, and messages that fill
// several frames arrive whole.
func TestMultiplexedCallsAreMatched(t *testing.T) {
	s := startServer(t, "127.0.0.1:0", &fakeController{handle: func(_ context.Context, e *commonv1.Envelope) (*commonv1.EnvelopeReply, error) {
		if e.GetApiKey()%7 == 3 {
			return nil, errcode.InvalidRequest.Errorf("number %d", e.GetApiKey())
		}
		return &commonv1.EnvelopeReply{Body: e.GetBody(), MetadataOffset: int64(e.GetApiKey())}, nil
	}})
	c, _ := multiplexedClient(t, s.Address())
	var wg sync.WaitGroup
	for i := range int32(2000) {
		wg.Go(func() {
			body := make([]byte, 1+i%64<<10)
			reply, err := c.Handle(t.Context(), &commonv1.Envelope{ApiKey: i, Body: body})
			if i%7 == 3 {
				if errcode.Of(err) != errcode.InvalidRequest || errcode.Text(err) != "number "+strconv.Itoa(int(i)) {
					t.Errorf("call %d: %v, want INVALID_REQUEST with its own number", i, err)
				}
				return
			}
			if err != nil || reply.GetMetadataOffset() != int64(i) || len(reply.GetBody()) != len(body) {
				t.Errorf("call %d got the answer of %d with %d bytes, %v", i, reply.GetMetadataOffset(), len(reply.GetBody()), err)
			}
		})
	}
	wg.Wait()
}

// TestMultiplexedCallIsCancelled: the server learns that nobody waits any more, and the stream serves on.
func TestMultiplexedCallIsCancelled(t *testing.T) {
	begun := make(chan struct{})
	ended := make(chan struct{})
	s := startServer(t, "127.0.0.1:0", &fakeController{handle: func(ctx context.Context, e *commonv1.Envelope) (*commonv1.EnvelopeReply, error) {
		if e.GetApiKey() == 1 {
			return &commonv1.EnvelopeReply{}, nil
		}
		close(begun)
		<-ctx.Done()
		close(ended)
		return nil, ctx.Err()
	}})
	c, conn := multiplexedClient(t, s.Address())
	ctx, cancel := context.WithCancel(t.Context())
	go func() {
		<-begun
		cancel()
	}()
	if _, err := c.Handle(ctx, &commonv1.Envelope{}); Answered(err) || Unsent(err) {
		t.Errorf("the cancelled call: %v, want an unknown outcome", err)
	}
	<-ended
	before := conn.(*multiplexer).stream
	if _, err := c.Handle(t.Context(), &commonv1.Envelope{ApiKey: 1}); err != nil || conn.(*multiplexer).stream != before {
		t.Errorf("the call after it: %v", err)
	}
}

// TestMultiplexedCallsOfAServerThatStops: what it has taken is answered, what it has not taken may be repeated, and a new server at
// the same address is found.
func TestMultiplexedCallsOfAServerThatStops(t *testing.T) {
	begun := make(chan struct{})
	release := make(chan struct{})
	slow := &fakeController{handle: func(_ context.Context, e *commonv1.Envelope) (*commonv1.EnvelopeReply, error) {
		if e.GetApiKey() == 1 {
			close(begun)
			<-release
		}
		return &commonv1.EnvelopeReply{}, nil
	}}
	s := startServer(t, "127.0.0.1:0", slow)
	c, _ := multiplexedClient(t, s.Address())
	first := make(chan error, 1)
	go func() {
		_, err := c.Handle(t.Context(), &commonv1.Envelope{ApiKey: 1})
		first <- err
	}()
	<-begun
	stopped := make(chan error, 1)
	go func() { stopped <- s.Stop(context.WithoutCancel(t.Context())) }()
	// Once the server is leaving, calls are refused, on the old stream or on a new one, and never left open.
	for {
		if _, err := c.Handle(t.Context(), &commonv1.Envelope{}); err != nil {
			if !Unsent(err) {
				t.Fatalf("refused as if it had been sent: %v", err)
			}
			break
		}
	}
	close(release)
	if err := <-first; err != nil {
		t.Errorf("the call that was under way: %v", err)
	}
	if err := <-stopped; err != nil {
		t.Error(err)
	}
	again, err := NewServer(s.Address(), Options{}, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	controllerv1.RegisterControllerServer(again, &fakeController{handle: func(context.Context, *commonv1.Envelope) (*commonv1.EnvelopeReply, error) {
		return &commonv1.EnvelopeReply{}, nil
	}})
	if err := again.Start(t.Context()); err != nil {
		t.Fatal(err)
	}
	defer func() { _ = again.Stop(context.WithoutCancel(t.Context())) }()
	for begin := time.Now(); ; {
		_, err := c.Handle(t.Context(), &commonv1.Envelope{})
		if err == nil {
			break
		}
		if !Unsent(err) || time.Since(begin) > 10*time.Second {
			t.Fatalf("after the restart: %v, want success within 10s and only unsent calls before", err)
		}
	}
}

// TestMultiplexedCallsAreLostWithTheirServer: what had been sent may have been executed.
func TestMultiplexedCallsAreLostWithTheirServer(t *testing.T) {
	var begun sync.WaitGroup
	begun.Add(3)
	s := startServer(t, "127.0.0.1:0", &fakeController{handle: func(ctx context.Context, _ *commonv1.Envelope) (*commonv1.EnvelopeReply, error) {
		begun.Done()
		<-ctx.Done()
		return nil, ctx.Err()
	}})
	c, _ := multiplexedClient(t, s.Address())
	var wg sync.WaitGroup
	for range 3 {
		wg.Go(func() {
			if _, err := c.Handle(t.Context(), &commonv1.Envelope{}); Unsent(err) || Answered(err) || errcode.Of(err) != errcode.NetworkException {
				t.Errorf("got %v: unsent %v, answered %v; want NETWORK_EXCEPTION with an unknown outcome", err, Unsent(err), Answered(err))
			}
		})
	}
	begun.Wait()
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	_ = s.Stop(ctx)
	wg.Wait()
}

func TestMultiplexedCallsToNobody(t *testing.T) {
	s := startServer(t, "127.0.0.1:0", &fakeController{})
	gone := s.Address()
	if err := s.Stop(t.Context()); err != nil {
		t.Fatal(err)
	}
	for range 2 {
		c, conn := multiplexedClient(t, gone)
		if _, err := c.Handle(t.Context(), &commonv1.Envelope{}); !Unsent(err) || Answered(err) {
			t.Errorf("got %v, want an unsent call", err)
		}
		_ = conn.Close()
		if _, err := c.Handle(t.Context(), &commonv1.Envelope{}); !Unsent(err) || Answered(err) {
			t.Errorf("after the close: %v, want an unsent call", err)
		}
	}
}

// BenchmarkCalls compares calls of 64 goroutines, each by itself and carried.
func BenchmarkCalls(b *testing.B) {
	impl := &fakeController{handle: func(context.Context, *commonv1.Envelope) (*commonv1.EnvelopeReply, error) {
		return &commonv1.EnvelopeReply{Body: []byte("answer")}, nil
	}}
	s, err := NewServer("127.0.0.1:0", Options{}, slog.New(slog.NewTextHandler(io.Discard, nil)))
	if err != nil {
		b.Fatal(err)
	}
	controllerv1.RegisterControllerServer(s, impl)
	if err := s.Start(b.Context()); err != nil {
		b.Fatal(err)
	}
	defer func() { _ = s.Stop(context.WithoutCancel(b.Context())) }()
	for _, way := range []struct {
		name string
		wrap func(Conn) Conn
	}{{"plain", func(c Conn) Conn { return c }}, {"multiplexed", Multiplexed}} {
		b.Run(way.name, func(b *testing.B) {
			conn, err := NewDialer(Options{}, nil).Dial(s.Address())
			if err != nil {
				b.Fatal(err)
			}
			conn = way.wrap(conn)
			defer func() { _ = conn.Close() }()
			c := controllerv1.NewControllerClient(conn)
			var left atomic.Int64
			left.Store(int64(b.N))
			b.ReportAllocs()
			var wg sync.WaitGroup
			for range 64 {
				wg.Go(func() {
					for left.Add(-1) >= 0 {
						if _, err := c.Handle(b.Context(), &commonv1.Envelope{Body: []byte("a request of some size")}); err != nil {
							b.Error(err)
						}
					}
				})
			}
			wg.Wait()
		})
	}
}
