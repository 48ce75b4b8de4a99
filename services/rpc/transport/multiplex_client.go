package transport

import (
	"context"
	"errors"
	"io"
	"runtime"
	"sync"
	"time"

	spb "google.golang.org/genproto/googleapis/rpc/status"
	"google.golang.org/grpc"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	transportv1 "chancery.example/chancery.git/proto/transport/v1"
	"chancery.example/chancery.git/services/base/lifecycle"
	"chancery.example/chancery.git/services/kafka/errcode"
)

// A frame carries whatever is queued, up to these limits; there is no linger timer.
const (
	maxFrameCalls = 256
	maxFrameBytes = 512 << 10
)

// Multiplexed sends a connection's unary calls over one stream, where concurrent calls share a frame: a standalone call costs
// ten times more. Errors behave as for a plain call, including Unsent and Answered. Streaming calls are unaffected. An
// in-process channel is returned unchanged.
func Multiplexed(conn Conn) Conn {
	if _, ok := conn.(*Channel); ok {
		return conn
	}
	c := &multiplexer{Conn: conn, calls: transportv1.NewCallsClient(conn)}
	c.ctx, c.cancel = context.WithCancel(context.Background())
	return c
}

// multiplexer is a connection and its current stream.
type multiplexer struct {
	Conn
	calls  transportv1.CallsClient
	ctx    context.Context // cancelled by Close; not tied to any call
	cancel context.CancelFunc

	mu     sync.Mutex
	stream *callStream
}

// pendingCall is a call that waits for its answer.
type pendingCall struct {
	method  string
	request []byte
	// deadline is when the caller stops waiting.
	deadline time.Time
	// id is 0 until the call has been put into a frame; the stream's mutex guards it.
	id   uint64
	done chan callAnswer
}

type callAnswer struct {
	reply *transportv1.Reply
	err   error
}

// callStream is one Carry stream. One goroutine opens it and sends, one receives.
type callStream struct {
	// wake buffers one signal that there is something to send.
	wake chan struct{}

	mu        sync.Mutex
	queue     []*pendingCall
	cancelled []uint64
	pending   map[uint64]*pendingCall
	lastID    uint64
	watchdog  Watchdog
	// broken is set once the stream has ended: it accepts no more calls.
	broken bool
}

// Invoke makes a unary call.
func (c *multiplexer) Invoke(ctx context.Context, method string, args, reply any, _ ...grpc.CallOption) error {
	in, out, err := protoMessages(args, reply)
	if err != nil {
		return err
	}
	request, err := proto.Marshal(in)
	if err != nil {
		return err
	}
	ctx, cancel := WithDefaultDeadline(ctx)
	defer cancel()
	call := &pendingCall{method: method, request: request, done: make(chan callAnswer, 1)}
	call.deadline, _ = ctx.Deadline()
	stream := c.enqueue(call)
	select {
	case answer := <-call.done:
		return answer.read(ctx, out)
	case <-ctx.Done():
	}
	if sent := stream.giveUp(call); sent {
		return FromStatus(ctx, ToStatus(ctx.Err()))
	}
	return &unsentError{FromStatus(ctx, ToStatus(ctx.Err()))}
}

func protoMessages(args, reply any) (in, out proto.Message, err error) {
	in, isMessage := args.(proto.Message)
	out, takesMessage := reply.(proto.Message)
	if !isMessage || !takesMessage {
		return nil, nil, errcode.InvalidRequest.Wrap(errors.New("only protobuf messages can be multiplexed"))
	}
	return in, out, nil
}

// read decodes the reply.
func (a callAnswer) read(ctx context.Context, out proto.Message) error {
	if a.err != nil {
		return a.err
	}
	if a.reply.GetRefused() {
		return &unsentError{errStopping()}
	}
	if len(a.reply.GetStatus()) == 0 {
		return proto.Unmarshal(a.reply.GetResponse(), out)
	}
	var st spb.Status
	if err := proto.Unmarshal(a.reply.GetStatus(), &st); err != nil {
		return err
	}
	return FromStatus(ctx, status.ErrorProto(&st))
}

// errStopping is the error for calls that a stopping server did not accept.
func errStopping() error {
	return &lostError{errcode.NetworkException.Wrap(errors.New("the server is about to stop"))}
}

// Close closes the connection.
func (c *multiplexer) Close() error {
	c.cancel()
	return c.Conn.Close()
}

// enqueue puts a call on the stream in use, or on a new one.
func (c *multiplexer) enqueue(call *pendingCall) *callStream {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.stream != nil && c.stream.put(call) {
		return c.stream
	}
	ctx, cancel := context.WithCancel(c.ctx)
	c.stream = &callStream{wake: make(chan struct{}, 1), pending: map[uint64]*pendingCall{}, watchdog: Watchdog{Cancel: cancel}}
	c.stream.put(call)
	go c.stream.run(ctx, cancel, c.calls)
	return c.stream
}

// put queues a call; false means that the stream no longer accepts calls.
func (s *callStream) put(call *pendingCall) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.broken {
		return false
	}
	s.queue = append(s.queue, call)
	if len(s.queue) == 1 {
		s.signal()
	}
	return true
}

func (s *callStream) signal() { lifecycle.Wake(s.wake) }

// giveUp cancels a call, on the server too, and reports whether it may have been sent.
func (s *callStream) giveUp(call *pendingCall) (sent bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if call.id == 0 {
		for i, c := range s.queue {
			if c == call {
				s.queue = append(s.queue[:i], s.queue[i+1:]...)
				break
			}
		}
		return false
	}
	if s.pending[call.id] == call {
		delete(s.pending, call.id)
		s.cancelled = append(s.cancelled, call.id)
		s.watchdog.Expect() // The server answers cancelled calls too.
		s.signal()
	}
	return true
}

// run opens the stream and sends until it is broken.
func (s *callStream) run(ctx context.Context, cancel context.CancelFunc, calls transportv1.CallsClient) {
	defer cancel()
	stream, err := calls.Carry(ctx)
	if err != nil {
		s.end(err, true)
		return
	}
	received := make(chan struct{})
	go func() {
		defer close(received)
		s.receive(stream)
		cancel()
	}()
	for {
		select {
		case <-s.wake:
		case <-received:
			return
		}
		for {
			if s.busy() {
				runtime.Gosched()
			}
			frame := s.next()
			if frame == nil {
				break
			}
			if stream.Send(frame) != nil {
				// The stream has ended. The receiver gets the reason, which cancelling would hide, and fails the calls in flight.
				<-received
				return
			}
		}
	}
}

// busy reports whether there are concurrent calls, which makes it worth yielding for more to share the frame. A lone call
// does not yield, because that wakes another thread.
func (s *callStream) busy() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.queue) > 0 && len(s.queue)+len(s.pending) > 1
}

// next builds a frame of queued calls and cancellations; nil if there are none. The first call is taken whatever its size.
func (s *callStream) next() *transportv1.CallFrame {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.broken || (len(s.queue) == 0 && len(s.cancelled) == 0) {
		return nil
	}
	n := 0
	bytes := 0
	for n < len(s.queue) && n < maxFrameCalls && (n == 0 || bytes+len(s.queue[n].request) <= maxFrameBytes) {
		bytes += len(s.queue[n].request)
		n++
	}
	frame := &transportv1.CallFrame{Calls: make([]*transportv1.Call, n), Cancelled: s.cancelled}
	s.cancelled = nil
	calls := make([]transportv1.Call, n)
	now := time.Now()
	for i, call := range s.queue[:n] {
		s.lastID++
		call.id = s.lastID
		s.pending[call.id] = call
		out := &calls[i]
		out.Id = call.id
		out.Method = call.method
		out.Request = call.request
		out.TimeoutUs = call.deadline.Sub(now).Microseconds()
		frame.Calls[i] = out
	}
	rest := copy(s.queue, s.queue[n:])
	clear(s.queue[rest:])
	s.queue = s.queue[:rest]
	return frame
}

// receive reads replies until the stream ends.
func (s *callStream) receive(stream transportv1.Calls_CarryClient) {
	for {
		frame, err := stream.Recv()
		if err != nil {
			if errors.Is(err, context.Canceled) { // The watchdog or Close has ended the stream, not the callers.
				err = &lostError{errcode.NetworkException.Wrap(errors.New("the server has stopped answering"))}
			}
			s.end(err, errors.Is(err, io.EOF))
			return
		}
		s.mu.Lock()
		s.watchdog.Heard()
		for _, reply := range frame.GetReplies() {
			if call := s.pending[reply.GetId()]; call != nil {
				delete(s.pending, reply.GetId())
				call.done <- callAnswer{reply: reply}
			}
		}
		s.mu.Unlock()
	}
}

// end fails the unanswered calls. Those that are still queued fail as unsent, so their callers may repeat them. untouched means that the
// same holds for the calls in flight, because the server has closed the stream gracefully, or the stream never opened.
func (s *callStream) end(err error, untouched bool) {
	if errors.Is(err, io.EOF) {
		err = errStopping()
	}
	neverSent := callAnswer{err: err}
	if !Unsent(err) {
		neverSent.err = &unsentError{err}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.broken = true
	s.watchdog.Heard()
	for _, call := range s.queue {
		call.done <- neverSent
	}
	for _, call := range s.pending {
		if untouched {
			call.done <- neverSent
		} else {
			call.done <- callAnswer{err: err}
		}
	}
	s.queue = nil
	s.pending = nil
}
