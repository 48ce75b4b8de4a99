package storagerpc

import (
	"context"
	"runtime"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	storagev1 "chancery.example/chancery.git/proto/storage/v1"
	"chancery.example/chancery.git/services/base/lifecycle"
	"chancery.example/chancery.git/services/kafka/errcode"
)

const (
	// A frame carries whatever is queued, up to these limits; there is no linger timer.
	maxFrameAppends = 256
	maxFrameBytes   = 512 << 10
	// maxWholeBytes is what every node accepts, whatever its socket.request.max.bytes. A larger append is split by partition.
	maxWholeBytes = 1 << 20
)

// appendLane sends appends over one connection in the order they were queued. Its fields are guarded by its appender's mutex.
// One goroutine sends, and one per stream receives.
type appendLane struct {
	ctx      context.Context
	rpc      storagev1.StorageClient
	appender *appender
	// wake buffers one signal that the queue is not empty, or that a stream is wanted.
	wake  chan struct{}
	ended chan struct{}

	queue []*part
	// bytes is the total size of the parts that are queued or unanswered.
	bytes int
	// stream is the one in use, nil when there is none.
	stream *appendStream
	// wantsStream asks for a stream although nothing is queued.
	wantsStream bool
}

// appendStream is one Append stream and its in-flight appends.
type appendStream struct {
	lane   *appendLane
	grpc   storagev1.Storage_AppendClient
	cancel context.CancelFunc
	// sending is held while a frame is filled and sent, so that records are not freed while they are being sent. It is
	// taken before the appender's mutex.
	sending sync.Mutex
	// unanswered is nil once the stream is broken: it accepts no more appends.
	unanswered map[uint64]*part
	nextID     uint64
	// sentBytes counts all records that were sent on the stream. creditBytes is the count at which sending pauses. The node raises it as
	// it takes records, which bounds those on their way. It is 0 while the node has named none.
	sentBytes, creditBytes int64
}

func (s *appendStream) lacksCredit() bool { return s.creditBytes > 0 && s.sentBytes >= s.creditBytes }

func newAppendLane(ctx context.Context, rpc storagev1.StorageClient) *appendLane {
	return &appendLane{ctx: ctx, rpc: rpc, wake: make(chan struct{}, 1), ended: make(chan struct{})}
}

func (l *appendLane) start(a *appender) {
	l.appender = a
	go l.run()
}

// enqueue is called with the appender's mutex held.
func (l *appendLane) enqueue(p *part) {
	l.bytes += p.bytes
	l.queue = append(l.queue, p)
	if len(l.queue) == 1 {
		lifecycle.Wake(l.wake)
	}
}

// connect opens a stream ahead of the first append. It is called with the appender's mutex held.
func (l *appendLane) connect() {
	l.wantsStream = true
	lifecycle.Wake(l.wake)
}

// run sends until the client is closed.
func (l *appendLane) run() {
	defer close(l.ended)
	var frame appendFrame
	for {
		select {
		case <-l.wake:
		case <-l.ctx.Done():
			return
		}
		for l.ctx.Err() == nil && l.sendNext(&frame) {
		}
	}
}

// busy reports whether there are concurrent appends, which makes it worth yielding for more to share the frame. A lone append
// does not yield, because that wakes another thread.
func (l *appendLane) busy() bool {
	l.appender.mu.Lock()
	defer l.appender.mu.Unlock()
	return len(l.queue) > 0 && l.bytes > l.queue[0].bytes
}

// sendNext sends one frame of what is queued, and reports whether there was anything.
func (l *appendLane) sendNext(frame *appendFrame) bool {
	if l.busy() {
		runtime.Gosched()
	}
	stream, err := l.open()
	if err != nil {
		return l.appender.failQueued(l)
	}
	if stream == nil {
		return false
	}
	stream.send(frame)
	frame.drop()
	return true
}

// send sends one frame of queued appends.
func (s *appendStream) send(frame *appendFrame) {
	s.sending.Lock()
	defer s.sending.Unlock()
	s.lane.appender.mu.Lock()
	s.lane.fill(frame, s)
	s.lane.appender.mu.Unlock()
	if len(frame.appends) > 0 {
		_ = s.grpc.SendMsg(frame) // A failure ends the stream. The receiver gets the reason, and fails the appends in flight.
	}
}

// open returns the stream in use, or a new one if one is wanted or there is something to send. It returns nil if nothing can be sent.
func (l *appendLane) open() (*appendStream, error) {
	l.appender.mu.Lock()
	stream := l.stream
	idle := len(l.queue) == 0 && !l.wantsStream || l.stream != nil && l.stream.lacksCredit()
	l.wantsStream = false
	l.appender.mu.Unlock()
	if idle {
		return nil, nil
	}
	if stream != nil {
		return stream, nil
	}
	ctx, cancel := context.WithCancel(l.ctx)
	rpc, err := l.rpc.Append(ctx)
	if err != nil {
		cancel()
		return nil, err
	}
	stream = &appendStream{lane: l, grpc: rpc, cancel: cancel, unanswered: map[uint64]*part{}}
	l.appender.mu.Lock()
	l.stream = stream
	l.appender.mu.Unlock()
	l.appender.receivers.Go(stream.receive)
	return stream, nil
}

// fill moves queued appends to a frame and marks them unanswered. On a broken stream it moves nothing.
func (l *appendLane) fill(frame *appendFrame, s *appendStream) {
	if s.unanswered == nil {
		return
	}
	count := 0
	bytes := 0
	for _, p := range l.queue {
		if count > 0 && (count == maxFrameAppends || bytes+p.bytes > maxFrameBytes) {
			break
		}
		count++
		bytes += p.bytes
		s.nextID++
		s.unanswered[s.nextID] = p
		frame.appends = append(frame.appends, numberedAppend{id: s.nextID, req: p.req})
	}
	s.sentBytes += int64(bytes)
	rest := copy(l.queue, l.queue[count:])
	clear(l.queue[rest:])
	l.queue = l.queue[:rest]
}

// takeQueue removes and returns everything that has not been sent.
func (l *appendLane) takeQueue() []*part {
	queued := l.queue
	l.queue = nil
	return queued
}

// takeStale removes and returns the parts that expired before they were sent.
func (l *appendLane) takeStale(now time.Time) []*part {
	var stale []*part
	kept := l.queue[:0]
	for _, p := range l.queue {
		if now.After(p.deadline) {
			stale = append(stale, p)
		} else {
			kept = append(kept, p)
		}
	}
	clear(l.queue[len(kept):])
	l.queue = kept
	return stale
}

// receive reads results until the stream ends, then fails its in-flight appends.
func (s *appendStream) receive() {
	var frame appendResultFrame
	var err error
	for {
		err = s.grpc.RecvMsg(&frame)
		if err != nil {
			break
		}
		s.lane.appender.answered(s, &frame)
		clear(frame.results)
	}
	s.cancel()
	s.sending.Lock()
	a := s.lane.appender
	a.mu.Lock()
	lost := make([]*part, 0, len(s.unanswered))
	for _, p := range s.unanswered {
		lost = append(lost, p)
	}
	s.unanswered = nil
	if s.lane.stream == s {
		s.lane.stream = nil
	}
	answers := s.failLost(lost, err)
	// A new stream must not bring the node what was queued behind the lost appends, since those may never have arrived.
	answers = append(answers, a.fail(s.lane, s.lane.takeQueue(), errcode.NotLeaderOrFollower, false)...)
	a.mu.Unlock()
	s.sending.Unlock()
	deliver(answers)
}

// failLost fails the appends that were in flight when the stream ended. It needs the appender's mutex.
func (s *appendStream) failLost(lost []*part, cause error) (answers []answer) {
	a := s.lane.appender
	if status.Code(cause) == codes.ResourceExhausted && len(lost) > 0 {
		// Only a batch that has a frame to itself can exceed the node's limit, and then the largest one does.
		slices.SortFunc(lost, func(a, b *part) int { return b.bytes - a.bytes })
		if lost[0].bytes > maxFrameBytes {
			a.logger.Warn("a record batch exceeds the storage node's socket.request.max.bytes; set it as high as on the gateways", "bytes", lost[0].bytes)
			answers = a.fail(s.lane, lost[:1], errcode.MessageTooLarge, false)
			lost = lost[1:]
		}
	}
	return append(answers, a.fail(s.lane, lost, errcode.NotLeaderOrFollower, true)...)
}
