package transport

import (
	"context"
	"errors"
	"io"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/stats"
)

// This file wraps each gRPC call. On the server it authorizes the call, and turns a Kafka error into a status. On the client it turns
// that back, and finds out whether a failed call has ever left the process: a sentMark in the call's context is set when its headers go
// out. A call that was never sent is safe to repeat; see Unsent.

// defaultCallTimeout is the deadline of unary calls whose caller set none.
const defaultCallTimeout = 30 * time.Second

// callMarks is the client side of a connection; watched says that a sentWatcher is installed.
type callMarks struct {
	dialer  *Dialer
	watched bool
}

// unaryClient gives each call a deadline, turns its status into a Kafka error and notes whether it was sent at all.
func (c callMarks) unaryClient(ctx context.Context, method string, req, reply any, cc *grpc.ClientConn, invoke grpc.UnaryInvoker, opts ...grpc.CallOption) error {
	ctx, cancel := WithDefaultDeadline(ctx)
	defer cancel()
	callCtx, mark := c.mark(c.dialer.naming(ctx))
	var to peer.Peer
	err := invoke(callCtx, method, req, reply, cc, append(opts, grpc.Peer(&to))...)
	return mark.classify(fromPeer(ctx, &to, err))
}

// streamClient turns the statuses of a stream into Kafka errors.
func (c callMarks) streamClient(ctx context.Context, desc *grpc.StreamDesc, cc *grpc.ClientConn, method string, open grpc.Streamer, opts ...grpc.CallOption) (grpc.ClientStream, error) {
	callCtx, mark := c.mark(c.dialer.naming(ctx))
	s, err := open(callCtx, desc, cc, method, opts...)
	if err != nil {
		return nil, mark.classify(FromStatus(ctx, err))
	}
	return mappedClientStream{s}, nil
}

func (c callMarks) mark(ctx context.Context) (context.Context, *sentMark) {
	if !c.watched {
		return ctx, nil
	}
	m := &sentMark{}
	return context.WithValue(ctx, sentKey{}, m), m
}

// WithDefaultDeadline adds a deadline to a call that has none.
func WithDefaultDeadline(ctx context.Context) (context.Context, context.CancelFunc) {
	if _, ok := ctx.Deadline(); ok {
		return ctx, func() {}
	}
	return context.WithTimeout(ctx, defaultCallTimeout)
}

// mappedClientStream is a client stream whose errors are Kafka's; io.EOF passes through.
type mappedClientStream struct{ grpc.ClientStream }

func (s mappedClientStream) SendMsg(m any) error { return s.mapped(s.ClientStream.SendMsg(m)) }
func (s mappedClientStream) RecvMsg(m any) error { return s.mapped(s.ClientStream.RecvMsg(m)) }

func (s mappedClientStream) mapped(err error) error {
	if err == nil || errors.Is(err, io.EOF) {
		return err
	}
	to, _ := peer.FromContext(s.Context())
	return fromPeer(s.Context(), to, err)
}

func (o Options) unaryServer(ctx context.Context, req any, info *grpc.UnaryServerInfo, handle grpc.UnaryHandler) (any, error) {
	if err := o.authorize(ctx, info.FullMethod, req); err != nil {
		return nil, ToStatus(err)
	}
	resp, err := handle(ctx, req)
	return resp, ToStatus(err)
}

func (o Options) streamServer(srv any, ss grpc.ServerStream, info *grpc.StreamServerInfo, handle grpc.StreamHandler) error {
	if err := o.authorize(ss.Context(), info.FullMethod, nil); err != nil {
		return ToStatus(err)
	}
	if o.Identity != nil {
		ss = &authorizedStream{ss, o, info.FullMethod}
	}
	return ToStatus(handle(srv, ss))
}

// sentKey is the context key for a call's sentMark.
type sentKey struct{}

// sentMark notes that the headers of a call went out to a connection. A nil mark belongs to an untracked call.
type sentMark struct{ sent atomic.Bool }

func (m *sentMark) classify(err error) error {
	if err == nil || m == nil || m.sent.Load() || Answered(err) || Unsent(err) {
		return err
	}
	return &unsentError{err}
}

// sentWatcher is the stats handler that sets sentMarks.
type sentWatcher struct{}

func (sentWatcher) TagRPC(ctx context.Context, _ *stats.RPCTagInfo) context.Context { return ctx }

func (sentWatcher) HandleRPC(ctx context.Context, s stats.RPCStats) {
	if _, ok := s.(*stats.OutHeader); !ok {
		return
	}
	if m, ok := ctx.Value(sentKey{}).(*sentMark); ok {
		m.sent.Store(true)
	}
}

func (sentWatcher) TagConn(ctx context.Context, _ *stats.ConnTagInfo) context.Context { return ctx }
func (sentWatcher) HandleConn(context.Context, stats.ConnStats)                       {}
