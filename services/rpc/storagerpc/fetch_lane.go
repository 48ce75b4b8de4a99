package storagerpc

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	storagev1 "chancery.example/chancery.git/proto/storage/v1"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/rpc/transport"
)

const (
	cancelGrace = 500 * time.Millisecond
	// lateAfter is how long after its maximum wait a fetch counts as late. The stream's watchdog then starts to expect a frame.
	lateAfter = time.Second
	// fetchGrace is how far a node may overrun a fetch's maximum wait; Kafka's replica.socket.timeout.ms.
	fetchGrace = 30 * time.Second
)

// fetchLane sends fetches over one connection.
type fetchLane struct {
	ctx context.Context
	rpc storagev1.StorageClient
	// channel returns the channel for files, if there is one; each new stream tries to open it again.
	channel func(renew bool) *fileChannel
	// cancelGrace is how long a cancelled fetch waits for the next frame of the node's partial result.
	cancelGrace time.Duration
	// receivers are the receiving goroutines of all streams.
	receivers sync.WaitGroup

	// opening is held while a stream is opened, which takes as long as connecting does.
	opening sync.Mutex

	mu     sync.Mutex
	stream *fetchStream
}

// fetchStream is one Fetch stream and its in-flight fetches.
type fetchStream struct {
	lane *fetchLane
	grpc storagev1.Storage_FetchClient
	// sending is held while a frame is sent.
	sending sync.Mutex
	cancel  context.CancelFunc

	// mu guards the fields below.
	mu sync.Mutex
	// unanswered is nil once the stream is broken.
	unanswered map[uint64]*fetchCall
	nextID     uint64
	watchdog   transport.Watchdog
}

// fetchCall is a fetch that waits for its answer. Its result belongs to the stream until done is closed, or until the fetch has
// removed itself from the stream.
type fetchCall struct {
	result *storage.FetchResult
	// regions locate records in passed files, keyed by the partition's index in the result.
	regions map[int][]passedRegion
	// open means that the records of the last partition continue in the next frame.
	open bool
	// room is the caller's memory budget; nil means no limit. bytes counts the record bytes that have arrived under that budget.
	room  storage.Room
	bytes int
	// dropped means that the budget has refused some bytes, so the result keeps no records.
	dropped bool
	err     error
	done    chan struct{}
	// frames counts the frames of the answer that have arrived.
	frames atomic.Int64
}

func newFetchLane(ctx context.Context, rpc storagev1.StorageClient, channel func(renew bool) *fileChannel) *fetchLane {
	return &fetchLane{ctx: ctx, rpc: rpc, channel: channel, cancelGrace: cancelGrace}
}

// close waits for the streams to end, which happens when the lane's context is cancelled.
func (l *fetchLane) close() {
	l.opening.Lock()
	defer l.opening.Unlock()
	l.receivers.Wait()
}

func (l *fetchLane) fetch(ctx context.Context, req *storage.FetchRequest) (*storage.FetchResult, error) {
	stream, err := l.open()
	if err != nil {
		return nil, err
	}
	id, call := stream.register(req)
	if call == nil {
		return nil, errcode.NetworkException.Wrap(errStreamBroken)
	}
	files := l.channel(false)
	number := files.expect()
	frame := &fetchFrame{id: id, req: req}
	if number != 0 {
		frame.files = fileTarget{files.token, number}
	}
	if err := stream.send(frame); err != nil {
		files.forget(number)
		stream.abandon(id, call)
		return nil, errcode.NetworkException.Wrap(err)
	}
	if err := stream.wait(ctx, id, call, req); err != nil {
		files.forget(number)
		stream.abandon(id, call)
		return nil, err
	}
	if call.err == nil {
		call.err = files.attach(ctx, number, call.result, call.regions)
	} else {
		files.forget(number)
	}
	if call.err == nil && req.Session == nil && len(call.result.Partitions) != len(req.Partitions) {
		call.err = fmt.Errorf("fetch response has %d partitions, expected %d", len(call.result.Partitions), len(req.Partitions))
	}
	if call.err != nil {
		call.result.Release()
		return nil, call.err
	}
	return call.result, nil
}

// wait waits for the response. If the context is cancelled, it asks the node to return what it has.
func (s *fetchStream) wait(ctx context.Context, id uint64, call *fetchCall, req *storage.FetchRequest) error {
	timer := time.NewTimer(time.Duration(max(0, req.MaxWaitMs))*time.Millisecond + lateAfter)
	defer timer.Stop()
	// The timer fires twice: first when the answer is late, which arms the watchdog, and then when the fetch times out.
	for late := false; ctx.Err() == nil; late = true {
		select {
		case <-call.done:
			return nil
		case <-timer.C:
			if late {
				return errcode.RequestTimedOut.Wrap(errors.New("fetch from the storage node timed out"))
			}
			timer.Reset(fetchGrace - lateAfter)
			s.expect(id)
		case <-ctx.Done():
		}
	}
	s.expect(id)
	if err := s.send(&fetchFrame{id: id, cancel: true}); err != nil {
		return errcode.NetworkException.Wrap(errors.Join(ctx.Err(), err))
	}
	return s.waitAfterCancel(ctx, call)
}

// waitAfterCancel waits for the answer to a cancelled fetch, and gives up only when no frame has arrived for a whole cancelGrace.
// Giving up sooner would save nothing: the node sends the frames anyway, and a caller that misses an answer loses its fetch session
// and must ask for the same records again.
func (s *fetchStream) waitAfterCancel(ctx context.Context, call *fetchCall) error {
	grace := time.NewTicker(s.lane.cancelGrace)
	defer grace.Stop()
	for {
		frames := call.frames.Load()
		select {
		case <-call.done:
			return nil
		case <-grace.C:
		}
		if call.frames.Load() == frames {
			return errcode.NetworkException.Wrap(ctx.Err())
		}
	}
}

// expect arms the watchdog if a fetch is still unanswered. The watchdog ends the stream unless some frame arrives soon.
func (s *fetchStream) expect(id uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.unanswered[id] != nil {
		s.watchdog.Expect()
	}
}

// open returns the stream in use, or a new one.
func (l *fetchLane) open() (*fetchStream, error) {
	if s := l.current(); s != nil {
		return s, nil
	}
	l.opening.Lock()
	defer l.opening.Unlock()
	if s := l.current(); s != nil {
		return s, nil
	}
	if l.ctx.Err() != nil {
		return nil, errcode.NetworkException.Wrap(errors.New("storage client is closed"))
	}
	ctx, cancel := context.WithCancel(l.ctx)
	rpc, err := l.rpc.Fetch(ctx)
	if err != nil {
		cancel()
		return nil, err
	}
	l.channel(true)
	s := &fetchStream{lane: l, grpc: rpc, cancel: cancel, unanswered: map[uint64]*fetchCall{}, watchdog: transport.Watchdog{Cancel: cancel}}
	l.mu.Lock()
	l.stream = s
	l.mu.Unlock()
	l.receivers.Go(s.receive)
	return s, nil
}

// connect opens a stream ahead of the first fetch.
func (l *fetchLane) connect() {
	go func() { _, _ = l.open() }() // After a failure, the next fetch tries again.
}

func (l *fetchLane) current() *fetchStream {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.stream
}

// register records a call before it is sent; the call is nil when the stream has broken.
func (s *fetchStream) register(req *storage.FetchRequest) (uint64, *fetchCall) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.unanswered == nil {
		return 0, nil
	}
	s.nextID++
	call := &fetchCall{
		result: &storage.FetchResult{Partitions: make([]storage.FetchPartitionResult, 0, len(req.Partitions))},
		room:   req.Room,
		done:   make(chan struct{}),
	}
	s.unanswered[s.nextID] = call
	return s.nextID, call
}

// abandon removes a call from the stream and frees anything received for it.
func (s *fetchStream) abandon(id uint64, call *fetchCall) {
	s.mu.Lock()
	delete(s.unanswered, id)
	s.mu.Unlock()
	call.result.Release()
}

func (s *fetchStream) send(frame *fetchFrame) error {
	s.sending.Lock()
	defer s.sending.Unlock()
	return s.grpc.SendMsg(frame)
}

// receive reads results until the stream ends, then fails its in-flight fetches.
func (s *fetchStream) receive() {
	var frame fetchResultFrame
	var err error
	for {
		err = s.grpc.RecvMsg(&frame)
		if err != nil {
			break
		}
		s.take(&frame)
		frame.release()
	}
	s.cancel()
	s.lane.mu.Lock()
	if s.lane.stream == s {
		s.lane.stream = nil
	}
	s.lane.mu.Unlock()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.watchdog.Heard()
	for _, call := range s.unanswered {
		call.err = errcode.NetworkException.Wrap(errors.Join(errStreamBroken, err))
		close(call.done)
	}
	s.unanswered = nil
}

// take adds a frame to the result of its fetch. What it does not take stays in the frame.
func (s *fetchStream) take(frame *fetchResultFrame) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.watchdog.Heard()
	call := s.unanswered[frame.id]
	if call == nil {
		return
	}
	call.frames.Add(1)
	bytes := 0
	for i := range frame.partitions {
		bytes += frame.partitions[i].Records.Buffers.Len()
		call.add(&frame.partitions[i])
	}
	call.charge(bytes)
	if !frame.last {
		return
	}
	call.result.InSession = frame.inSession
	call.result.Waited = frame.waited
	call.result.Interrupted = frame.interrupted
	call.result.UnchangedSessions = frame.unchanged
	if frame.err != errcode.None {
		call.err = frame.err.Err()
	}
	delete(s.unanswered, frame.id)
	close(call.done)
}

// charge asks the caller's memory budget for the record bytes that were just added. If the budget refuses, the result drops all of its
// records, and only reports their size as WithheldBytes. Waiting for memory would hold up the stream's other fetches.
func (c *fetchCall) charge(more int) {
	if c.room == nil || more == 0 {
		return
	}
	c.dropped = c.dropped || !c.room.Grow(c.bytes, more)
	c.bytes += more
	if !c.dropped {
		return
	}
	for i := range c.result.Partitions {
		p := &c.result.Partitions[i]
		p.WithheldBytes += int32(p.Records.Len())
		p.Records.Release()
	}
}

// add moves a part into the result, either as the continuation of the last partition or as a new one.
func (c *fetchCall) add(p *partitionPart) {
	if n := len(c.result.Partitions); c.open && n > 0 {
		last := &c.result.Partitions[n-1]
		last.Records.Buffers = append(last.Records.Buffers, p.Records.Buffers...)
	} else {
		c.result.Partitions = append(c.result.Partitions, p.FetchPartitionResult)
		if len(p.regions) > 0 {
			if c.regions == nil {
				c.regions = map[int][]passedRegion{}
			}
			c.regions[len(c.result.Partitions)-1] = p.regions
		}
	}
	p.Records.Buffers = nil
	c.open = p.more
}

var errStreamBroken = errors.New("connection to the storage node was lost")
