package replica

import (
	"errors"
	"fmt"
	"time"

	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/recordbatch"
	"chancery.example/chancery.git/storaged/internal/partition"
	"chancery.example/chancery.git/storaged/internal/producerstate"
)

// appendEvent is one partition of an append.
type appendEvent struct {
	op    *AppendOp
	index int
}

// appendResult is the answer to an append that was written.
type appendResult struct {
	baseOffset, logAppendTimeMs, logStart int64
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

// appendAll validates appends in order and writes the accepted ones together. An accepted batch is staged: it has its offsets, but
// is not in the log yet. Nothing is staged when appendAll returns, so no other event of the loop sees that state.
func (r *Replica) appendAll(events []event) {
	now := r.env.now()
	r.setTimeRules(now)
	for i := range events {
		a := events[i].append
		// Markers and mirrored batches are judged against the log itself, so nothing may be staged before them.
		if a.op.marker != nil || a.op.req.Mirrored || r.staged.isFull() {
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
		batch := r.staged.spareBatch()
		nextOffset := r.staged.nextOffset(r.machine.LogEnd())
		d := r.judge(a, nextOffset, batch)
		switch d.action {
		case actionWrite:
			r.stage(now, a, batch)
		case actionDuplicate:
			r.answerDuplicate(now, a, d.original)
		case actionWait:
			r.awaitVerification(now, a, batch.Header())
		case actionRefuse:
			r.refuse(a, d.err)
		}
	}
	r.write(now)
	r.room.releaseReserved()
}

// stage adds a batch to the next write. A marker is written at once, because it changes how later batches are judged.
func (r *Replica) stage(now time.Time, a appendEvent, batch *recordbatch.Batch) {
	h := batch.Header()
	a.op.decided(a.index)
	r.staged.add(a, batch, r.machine.LogStart())
	r.countIn(int64(h.Size()), int64(h.Count()))
	if a.op.marker != nil {
		r.verifications.markerStaged(h.ProducerID())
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
func (r *Replica) answerDuplicate(now time.Time, a appendEvent, dup producerstate.Duplicate) {
	a.op.free(a.index)
	isWritten := func() bool { return dup.LastOffset < r.machine.LogEnd() }
	if !isWritten() { // The original is still staged.
		r.write(now)
	}
	// For a duplicate batch Kafka returns its largest timestamp as the log append time, regardless of the topic's timestamp
	// type.
	res := appendResult{dup.BaseOffset, dup.TimestampMs, r.machine.LogStart()}
	ack := waitingAck{appendEvent: a, offset: dup.LastOffset + 1, result: res, since: now}
	isCommitted := dup.LastOffset < r.machine.HighWatermark()
	switch {
	case !isWritten():
		a.op.settle(a.index, writeFailed)
	case a.op.req.Acks == storage.AcksAll && !isCommitted:
		r.acks.add(ack)
	default:
		r.settleAsLeader(ack)
	}
}

// writeFailed is the result of a batch that the disk has refused. A part of the write may have reached it.
func writeFailed(p *storage.PartitionAppendResult) {
	p.Error = errcode.KafkaStorageError
	p.OutcomeUnknown = true
}

// write writes the staged appends, then acknowledges each one or parks it until it is replicated.
func (r *Replica) write(now time.Time) {
	if len(r.staged.appends) == 0 {
		return
	}
	err := r.Log().Append(r.staged.batches)
	for _, s := range r.staged.appends {
		s.op.free(s.index)
	}
	if err != nil {
		for _, s := range r.staged.appends {
			s.op.settle(s.index, writeFailed)
		}
		r.staged.clear()
		r.fail(fmt.Errorf("append: %w", err))
		return
	}
	end := r.staged.nextOffset(r.machine.LogEnd())
	// These are parked before the machine learns of the write: without followers, that alone moves the high watermark. The others
	// are answered after it, when the new end is published and limitCommits has begun any sync that they must wait for.
	for i, s := range r.staged.appends {
		if s.op.req.Acks == storage.AcksAll {
			r.acks.add(r.staged.written(i, now))
		}
	}
	r.relayed.remember(&r.staged)
	r.limitCommits(now)
	r.apply(r.machine.Appended(now, end))
	for i, s := range r.staged.appends {
		if s.op.req.Acks != storage.AcksAll {
			r.settleAsLeader(r.staged.written(i, now))
		} else {
			s.op.replicating(s.index)
		}
	}
	r.staged.clear()
}

// settle answers an append whose acks are satisfied.
func (a appendEvent) settle(res appendResult) {
	a.op.settle(a.index, func(p *storage.PartitionAppendResult) {
		p.BaseOffset = res.baseOffset
		p.LogAppendTimeMs = res.logAppendTimeMs
		p.LogStartOffset = res.logStart
	})
}

// failWaiting fails the waiting appends: their batches are in the log, but the next leader may truncate them.
func (r *Replica) failWaiting(code errcode.Code) {
	leader := r.View().CurrentLeader()
	fail := func(p *storage.PartitionAppendResult) {
		p.Error = code
		p.OutcomeUnknown = true
		p.Leader = leader
	}
	r.acks.end(fail)
	r.sync.end(fail)
	r.handover.end(fail)
	r.verifications.end(code, leader)
	r.deletes.end(code)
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
		p.Error = code
		p.Leader = leader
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
