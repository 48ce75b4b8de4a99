package transport

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	commonv1 "chancery.example/chancery.git/proto/common/v1"
	"chancery.example/chancery.git/services/kafka/errcode"
)

func streamService(handle func(grpc.ServerStream) error) *grpc.ServiceDesc {
	return &grpc.ServiceDesc{ServiceName: "test", Streams: []grpc.StreamDesc{{
		StreamName: "Stream", ServerStreams: true, ClientStreams: true,
		Handler: func(_ any, s grpc.ServerStream) error { return handle(s) },
	}}}
}

func serveStream(tb testing.TB, o Options, handle func(grpc.ServerStream) error) string {
	tb.Helper()
	s, err := NewServer("127.0.0.1:0", o, slog.New(slog.DiscardHandler))
	if err != nil {
		tb.Fatal(err)
	}
	s.RegisterService(streamService(handle), nil)
	if err := s.Start(tb.Context()); err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(func() { _ = s.Stop(tb.Context()) })
	return s.Address()
}

func openStream(ctx context.Context, tb testing.TB, address string, opts ...grpc.CallOption) grpc.ClientStream {
	tb.Helper()
	conn, err := NewDialer(Options{}, nil).DialData(address)
	if err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(func() { _ = conn.Close() })
	s, err := conn.NewStream(ctx, &streamService(nil).Streams[0], "/test/Stream", opts...)
	if err != nil {
		tb.Fatal(err)
	}
	return s
}

func echoUntil(last error) func(grpc.ServerStream) error {
	return func(s grpc.ServerStream) error {
		for {
			var m commonv1.Envelope
			if err := s.RecvMsg(&m); errors.Is(err, io.EOF) {
				return last
			} else if err != nil {
				return err
			}
			if err := s.SendMsg(&m); err != nil {
				return err
			}
		}
	}
}

func TestDirectStreamDeliversMessagesThenStatus(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	stock := grpc.NewServer()
	stock.RegisterService(streamService(echoUntil(nil)), nil)
	go func() { _ = stock.Serve(l) }()
	defer stock.Stop()

	for name, c := range map[string]struct {
		address string
		direct  bool
		want    errcode.Code
	}{
		"success":           {serveStream(t, Options{Pool: NewDebugPool()}, echoUntil(nil)), true, errcode.None},
		"error":             {serveStream(t, Options{}, echoUntil(errcode.NotCoordinator.Err())), true, errcode.NotCoordinator},
		"stock gRPC server": {l.Addr().String(), false, errcode.None},
	} {
		t.Run(name, func(t *testing.T) {
			s := openStream(t.Context(), t, c.address, Direct())
			if _, direct := s.(mappedClientStream).ClientStream.(*directClientStream); direct != c.direct {
				t.Errorf("direct: got %v, want %v", direct, c.direct)
			}
			sizes := []int{0, 1, 2000, directBufferBytes, 3 << 20, 5}
			go func() {
				for i, size := range sizes {
					_ = s.SendMsg(&commonv1.Envelope{Body: bytes.Repeat([]byte{byte(i)}, size)})
				}
				_ = s.CloseSend()
			}()
			var m commonv1.Envelope
			for i, size := range sizes {
				if err := s.RecvMsg(&m); err != nil || !bytes.Equal(m.GetBody(), bytes.Repeat([]byte{byte(i)}, size)) {
					t.Fatalf("message %d: got %d bytes, %v; want its %d bytes", i, len(m.GetBody()), err, size)
				}
			}
			if err := s.RecvMsg(&m); c.want == errcode.None && !errors.Is(err, io.EOF) || c.want != errcode.None && errcode.Of(err) != c.want {
				t.Errorf("the stream ended with %v, want %s", err, c.want.Name())
			}
		})
	}
}

// Callers take io.EOF as proof that unanswered requests were not executed.
func TestLostDirectConnectionIsNotAnOrderlyEnd(t *testing.T) {
	s := openStream(t.Context(), t, serveStream(t, Options{}, func(s grpc.ServerStream) error {
		s.(directServerStream).conn.close()
		return nil
	}), Direct())
	if err := s.RecvMsg(new(commonv1.Envelope)); errors.Is(err, io.EOF) || errcode.Of(err) != errcode.NetworkException {
		t.Errorf("got %v, want NETWORK_EXCEPTION", err)
	}
}

func TestCancelUnblocksBothEndsOfADirectStream(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	flood := func(send func(any) error) {
		for large := make(Encoded, 1<<20); send(large) == nil; {
			cancel()
		}
	}
	began, ended := make(chan struct{}), make(chan struct{})
	s := openStream(ctx, t, serveStream(t, Options{}, func(s grpc.ServerStream) error {
		defer close(ended)
		<-began
		flood(s.SendMsg)
		return nil
	}), Direct())
	began <- struct{}{}
	flood(s.SendMsg)
	<-ended
}

func TestDirectStreamRefusals(t *testing.T) {
	address := serveStream(t, Options{MaxRequestBytes: 1}, echoUntil(nil))
	s := openStream(t.Context(), t, address, Direct())
	go func() { _ = s.SendMsg(make(Encoded, 20<<20)) }()
	if err := s.RecvMsg(new(commonv1.Envelope)); status.Code(err) != codes.ResourceExhausted {
		t.Errorf("oversized message: got %v, want ResourceExhausted", err)
	}
	s = openStream(metadata.AppendToOutgoingContext(t.Context(), directTokenKey, "0123456789abcdef"), t, address)
	if err := s.RecvMsg(new(commonv1.Envelope)); status.Code(err) != codes.Unavailable {
		t.Errorf("unknown token: got %v, want Unavailable", err)
	}
}

func FuzzDirectFrames(f *testing.F) {
	f.Add([]byte{0, 0, 0, 2, 8, 1, 0xff, 0xff, 0xff, 0xff})
	f.Add([]byte{0, 0, 8, 0, 1})
	f.Fuzz(func(t *testing.T, input []byte) {
		pool := NewDebugPool()
		c := directConn{in: bufio.NewReader(bytes.NewReader(input)), codec: codec{pool}, maxBytes: 1 << 16}
		var err error
		for err == nil {
			err = c.receive(new(commonv1.Envelope))
		}
		if errors.Is(err, io.EOF) && !bytes.Contains(input, []byte{0xff, 0xff, 0xff, 0xff}) || pool.Outstanding() != 0 {
			t.Errorf("got %v and %d leaked buffers, want EOF only at an end marker, and no leak", err, pool.Outstanding())
		}
	})
}

func BenchmarkStreamRoundTrip(b *testing.B) {
	for _, size := range []int{100, 256 << 10} {
		for name, opts := range map[string][]grpc.CallOption{"HTTP2": nil, "direct": {Direct()}} {
			b.Run(fmt.Sprintf("%s/%d", name, size), func(b *testing.B) {
				s := openStream(b.Context(), b, serveStream(b, Options{}, echoUntil(nil)), opts...)
				m := &commonv1.Envelope{Body: make([]byte, size)}
				b.ReportAllocs()
				for b.Loop() {
					if err := errors.Join(s.SendMsg(m), s.RecvMsg(m)); err != nil {
						b.Fatal(err)
					}
				}
			})
		}
	}
}
