package restore

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/testkit"
)

// bank is a tenant's applications. Tellers write a debit and a credit in one transaction. A counter reads the debits, and commits its
// counts to a compacted topic together with its offsets. A worker takes the credits from a queue.
type bank struct {
	*site
	prefix string

	mu sync.Mutex
	// committed has the time at which each transfer was acknowledged, and taken the credits that the worker has accepted.
	committed map[string]time.Time
	taken     map[string]bool
}

const accounts, tellers = 2, 3

func openBank(ctx context.Context, s *site, prefix string, running *sync.WaitGroup) *bank {
	b := &bank{site: s, prefix: prefix, committed: map[string]time.Time{}, taken: map[string]bool{}}
	s.create("debits", accounts, tiered...)
	s.create("credits", accounts, "retention.ms=-1")
	s.create("counts", accounts, compacted...)
	s.run("configs", "set", "group", "workers", "share.auto.offset.reset=earliest", "share.isolation.level=read_committed")
	for teller := range tellers {
		producer := s.NewClient(kgo.TransactionalID(fmt.Sprint("teller-", teller)))
		context.AfterFunc(ctx, producer.Close)
		running.Go(func() { b.transfer(ctx, producer, teller) })
	}
	counter := s.NewClient(kgo.TransactionalID("counter"), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.ConsumeTopics("debits"))
	worker := s.NewClient(kgo.ShareGroup("workers"), kgo.ConsumeTopics("credits"))
	context.AfterFunc(ctx, counter.Close)
	running.Go(func() { b.count(ctx, counter) })
	running.Go(func() { b.work(ctx, worker) })
	return b
}

func (b *bank) transfer(ctx context.Context, producer *kgo.Client, teller int) {
	for n := 0; ctx.Err() == nil && producer.BeginTransaction() == nil; n++ {
		id := fmt.Sprintf("%d-%d", teller, n)
		err := producer.ProduceSync(ctx, &kgo.Record{Topic: "debits", Partition: int32(n % accounts), Key: []byte(id)},
			&kgo.Record{Topic: "credits", Partition: int32(n / 2 % accounts), Key: []byte(id)}).FirstErr()
		commits := err == nil && n%7 != 6
		if producer.EndTransaction(ctx, kgo.TransactionEndTry(commits)) != nil {
			return
		}
		if commits {
			b.mu.Lock()
			b.committed[id] = time.Now()
			b.mu.Unlock()
		}
	}
}

// count stops at its first failure, so that it never has to reload its counts.
func (b *bank) count(ctx context.Context, client *kgo.Client) {
	var counts [accounts]int
	for ctx.Err() == nil {
		fetches := client.PollFetches(ctx)
		if fetches.NumRecords() == 0 {
			continue
		}
		commit := kmsg.NewPtrTxnOffsetCommitRequest()
		commit.TransactionalID = "counter"
		commit.Group = "counter"
		commit.Generation = -1
		commit.Topics = []kmsg.TxnOffsetCommitRequestTopic{{Topic: "debits"}}
		var out []*kgo.Record
		fetches.EachPartition(func(p kgo.FetchTopicPartition) {
			if len(p.Records) > 0 {
				counts[p.Partition] += len(p.Records)
				out = append(out, &kgo.Record{Topic: "counts", Partition: p.Partition, Key: fmt.Append(nil, p.Partition), Value: fmt.Append(nil, counts[p.Partition])})
				commit.Topics[0].Partitions = append(commit.Topics[0].Partitions, kmsg.TxnOffsetCommitRequestTopicPartition{
					Partition: p.Partition, Offset: p.Records[len(p.Records)-1].Offset + 1, LeaderEpoch: -1,
				})
			}
		})
		if client.BeginTransaction() != nil || client.ProduceSync(ctx, out...).FirstErr() != nil {
			return
		}
		commit.ProducerID, commit.ProducerEpoch, _ = client.ProducerID(ctx)
		commit.Topics[0].TopicID = fetches[0].Topics[0].TopicID
		resp, err := commit.RequestWith(ctx, client)
		failed := func(p kmsg.TxnOffsetCommitResponseTopicPartition) bool { return p.ErrorCode != 0 }
		if err != nil || slices.ContainsFunc(resp.Topics[0].Partitions, failed) || client.EndTransaction(ctx, kgo.TryCommit) != nil {
			return
		}
	}
}

func (b *bank) work(ctx context.Context, worker *kgo.Client) {
	for ctx.Err() == nil {
		for _, r := range worker.PollFetches(ctx).Records() {
			b.mu.Lock()
			b.taken[string(r.Key)] = true
			b.mu.Unlock()
			r.Ack(kgo.AckAccept)
		}
	}
}

func (b *bank) transfers() int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return len(b.committed)
}

func keysOf(records []*kgo.Record) (keys []string) {
	for _, r := range records {
		keys = append(keys, string(r.Key))
	}
	return slices.Sorted(slices.Values(keys))
}

// audit checks a restored cluster as its operator. It must have the transfers that were acknowledged before a time.
func (b *bank) audit(s *site, hasBefore time.Time) {
	s.t.Helper()
	debits := s.read(b.prefix + "debits")
	credits := s.read(b.prefix + "credits")
	if got, want := keysOf(debits), keysOf(credits); !slices.Equal(got, want) {
		s.t.Fatalf("got %d debits and %d credits, want the same transfers", len(got), len(want))
	}
	restored := keysOf(debits)
	b.mu.Lock()
	defer b.mu.Unlock()
	for id, at := range b.committed {
		if _, has := slices.BinarySearch(restored, id); !has && at.Before(hasBefore) {
			s.t.Fatalf("transfer %s is lost, which was committed %v before %v", id, hasBefore.Sub(at), hasBefore)
		}
	}
	counts := s.table(b.prefix + "counts")
	total := 0
	queue, err := s.AdminClient.DescribeShareGroupOffsets(s.t.Context(), b.prefix+"workers")
	testkit.Must(s.t, err)
	ends, err := s.AdminClient.ListEndOffsets(s.t.Context(), b.prefix+"debits", b.prefix+"credits")
	testkit.Must(s.t, err)
	for number := range int32(accounts) {
		position := s.position(b.prefix+"counter", b.prefix+"debits", number)
		want := 0
		for _, r := range debits {
			if r.Partition == number && r.Offset < position {
				want++
			}
		}
		got, _ := strconv.Atoi(counts[fmt.Sprint(number)])
		total += got
		if got != want || position > ends[b.prefix+"debits"][number].Offset {
			s.t.Fatalf("the counter is at offset %d of debits-%d with the count %d, want %d", position, number, got, want)
		}
		start := queue[b.prefix+"workers"].Offsets[b.prefix+"credits"][number].StartOffset
		skipped := func(r *kgo.Record) bool { return r.Partition == number && r.Offset < start && !b.taken[string(r.Key)] }
		if start <= 0 || start > ends[b.prefix+"credits"][number].Offset || slices.ContainsFunc(credits, skipped) {
			s.t.Fatalf("the queue starts at offset %d of credits-%d, want it behind the credits that it has taken", start, number)
		}
	}
	if total == 0 {
		s.t.Fatal("the counter has counted nothing")
	}
}
