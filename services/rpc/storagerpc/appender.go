package storagerpc

import (
	"log/slog"
	"slices"
	"sync"
	"time"

	"chancery.example/chancery.git/services/base/lifecycle"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/rpc/flows"
)

// appender sends a client's appends to its storage node over several connections, called lanes, and keeps each partition's appends in
// order. append_routes.go chooses a lane for each partition, and may hold a partition's append back while it moves to another lane. An
// append whose partitions go different ways is split into parts, and is answered once all of them are.
//
// Its mutex guards all its state and that of the lanes; nothing blocks while holding it, and callbacks run outside of it.
type appender struct {
	logger *slog.Logger
	rule   flows.Rule
	// lanes[0] is the shared one; the others are for bulk.
	lanes []*appendLane
	// receivers are the receiving goroutines of all streams.
	receivers sync.WaitGroup

	mu     sync.Mutex
	closed bool
	// pins has the partitions with unanswered appends.
	pins  map[kafka.TopicIDPartition]*pin
	homes *flows.Homes
	// bytes is the size of all unanswered appends, and smallBytes that of the small ones, on whatever lane.
	bytes, smallBytes int
	// roundTrip is how long the first answer took after the last idle moment, so it includes no queue. busySince is the end of that
	// moment, and zero once the answer has come.
	roundTrip time.Duration
	busySince time.Time
	// routes is the buffer of route.
	routes []*appendLane
}

// part is the portion of an append that goes to one lane, usually all of it.
type part struct {
	req      *storage.AppendRequest
	bytes    int
	deadline time.Time
	// small means that the whole append has at most bulkBytes.
	small bool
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

func newAppender(rule flows.Rule, lanes []*appendLane, logger *slog.Logger) *appender {
	a := &appender{logger: logger, rule: rule, lanes: lanes, pins: map[kafka.TopicIDPartition]*pin{}, homes: flows.NewHomes(len(lanes) - 1)}
	for _, lane := range lanes {
		lane.start(a)
	}
	return a
}

// submit takes ownership of an append.
func (a *appender) submit(req *storage.AppendRequest, done func(*storage.AppendResult)) {
	bytes := recordBytes(req)
	now := time.Now()
	deadline := now.Add(time.Duration(max(0, req.TimeoutMs))*time.Millisecond + answerGrace)
	a.mu.Lock()
	if a.closed {
		a.mu.Unlock()
		releaseRecords(req)
		done(failed(req, errcode.NotLeaderOrFollower, false))
		return
	}
	whole := &part{req: req, bytes: bytes, deadline: deadline, small: bytes <= bulkBytes, done: done}
	if a.bytes == 0 {
		a.busySince = now
	}
	routes := a.route(whole, now)
	a.count(whole, 1)
	if lane := a.commonLane(routes); lane != nil && bytes <= maxWholeBytes {
		lane.enqueue(whole)
	} else {
		a.sendSplit(whole, routes)
	}
	a.mu.Unlock()
}

// count adds a part to the unanswered bytes, or with -1 takes it off.
func (a *appender) count(p *part, sign int) {
	a.bytes += sign * p.bytes
	if p.small {
		a.smallBytes += sign * p.bytes
	}
}

// commonLane returns the lane of all partitions of an append; nil if there is none.
func (a *appender) commonLane(routes []*appendLane) *appendLane {
	if len(routes) == 0 {
		return a.lanes[0]
	}
	if slices.ContainsFunc(routes, func(lane *appendLane) bool { return lane != routes[0] }) {
		return nil
	}
	return routes[0]
}

// sendSplit splits an append and sends each partition on its lane. A partition whose route is nil is moving, and its part is held.
func (a *appender) sendSplit(whole *part, routes []*appendLane) {
	req := whole.req
	split := &splitAppend{
		result: &storage.AppendResult{Partitions: make([]storage.PartitionAppendResult, len(req.Partitions))},
		done:   whole.done,
	}
	indexes := map[*appendLane][]int{}
	for i, lane := range routes {
		if lane != nil {
			indexes[lane] = append(indexes[lane], i)
			continue
		}
		p := a.pins[keyOf(&req.Partitions[i])]
		p.held = append(p.held, split.part(whole, []int{i}))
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
	return &part{req: &req, bytes: recordBytes(&req), deadline: whole.deadline, small: whole.small, split: s, indexes: indexes}
}

// finish marks a part of a lane as answered, unpins its partitions, and returns the result for its sender, if it is complete.
func (a *appender) finish(lane *appendLane, p *part, result *storage.AppendResult, now time.Time) (answer, bool) {
	if !a.busySince.IsZero() {
		a.roundTrip = now.Sub(a.busySince)
		a.busySince = time.Time{}
	}
	lane.bytes -= p.bytes
	for i := range p.req.Partitions {
		a.unpin(keyOf(&p.req.Partitions[i]), now)
	}
	return a.settle(p, result)
}

// settle returns the result for the sender of a part, if it is complete.
func (a *appender) settle(p *part, result *storage.AppendResult) (answer, bool) {
	a.count(p, -1)
	if p.split == nil {
		return answer{done: p.done, result: result}, true
	}
	for j, i := range p.indexes {
		p.split.result.Partitions[i] = result.Partitions[j]
	}
	p.split.waiting--
	return answer{done: p.split.done, result: p.split.result}, p.split.waiting == 0
}

// answered handles the node's results from a lane.
func (a *appender) answered(s *appendStream, frame *appendResultFrame) {
	answers := make([]answer, 0, 64)
	now := time.Now()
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
		if done, ok := a.finish(s.lane, p, r.result, now); ok {
			answers = append(answers, done)
		}
	}
	a.mu.Unlock()
	deliver(answers)
}

// fail fails parts of a lane that the node will never answer, and returns the results to deliver. It needs the mutex.
//
// What is held behind them fails too, as unsent. It would otherwise go to another lane, and overtake the sender's next attempt.
func (a *appender) fail(lane *appendLane, parts []*part, code errcode.Code, outcomeUnknown bool) (answers []answer) {
	now := time.Now()
	for _, p := range parts {
		held := a.takeHeld(p)
		releaseRecords(p.req)
		if done, ok := a.finish(lane, p, failed(p.req, code, outcomeUnknown), now); ok {
			answers = append(answers, done)
		}
		for _, h := range held {
			releaseRecords(h.req)
			if done, ok := a.settle(h, failed(h.req, errcode.NotLeaderOrFollower, false)); ok {
				answers = append(answers, done)
			}
		}
	}
	return answers
}

// takeHeld ends the moves of a part's partitions, and returns what they held.
func (a *appender) takeHeld(p *part) (held []*part) {
	for i := range p.req.Partitions {
		pinned := a.pins[keyOf(&p.req.Partitions[i])]
		held = append(held, pinned.held...)
		pinned.next = nil
		pinned.held = nil
	}
	return held
}

// failQueued fails all that a lane has not sent, and reports whether there was anything.
func (a *appender) failQueued(lane *appendLane) bool {
	a.mu.Lock()
	queued := lane.takeQueue()
	answers := a.fail(lane, queued, errcode.NotLeaderOrFollower, false)
	a.mu.Unlock()
	deliver(answers)
	return len(queued) > 0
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
		answers := a.fail(lane, lane.takeStale(now), errcode.RequestTimedOut, false)
		a.mu.Unlock()
		if overdue {
			a.logger.Warn("storage node timed out; resetting the stream")
			stream.cancel()
		}
		deliver(answers)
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
	for _, lane := range a.lanes {
		a.failQueued(lane)
	}
}

func keyOf(p *storage.PartitionAppend) kafka.TopicIDPartition {
	return kafka.TopicIDPartition{TopicID: p.TopicID, Partition: p.Partition}
}
