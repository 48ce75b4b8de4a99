package sim

import (
	"fmt"
	"time"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/recordbatch"
	"chancery.example/chancery.git/storaged/simulation"
)

const (
	// inFlight is how many batches of a producer are in progress at once, as many as a leader remembers. It counts from the first one
	// that has not been acknowledged, since answers come in order where no connection breaks.
	inFlight = 5
	// queued is how many batches a producer keeps.
	queued = 8
)

// client follows the metadata at its own pace.
type client struct {
	process
	image *metadata.Image
}

func (w *World) newClient(format string, args ...any) *client {
	c := &client{image: w.quorum.image}
	w.add(&c.process, format, args...)
	return c
}

func (w *World) launch(c *client) {
	w.start(&c.process)
	w.refresh(c)
}

func (w *World) refresh(c *client) {
	w.later(&c.process, w.between(50*time.Millisecond, 400*time.Millisecond), func() {
		c.image = w.quorum.image
		w.refresh(c)
	})
}

// leader is who leads a partition as far as the client knows.
func (w *World) leader(c *client, k kafka.TopicIDPartition) (*node, int32) {
	p := c.image.Partition(k.TopicID, k.Partition)
	if p == nil || p.Leader < 0 {
		return nil, -1
	}
	return w.nodeOf(p.Leader), p.LeaderEpoch
}

// producer writes batches to one partition.
type producer struct {
	*client
	key  kafka.TopicIDPartition
	acks int16
	// pid is -1 for a producer that is not idempotent.
	pid      int64
	sequence int32
	queue    []*batch
	flying   int
	// established says that a leader knows the producer: before that, a second batch could overtake the first one.
	established bool
	// waiting says that nothing is sent until all that is in progress has come back.
	waiting bool
}

// batch is a batch of one producer; its id is also the timestamp of its records.
type batch struct {
	id       int64
	pid      int64
	sequence int32
	count    int32
	acks     int16
	key      kafka.TopicIDPartition
	// sent says that it is in progress, done that it need not be sent any more.
	sent, done bool
	// sentFirst says that all before it were done when it was last sent. Otherwise it can overtake one of them, and the refusal
	// can arrive after that one's acknowledgement.
	sentFirst bool
	// acknowledged is the offset at which it was acknowledged; -1 before that.
	acknowledged int64
	// forgiven says that its loss is allowed: a leader acknowledged it that an election out of sync has overtaken.
	forgiven bool
	// origin is set if it is a batch of a mirror's source.
	origin *origin
}

func (w *World) newProducer(k kafka.TopicIDPartition, acks int16, idempotent bool) *producer {
	p := &producer{client: w.newClient("producer %d", len(w.producers)+1), key: k, acks: acks, pid: -1}
	if idempotent {
		p.pid = w.checker.newProducerID()
	}
	return p
}

// produce makes a batch now and then, as long as there are not too many.
func (w *World) produce(p *producer) {
	w.later(&p.process, w.between(10*time.Millisecond, 250*time.Millisecond), func() {
		if len(p.queue) < queued && !w.healed {
			b := &batch{pid: p.pid, sequence: p.sequence, count: int32(1 + w.draw(3)), acks: p.acks, key: p.key, acknowledged: -1}
			p.sequence += b.count
			w.checker.newBatch(b)
			p.queue = append(p.queue, b)
			w.flush(p)
		}
		w.produce(p)
	})
}

// flush sends what may be sent, in order.
func (w *World) flush(p *producer) {
	if p.waiting {
		return
	}
	limit := inFlight
	if p.pid >= 0 && !p.established {
		limit = 1
	}
	for _, b := range p.queue[:min(limit, len(p.queue))] {
		if b.sent || b.done {
			continue
		}
		to, _ := w.leader(p.client, p.key)
		if to == nil {
			w.hold(p)
			return
		}
		w.sendBatch(p, b, to)
	}
}

// hold lets a producer wait until what is in progress has come back, and then send again from the first on.
func (w *World) hold(p *producer) {
	p.waiting = true
	if p.flying > 0 {
		return
	}
	w.later(&p.process, w.between(20*time.Millisecond, 200*time.Millisecond), func() {
		if p.flying == 0 && p.waiting {
			p.waiting = false
			w.flush(p)
		}
	})
}

func (w *World) sendBatch(p *producer, b *batch, to *node) {
	b.sent = true
	b.sentFirst = p.queue[0] == b
	p.flying++
	w.note("%s sends batch %d (producer %d, sequence %d, %d records) to %s", p.name, b.id, b.pid, b.sequence, b.count, to.name)
	acks := b.acks
	if w.o.Wrong.AcknowledgeEarly && acks == storage.AcksAll {
		acks = storage.AcksLeader
	}
	reference := w.upload(b.encode())
	w.call(&p.process, &to.process, requestTimeout, func(answer func(func())) {
		records := b.encode()
		if reference != nil {
			records = w.resolve(reference).Materialize()
			if records == nil {
				answer(func() {
					w.sentBatch(p, b, &storage.PartitionAppendResult{Error: errcode.NotLeaderOrFollower}, -1, false)
				})
				return
			}
		}
		w.use(to, func() {
			to.core.Append(p.key, acks, records, reference, func(res storage.PartitionAppendResult) {
				w.checker.look(w, to)
				s, _ := to.core.State(p.key)
				if res.Error == errcode.None {
					w.checker.acknowledgedBy(w, to, b, res.BaseOffset)
				}
				w.note("%s answers batch %d of partition %d: %s, offset %d, unknown %v", to.name, b.id, b.key.Partition, res.Error.Name(), res.BaseOffset, res.OutcomeUnknown)
				repeated := res.Error == errcode.OutOfOrderSequenceNumber && w.checker.holds(to, b)
				if repeated && !w.checker.isCommitted(b) { // The next leader may lack it, so the producer must keep it.
					res.Error = errcode.RequestTimedOut
					repeated = false
				}
				answer(func() { w.sentBatch(p, b, &res, s.LeaderEpoch, repeated) })
			})
		})
	}, func() {
		w.sentBatch(p, b, &storage.PartitionAppendResult{Error: errcode.RequestTimedOut, OutcomeUnknown: true}, -1, false)
	})
}

// sentBatch takes the outcome of a batch in. A repeated one is committed, though the leader does not know it for a repetition:
// the snapshots of producers have only the last batch of each, as Kafka's do, and that is all that is known after a restart in order.
func (w *World) sentBatch(p *producer, b *batch, res *storage.PartitionAppendResult, leaderEpoch int32, repeated bool) {
	p.flying--
	b.sent = false
	if res.Error == errcode.InvalidProducerEpoch && w.o.Mirror && b.pid <= sourceProducers && b.sequence > 0 {
		// The leader lacks the producer's first batch, so the id still has the epoch of the source's producer.
		res.Error = errcode.OutOfOrderSequenceNumber
	}
	switch {
	case repeated:
		p.drop(b)
	case res.Error == errcode.None:
		b.acknowledged = res.BaseOffset
		// The answer may come when an election out of sync has given up what it tells of.
		b.forgiven = b.forgiven || leaderEpoch < w.checker.truth(p.key).unclean
		w.stamp(7, b.id, b.acknowledged)
		w.report.Acknowledged += int(b.count)
		p.established = true
		p.drop(b)
	case b.pid < 0 && res.OutcomeUnknown:
		p.drop(b)
	case res.Error == errcode.OutOfOrderSequenceNumber && p.wasNext(b) && !w.isOld(p.key, leaderEpoch):
		w.outOfOrder(p, b, leaderEpoch)
	case !isRetriable(res.Error) && (!w.o.Mirror || res.Error != errcode.PolicyViolation):
		w.fail("%s: batch %d was refused with %s", p.name, b.id, res.Error.Name())
	default:
		p.waiting = true
	}
	if p.waiting {
		w.hold(p)
		return
	}
	w.flush(p)
}

// isOld reports whether a leader epoch has been followed by another one.
func (w *World) isOld(k kafka.TopicIDPartition, epoch int32) bool {
	p := w.quorum.image.Partition(k.TopicID, k.Partition)
	return p == nil || p.LeaderEpoch > epoch
}

// outOfOrder is what a leader says to the first batch of an idempotent producer when it does not know all those before, which
// were acknowledged: records are lost, or were deleted and one of them came again.
func (w *World) outOfOrder(p *producer, b *batch, epoch int32) {
	if p.acks == storage.AcksAll && !w.checker.mayHaveLost(p.key) && !w.checker.truth(p.key).rewritten[p.pid] {
		w.fail("%s: the leader of epoch %d takes batch %d, sequence %d, for out of order, though all before it were acknowledged",
			p.name, epoch, b.id, b.sequence)
		return
	}
	w.note("%s begins again: batch %d is out of order", p.name, b.id)
	p.pid = w.checker.newProducerID()
	p.sequence = 0
	p.queue = nil
	p.waiting = false
	p.established = false
}

// wasNext reports whether a leader had to expect a batch: it was sent as the first one, and the producer has not begun again since.
func (p *producer) wasNext(b *batch) bool {
	return b.sentFirst && len(p.queue) > 0 && p.queue[0] == b
}

// drop takes a batch that is done out of the queue, once all before it are.
func (p *producer) drop(b *batch) {
	b.done = true
	for len(p.queue) > 0 && p.queue[0].done {
		p.queue = p.queue[1:]
	}
}

func isRetriable(code errcode.Code) bool {
	switch code {
	case errcode.NotLeaderOrFollower, errcode.RequestTimedOut, errcode.NotEnoughReplicas, errcode.NotEnoughReplicasAfterAppend,
		errcode.KafkaStorageError, errcode.OutOfOrderSequenceNumber, errcode.UnknownTopicOrPartition, errcode.NetworkException,
		errcode.FencedLeaderEpoch, errcode.UnknownLeaderEpoch:
		return true
	}
	return false
}

// encode makes the batch as it goes over the wire.
func (b *batch) encode() []byte {
	o := recordbatch.NewOptions()
	if b.pid >= 0 {
		o.ProducerID = b.pid
		o.ProducerEpoch = 0
		o.BaseSequence = b.sequence
	}
	return b.encodeWith(o)
}

func (b *batch) encodeWith(o recordbatch.BatchOptions) []byte {
	builder := recordbatch.NewBuilder(nil, o)
	for i := range b.count {
		builder.Append(b.id, nil, fmt.Appendf(nil, "record %d of batch %d", i, b.id))
	}
	out, err := builder.Build()
	if err != nil {
		return nil // The leader will refuse it.
	}
	return out
}

// consumer reads one partition.
type consumer struct {
	*client
	key      kafka.TopicIDPartition
	position int64
	latest   int64
}

func (w *World) consume(c *consumer) {
	w.later(&c.process, w.between(20*time.Millisecond, 300*time.Millisecond), func() {
		to, epoch := w.leader(c.client, c.key)
		if to == nil {
			w.consume(c)
			return
		}
		again := func() { w.consume(c) }
		if w.chance(20) {
			w.askLatest(c, to, epoch, again)
			return
		}
		if w.o.FollowerReads {
			isr := c.image.Partition(c.key.TopicID, c.key.Partition).ISR
			if follower := w.nodeOf(isr[w.draw(len(isr))]); follower != to {
				w.fetch(c, follower, epoch, again, func() { w.fetch(c, to, epoch, again, nil) })
				return
			}
		}
		w.fetch(c, to, epoch, again, nil)
	})
}

// fetch reads from the leader, or with askLeader from a follower as a gateway does: it takes only records from that one.
func (w *World) fetch(c *consumer, to *node, epoch int32, again, askLeader func()) {
	req := &storage.FetchRequest{ReplicaID: storage.ConsumerReplicaID, ReplicaEpoch: -1, Partitions: []storage.FetchPartition{{
		TopicID: c.key.TopicID, Partition: c.key.Partition, CurrentLeaderEpoch: epoch, FetchOffset: c.position,
		LastFetchedEpoch: -1, LogStartOffset: -1, MaxBytes: 4000,
	}}}
	failed := again
	if askLeader != nil {
		req.RackID = "zone"
		failed = askLeader
	}
	w.call(&c.process, &to.process, requestTimeout, func(answer func(func())) {
		var res storage.FetchPartitionResult
		var start int64
		w.use(to, func() {
			res = to.core.Fetch(req)
			if askLeader == nil {
				start, _ = to.core.FindOffset(c.key, storage.ConsumerReplicaID, epoch, simulation.Earliest)
			}
		})
		if !to.up {
			return // Its last disk broke under the read.
		}
		answer(func() {
			switch {
			case res.Error == errcode.None:
				if askLeader != nil && res.Records.Len() > 0 {
					w.report.FollowerReads++
				}
				w.checker.consumed(w, c, res.Records.Buffers.Materialize(), epoch)
				again()
				return
			case askLeader != nil:
				w.report.FollowerRefusals++
			case res.Error == errcode.OffsetOutOfRange:
				w.outOfRange(c, start, epoch)
			}
			failed()
		})
	}, failed)
}

// outOfRange brings a consumer to the start of the log when its records were deleted. There is no other good reason.
func (w *World) outOfRange(c *consumer, start int64, epoch int32) {
	switch {
	case start > c.position:
		c.position = start
	case w.checker.mayHaveLost(c.key), w.skipped(c):
		c.position = max(start, 0)
		c.latest = 0
	case start >= 0:
		w.fail("%s: offset %d is out of range for the leader of epoch %d, whose log starts at %d", c.name, c.position, epoch, start)
	}
}

// skipped reports whether a consumer has only seen an empty mirror skip ahead, which a leader does without its followers.
func (w *World) skipped(c *consumer) bool {
	return w.o.Mirror && max(c.position, c.latest) <= w.checker.truth(c.key).deleted
}

// askLatest asks for the end of what can be read, which must never go back.
func (w *World) askLatest(c *consumer, to *node, epoch int32, again func()) {
	w.call(&c.process, &to.process, requestTimeout, func(answer func(func())) {
		end, code := to.core.FindOffset(c.key, storage.ConsumerReplicaID, epoch, simulation.Latest)
		answer(func() {
			if code == errcode.None {
				if end < c.latest || end < c.position {
					if w.checker.mayHaveLost(c.key) || w.skipped(c) {
						c.latest = 0
						c.position = min(c.position, end)
					} else {
						w.fail("%s: the leader of epoch %d ends at %d for consumers, after it ended at %d and was read up to %d",
							c.name, epoch, end, c.latest, c.position)
					}
				}
				c.latest = end
			}
			again()
		})
	}, again)
}
