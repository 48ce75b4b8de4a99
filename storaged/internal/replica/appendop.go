package replica

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/recordbatch"
)

// AppendOp is an append request in progress: it collects the outcomes of its partitions, in whatever order they come, and
// answers once all have arrived or the timeout has expired.
//
// A partition is settled when it has its outcome. Its replica and the timer race for that, and the first one counts. A timeout before
// the replica has the batch reports it as not written; after that, the outcome is unknown.
type AppendOp struct {
	req  *storage.AppendRequest
	done func(*storage.AppendResult)

	// marker is set if the batches are transaction markers, and nil otherwise.
	marker *Marker
	// arrived is set if the request is timed.
	arrived *time.Time
	// freed counts the partitions whose records are gone.
	freed atomic.Int32

	mu sync.Mutex
	// verification collects what the partitions have to ask their transaction's coordinator.
	verification *gather
	result       storage.AppendResult
	stages       []stage
	pending      int
	timer        *time.Timer
	// overdue means that the timeout has passed and only writes are still awaited.
	overdue bool
	// timeouts is the list that the append was put in. Its mutex guards slot.
	timeouts *Timeouts
	slot     int
	deadline time.Time
	// fewStages backs stages for a small request.
	fewStages [7]stage
}

// stage is the progress of one partition of an append.
type stage int8

const (
	// stageHeld waits for metadata: nothing has been decided.
	stageHeld stage = iota
	// stageVerifying waits for a transaction's coordinator: nothing has been written, and nothing will be if the timeout has
	// expired.
	stageVerifying
	// stageQueued is in a replica's mailbox.
	stageQueued
	// stageWriting is being written.
	stageWriting
	// stageReplicating is written and waits for the followers.
	stageReplicating
	stageSettled
)

// NewAppendOp takes ownership of a request and its buffers.
func NewAppendOp(req *storage.AppendRequest, done func(*storage.AppendResult)) *AppendOp {
	n := len(req.Partitions)
	op := &AppendOp{req: req, done: done, pending: n}
	op.stages = slices.Grow(op.fewStages[:0], n)[:n]
	if req.Timed {
		op.arrived = new(time.Now())
	}
	if req.TransactionalID != "" && n > 1 {
		op.verification = &gather{left: n, has: make([]bool, n)}
	}
	op.result.Partitions = make([]storage.PartitionAppendResult, n)
	for i := range req.Partitions {
		p := &req.Partitions[i]
		op.result.Partitions[i] = storage.PartitionAppendResult{
			TopicID: p.TopicID, Partition: p.Partition,
			BaseOffset: -1, LogAppendTimeMs: -1, LogStartOffset: -1, Leader: storage.NoLeader,
		}
	}
	return op
}

// Marker describes the transaction markers of a request.
type Marker struct {
	recordbatch.EndTxnMarker
	// TransactionVersion is the transaction.version under which the coordinator ends the transaction.
	TransactionVersion int16
}

// NewMarkerOp is NewAppendOp for transaction markers, one per partition.
func NewMarkerOp(req *storage.AppendRequest, m Marker, done func(*storage.AppendResult)) *AppendOp {
	op := NewAppendOp(req, done)
	op.marker = &m
	return op
}

// Request returns the append request.
func (op *AppendOp) Request() *storage.AppendRequest { return op.req }

// minWriteTime is the time that a batch gets to reach the leader's log, however short the request's timeout. In Kafka the timeout
// only bounds the wait for followers, so a timeout of 0 still writes.
const minWriteTime = time.Second

// startTimer calls expire after a delay.
func (op *AppendOp) startTimer(delay, extra time.Duration) {
	op.mu.Lock()
	defer op.mu.Unlock()
	if op.pending > 0 {
		op.timer = time.AfterFunc(delay, func() { op.expire(extra) })
	}
}

// expire times out the unsettled partitions. Those on their way to the log get the extra time first, if there is any.
func (op *AppendOp) expire(extra time.Duration) {
	op.mu.Lock()
	op.overdue = true
	if extra > 0 && op.pending > 0 {
		op.timer = time.AfterFunc(extra, func() { op.expire(0) })
	}
	stages := slices.Clone(op.stages)
	op.mu.Unlock()
	for i, s := range stages {
		waitsForOthers := s == stageHeld || s == stageReplicating
		if extra <= 0 || waitsForOthers {
			op.timeOut(i)
		}
	}
}

// timeOut settles a partition according to how far it got.
func (op *AppendOp) timeOut(i int) {
	op.settle(i, func(r *storage.PartitionAppendResult) {
		r.Error = errcode.RequestTimedOut
		r.OutcomeUnknown = op.stages[i] >= stageQueued
		if op.stages[i] == stageHeld {
			// The node did not learn in time that it leads the partition.
			r.Error = errcode.NotLeaderOrFollower
		}
	})
}

// replicating records that a partition is written and, unless it is acknowledged already, waits for the followers.
func (op *AppendOp) replicating(i int) {
	op.mu.Lock()
	op.enter(i, max(op.stages[i], stageReplicating))
	overdue := op.overdue
	op.mu.Unlock()
	if overdue {
		op.timeOut(i)
	}
}

// advance moves a partition to a later stage. It returns false if the partition has already settled.
func (op *AppendOp) advance(i int, s stage) bool {
	op.mu.Lock()
	defer op.mu.Unlock()
	if op.stages[i] == stageSettled {
		return false
	}
	op.enter(i, s)
	return true
}

// enter changes a partition's stage. The mutex is held.
func (op *AppendOp) enter(i int, s stage) {
	if op.arrived != nil {
		op.chargeStage(i)
	}
	op.stages[i] = s
}

// chargeStage adds the time since a partition's last change to the stage that it is leaving.
func (op *AppendOp) chargeStage(i int) {
	if op.stages[i] == stageSettled {
		return // The result may be the caller's by now.
	}
	times := &op.result.Partitions[i].Times
	us := uint32(time.Since(*op.arrived).Microseconds()) - times.TotalUs()
	switch op.stages[i] {
	case stageWriting:
		times.WriteUs += us
	case stageReplicating:
		times.ReplicateUs += us
	default:
		times.QueueUs += us
	}
}

// settle sets a partition's outcome, unless it already has one, and answers the request once the last partition settles.
func (op *AppendOp) settle(i int, setOutcome func(*storage.PartitionAppendResult)) {
	op.mu.Lock()
	if op.stages[i] == stageSettled {
		op.mu.Unlock()
		return
	}
	// The other partitions may be waiting for this one, in order to ask the coordinator together.
	questions := op.verification.report(i)
	setOutcome(&op.result.Partitions[i])
	op.enter(i, stageSettled)
	op.pending--
	isLast := op.pending == 0
	timer := op.timer
	timeouts := op.timeouts
	op.mu.Unlock()

	// The rest calls code that may come back to this append, so the mutex is free.
	questions.send()
	if !isLast {
		return
	}
	if timer != nil {
		timer.Stop()
	}
	if timeouts != nil {
		timeouts.forget(op)
	}
	op.done(&op.result)
}

// Refuse settles a partition whose batch no replica has taken, and frees its records.
func (op *AppendOp) Refuse(i int, code errcode.Code, leader storage.CurrentLeader) {
	op.free(i)
	op.settle(i, func(r *storage.PartitionAppendResult) {
		r.Error = code
		r.Leader = leader
	})
}

// RefuseUnresolved is Refuse for a partition that its sender must send again, with its records.
func (op *AppendOp) RefuseUnresolved(i int) {
	op.free(i)
	op.settle(i, func(r *storage.PartitionAppendResult) {
		r.Error = errcode.NotLeaderOrFollower
		r.Unresolved = true
	})
}

// Settled reports whether a partition has its outcome.
func (op *AppendOp) Settled(i int) bool {
	op.mu.Lock()
	defer op.mu.Unlock()
	return op.stages[i] == stageSettled
}

// free releases a partition's records. Whoever holds the partition's turn calls it, once.
func (op *AppendOp) free(i int) {
	op.req.Partitions[i].Records.Free()
	op.req.Partitions[i].Records = nil
	if op.req.Charge != nil && int(op.freed.Add(1)) == len(op.req.Partitions) {
		op.req.Charge.Release()
	}
}
