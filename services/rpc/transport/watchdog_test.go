package transport

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	commonv1 "chancery.example/chancery.git/proto/common/v1"
	controllerv1 "chancery.example/chancery.git/proto/controller/v1"
	transportv1 "chancery.example/chancery.git/proto/transport/v1"
	"chancery.example/chancery.git/services/kafka/errcode"
)

// scriptedConn opens streams whose server answers the calls that the test chooses.
type scriptedConn struct {
	Conn
	opened  int
	answers func(stream int, call *transportv1.Call) bool
}

func (c *scriptedConn) Close() error { return nil }

func (c *scriptedConn) NewStream(ctx context.Context, _ *grpc.StreamDesc, _ string, _ ...grpc.CallOption) (grpc.ClientStream, error) {
	c.opened++
	return &scriptedStream{ctx: ctx, conn: c, number: c.opened, replies: make(chan uint64, 16)}, nil
}

type scriptedStream struct {
	grpc.ClientStream
	ctx     context.Context
	conn    *scriptedConn
	number  int
	replies chan uint64
}

func (s *scriptedStream) SendMsg(m any) error {
	for _, call := range m.(*transportv1.CallFrame).GetCalls() {
		if s.conn.answers(s.number, call) {
			s.replies <- call.GetId()
		}
	}
	return nil
}

func (s *scriptedStream) RecvMsg(m any) error {
	select {
	case id := <-s.replies:
		proto.Merge(m.(proto.Message), &transportv1.ReplyFrame{Replies: []*transportv1.Reply{{Id: id}}})
		return nil
	case <-s.ctx.Done():
		return FromStatus(s.ctx, ToStatus(s.ctx.Err()))
	}
}

func callWithin(conn Conn, timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	_, err := controllerv1.NewControllerClient(conn).Handle(ctx, &commonv1.Envelope{})
	return err
}

func TestASilentStreamIsReplaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		conn := Multiplexed(&scriptedConn{answers: func(stream int, _ *transportv1.Call) bool { return stream > 1 }})
		defer conn.Close()
		if err := callWithin(conn, time.Second); errcode.Of(err) != errcode.RequestTimedOut {
			t.Fatalf("the first call: got %v, want REQUEST_TIMED_OUT", err)
		}
		if err := callWithin(conn, time.Hour); errcode.Of(err) != errcode.NetworkException || Answered(err) || Unsent(err) {
			t.Fatalf("a patient call on the same stream: got %v, want NETWORK_EXCEPTION with an unknown outcome", err)
		}
		if err := callWithin(conn, time.Second); err != nil {
			t.Errorf("the next call: got %v, want an answer on a new stream", err)
		}
	})
}

func TestOneSlowCallKeepsItsStream(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		scripted := &scriptedConn{answers: func(_ int, call *transportv1.Call) bool { return call.GetId() > 1 }}
		conn := Multiplexed(scripted)
		defer conn.Close()
		if err := callWithin(conn, time.Second); err == nil {
			t.Fatal("got an answer to the call that the server ignores")
		}
		for range 2 {
			if err := callWithin(conn, time.Second); err != nil {
				t.Fatal(err)
			}
			time.Sleep(2 * silenceLimit)
		}
		if scripted.opened != 1 {
			t.Errorf("got %d streams, want 1", scripted.opened)
		}
	})
}
