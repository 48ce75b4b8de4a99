package main

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// transactionLoad writes transactions with a record in each of some partitions, and commits them.
type transactionLoad struct {
	topic      string
	partitions int32
	// perSecond is how many transactions are due in a second. With 0 each begins as soon as the last one is committed.
	perSecond int
}

// The measured parts of a transaction.
const (
	stepProduce = "records acknowledged"
	stepEnd     = "EndTxn"
)

// run measures transactions from the moment each was due until it is committed, so that one that has to wait for the one before,
// or that is told to come again later, is not forgiven. Without a rate that is from when it begins.
func (l transactionLoad) run(ctx context.Context, to target, t *tally) error {
	if err := ensureTopic(ctx, to, l.topic, nil); err != nil {
		return err
	}
	cl, err := kgo.NewClient(to.options(
		kgo.DefaultProduceTopic(l.topic), kgo.TransactionalID("bench-0"), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0),
		kgo.MetadataMinAge(10*time.Millisecond), // The client refreshes its metadata before a retry, by default only every five seconds.
	)...)
	if err != nil {
		return err
	}
	defer cl.Close()
	for i, begin := 0, time.Now(); ctx.Err() == nil && err == nil; i++ {
		due := time.Now()
		if l.perSecond > 0 {
			due = begin.Add(time.Duration(i) * time.Second / time.Duration(l.perSecond))
			sleepUntil(due)
		}
		err = l.commit(ctx, cl, due, t)
	}
	return ended(ctx, err)
}

// commit writes one transaction.
func (l transactionLoad) commit(ctx context.Context, cl *kgo.Client, due time.Time, t *tally) error {
	if err := cl.BeginTransaction(); err != nil {
		return err
	}
	var failed kgo.FirstErrPromise
	for p := range l.partitions {
		cl.Produce(ctx, &kgo.Record{Partition: p, Value: make([]byte, 100)}, failed.Promise())
	}
	if err := failed.Err(); err != nil {
		return err
	}
	produced := time.Now()
	if err := cl.EndTransaction(ctx, kgo.TryCommit); err != nil {
		return err
	}
	t.step(stepProduce, produced.Sub(due))
	t.step(stepEnd, time.Since(produced))
	t.request(time.Since(due))
	return nil
}
