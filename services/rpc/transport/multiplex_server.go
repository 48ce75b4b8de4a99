package transport

import (
	"context"
	"errors"
	"fmt"
	"io"
	"runtime"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	transportv1 "chancery.example/chancery.git/proto/transport/v1"
	"chancery.example/chancery.git/services/base/lifecycle"
	"chancery.example/chancery.git/services/base/saturate"
	"chancery.example/chancery.git/services/base/workers"
	"chancery.example/chancery.git/services/kafka/errcode"
)

// A gRPC call of its own is costly for a small request, so clients may send many unary calls over one long-lived stream. This file is the
// server's end of such a stream: it takes the calls out of each frame, runs them concurrently by their methods' names, and sends the
// replies back in frames as they finish.

// idleCallWorkers is how many goroutines are kept for the next calls.
const idleCallWorkers = 32

// callServer executes calls that share streams, on the services of a server.
type callServer struct {
	transportv1.UnimplementedCallsServer
	// methods holds the methods of all services, by full name. Services are registered before the server starts.
	methods map[string]unaryMethod
	options Options
	workers *workers.Runner
	// leaving is closed when the server is about to stop.
	leaving chan struct{}
	once    sync.Once
}

type unaryMethod struct {
	impl    any
	handler grpc.MethodHandler
}

func newCallServer(o Options) *callServer {
	return &callServer{options: o, workers: workers.New(idleCallWorkers), methods: map[string]unaryMethod{}, leaving: make(chan struct{})}
}

func (c *callServer) add(desc *grpc.ServiceDesc, impl any) {
	for _, m := range desc.Methods {
		c.methods["/"+desc.ServiceName+"/"+m.MethodName] = unaryMethod{impl: impl, handler: m.Handler}
	}
}

// leave tells the streams to end once all accepted calls are answered.
func (c *callServer) leave() {
	c.once.Do(func() { close(c.leaving) })
	c.workers.Close()
}

// Carry serves one stream.
func (c *callServer) Carry(stream transportv1.Calls_CarryServer) error {
	ctx, cancel := context.WithCancel(stream.Context())
	defer cancel()
	s := &servedStream{services: c, ctx: ctx, wake: make(chan struct{}, 1), running: map[uint64]context.CancelFunc{}}
	received := make(chan error, 1)
	go func() { received <- s.receive(stream) }()
	ended := make(chan error, 1)
	go func() { ended <- s.send(stream) }()
	leaving := c.leaving
	for {
		select {
		case err := <-received:
			if !errors.Is(err, io.EOF) {
				return err
			}
			s.finish()
			received = nil
		case <-leaving:
			s.finish()
			leaving = nil
		case err := <-ended:
			return err
		}
	}
}

// servedStream are the calls of one stream.
type servedStream struct {
	services *callServer
	ctx      context.Context // the stream's
	wake     chan struct{}

	mu      sync.Mutex
	replies []*transportv1.Reply
	// running holds the cancel functions of the calls in progress.
	running map[uint64]context.CancelFunc
	// finishing means that no more calls are accepted.
	finishing bool
}

// receive starts calls until the client stops sending.
func (s *servedStream) receive(stream transportv1.Calls_CarryServer) error {
	for {
		frame, err := stream.Recv()
		if err != nil {
			return err
		}
		s.begin(frame)
	}
}

// begin starts a frame's calls, or rejects them if the stream no longer accepts any.
func (s *servedStream) begin(frame *transportv1.CallFrame) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, id := range frame.GetCancelled() {
		if cancel := s.running[id]; cancel != nil {
			cancel()
		}
	}
	for _, call := range frame.GetCalls() {
		if s.finishing {
			s.put(&transportv1.Reply{Id: call.GetId(), Refused: true})
			continue
		}
		ctx, cancel := context.WithTimeout(s.ctx, saturate.Duration(call.GetTimeoutUs(), time.Microsecond))
		s.running[call.GetId()] = cancel
		s.services.workers.Go(func() { s.execute(ctx, call) })
	}
}

// put queues a reply. The mutex is held.
func (s *servedStream) put(r *transportv1.Reply) {
	s.replies = append(s.replies, r)
	if len(s.replies) == 1 {
		s.signal()
	}
}

func (s *servedStream) execute(ctx context.Context, call *transportv1.Call) {
	response, err := s.services.call(ctx, call.GetMethod(), call.GetRequest())
	reply := &transportv1.Reply{Id: call.GetId(), Response: response}
	if err != nil {
		// A status without unknown types in its details can always be marshalled.
		reply.Status, _ = proto.Marshal(status.Convert(ToStatus(err)).Proto())
	}
	s.mu.Lock()
	s.running[reply.Id]()
	delete(s.running, reply.Id)
	s.put(reply)
	s.mu.Unlock()
}

// call invokes one method with an encoded request.
func (c *callServer) call(ctx context.Context, name string, request []byte) ([]byte, error) {
	m, ok := c.methods[name]
	if !ok {
		return nil, errcode.UnsupportedVersion.Wrap(fmt.Errorf("no method %s", strings.TrimPrefix(name, "/")))
	}
	response, err := m.handler(m.impl, ctx, func(in any) error {
		if err := proto.Unmarshal(request, in.(proto.Message)); err != nil {
			return err
		}
		return c.options.authorize(ctx, name, in)
	}, nil)
	if err != nil {
		return nil, err
	}
	return proto.Marshal(response.(proto.Message))
}

func (s *servedStream) signal() { lifecycle.Wake(s.wake) }

// finish tells the sender to exit once every call is answered.
func (s *servedStream) finish() {
	s.mu.Lock()
	s.finishing = true
	s.mu.Unlock()
	s.signal()
}

// busy reports whether other replies might join the queued ones if the sender yields.
func (s *servedStream) busy() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.replies) > 0 && len(s.running) > 0
}

// next builds a frame from the queued replies; over means that no more will follow.
func (s *servedStream) next() (frame *transportv1.ReplyFrame, over bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	n := 0
	bytes := 0
	for n < len(s.replies) && n < maxFrameCalls && (n == 0 || bytes+len(s.replies[n].Response) <= maxFrameBytes) {
		bytes += len(s.replies[n].Response)
		n++
	}
	if n == 0 {
		return nil, s.finishing && len(s.running) == 0
	}
	frame = &transportv1.ReplyFrame{Replies: append([]*transportv1.Reply(nil), s.replies[:n]...)}
	rest := copy(s.replies, s.replies[n:])
	clear(s.replies[rest:])
	s.replies = s.replies[:rest]
	return frame, false
}

// send sends replies until the last one is sent or the stream is lost.
func (s *servedStream) send(stream transportv1.Calls_CarryServer) error {
	for {
		if s.busy() {
			runtime.Gosched()
		}
		frame, over := s.next()
		switch {
		case frame != nil:
			if err := stream.Send(frame); err != nil {
				return err
			}
		case over:
			return nil
		default:
			select {
			case <-s.wake:
			case <-s.ctx.Done():
				return s.ctx.Err()
			}
		}
	}
}
