package storagerpc

import (
	"log/slog"
	"sync"
	"time"

	"chancery.example/chancery.git/services/base/lifecycle"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/errcode"
)

// appender spreads appends over lanes while preserving per-partition order; the package comment says how. Its mutex guards all
// its state and that of the lanes; nothing blocks while holding it, and callbacks run outside of it.
type appender struct {
	logger *slog.Logger
	// lanes[0] is the small one; the others are for bulk.
	lanes []*appendLane
	// receivers are the receiving goroutines of all streams.
	receivers sync.WaitGroup

	mu     sync.Mutex
	closed bool
	// pins has the partitions with unanswered appends.
	pins map[kafka.TopicIDPartition]*pin
}

// pin ties a partition to a lane while it has unanswered appends there. Invariant: all of the partition's queued and in-flight
// appends are on this lane; those in held are on none.
type pin struct {
	lane       *appendLane
	unanswered int
	// held lists later appends, in order, that move to a bulk lane once the earlier ones are answered.
	held []*part
}

// part is the portion of an append that goes to one lane, usually all of it.
type part struct {
	req      *storage.AppendRequest
	bytes    int
	deadline time.Time
	// done receives the result of a whole append; split is set instead when this is only a part of one.
	done  func(*storage.AppendResult)
	split *splitAppend
	// indexes are where the part's partitions are in the whole append.
	indexes []int
}

// splitAppend collects the answers to the parts of an append.
type splitAppend struct {
	result  *storage.AppendResult
	waiting int
	done    func(*storage.AppendResult)
}

// answer is a result for a part, to be delivered to its sender outside of the lock.
type answer struct {
	done   func(*storage.AppendResult)
	result *storage.AppendResult
}

func newAppender(lanes []*appendLane, logger *slog.Logger) *appender {
	a := &appender{logger: logger, lanes: lanes, pins: map[kafka.TopicIDPartition]*pin{}}
	for _, lane := range lanes {
		lane.start(a)
	}
	return a
}

// submit takes ownership of an append.
func (a *appender) submit(req *storage.AppendRequest, done func(*storage.AppendResult)) {
	bytes := recordBytes(req)
	deadline := time.Now().Add(time.Duration(max(0, req.TimeoutMs))*time.Millisecond + answerGrace)
	a.mu.Lock()
	if a.closed {
		a.mu.Unlock()
		releaseRecords(req)
		done(failed(req, errcode.NotLeaderOrFollower, false))
		return
	}
	whole := &part{req: req, bytes: bytes, deadline: deadline, done: done}
	if lane, together := a.commonLane(req, bytes); together && bytes <= maxWholeBytes {
		a.send(lane, whole)
	} else {
		a.sendSplit(whole)
	}
	a.mu.Unlock()
}

// commonLane finds the lane for all partitions of an append, if there is one.
func (a *appender) commonLane(req *storage.AppendRequest, bytes int) (lane *appendLane, together bool) {
	for i := range req.Partitions {
		p := a.pins[keyOf(&req.Partitions[i])]
		if p == nil {
			continue
		}
		if a.mustHold(p, bytes) || lane != nil && lane != p.lane {
			return nil, false
		}
		lane = p.lane
	}
	if lane == nil {
		lane = a.freeLane(bytes)
	}
	return lane, true
}

// mustHold reports whether an append for a pinned partition has to wait for the partition to move: it is bulk and the partition
// is on the small lane, or others are already waiting.
func (a *appender) mustHold(p *pin, bytes int) bool {
	return len(p.held) > 0 || bytes > bulkBytes && p.lane == a.lanes[0]
}

// freeLane chooses a lane for unpinned partitions: for bulk, the one with the fewest bytes on it.
func (a *appender) freeLane(bytes int) *appendLane {
	if bytes <= bulkBytes {
		return a.lanes[0]
	}
	best := a.lanes[1]
	for _, lane := range a.lanes[2:] {
		if lane.bytes < best.bytes {
			best = lane
		}
	}
	return best
}

// send pins the partitions of a part to a lane and queues it there.
func (a *appender) send(lane *appendLane, p *part) {
	for i := range p.req.Partitions {
		key := keyOf(&p.req.Partitions[i])
		if pinned := a.pins[key]; pinned != nil {
			pinned.unanswered++
			continue
		}
		a.pins[key] = &pin{lane: lane, unanswered: 1}
	}
	lane.enqueue(p)
}

// sendSplit splits an append and sends each partition on its lane.
func (a *appender) sendSplit(whole *part) {
	req := whole.req
	split := &splitAppend{
		result: &storage.AppendResult{Partitions: make([]storage.PartitionAppendResult, len(req.Partitions))},
		done:   whole.done,
	}
	free := a.freeLane(whole.bytes)
	indexes := map[*appendLane][]int{}
	for i := range req.Partitions {
		key := keyOf(&req.Partitions[i])
		p := a.pins[key]
		switch {
		case p == nil:
			a.pins[key] = &pin{lane: free, unanswered: 1}
			indexes[free] = append(indexes[free], i)
		case a.mustHold(p, whole.bytes):
			p.held = append(p.held, split.part(whole, []int{i}))
		default:
			p.unanswered++
			indexes[p.lane] = append(indexes[p.lane], i)
		}
	}
	for lane, list := range indexes {
		for len(list) > 0 {
			n := fitting(req, list)
			lane.enqueue(split.part(whole, list[:n]))
			list = list[n:]
		}
	}
}

// fitting returns how many of the partitions at these indexes fit in one frame; at least one.
func fitting(req *storage.AppendRequest, indexes []int) int {
	bytes := 0
	for n, i := range indexes {
		bytes += req.Partitions[i].Records.Len()
		if bytes > maxFrameBytes && n > 0 {
			return n
		}
	}
	return len(indexes)
}

// part builds a part of an append from some of its partitions.
func (s *splitAppend) part(whole *part, indexes []int) *part {
	req := *whole.req
	req.Partitions = make([]storage.PartitionAppend, len(indexes))
	for j, i := range indexes {
		req.Partitions[j] = whole.req.Partitions[i]
	}
	s.waiting++
	return &part{req: &req, bytes: recordBytes(&req), deadline: whole.deadline, split: s, indexes: indexes}
}

// finish marks a part as answered, unpins its partitions, and returns the result for its sender, if it is complete.
func (a *appender) finish(lane *appendLane, p *part, result *storage.AppendResult) (answer, bool) {
	lane.bytes -= p.bytes
	for i := range p.req.Partitions {
		a.unpin(keyOf(&p.req.Partitions[i]))
	}
	if p.split == nil {
		return answer{done: p.done, result: result}, true
	}
	for j, i := range p.indexes {
		p.split.result.Partitions[i] = result.Partitions[j]
	}
	p.split.waiting--
	return answer{done: p.split.done, result: p.split.result}, p.split.waiting == 0
}

// unpin records an answer for a partition. With the last one the appends that were held move to a bulk lane.
func (a *appender) unpin(key kafka.TopicIDPartition) {
	p := a.pins[key]
	p.unanswered--
	if p.unanswered > 0 {
		return
	}
	if len(p.held) == 0 {
		delete(a.pins, key)
		return
	}
	held := p.held
	p.held = nil
	p.lane = a.freeLane(bulkBytes + 1)
	p.unanswered = len(held)
	for _, h := range held {
		p.lane.enqueue(h)
	}
}

// answered handles the node's results from a lane.
func (a *appender) answered(s *appendStream, frame *appendResultFrame) {
	answers := make([]answer, 0, 64)
	a.mu.Lock()
	if s.lacksCredit() {
		lifecycle.Wake(s.lane.wake)
	}
	s.creditBytes = frame.creditBytes
	for _, r := range frame.results {
		p := s.unanswered[r.id]
		if p == nil {
			continue
		}
		delete(s.unanswered, r.id)
		if len(r.result.Partitions) != len(p.req.Partitions) {
			r.result = failed(p.req, errcode.UnknownServerError, true)
		}
		if done, ok := a.finish(s.lane, p, r.result); ok {
			answers = append(answers, done)
		}
	}
	a.mu.Unlock()
	deliver(answers)
}

// fail fails parts that the node will never answer.
func (a *appender) fail(lane *appendLane, parts []*part, code errcode.Code, outcomeUnknown bool) {
	answers := make([]answer, 0, len(parts))
	a.mu.Lock()
	for _, p := range parts {
		releaseRecords(p.req)
		if done, ok := a.finish(lane, p, failed(p.req, code, outcomeUnknown)); ok {
			answers = append(answers, done)
		}
	}
	a.mu.Unlock()
	deliver(answers)
}

func deliver(answers []answer) {
	for _, a := range answers {
		a.done(a.result)
	}
}

// expire aborts streams with an overdue response, since a node that misses its timeout is presumed lost, and fails appends that
// have been queued for too long.
func (a *appender) expire(now time.Time) {
	for _, lane := range a.lanes {
		a.mu.Lock()
		stream := lane.stream
		overdue := false
		if stream != nil {
			for _, p := range stream.unanswered {
				overdue = overdue || now.After(p.deadline)
			}
		}
		stale := lane.takeStale(now)
		a.mu.Unlock()
		if overdue {
			a.logger.Warn("storage node timed out; resetting the stream")
			stream.cancel()
		}
		a.fail(lane, stale, errcode.RequestTimedOut, false)
	}
}

// close fails all pending appends and rejects new ones.
func (a *appender) close() {
	a.mu.Lock()
	a.closed = true
	a.mu.Unlock()
	for _, lane := range a.lanes {
		<-lane.ended
	}
	a.receivers.Wait()
	for {
		// Answers move held appends to other lanes, so drain the queues until they stay empty.
		idle := true
		for _, lane := range a.lanes {
			a.mu.Lock()
			queued := lane.takeQueue()
			a.mu.Unlock()
			idle = idle && len(queued) == 0
			a.fail(lane, queued, errcode.NotLeaderOrFollower, false)
		}
		if idle {
			return
		}
	}
}

func keyOf(p *storage.PartitionAppend) kafka.TopicIDPartition {
	return kafka.TopicIDPartition{TopicID: p.TopicID, Partition: p.Partition}
}
