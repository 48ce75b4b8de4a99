package replica

import (
	"errors"
	"fmt"
	"slices"
	"sort"
	"time"

	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/recordbatch"
	"chancery.example/chancery.git/services/lib/storage"
	"chancery.example/chancery.git/storaged/internal/log"
	"chancery.example/chancery.git/storaged/internal/partition"
)

const (
	// A write takes at most this many batches and bytes, so that those behind it need not wait for all of them.
	maxWriteBatches = 512
	maxWriteBytes   = 8 << 20
	// The first Produce version whose clients understand TRANSACTION_ABORTABLE.
	abortableVersion = 11
)

// appendEvent is one partition of an append.
type appendEvent struct {
	op    *AppendOp
	index int
}

// stagedAppend is a validated append waiting to be written; its batch has the same index in batches.
type stagedAppend struct {
	appendEvent
	result appendResult
}

// appendResult is the answer to an append that was written.
type appendResult struct {
	baseOffset, logAppendTimeMs, logStart int64
}

// waitingAck is an append that waits for the high watermark to reach an offset.
type waitingAck struct {
	appendEvent
	offset int64
	result appendResult
	since  time.Time
}

// Append queues one partition of a request. Appends are written in the order of the calls.
func (r *Replica) Append(op *AppendOp, index int) {
	if !op.advance(index, stageQueued) {
		op.free(index)
		return
	}
	r.env.queuedAppends.Add(1)
	r.post(event{append: appendEvent{op, index}})
}

// HasQueuedAppends reports whether any replica is about to write.
func (e *Env) HasQueuedAppends() bool { return e.queuedAppends.Load() > 0 }

// QueuedAppends counts the batches in the replicas' mailboxes.
func (e *Env) QueuedAppends() int64 { return e.queuedAppends.Load() }

// appendAll validates appends in order and writes the accepted ones together.
func (r *Replica) appendAll(events []event) {
	now := r.env.now()
	r.rules.NowMs = now.UnixMilli()
	for i := range events {
		a := events[i].append
		// Markers and mirrored batches are judged against the log itself, so nothing may be staged before them.
		if a.op.marker != nil || a.op.req.Mirrored || len(r.staged) >= maxWriteBatches || r.stagedBytes >= maxWriteBytes {
			r.write(now)
		}
		if !a.op.advance(a.index, stageWriting) {
			a.op.free(a.index)
			continue
		}
		r.env.Metrics.ProducePartitions.Add(1)
		if a.op.req.Mirrored {
			r.appendMirrored(now, a)
			continue
		}
		if r.mirror.Topic != nil {
			r.handOverProducerID(now, a)
		}
		batch := r.spareBatch()
		switch v := r.judge(a, r.nextOffset(), batch); v.action {
		case actionWrite:
			r.stage(now, a, batch)
		case actionDuplicate:
			r.answerDuplicate(now, a, v.original)
		case actionWait:
			r.awaitVerification(now, a, batch.Header())
		case actionRefuse:
			r.refuse(a, v.err)
		}
	}
	r.write(now)
	r.releaseReserved()
}

// spareBatch returns the zeroed slot after the staged batches, so that judging allocates nothing.
func (r *Replica) spareBatch() *recordbatch.Batch {
	n := len(r.batches)
	grown := append(r.batches, recordbatch.Batch{})
	r.batches = grown[:n]
	return &grown[n]
}

// nextOffset returns where the log will end once the staged batches are written.
func (r *Replica) nextOffset() int64 {
	if n := len(r.batches); n > 0 {
		return r.batches[n-1].Header().NextOffset()
	}
	return r.machine.LogEnd()
}

// stage adds a batch to the next write. A marker is written at once, because it changes how later batches are judged.
func (r *Replica) stage(now time.Time, a appendEvent, batch *recordbatch.Batch) {
	h := batch.Header()
	a.op.decided(a.index)
	r.batches = append(r.batches, *batch)
	r.staged = append(r.staged, stagedAppend{a, appendResult{h.BaseOffset(), batch.LogAppendTimeMs, r.machine.LogStart()}})
	r.stagedBytes += h.Size()
	r.countIn(int64(h.Size()), int64(h.Count()))
	if a.op.marker != nil {
		r.markerStaged(h.ProducerID())
		r.write(now)
	}
}

func (r *Replica) countIn(bytes, records int64) {
	r.env.Metrics.BytesIn.Add(bytes)
	r.env.Metrics.MessagesIn.Add(records)
	r.Activity.BytesIn.Add(bytes)
	r.Activity.RecordsIn.Add(records)
}

// answerDuplicate acknowledges a retried batch once its original is as durable as the retry asks for.
func (r *Replica) answerDuplicate(now time.Time, a appendEvent, dup log.Duplicate) {
	a.op.free(a.index)
	if dup.LastOffset >= r.machine.LogEnd() {
		// It duplicates a batch that is still staged.
		r.write(now)
	}
	// For a duplicate batch Kafka returns its largest timestamp as the log append time, regardless of the topic's timestamp
	// type.
	res := appendResult{dup.BaseOffset, dup.TimestampMs, r.machine.LogStart()}
	switch {
	case dup.LastOffset >= r.machine.LogEnd():
		a.op.settle(a.index, func(p *storage.PartitionAppendResult) { p.Error, p.OutcomeUnknown = errcode.KafkaStorageError, true })
	case a.op.req.Acks == storage.AcksAll && dup.LastOffset >= r.machine.HighWatermark():
		r.await(waitingAck{a, dup.LastOffset + 1, res, now})
	default:
		r.settleAsLeader(waitingAck{a, dup.LastOffset + 1, res, now})
	}
}

// write writes the staged appends, then acknowledges each one or parks it until it is replicated.
func (r *Replica) write(now time.Time) {
	if len(r.staged) == 0 {
		return
	}
	err := r.Log().Append(r.batches)
	for _, s := range r.staged {
		s.op.free(s.index)
	}
	if err != nil {
		for _, s := range r.staged {
			s.op.settle(s.index, func(p *storage.PartitionAppendResult) {
				p.Error, p.OutcomeUnknown = errcode.KafkaStorageError, true
			})
		}
		r.clearStaged()
		r.fail(fmt.Errorf("append: %w", err))
		return
	}
	end := r.batches[len(r.batches)-1].Header().NextOffset()
	for i, s := range r.staged {
		if s.op.req.Acks == storage.AcksAll {
			r.await(waitingAck{s.appendEvent, r.batches[i].Header().NextOffset(), s.result, now})
		}
	}
	r.rememberRelayed()
	r.limitCommits(now)
	r.apply(r.machine.Appended(now, end))
	for i, s := range r.staged {
		if s.op.req.Acks != storage.AcksAll {
			r.settleAsLeader(waitingAck{s.appendEvent, r.batches[i].Header().NextOffset(), s.result, now})
		} else {
			s.op.replicating(s.index)
		}
	}
	r.clearStaged()
}

func (r *Replica) clearStaged() {
	clear(r.staged)
	clear(r.batches)
	r.staged, r.batches, r.stagedBytes = r.staged[:0], r.batches[:0], 0
}

// settle answers an append whose acks are satisfied.
func (a appendEvent) settle(res appendResult) {
	a.op.settle(a.index, func(p *storage.PartitionAppendResult) {
		p.BaseOffset, p.LogAppendTimeMs, p.LogStartOffset = res.baseOffset, res.logAppendTimeMs, res.logStart
	})
}

// await parks an append. Waiting appends are sorted by offset; only a duplicate batch can arrive out of order.
func (r *Replica) await(w waitingAck) {
	r.env.Metrics.WaitingProduces.Add(1)
	at := len(r.acks)
	if at > 0 && r.acks[at-1].offset > w.offset {
		at = sort.Search(at, func(i int) bool { return r.acks[i].offset > w.offset })
	}
	r.acks = slices.Insert(r.acks, at, w)
}

// acknowledge answers the appends that the high watermark has reached.
func (r *Replica) acknowledge() {
	hw := r.machine.HighWatermark()
	n := 0
	for n < len(r.acks) && r.acks[n].offset <= hw {
		r.acks[n].settle(r.acks[n].result)
		n++
	}
	r.dropAcks(n)
}

// failWaiting fails the waiting appends: their batches are in the log, but the next leader may truncate them.
func (r *Replica) failWaiting(code errcode.Code) {
	leader := r.View().CurrentLeader()
	fail := func(p *storage.PartitionAppendResult) { p.Error, p.OutcomeUnknown, p.Leader = code, true, leader }
	for _, w := range r.acks {
		w.op.settle(w.index, fail)
	}
	r.failUnsynced(fail)
	r.handover.end(fail)
	r.dropAcks(len(r.acks))
	r.failVerifications(code)
	r.failDeletes(code)
}

func (r *Replica) dropAcks(n int) {
	if n == 0 {
		return
	}
	r.env.Metrics.WaitingProduces.Add(-int64(n))
	r.acks = slices.Delete(r.acks, 0, n)
}

// refuse answers an append that was not written.
func (r *Replica) refuse(a appendEvent, err error) {
	r.env.Metrics.FailedProducePartitions.Add(1)
	a.op.free(a.index)
	var invalid *recordbatch.ValidationError
	atLog := errors.As(err, &invalid) && invalid.AtLog
	code := errcode.Of(err)
	r.noteRefusal(code, err)
	if code == errcode.UnknownServerError {
		r.env.Logger.Warn("append refused", "partition", r.String(), "error", err)
	}
	leader := storage.NoLeader
	if code == errcode.NotLeaderOrFollower {
		leader = r.View().CurrentLeader()
	}
	text := refusalText(err, invalid, a.op.req.Mirrored)
	a.op.settle(a.index, func(p *storage.PartitionAppendResult) {
		p.Error, p.Leader = code, leader
		p.ErrorMessage = text
		if invalid == nil {
			if refusedByLog(code) && !errors.Is(err, errStaleProducer) {
				p.LogStartOffset = r.startForRefusal(a.op)
			}
			return
		}
		for _, e := range invalid.Records {
			p.RecordErrors = append(p.RecordErrors, storage.RecordError{BatchIndex: e.Index, Message: e.Message})
		}
		if atLog {
			p.LogStartOffset = r.machine.LogStart()
		}
	})
}

// startForRefusal is the log start offset that a rejection by the log includes, as in Kafka. A transaction never learns that records
// were deleted: franz-go would go on under a new epoch, which aborts what it has written so far, and then report a commit.
func (r *Replica) startForRefusal(op *AppendOp) int64 {
	if op.req.TransactionalID != "" {
		return 0
	}
	return r.machine.LogStart()
}

// refusalText returns the message of a refusal. As in Apache Kafka, clients get one only with per-record errors, and for the
// reasons that have no code of their own.
func refusalText(err error, invalid *recordbatch.ValidationError, mirrored bool) string {
	if e := (*errcode.Error)(nil); invalid != nil && len(invalid.Records) > 0 && errors.As(err, &e) {
		return e.Text
	}
	for _, reason := range []error{errDiskFull, partition.ErrPromoting, partition.ErrRestoring, partition.ErrFenced} {
		if errors.Is(err, reason) {
			return reason.Error()
		}
	}
	if mirrored || errcode.Of(err) == errcode.PolicyViolation {
		return errcode.Text(err)
	}
	return ""
}

// refusedByLog reports whether a code means that the log rejected an otherwise valid batch because of its producer's state.
func refusedByLog(code errcode.Code) bool {
	switch code {
	case errcode.OutOfOrderSequenceNumber, errcode.InvalidProducerEpoch, errcode.UnknownProducerId, errcode.InvalidTxnState,
		errcode.TransactionAbortable, errcode.DuplicateSequenceNumber, errcode.TransactionCoordinatorFenced:
		return true
	}
	return false
}
