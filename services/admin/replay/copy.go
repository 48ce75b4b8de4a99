package replay

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"chancery.example/chancery.git/services/admin/browse"
	"chancery.example/chancery.git/services/admin/kafkaadmin"
)

// This file carries out a Plan to copy records. It writes them in short transactions, each of which also stores the bookmark: the next
// offset to read in each partition of the source. So a copy that is killed and run again sends each record exactly once. All runs of
// one copy share a transactional id, by which a new run fences the earlier ones.

const (
	// A transaction ends after this time or size. That bounds what a crash leaves to be aborted, and how long readers wait.
	transactionTime  = time.Second
	transactionBytes = 16 << 20
	// transactionTimeout is how long a killed copy can hold up readers of its target.
	transactionTimeout = time.Minute

	batchHeaderBytes = 61
	// These are the most that a batch adds for a record, and for a header.
	recordFramingBytes, headerFramingBytes = 32, 10
	// clientBatchBytes is the client's own bound. The copy keeps batches within each topic's limit itself, because the client
	// would refuse a record that fits only once it is compressed.
	clientBatchBytes = 96 << 20
)

// ErrMoved means that another run has copied records since the plan was made, or had a transaction in doubt. A new plan will work.
var ErrMoved = errors.New("another run of this copy has made progress meanwhile")

var errTransactionFull = errors.New("the transaction is full")

// copier writes one transaction after the other.
type copier struct {
	*Plan
	client *kgo.Client
	// next is how far each partition has been read, and marked how far the stored bookmark is.
	next, marked []int64
	// These are of the open transaction. unflushed has the bytes of each partition that may share a batch.
	began          time.Time
	records, bytes int64
	unflushed      map[kafkaadmin.TopicPartition]int

	mu      sync.Mutex
	failure error
}

// Run copies the plan's records, and returns how many are committed. When ctx ends, it still commits those that it has sent.
func (p *Plan) Run(ctx context.Context, progress func(copied int64)) (copied int64, err error) {
	if len(p.Problems) > 0 {
		return 0, fmt.Errorf("some records %s", p.Problems[0].Text)
	}
	if p.HasGap() {
		return 0, fmt.Errorf("retention has deleted %d offsets that were not copied", p.Deleted)
	}
	if err := p.create(ctx); err != nil || len(p.Targets) == 0 && !p.passesOffsets() {
		return 0, err
	}
	c, err := p.newCopier(ctx)
	if err != nil {
		return 0, err
	}
	defer c.client.Close()
	var deleted int64
	for rest := p.rest; len(rest) > 0; progress(copied) {
		scanned, err := p.scan(ctx, rest, func(browse.Progress) error { return c.room() }, func(r *browse.Record) error { return c.send(ctx, r.Record) })
		if err != nil && scanned.Rest == nil { // It could not begin.
			return copied, err
		}
		c.advance(rest, scanned.Rest)
		committed, commitErr := c.commit(context.WithoutCancel(ctx))
		copied += committed
		deleted += scanned.Deleted
		rest = scanned.Rest
		if commitErr != nil {
			return copied, commitErr
		}
		if err != nil && !errors.Is(err, errTransactionFull) {
			return copied, err
		}
	}
	kafkaadmin.New(c.client).AwaitMarkers(ctx, p.ID)
	p.Deleted += deleted
	if p.HasGap() {
		return copied, fmt.Errorf("only a part of the range was copied: retention deleted %d offsets before they were read", deleted)
	}
	return copied, nil
}

// passesOffsets reports whether the copy ends beyond its bookmark. The bookmark must follow even if no record is sent, or the next
// run would take the offsets for lost once retention has deleted them.
func (p *Plan) passesOffsets() bool {
	return p.Resumed && slices.ContainsFunc(p.rest, func(s browse.Span) bool {
		return int(s.Partition) < len(p.saved.Next) && s.End > p.saved.Next[s.Partition]
	})
}

func (p *Plan) create(ctx context.Context) error {
	if !p.Creates {
		return nil
	}
	ctx, cancel := p.step(ctx)
	defer cancel()
	_, err := kafkaadmin.New(p.request.Target).CreateTopics(ctx, p.spec, p.request.Topic)
	return err
}

// newCopier fences earlier runs, which settles their last transaction, and then checks that the plan's bookmark is the latest.
func (p *Plan) newCopier(ctx context.Context) (*copier, error) {
	// Later versions of TxnOffsetCommit are refused by a cluster that has transaction.version below 2.
	versions := kversion.Stable()
	versions.SetMaxKeyVersion(kmsg.TxnOffsetCommit.Int16(), 4)
	client, err := kgo.NewClient(append(p.request.Target.Opts(), kgo.MaxVersions(versions),
		kgo.TransactionalID(p.ID), kgo.TransactionTimeout(transactionTimeout), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProducerBatchCompression(p.codec), kgo.ProducerBatchMaxBytes(clientBatchBytes), kgo.ManualFlushing(), kgo.MaxBufferedRecords(transactionBytes))...)
	if err != nil {
		return nil, err
	}
	ctx, cancel := p.step(ctx)
	defer cancel()
	var latest bookmark
	_, _, err = client.ProducerID(ctx)
	if err == nil {
		latest, err = p.shelf(client).load(ctx, true)
	}
	if err == nil && !slices.Equal(latest.Next, p.saved.Next) && !p.request.Again {
		err = ErrMoved
	}
	if err != nil {
		client.Close()
		return nil, err
	}
	c := &copier{Plan: p, client: client, next: make([]int64, p.sourcePartitions), marked: latest.Next, unflushed: map[kafkaadmin.TopicPartition]int{}}
	c.advance(p.rest, p.rest)
	return c, nil
}

// advance updates c.next after a scan. before has the offsets that the scan was to read, and left those that it has not reached.
func (c *copier) advance(before, left browse.Cursor) {
	for _, span := range before {
		c.next[span.Partition] = span.End
	}
	for _, span := range left {
		c.next[span.Partition] = min(span.Next, span.End)
	}
}

// room returns an error once the transaction must end.
func (c *copier) room() error {
	if c.records > 0 && (c.bytes >= transactionBytes || time.Since(c.began) >= transactionTime) {
		return errTransactionFull
	}
	return nil
}

// send adds a record to the open transaction, and begins one if needed. It flushes first if the record would make its partition's batch
// too large for the topic.
func (c *copier) send(ctx context.Context, r *kgo.Record) error {
	if err := c.room(); err != nil {
		return err
	}
	out, d, err := c.outgoing(ctx, r)
	if out == nil {
		if err != nil {
			return err
		}
		return fmt.Errorf("%s:%d@%d %s", r.Topic, r.Partition, r.Offset, d.Explain(NoOrigin))
	}
	if c.records == 0 {
		if err := c.client.BeginTransaction(); err != nil {
			return err
		}
		c.began = time.Now()
	}
	ctx = context.WithoutCancel(ctx)
	out.Partition = c.Placement.partition(out.Key, out.Partition, d.Partitions)
	tp := kafkaadmin.TopicPartition{Topic: out.Topic, Partition: out.Partition}
	size := browse.NewRecord(out, nil).Size() + recordFramingBytes + len(out.Headers)*headerFramingBytes
	// Compression can add a little to random bytes.
	if limit := min(d.MaxBatchBytes, defaultBatchBytes) * 9 / 10; c.unflushed[tp] > 0 && batchHeaderBytes+c.unflushed[tp]+size > limit {
		if err := c.flush(ctx); err != nil {
			return err
		}
	}
	c.unflushed[tp] += size
	c.records++
	c.bytes += int64(size)
	partition := r.Partition
	offset := r.Offset
	c.client.Produce(ctx, out, func(_ *kgo.Record, err error) {
		if err != nil {
			_ = c.fail(fmt.Errorf("%s:%d@%d: %w", c.request.Query.Topic, partition, offset, err))
		}
	})
	return nil
}

// fail keeps the first error, if there is one, and returns it.
func (c *copier) fail(err error) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.failure == nil {
		c.failure = err
	}
	return c.failure
}

func (c *copier) flush(ctx context.Context) error {
	ctx, cancel := c.step(ctx)
	defer cancel()
	clear(c.unflushed)
	return c.fail(c.client.Flush(ctx))
}

// commit ends the transaction, and returns how many records it made visible. Only a transaction may move the bookmark, since that
// is what a later run fences.
func (c *copier) commit(ctx context.Context) (int64, error) {
	if c.records == 0 {
		return 0, c.commitBookmark(ctx)
	}
	records := c.records
	c.records = 0
	c.bytes = 0
	err := c.flush(ctx)
	ctx, cancel := c.step(ctx)
	defer cancel()
	if err == nil {
		err = c.saveBookmark(ctx)
	}
	if err != nil {
		// If the abort fails too, the cluster aborts after the timeout, or when the copy is run again.
		if c.client.AbortBufferedRecords(ctx) == nil {
			_ = c.client.EndTransaction(ctx, kgo.TryAbort)
		}
		return 0, err
	}
	if err := c.client.EndTransaction(ctx, kgo.TryCommit); err != nil {
		return 0, fmt.Errorf("commit: %w", err)
	}
	return records, nil
}

func (c *copier) saveBookmark(ctx context.Context) error {
	c.marked = slices.Clone(c.next)
	return c.shelf(c.client).save(ctx, bookmark{Placement: c.Placement, Next: c.next, From: c.from, Choice: c.choice})
}

// commitBookmark moves the bookmark in a transaction without records, which the client would not end by itself.
func (c *copier) commitBookmark(ctx context.Context) error {
	if slices.Equal(c.next, c.marked) {
		return nil
	}
	ctx, cancel := c.step(ctx)
	defer cancel()
	if err := c.saveBookmark(ctx); err != nil {
		return err
	}
	return c.shelf(c.client).end(ctx)
}
