package fetch_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"google.golang.org/grpc/mem"

	tieringv1 "chancery.example/chancery.git/proto/tiering/v1"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka/recordbatch"
	"chancery.example/chancery.git/services/rpc/storagerpc"
	"chancery.example/chancery.git/services/testkit/fetchmodel"
)

// Read is that of the remote tier.
func (w *world) Read(_ context.Context, q *tieringv1.ReadRequest) (*storagerpc.TierRead, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	records, next := w.logs[q.GetPartition()].slice(q.GetFetchOffset(), q.GetLimitOffset(), int(q.GetMaxBytes()), q.GetMinOne())
	return &storagerpc.TierRead{Records: storage.Records{Buffers: storage.Buffers{mem.SliceBuffer(records)}}, EndOffset: next}, nil
}

// model describes the consumer's next fetch.
func (c *consumer) model() fetchmodel.Fetch {
	f := fetchmodel.Fetch{MinBytes: int(c.req.MinBytes), MaxBytes: int(c.req.MaxBytes)}
	for i, at := range c.at {
		l := c.w.logs[i]
		p := fetchmodel.Partition{MaxBytes: int(at.PartitionMaxBytes), InOlderSegment: at.FetchOffset < l.rolledAt}
		for _, batch := range l.batches[at.FetchOffset:l.segmentEnd(at.FetchOffset)] {
			p.Batches = append(p.Batches, len(batch))
		}
		f.Partitions = append(f.Partitions, p)
	}
	return f
}

// differsFromKafka allows what follows from reading several sources at once: once a limit applies, other batches may fill it, and
// the answer may come earlier.
func differsFromKafka(f fetchmodel.Fetch, got fetchmodel.Answer) string {
	want := f.Answer()
	bytes := 0
	batches := 0
	limited := false
	for i, p := range f.Partitions {
		n := got.Batches[i]
		if n > 1 && p.Bytes(n) > p.MaxBytes {
			return "a partition exceeds its limit"
		}
		bytes += p.Bytes(n)
		batches += n
		limited = limited || p.Bytes(len(p.Batches)) > min(p.MaxBytes, f.MaxBytes/(2*len(f.Partitions)))
	}
	switch {
	case batches > 1 && bytes > f.MaxBytes:
		return "the response exceeds its limit"
	case batches == 0 && slices.Max(want.Batches) > 0:
		return "the response is empty"
	case got.Waits && !want.Waits:
		return "the fetch waits"
	case !limited && (got.Waits != want.Waits || !slices.Equal(got.Batches, want.Batches)):
		return "no limit applies, and the answer is another"
	}
	return ""
}

func TestLimitsAreKafkas(t *testing.T) {
	for seed := range uint64(300) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			random := rand.New(rand.NewPCG(seed, 0))
			leaders := make([]int32, 1+random.IntN(6))
			for i := range leaders {
				leaders[i] = 1 + random.Int32N(3)
			}
			inWorldOf(t, leaders, func(t *testing.T, w *world) {
				write := func(l *modelLog) {
					for range random.IntN(2) * random.IntN(6) {
						l.add(100 + fetchmodel.Size(random, 13))
					}
				}
				for _, l := range w.logs {
					write(l)
					l.rolledAt = l.end
					l.remote = random.IntN(3) == 0
					write(l)
				}
				c := w.consumer(uncommitted, false)
				for range 20 {
					// Once the consumer has caught up, this comes through the tails.
					w.change(func() { write(w.logs[random.IntN(len(w.logs))]) })
					fetchRandomly(t, c, random)
				}
			})
		})
	}
}

func fetchRandomly(t *testing.T, c *consumer, random *rand.Rand) {
	c.req.MinBytes = int32(fetchmodel.Size(random, 16))
	c.req.MaxBytes = int32(fetchmodel.Size(random, 20))
	for i := range c.at {
		c.at[i].PartitionMaxBytes = int32(fetchmodel.Size(random, 18))
	}
	f := c.model()
	began := time.Now()
	response := c.fetch(usualWait)
	got := fetchmodel.Answer{Batches: make([]int, len(c.at)), Waits: time.Since(began) >= usualWait}
	for n, p := range response.partitions {
		for it := recordbatch.Iterate(p.RecordBatches); it.Next(); {
			got.Batches[n]++
		}
	}
	if why := differsFromKafka(f, got); why != "" {
		t.Fatalf("%s: got %+v for %+v, and Kafka answers %+v", why, got, f, f.Answer())
	}
}

func TestDroppedRecordsAreCountedOnce(t *testing.T) {
	for name, limits := range map[string]struct{ min, max int32 }{"too few": {1 << 20, 50 << 20}, "too many": {1, 7000}} {
		inWorld(t, 3, func(t *testing.T, w *world) {
			const rounds = 10
			c := w.follower(uncommitted)
			c.req.MinBytes = limits.min
			c.req.MaxBytes = limits.max
			for range rounds {
				for n := range 3 {
					w.produce(n, 6000)
				}
				for got := 0; got < 3; got += c.fetch(usualWait).batches {
					time.Sleep(1500 * time.Millisecond)
				}
				c.fetch(usualWait)
			}
			w.change(func() {
				if want := 3 * rounds * len(w.logs[0].batches[0]); w.bytesOut != want {
					t.Errorf("%s: the nodes have counted %d bytes, want %d", name, w.bytesOut, want)
				}
			})
		})
	}
}
