package statemachine

import (
	"time"

	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/recordbatch"
)

// maxRecordOverhead is the most that a record needs apart from key and value: its length, attributes, two deltas, two lengths
// and the header count.
const maxRecordOverhead = 32

// The bounds of the batches that are appended together.
const (
	maxRunBatches = 64
	maxRunBytes   = 4 << 20
)

// outcome is a command's result.
type outcome[A any] struct {
	reply A
	err   error
}

// batch holds records that are not yet durable, and the replies that wait for them.
type batch[R, A any] struct {
	builder *recordbatch.Builder
	frame   Frame
	records []R
	answers []answer[A]
	// answerBy is when the answers fail with a timeout if the batch is not durable yet. The records are still appended.
	answerBy time.Time
}

// takes reports whether a record with a frame may be added. A control batch has one record.
func (b *batch[R, A]) takes(frame Frame) bool { return b.frame == frame && !frame.Control }

// core executes commands on a machine: it is what the loop of a shard does between two waits. It has no goroutine and
// does no IO.
type core[C, R, A any] struct {
	machine       Machine[C, R, A]
	codec         Codec[R]
	framer        Framer[R] // nil when all batches are plain
	batchOptions  recordbatch.BatchOptions
	codecs        *recordbatch.Codecs
	maxBatchBytes func() int
	answerTimeout time.Duration

	waiters map[Ticket]chan outcome[A]
	// batches are those that are not settled, oldest first; the first inFlight of them are being appended.
	batches     []*batch[R, A]
	inFlight    int
	queuedBytes int
	// oversized is a batch that the log may refuse for its size. Only the log knows, because of compression and because the limit can
	// change. A refusal would roll back all later decisions too, so no command is decided until this batch is settled or its answers have
	// timed out.
	oversized *batch[R, A]
	// end is the log end offset.
	end int64

	effects Effects[R, A]
	// scratch, spans and builders are buffers that are reused.
	scratch  []byte
	spans    []span
	builders []*recordbatch.Builder
	// lastTicket is the last ticket that was given to a caller.
	lastTicket Ticket
	stats      *Stats
}

// span is the position of an encoded record in scratch: the key is scratch[key:value], and the value is scratch[value:end].
type span struct {
	key, value, end int
	hasValue        bool
}

// decide executes a command, whose caller is optional.
func (c *core[C, R, A]) decide(now time.Time, command C, caller chan outcome[A]) {
	var t Ticket
	if caller != nil {
		c.lastTicket++
		t = c.lastTicket
		c.waiters[t] = caller
	}
	c.machine.Decide(now, t, command, &c.effects)
	c.carryOutDecision(now)
}

// carryOutDecision carries out the effects of a command or a timer, and notes if they have made an oversized batch.
func (c *core[C, R, A]) carryOutDecision(now time.Time) {
	before := len(c.batches)
	c.carryOut(now)
	for _, b := range c.batches[before:] {
		if c.tooLarge(b) {
			c.oversized = b
		}
	}
}

// mayDecide reports whether the next command may be executed.
func (c *core[C, R, A]) mayDecide() bool { return c.oversized == nil }

// carryOut queues and applies the records that the machine has put into the effects. The answers that wait for the log are attached to the
// newest batch, or sent at once if everything is durable. The other answers are always sent at once.
func (c *core[C, R, A]) carryOut(now time.Time) {
	e := &c.effects
	if len(e.records) > 0 {
		for i := range e.after {
			e.after[i].wrote = true
		}
		c.enqueue(now, e.records, e.split)
		for _, r := range e.records {
			c.machine.Apply(r)
		}
		c.stats.Records.Add(int64(len(e.records)))
	}
	if n := len(c.batches); n > 0 {
		c.batches[n-1].answers = append(c.batches[n-1].answers, e.after...)
	} else {
		c.answer(e.after)
	}
	c.answer(e.now)
	e.Reset()
}

func (c *core[C, R, A]) answer(answers []answer[A]) {
	for i := range answers {
		a := &answers[i]
		if a.code != errcode.None {
			c.tell(a.ticket, outcome[A]{err: a.code.Err()})
		} else {
			c.tell(a.ticket, outcome[A]{reply: a.reply})
		}
	}
}

func (c *core[C, R, A]) tell(t Ticket, o outcome[A]) {
	if caller := c.waiters[t]; caller != nil {
		delete(c.waiters, t)
		caller <- o
	}
}

// enqueue puts records into the newest batch, or into a new batch if the newest is being appended or has no room for all of them. Records
// with the same frame stay together, even in a batch that is too large, unless split allows several batches.
func (c *core[C, R, A]) enqueue(now time.Time, records []R, split bool) {
	c.scratch = c.scratch[:0]
	c.spans = c.spans[:0]
	for _, r := range records {
		at := len(c.scratch)
		var s span
		c.scratch, s.value, s.hasValue = c.codec.Encode(c.scratch, r)
		s.key = at
		s.end = len(c.scratch)
		c.spans = append(c.spans, s)
	}
	whole := len(c.scratch) + len(records)*maxRecordOverhead
	split = split && recordbatch.HeaderSize+whole > c.maxBatchBytes()
	var b *batch[R, A]
	for i, r := range records {
		s := c.spans[i]
		frame := c.frameOf(r)
		switch {
		case split:
			b = c.openBatch(now, s.end-s.key+maxRecordOverhead, frame)
		case b == nil || !b.takes(frame):
			b = c.openBatch(now, whole, frame)
		}
		before := b.builder.Size()
		var key, value []byte
		if s.value > s.key {
			key = c.scratch[s.key:s.value] // records of a machine without keys have none, rather than an empty one
		}
		if s.hasValue {
			value = c.scratch[s.value:s.end]
		}
		b.builder.Append(now.UnixMilli(), key, value)
		b.records = append(b.records, r)
		c.queuedBytes += b.builder.Size() - before
	}
	if cap(c.scratch) > maxRunBytes {
		c.scratch = nil
	}
}

// frameOf is the frame of the batch that a record goes into.
func (c *core[C, R, A]) frameOf(r R) Frame {
	if c.framer == nil {
		return plainFrame
	}
	return c.framer.Frame(r)
}

// openBatch is the batch that takes records of a size and a frame.
func (c *core[C, R, A]) openBatch(now time.Time, room int, frame Frame) *batch[R, A] {
	if n := len(c.batches); n > c.inFlight {
		b := c.batches[n-1]
		if b.takes(frame) && b.builder.Size()+room <= c.maxBatchBytes() {
			return b
		}
	}
	b := &batch[R, A]{builder: c.takeBuilder(frame), frame: frame, answerBy: now.Add(c.answerTimeout)}
	c.queuedBytes += b.builder.Size()
	c.batches = append(c.batches, b)
	return b
}

func (c *core[C, R, A]) takeBuilder(frame Frame) *recordbatch.Builder {
	options := c.batchOptions
	if frame != plainFrame {
		options.ProducerID = frame.ProducerID
		options.ProducerEpoch = frame.ProducerEpoch
		options.Transactional = true
		options.Control = frame.Control
		if frame.Control {
			options.Codec = recordbatch.None
		} else {
			options.BaseSequence = 0 // coordinators do not count; Kafka writes 0
		}
	}
	n := len(c.builders)
	if n == 0 {
		return recordbatch.NewBuilder(c.codecs, options)
	}
	b := c.builders[n-1]
	c.builders = c.builders[:n-1]
	b.Reset(options)
	return b
}

// release is called for a batch that is settled. A builder that has grown beyond the usual size is not used again.
func (c *core[C, R, A]) release(b *batch[R, A]) {
	if b == c.oversized {
		c.oversized = nil
	}
	if !c.tooLarge(b) {
		c.builders = append(c.builders, b.builder)
	}
}

// flush returns the batches to append now, if any, and the log end offset that they expect.
func (c *core[C, R, A]) flush(now time.Time) (run [][]byte, end int64, ok bool) {
	if c.inFlight > 0 || len(c.batches) == 0 {
		return nil, 0, false
	}
	size := 0
	for _, b := range c.batches {
		if len(run) > 0 {
			isFull := len(run) == maxRunBatches || size+b.builder.Size() > maxRunBytes
			// A batch that may be too large is appended alone, so that the others are not refused with it.
			if isFull || c.tooLarge(b) || c.tooLarge(c.batches[0]) {
				break
			}
		}
		bytes, err := b.builder.Build()
		if err != nil {
			c.refused(now, errcode.Of(err))
			return nil, 0, false
		}
		size += b.builder.Size()
		run = append(run, bytes)
	}
	c.inFlight = len(run)
	c.stats.Batches.Add(int64(len(run)))
	return run, c.end, true
}

// appended settles the batches in flight: they are in the log from base on, and durable.
func (c *core[C, R, A]) appended(now time.Time, base int64) {
	settled := c.batches[:c.inFlight]
	c.batches = c.batches[c.inFlight:]
	c.inFlight = 0
	c.end = base
	for _, b := range settled {
		c.queuedBytes -= b.builder.Size()
		c.release(b)
		for i, r := range b.records {
			c.machine.Commit(now, c.end+int64(i), r, &c.effects)
		}
		c.end += int64(len(b.records))
		c.answer(b.answers)
	}
	clear(settled)
	c.carryOut(now)
}

// tooLarge reports whether a batch is larger than the log is known to take. That happens when one command writes so much.
func (c *core[C, R, A]) tooLarge(b *batch[R, A]) bool { return b.builder.Size() > c.maxBatchBytes() }

// refused rolls back everything that is not durable, since later decisions depended on the refused batch. If one command wrote
// too much, the others get a retriable error.
func (c *core[C, R, A]) refused(now time.Time, reason errcode.Code) {
	code := clientCode(reason)
	others := code
	if isTooLarge(reason) && len(c.batches) > 0 && c.tooLarge(c.batches[0]) {
		others = errcode.CoordinatorNotAvailable
	}
	var records []R
	var reasons []errcode.Code
	for i, b := range c.batches {
		own := others
		if i == 0 {
			own = code
		}
		for range b.records {
			reasons = append(reasons, own)
		}
		records = append(records, b.records...)
		c.failAnswers(b, own, others)
		c.release(b)
	}
	c.batches = nil
	c.inFlight = 0
	c.queuedBytes = 0
	c.stats.Rollbacks.Add(1)
	c.machine.Rollback(now, records, reasons, &c.effects)
	c.carryOut(now)
}

// failAnswers fails the commands that wrote to a batch with one code, and those that only waited for it with another.
func (c *core[C, R, A]) failAnswers(b *batch[R, A], wrote, waited errcode.Code) {
	for i := range b.answers {
		code := waited
		if b.answers[i].wrote {
			code = wrote
		}
		c.tell(b.answers[i].ticket, outcome[A]{err: code.Err()})
	}
	b.answers = nil
}

// tick does what is due at a time.
func (c *core[C, R, A]) tick(now time.Time) {
	if due := c.machine.Due(); !due.IsZero() && !due.After(now) {
		c.machine.Tick(now, &c.effects)
		c.carryOutDecision(now)
	}
	// The log does not answer. The callers are not kept waiting; their records stay on the way.
	for _, b := range c.batches {
		if len(b.answers) > 0 && !b.answerBy.After(now) {
			c.failAnswers(b, errcode.CoordinatorNotAvailable, errcode.CoordinatorNotAvailable)
		}
	}
	if c.oversized != nil && !c.oversized.answerBy.After(now) {
		c.oversized = nil
	}
}

// due is when tick has something to do; zero means never.
func (c *core[C, R, A]) due() time.Time {
	due := c.machine.Due()
	for _, b := range c.batches {
		awaited := len(b.answers) > 0 || b == c.oversized
		if awaited && (due.IsZero() || b.answerBy.Before(due)) {
			due = b.answerBy
		}
	}
	return due
}

// abandon fails all callers that are still waiting.
func (c *core[C, R, A]) abandon(code errcode.Code) {
	for t, caller := range c.waiters {
		delete(c.waiters, t)
		caller <- outcome[A]{err: code.Err()}
	}
}

// clientCode is what a failed append means for those who asked a coordinator.
func clientCode(reason errcode.Code) errcode.Code {
	switch reason {
	case errcode.UnknownTopicOrPartition, errcode.UnknownTopicId, errcode.NotEnoughReplicas, errcode.RequestTimedOut,
		errcode.NotLeaderOrFollower, errcode.LeaderNotAvailable, errcode.BrokerNotAvailable, errcode.NetworkException,
		errcode.KafkaStorageError, errcode.FencedLeaderEpoch, errcode.UnknownLeaderEpoch:
		return errcode.CoordinatorNotAvailable
	}
	if isTooLarge(reason) {
		return errcode.UnknownServerError
	}
	return reason
}

// isTooLarge means that an append was refused for its size.
func isTooLarge(reason errcode.Code) bool {
	return reason == errcode.MessageTooLarge || reason == errcode.RecordListTooLarge || reason == errcode.InvalidFetchSize
}
