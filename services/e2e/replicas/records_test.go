package replicas

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/testkit/wait"
)

// The pause between two writes of the load grows with its duration, so that a busy machine does not get more work than an idle one.
const shortestPause, longestPause = 100 * time.Millisecond, 10 * time.Second

// write aborts one transaction and commits another, in some partitions of all topics.
func (w *world) write(ctx context.Context, numbers []int32) error {
	bySite := map[*site][]*topic{}
	for _, t := range w.topics {
		bySite[w.writtenAt(t)] = append(bySite[w.writtenAt(t)], t)
	}
	for s, topics := range bySite {
		for _, outcome := range []kgo.TransactionEndTry{kgo.TryAbort, kgo.TryCommit} {
			if err := s.transact(ctx, topics, numbers, outcome); err != nil {
				return err
			}
		}
	}
	return nil
}

func (s *site) transact(ctx context.Context, topics []*topic, numbers []int32, outcome kgo.TransactionEndTry) error {
	var all []*kgo.Record
	for _, t := range topics {
		for _, number := range numbers {
			p := &t.partitions[number]
			records := p.nextTransaction(t.name, number)
			all = append(all, records[:]...)
			if outcome == kgo.TryCommit { // The client fills in the offsets, and any failure ends the test.
				p.records = append(p.records, records[:]...)
			}
		}
	}
	if err := s.producer.BeginTransaction(); err != nil {
		return err
	}
	if err := s.producer.ProduceSync(ctx, all...).FirstErr(); err != nil {
		return err
	}
	return s.producer.EndTransaction(ctx, outcome)
}

// underLoad keeps writing while a function runs, which must leave the model's records alone.
func (w *world) underLoad(numbers []int32, do func()) {
	stop := make(chan struct{})
	ended := make(chan error)
	go func() {
		for began := time.Now(); ; {
			if err := w.write(wait.Context(w.t), numbers); err != nil {
				ended <- fmt.Errorf("the load has failed: %w", err)
				return
			}
			select {
			case <-time.After(min(shortestPause+time.Since(began)/3, longestPause)):
			case <-stop:
				ended <- nil
				return
			}
		}
	}()
	defer func() {
		close(stop)
		w.Must(<-ended)
	}()
	do()
}

// read returns a partition's committed records from one offset to its last stable offset, once that has reached another. Like a
// consumer, it waits out the errors of a change of leader. It never resets its position.
func (w *world) read(client *kgo.Client, topic string, number int32, from, atLeast int64) (records []*kgo.Record) {
	w.t.Helper()
	ctx := wait.Context(w.t)
	listed, err := kadm.NewClient(client).ListTopics(ctx, topic)
	w.Must(errors.Join(err, listed.Error()))
	wait.Until(w.t, fmt.Sprintf("%s:%d to be read to offset %d", topic, number, atLeast), func() error {
		for {
			p := kmsg.NewFetchRequestTopicPartition()
			p.Partition = number
			p.FetchOffset = from
			p.PartitionMaxBytes = 1 << 20
			req := kmsg.NewPtrFetchRequest()
			req.IsolationLevel = 1
			req.SessionEpoch = -1
			req.MinBytes = 1
			req.MaxWaitMillis = 200
			req.Topics = []kmsg.FetchRequestTopic{{Topic: topic, TopicID: listed[topic].ID, Partitions: []kmsg.FetchRequestTopicPartition{p}}}
			resp, err := req.RequestWith(w.t.Context(), client.SeedBrokers()[0])
			w.Must(err)
			w.Must(kerr.ErrorForCode(resp.ErrorCode))
			options := kgo.ProcessFetchPartitionOpts{Offset: from, IsolationLevel: kgo.ReadCommitted(), Topic: topic, Partition: number}
			fetched, next := kgo.ProcessFetchPartition(options, &resp.Topics[0].Partitions[0], kgo.DefaultDecompressor(), nil)
			records = append(records, fetched.Records...)
			switch {
			case kerr.IsRetriable(fetched.Err):
				return fmt.Errorf("at offset %d: %w", from, fetched.Err)
			case fetched.Err != nil:
				w.t.Fatalf("%s:%d at offset %d: %v", topic, number, from, fetched.Err)
			case next >= max(atLeast, fetched.LastStableOffset):
				return nil
			case next == from:
				return fmt.Errorf("got nothing at offset %d; the last stable offset is %d", from, fetched.LastStableOffset)
			}
			from = next
		}
	})
	return records
}

// check compares what the leaders of some partitions serve with the model.
func (w *world) check(topics []*topic, numbers []int32) {
	w.t.Helper()
	for _, t := range topics {
		starts := w.offsets(w.AdminClient.ListStartOffsets, t)
		for _, number := range numbers {
			if got, want := starts[number].Offset, t.partitions[number].start; got != want {
				w.t.Errorf("%s:%d starts at offset %d, want %d", t.name, number, got, want)
			}
			w.checkAs(w.Client, t, number)
			if t.shared {
				w.checkAs(w.tenant, t, number)
			}
		}
	}
}

// checkAs reads again only if the cleaner may have dropped a value and its tombstone between two fetches. A replica that has missed
// the tombstone keeps the value for ever.
func (w *world) checkAs(client *kgo.Client, t *topic, number int32) {
	w.t.Helper()
	p := &t.partitions[number]
	wait.Until(w.t, fmt.Sprintf("%s:%d to have no deleted keys", t.name, number), func() error {
		undeleted, err := p.judge(w.read(client, t.name, number, p.start, p.end()))
		if err != nil {
			w.t.Errorf("%s:%d: %v", t.name, number, err)
		}
		if len(undeleted) > 0 {
			return fmt.Errorf("got %v without their tombstones", undeleted)
		}
		return nil
	})
}

// offsets waits until a topic's leaders answer ListOffsets.
func (w *world) offsets(list func(context.Context, ...string) (kadm.ListedOffsets, error), t *topic) map[int32]kadm.ListedOffset {
	var listed kadm.ListedOffsets
	wait.Until(w.t, "the offsets of "+t.name, func() (err error) {
		listed, err = list(wait.Context(w.t), t.name)
		return errors.Join(err, listed.Error())
	})
	return listed[t.name]
}

// age writes to some partitions, and goes on until their policies have dealt with those records.
func (w *world) age(numbers []int32) {
	w.Must(w.write(wait.Context(w.t), numbers))
	var waits []func()
	for _, t := range w.topics {
		for _, number := range numbers {
			end := t.partitions[number].end()
			waits = append(waits, func() { w.awaitPolicy(t, number, end) })
		}
	}
	w.underLoad(numbers, func() {
		for _, await := range waits {
			await()
		}
	})
}

func (w *world) awaitPolicy(t *topic, number int32, end int64) {
	wait.For(w.t, fmt.Sprintf("%s:%d to apply its policy below offset %d", t.name, number, end), func() bool {
		switch {
		case t.policy == plain:
			return true
		case t.compacts():
			return !slices.ContainsFunc(w.read(w.Client, t.name, number, 0, end), func(r *kgo.Record) bool { return r.Value == nil && r.Offset < end })
		case t.policy == remoteOnly:
			return w.offsets(w.AdminClient.ListLocalLogStartOffsets, t)[number].Offset >= end
		}
		return w.offsets(w.AdminClient.ListLatestRemoteOffsets, t)[number].Offset >= end
	})
}
