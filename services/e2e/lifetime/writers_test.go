package lifetime

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	keys            = 40
	recordsPerWrite = 12
	// tickKey is written to let time pass, so that the other keys keep their values.
	tickKey = "tick"
	// agingTime is longer than every retention and timeout of a life.
	agingTime = 5 * time.Second
)

func (r *record) value() []byte {
	if r.tombstone {
		return nil
	}
	return fmt.Appendf(nil, "%s%-95d", valuePrefix, r.id)
}

// idHeader identifies tombstones too.
const idHeader = "id"

// codecs are what a step's number picks from.
var codecs = []kgo.CompressionCodec{kgo.NoCompression(), kgo.GzipCompression(), kgo.SnappyCompression(), kgo.Lz4Compression(), kgo.ZstdCompression()}

func producerOptions(n int) []kgo.Opt {
	return []kgo.Opt{
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0), kgo.UnknownTopicRetries(-1),
		kgo.ProducerBatchCompression(codecs[n%len(codecs)]), kgo.ProduceRequestTimeout(10 * time.Second),
	}
}

func (l *life) producer(n int, options ...kgo.Opt) *kgo.Client {
	return l.primary.application(n, append(producerOptions(n), options...)...)
}

// send writes copies of records to each partition, and adds them to the model. It may run beside a step that leaves the model alone.
func (l *life) send(ctx context.Context, producer *kgo.Client, t *topic, templates ...record) error {
	sent := map[*kgo.Record]*record{}
	var batch []*kgo.Record
	for number, p := range t.partitions {
		if t.transaction != nil && t.transaction.producer == producer && number >= t.transaction.partitions {
			break
		}
		for _, r := range templates {
			r.id = l.nextID()
			if r.timestamp.IsZero() {
				r.timestamp = time.Now()
			}
			r.timestamp = r.timestamp.Truncate(time.Millisecond)
			message := &kgo.Record{
				Topic: t.name, Partition: int32(number), Key: []byte(r.key), Value: r.value(), Timestamp: r.timestamp,
				Headers: []kgo.RecordHeader{{Key: idHeader, Value: []byte(strconv.Itoa(r.id))}},
			}
			sent[message] = &r
			batch = append(batch, message)
			p.records = append(p.records, &r)
		}
	}
	// An idempotent producer does not give up on a batch that it has sent.
	defer context.AfterFunc(ctx, producer.Close)()
	var failure error
	for _, result := range producer.ProduceSync(ctx, batch...) {
		r := sent[result.Record]
		p := t.partitions[result.Record.Partition]
		r.offset = result.Record.Offset
		if result.Err != nil {
			failure = cmp.Or(failure, fmt.Errorf("write to %s-%d: %w", t.name, result.Record.Partition, result.Err))
			p.records = slices.DeleteFunc(p.records, func(other *record) bool { return other == r })
		}
	}
	return failure
}

// withKeys returns copies of a record with random keys.
func (l *life) withKeys(r record) (records []record) {
	for range recordsPerWrite {
		r.key = fmt.Sprint("k", l.random.IntN(keys))
		records = append(records, r)
	}
	return records
}

// writeAll writes with a new idempotent producer, if the topic has its nodes.
func (l *life) writeAll(t *topic, n int, records ...record) {
	if l.primary.serves(t) {
		producer := l.producer(n)
		defer producer.Close()
		l.must("an idempotent producer", l.send(l.context(), producer, t, records...))
	}
}

func (l *life) write(t *topic, n int) {
	if t.policy().retentionBytes > 0 {
		l.writeBallast(t, n)
	}
	l.writeAll(t, n, l.withKeys(record{outcome: committed})...)
}

// writeBallast writes about as much as smallRetention, which the other writes would seldom reach.
func (l *life) writeBallast(t *topic, n int) {
	if !l.primary.serves(t) {
		return
	}
	producer := l.producer(n, kgo.ProducerBatchCompression(kgo.NoCompression()))
	defer producer.Close()
	ballast := slices.Repeat([]record{{key: tickKey, outcome: committed}}, 64)
	for range 4 {
		l.must("an idempotent producer", l.send(l.context(), producer, t, ballast...))
	}
}

func (l *life) writeOld(t *topic, n int) {
	l.writeAll(t, n, l.withKeys(record{outcome: committed, timestamp: time.Now().Add(-30 * 24 * time.Hour)})...)
}

func (l *life) writeTombstones(t *topic, n int) {
	l.writeAll(t, n, l.withKeys(record{outcome: committed, tombstone: true})...)
}

// age lets time pass. It writes a little to all topics, so that segments roll, and are compacted and copied.
func (l *life) age(_ *topic, n int) {
	topics := slices.DeleteFunc(l.allTopics(), func(t *topic) bool { return t.ruined || !l.primary.serves(t) })
	producer := l.producer(n)
	defer producer.Close()
	tick := time.NewTicker(450 * time.Millisecond)
	defer tick.Stop()
	for began := time.Now(); time.Since(began) < agingTime; <-tick.C {
		for _, t := range topics {
			l.must("an idempotent producer", l.send(l.context(), producer, t, record{key: tickKey, outcome: committed}))
		}
	}
}

// whileWriting writes to a topic and the kept one in turn, without a pause, during an event.
// A planned event must not even lose what has acks=1.
func (l *life) whileWriting(t *topic, n int, planned bool, event func()) {
	kept := l.topics[keptTopic]
	if !l.primary.serves(t) {
		event()
		return
	}
	template := record{key: tickKey, outcome: committed}
	options := []kgo.Opt(nil)
	if planned && l.has(acksOne) {
		template.mayRepeat = true
		options = []kgo.Opt{kgo.DisableIdempotentWrite(), kgo.RequiredAcks(kgo.LeaderAck())}
	}
	producer := l.producer(n, options...)
	defer producer.Close()
	ctx := l.context()
	over := make(chan struct{})
	ended := make(chan error, 1)
	l.must("a producer", l.send(ctx, producer, t, template))
	l.must("a producer", l.send(ctx, producer, kept, template))
	go func() {
		tick := time.NewTicker(3 * time.Millisecond)
		defer tick.Stop()
		topics := []*topic{t, kept}
		for turn := 0; ; turn++ {
			select {
			case <-over:
				ended <- nil
				return
			case <-tick.C:
			}
			if err := l.send(ctx, producer, topics[turn%len(topics)], template); err != nil {
				ended <- err
				return
			}
		}
	}()
	func() {
		defer close(over)
		event()
	}()
	l.must("a producer beside the step", <-ended)
	// Once this is acknowledged, all replicas in sync have the records before it.
	l.writeAll(kept, n, record{key: tickKey, outcome: committed})
	l.writeAll(t, n, record{key: tickKey, outcome: committed})
}

// transaction is open. A topic has at most one, so its records are those whose outcome is open.
type transaction struct {
	producer *kgo.Client
	// partitions is how many the producer knows.
	partitions int
}

func (l *life) writeInTransaction(t *topic, n int) {
	if t.transaction == nil {
		producer := l.producer(n, kgo.TransactionalID(fmt.Sprint("transaction-", l.nextID())), kgo.TransactionTimeout(10*time.Minute))
		l.must("begin a transaction", producer.BeginTransaction())
		t.transaction = &transaction{producer, len(t.partitions)}
	}
	forgettable := t.mayHaveLostAnOpenRecord()
	err := l.send(l.context(), t.transaction.producer, t, l.withKeys(record{outcome: open, transactional: true})...)
	if forgettable && errors.Is(err, kerr.OutOfOrderSequenceNumber) {
		// As in Kafka, a replica that was made after those records had gone does not know the producer.
		l.excuses.add(excuseForgotten)
		l.endTransaction(t, aborted)
		return
	}
	l.must("a transaction", err)
}

func (t *topic) mayHaveLostAnOpenRecord() bool {
	t.allowRemovals()
	return slices.ContainsFunc(t.partitions, func(p *partition) bool {
		return slices.ContainsFunc(p.records, func(r *record) bool { return r.outcome == open && r.expired })
	})
}

func (l *life) endTransaction(t *topic, o outcome) {
	l.must("end a transaction", t.transaction.producer.EndTransaction(l.context(), o == committed))
	t.transactionEnded(o)
}

func (t *topic) transactionEnded(o outcome) {
	t.transaction.producer.Close()
	t.transaction = nil
	for _, p := range t.partitions {
		for _, r := range p.records {
			if r.outcome == open {
				r.outcome = o
			}
		}
	}
}

func (l *life) commit(t *topic, n int) { l.transact(t, n, committed) }

func (l *life) abort(t *topic, n int) { l.transact(t, n, aborted) }

// transact writes a transaction, or ends the long one that is open.
func (l *life) transact(t *topic, n int, o outcome) {
	l.writeInTransaction(t, n)
	if t.transaction != nil {
		l.endTransaction(t, o)
	}
}

// longTransaction leaves a transaction open, or ends the one that is.
func (l *life) longTransaction(t *topic, n int) {
	switch {
	case t.transaction == nil:
		l.writeInTransaction(t, n)
	case n%3 == 0:
		l.endTransaction(t, committed)
	default:
		l.endTransaction(t, aborted)
	}
}
