package fetch

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/mem"

	"chancery.example/chancery.git/gateway/internal/fetchsession"
	"chancery.example/chancery.git/gateway/internal/inbound"
	"chancery.example/chancery.git/gateway/internal/memory"
	tieringv1 "chancery.example/chancery.git/proto/tiering/v1"
	"chancery.example/chancery.git/services/base/lifecycle"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/recordbatch"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/services/quota/pacer"
	"chancery.example/chancery.git/services/rpc/storagerpc"
)

// fakeTier answers reads as it is told, by partition.
type fakeTier struct {
	mu     sync.Mutex
	asked  map[int32]*tieringv1.ReadRequest
	answer func(ctx context.Context, q *tieringv1.ReadRequest) (*storagerpc.TierRead, error)
}

func (f *fakeTier) Read(ctx context.Context, q *tieringv1.ReadRequest) (*storagerpc.TierRead, error) {
	f.mu.Lock()
	f.asked[q.GetPartition()] = q
	f.mu.Unlock()
	return f.answer(ctx, q)
}

// freed counts buffers that were given back.
type freed struct{ n int }

func (f *freed) Get(n int) *[]byte { b := make([]byte, n); return &b }
func (f *freed) Put(*[]byte)       { f.n++ }

// records are some bytes in a buffer that tells when it is freed.
func records(n int, pool mem.BufferPool) storage.Records {
	data := make([]byte, max(n, 1<<20)) // smaller ones are not counted
	data = data[:n:cap(data)]
	return storage.Records{Buffers: mem.BufferSlice{mem.NewBuffer(&data, pool)}}
}

// tierFetch is a fetch of partitions whose local results are given: bytes of records, or -1 for one that is in the remote tier.
func tierFetch(tier *fakeTier, isolation int8, partitionBytes int32, local ...int) *fetching {
	tier.asked = map[int32]*tieringv1.ReadRequest{}
	f := &fetching{
		h: &Handler{tiering: tier, Gateway: inbound.Gateway{
			Node:  configdef.NewNode(map[string]string{"remote.fetch.max.wait.ms": "500"}),
			Pacer: pacer.New(configdef.NewNode(nil), time.Now), Logger: slog.New(slog.DiscardHandler), Now: time.Now,
			Image: func() metadata.Reader { return metadata.Empty("c") },
		}},
		conn: new(Conn), image: metadata.Empty("c"),
		r: &inbound.Request{Conn: &inbound.Conn{NodeID: inbound.UnknownNode}}, q: &fetchRequest{isolation: isolation},
	}
	for i, n := range local {
		read := fetchsession.Read{FetchOffset: int64(100 + i), MaxBytes: partitionBytes}
		read.Partition = int32(i)
		res := storage.FetchPartitionResult{HighWatermark: 1000, LastStableOffset: 1000, LocalLogStart: 500}
		if n < 0 {
			res.Tiered = true
			res.TieredEpoch = 3
			res.TieredLeaderEpoch = 5
			res.AbortedTransactions = []storage.AbortedTransaction{{ProducerID: 1, FirstOffset: 5}, {ProducerID: 2, FirstOffset: 150}}
		} else {
			res.Records = records(n, &freed{})
		}
		f.reads = append(f.reads, read)
		f.places = append(f.places, place{topic: &metadata.Topic{ID: uuid.UUID{7}}})
		f.results = append(f.results, res)
	}
	return f
}

// TestShareOfColdPartitions: local records come first, the remote partitions share what is left, and one that leads the fetch gets
// something in any case.
func TestShareOfColdPartitions(t *testing.T) {
	const mib = 1 << 20
	for name, tt := range map[string]struct {
		local          []int
		max, partition int32
		want           map[int32]int32 // bytes that each partition is asked for
		minOne         []int32
	}{
		"one alone":                 {[]int{-1}, 1000, 5000, map[int32]int32{0: 1000 / 1}, []int32{0}},
		"its own bound":             {[]int{-1}, 1000, 300, map[int32]int32{0: 300}, []int32{0}},
		"two share":                 {[]int{-1, -1}, 4 * mib, 5 * mib, map[int32]int32{0: 2 * mib, 1: 2 * mib}, []int32{0}},
		"no slivers":                {[]int{-1, -1, -1, -1}, 2*mib + 9, 5 * mib, map[int32]int32{0: mib, 1: mib}, []int32{0}},
		"small bounds":              {[]int{-1, -1, -1}, 1000, 400, map[int32]int32{0: 400, 1: 400}, []int32{0}},
		"what is left":              {[]int{400, -1, -1}, 1000, 5000, map[int32]int32{1: 600}, nil},
		"nothing is left":           {[]int{1000, -1, -1}, 1000, 5000, map[int32]int32{1: 1}, nil},
		"more than all is taken":    {[]int{2000, -1, -1}, 1000, 5000, map[int32]int32{1: 1}, nil},
		"it leads, all is taken":    {[]int{-1, 1000}, 1000, 5000, map[int32]int32{0: 500}, []int32{0}},
		"it leads, some is left":    {[]int{-1, 100, -1}, 1000, 5000, map[int32]int32{0: 900}, []int32{0}},
		"all local":                 {[]int{10, 20}, 1000, 5000, map[int32]int32{}, nil},
		"behind an empty local one": {[]int{0, -1}, 1000, 5000, map[int32]int32{1: 1000}, []int32{1}},
	} {
		tier := &fakeTier{answer: func(context.Context, *tieringv1.ReadRequest) (*storagerpc.TierRead, error) {
			return &storagerpc.TierRead{}, nil
		}}
		f := tierFetch(tier, storage.ReadUncommitted, tt.partition, tt.local...)
		f.readTier(t.Context(), tt.max)
		if len(tier.asked) != len(tt.want) {
			t.Errorf("%s: asked for were %v", name, tier.asked)
		}
		for p, q := range tier.asked {
			if q.GetMaxBytes() != tt.want[p] || q.GetMinOne() != slices.Contains(tt.minOne, p) {
				t.Errorf("%s: %d bytes of partition %d, at least one batch %v, want %d", name, q.GetMaxBytes(), p, q.GetMinOne(), tt.want[p])
			}
			if q.GetFetchOffset() != int64(100+p) || q.GetEpoch() != 3 || q.GetLeaderEpoch() != 5 || q.GetReadCommitted() || q.GetTopicId()[0] != 7 {
				t.Errorf("%s: got %+v, want an uncommitted read at the fetch offset in epochs 3 and 5", name, q)
			}
		}
	}
}

func TestManyColdPartitionsTakeTurnsWithWholeReads(t *testing.T) {
	const partitions, perFetch, rounds = 12, 3, 4
	for name, rotation := range map[string]int{"a fixed order": 0, "rotated by one": 1, "the served go last": perFetch} {
		tier := &fakeTier{answer: func(_ context.Context, q *tieringv1.ReadRequest) (*storagerpc.TierRead, error) {
			return &storagerpc.TierRead{Records: records(int(q.GetMaxBytes()), &freed{})}, nil
		}}
		f := tierFetch(tier, storage.ReadUncommitted, 1<<20, slices.Repeat([]int{-1}, partitions)...)
		marked := slices.Clone(f.results)
		var whole [partitions]int
		for range rounds * partitions / perFetch {
			copy(f.results, marked)
			f.readTier(t.Context(), perFetch<<20)
			for i := range f.results {
				whole[f.reads[i].Partition] += f.results[i].Records.Len() >> 20
			}
			f.reads = slices.Concat(f.reads[rotation:], f.reads[:rotation])
		}
		if slices.Min(whole[:]) != rounds || slices.Max(whole[:]) != rounds {
			t.Errorf("%s: the partitions got %v reads of 1 MiB, want %d each", name, whole, rounds)
		}
	}
}

func TestShortColdPartitionsLeaveTheirRoomToOthers(t *testing.T) {
	tier := &fakeTier{answer: func(_ context.Context, q *tieringv1.ReadRequest) (*storagerpc.TierRead, error) {
		return &storagerpc.TierRead{Records: records(100, &freed{}), EndOffset: q.GetLimitOffset()}, nil
	}}
	f := tierFetch(tier, storage.ReadUncommitted, 1<<20, slices.Repeat([]int{-1}, 10)...)
	f.readTier(t.Context(), 3<<20)
	if f.recordBytes() != 1000 {
		t.Errorf("got %d bytes, want the 1000 of all partitions", f.recordBytes())
	}
}

func TestAStuckColdReadTakesNoRoom(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tier := &fakeTier{answer: func(ctx context.Context, q *tieringv1.ReadRequest) (*storagerpc.TierRead, error) {
			if q.GetPartition() == 0 {
				<-ctx.Done()
			}
			return &storagerpc.TierRead{Records: records(1000, &freed{})}, nil
		}}
		f := tierFetch(tier, storage.ReadUncommitted, 1000, -1, -1)
		f.h.maxBytes = 1 << 20
		f.readTier(t.Context(), 1000)
		f.readTier(t.Context(), 1000)
		if f.results[1].Records.Len() != 1000 {
			t.Errorf("the other partition got %d bytes, want 1000", f.results[1].Records.Len())
		}
	})
}

// TestColdAnswers: time that is over is an empty answer, an offset that is gone is out of range, anything else a storage error; and
// no answer holds memory that nobody releases.
func TestColdAnswers(t *testing.T) {
	for name, tt := range map[string]struct {
		answer func(ctx context.Context, pool mem.BufferPool) (*storagerpc.TierRead, error)
		code   errcode.Code
		bytes  int
		freed  int
		took   time.Duration
	}{
		"records": {func(_ context.Context, p mem.BufferPool) (*storagerpc.TierRead, error) {
			return &storagerpc.TierRead{Records: records(900, p), EndOffset: 150}, nil
		}, errcode.None, 900, 0, 0},
		"too many behind the first": {func(_ context.Context, p mem.BufferPool) (*storagerpc.TierRead, error) {
			return &storagerpc.TierRead{Records: records(901, p), EndOffset: 150}, nil
		}, errcode.None, 0, 1, 0},
		"gone": {func(context.Context, mem.BufferPool) (*storagerpc.TierRead, error) {
			return nil, errcode.OffsetOutOfRange.Err()
		}, errcode.OffsetOutOfRange, 0, 0, 0},
		"late": {func(ctx context.Context, _ mem.BufferPool) (*storagerpc.TierRead, error) {
			<-ctx.Done()
			return nil, ctx.Err()
		}, errcode.None, 0, 0, 500 * time.Millisecond},
		"late there": {func(context.Context, mem.BufferPool) (*storagerpc.TierRead, error) {
			return nil, errcode.RequestTimedOut.Err()
		}, errcode.None, 0, 0, 0},
		"the store fails": {func(context.Context, mem.BufferPool) (*storagerpc.TierRead, error) {
			return nil, errcode.KafkaStorageError.Err()
		}, errcode.KafkaStorageError, 0, 0, 0},
		"the object is lost": {func(context.Context, mem.BufferPool) (*storagerpc.TierRead, error) {
			return nil, errcode.UnknownServerError.Err()
		}, errcode.UnknownServerError, 0, 0, 0},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				pool := &freed{}
				tier := &fakeTier{answer: func(ctx context.Context, _ *tieringv1.ReadRequest) (*storagerpc.TierRead, error) {
					return tt.answer(ctx, pool)
				}}
				f := tierFetch(tier, storage.ReadUncommitted, 5000, 100, -1)
				began := time.Now()
				f.readTier(t.Context(), 1000)
				res := &f.results[1]
				took := time.Since(began)
				time.Sleep(time.Minute)
				synctest.Wait()
				if res.Error != tt.code || res.Records.Len() != tt.bytes || pool.n != tt.freed || took != tt.took {
					t.Errorf("got %s, %d bytes, %d buffers freed, after %s; want %+v", res.Error.Name(), res.Records.Len(), pool.n, took, tt)
				}
				if (res.HighWatermark == 1000) != (tt.code == errcode.None) || len(res.AbortedTransactions) != 0 {
					t.Errorf("got %+v, want a high watermark only without an error, and no aborted transactions", res)
				}
				if f.results[0].Records.Len() != 100 || f.results[0].Error != errcode.None {
					t.Errorf("the local partition: %+v", f.results[0])
				}
			})
		})
	}
}

// TestColdPartitionsWaitTogether: several partitions that are late take the time of one.
func TestColdPartitionsWaitTogether(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tier := &fakeTier{answer: func(ctx context.Context, _ *tieringv1.ReadRequest) (*storagerpc.TierRead, error) {
			<-ctx.Done()
			return nil, ctx.Err()
		}}
		f := tierFetch(tier, storage.ReadUncommitted, 5000, -1, -1, -1)
		f.results[2].Error = errcode.NotLeaderOrFollower
		began := time.Now()
		f.readTier(t.Context(), 15_000)
		synctest.Wait()
		if len(tier.asked) != 2 || time.Since(began) != 500*time.Millisecond || f.results[2].Error != errcode.NotLeaderOrFollower {
			t.Errorf("%d were asked for, it took %s, the failed one: %s", len(tier.asked), time.Since(began), f.results[2].Error.Name())
		}
	})
}

// TestAbortedTransactionsOfBothTiers: those that ended in the local log count as far as they began before the records' end, each once,
// and only for readers of committed records.
func TestAbortedTransactionsOfBothTiers(t *testing.T) {
	list := func(pairs ...int64) (out []storage.AbortedTransaction) {
		for i := 0; i < len(pairs); i += 2 {
			out = append(out, storage.AbortedTransaction{ProducerID: pairs[i], FirstOffset: pairs[i+1]})
		}
		return out
	}
	for name, tt := range map[string]struct {
		isolation int8
		end       int64
		remote    []storage.AbortedTransaction
		want      []storage.AbortedTransaction
	}{
		"uncommitted":             {storage.ReadUncommitted, 200, nil, nil},
		"both":                    {storage.ReadCommitted, 151, list(9, 50), list(9, 50, 1, 5, 2, 150)},
		"one begins at the end":   {storage.ReadCommitted, 150, nil, list(1, 5)},
		"known in both":           {storage.ReadCommitted, 150, list(1, 5), list(1, 5)},
		"another one of the same": {storage.ReadCommitted, 150, list(1, 4), list(1, 4, 1, 5)},
	} {
		tier := &fakeTier{answer: func(_ context.Context, q *tieringv1.ReadRequest) (*storagerpc.TierRead, error) {
			if q.GetReadCommitted() != (tt.isolation == storage.ReadCommitted) {
				t.Errorf("%s: read committed %v", name, q.GetReadCommitted())
			}
			return &storagerpc.TierRead{Records: records(10, &freed{}), EndOffset: tt.end, AbortedTransactions: tt.remote}, nil
		}}
		f := tierFetch(tier, tt.isolation, 5000, -1)
		f.readTier(t.Context(), 1000)
		if got := f.results[0].AbortedTransactions; !slices.Equal(got, tt.want) {
			t.Errorf("%s: %v, want %v", name, got, tt.want)
		}
	}
}

func TestCommittedColdReadStopsAtTheLocalLog(t *testing.T) {
	tier := &fakeTier{answer: func(context.Context, *tieringv1.ReadRequest) (*storagerpc.TierRead, error) {
		data := slices.Concat(recordbatch.EmptyBatch(100, 499, 0), recordbatch.EmptyBatch(500, 599, 0))
		return &storagerpc.TierRead{Records: storage.Records{Buffers: mem.BufferSlice{mem.SliceBuffer(data)}}, EndOffset: 600}, nil
	}}
	f := tierFetch(tier, storage.ReadCommitted, 5000, -1)
	f.readTier(t.Context(), 1000)
	if got, limit := f.results[0].Records.Len(), tier.asked[0].GetLimitOffset(); got != recordbatch.HeaderSize || limit != 500 {
		t.Errorf("got %d bytes with limit %d, want the first batch only and limit 500", got, limit)
	}
}

func TestFailedColdReadsAreHeld(t *testing.T) {
	for name, tt := range map[string]struct {
		code  errcode.Code
		local []int
		want  time.Duration
	}{
		"alone":                  {errcode.UnknownServerError, []int{-1}, 5 * time.Second},
		"with an idle partition": {errcode.KafkaStorageError, []int{-1, 0}, 500 * time.Millisecond},
		"with records":           {errcode.KafkaStorageError, []int{-1, 10}, 0},
		"out of range":           {errcode.OffsetOutOfRange, []int{-1}, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			tier := &fakeTier{answer: func(context.Context, *tieringv1.ReadRequest) (*storagerpc.TierRead, error) { return nil, tt.code.Err() }}
			f := tierFetch(tier, storage.ReadUncommitted, 5000, tt.local...)
			began := time.Now()
			f.readTier(t.Context(), 1000)
			f.holdFailedColdReads(t.Context(), began.Add(5*time.Second))
			if got := time.Since(began); got != tt.want {
				t.Errorf("%s: answered after %s, want %s", name, got, tt.want)
			}
		})
	}
}

// sharedLink carries the bytes of concurrent reads in turns, at a fixed rate.
type sharedLink struct {
	bytesPerSecond int
	turn           chan struct{}
	carried        atomic.Int64
}

func (l *sharedLink) read(ctx context.Context, q *tieringv1.ReadRequest) (*storagerpc.TierRead, error) {
	const packet = 64 << 10
	for sent := 0; sent < int(q.GetMaxBytes()) && ctx.Err() == nil; sent += packet {
		l.turn <- struct{}{}
		l.carried.Add(packet)
		lifecycle.Sleep(ctx, packet*time.Second/time.Duration(l.bytesPerSecond))
		<-l.turn
	}
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	return &storagerpc.TierRead{Records: records(int(q.GetMaxBytes()), &freed{})}, nil
}

// consume fetches 1 MiB from each of some remote partitions, again and again, and returns how many bytes it got.
func consume(ctx context.Context, tier *fakeTier, partitions int, duration time.Duration) (delivered int) {
	f := tierFetch(tier, storage.ReadUncommitted, 1<<20, slices.Repeat([]int{-1}, partitions)...)
	marked := slices.Clone(f.results)
	for began := time.Now(); time.Since(began) < duration; {
		copy(f.results, marked)
		f.readTier(ctx, int32(partitions)<<20)
		for i := range f.results {
			delivered += f.results[i].Records.Len()
			f.reads[i].FetchOffset += int64(f.results[i].Records.Len())
		}
	}
	return delivered
}

func TestColdReadsUseASlowLink(t *testing.T) {
	for _, tt := range []struct {
		partitions, bytesPerSecond int
		duration                   time.Duration
	}{
		{1, 100_000, 5 * time.Minute}, {24, 100_000, 15 * time.Minute}, {24, 1_000_000, time.Minute}, {24, 12_500_000, 20 * time.Second},
		{200, 2_000_000, time.Minute},
	} {
		synctest.Test(t, func(t *testing.T) {
			link := &sharedLink{bytesPerSecond: tt.bytesPerSecond, turn: make(chan struct{}, 1)}
			delivered := float64(consume(t.Context(), &fakeTier{answer: link.read}, tt.partitions, tt.duration))
			share := delivered / tt.duration.Seconds() / float64(tt.bytesPerSecond)
			overhead := float64(link.carried.Load()) / delivered
			if share < 0.7 || overhead > 1.1 {
				t.Errorf("%+v: got %.2f of the link's rate and %.2f bytes sent for each delivered, want at least 0.7 and at most 1.1", tt, share, overhead)
			}
		})
	}
}

func TestStuckColdReadsDoNotHoldUpOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		link := &sharedLink{bytesPerSecond: 10 << 20, turn: make(chan struct{}, 1)}
		tier := &fakeTier{answer: func(ctx context.Context, q *tieringv1.ReadRequest) (*storagerpc.TierRead, error) {
			if q.GetPartition() < 8 {
				<-ctx.Done()
			}
			return link.read(ctx, q)
		}}
		if got, want := consume(t.Context(), tier, 16, 2*time.Minute), 120*link.bytesPerSecond*7/10; got < want {
			t.Errorf("got %d bytes, want at least %d", got, want)
		}
	})
}

func TestLateColdReadIsNotDeliveredAfterASeek(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tier := &fakeTier{answer: func(ctx context.Context, q *tieringv1.ReadRequest) (*storagerpc.TierRead, error) {
			if q.GetFetchOffset() == 100 {
				lifecycle.Sleep(ctx, 600*time.Millisecond)
			}
			return &storagerpc.TierRead{Records: records(int(q.GetFetchOffset()), &freed{})}, nil
		}}
		f := tierFetch(tier, storage.ReadUncommitted, 5000, -1)
		f.readTier(t.Context(), 1000)
		f.reads[0].FetchOffset = 7
		f.readTier(t.Context(), 1000)
		if f.results[0].Records.Len() != 7 {
			t.Errorf("got the records of offset %d, want 7", f.results[0].Records.Len())
		}
	})
}

func TestALargeReadThatNobodyFetchesGivesWayToOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const size = 40 << 20
		pool := memory.NewBudget(64 << 20)
		f := tierFetch(&fakeTier{answer: func(_ context.Context, q *tieringv1.ReadRequest) (*storagerpc.TierRead, error) {
			if q.GetMaxFirstBatchBytes() < size {
				return &storagerpc.TierRead{WithheldBytes: size}, nil
			}
			time.Sleep(time.Second) // It is too late for its fetch.
			return &storagerpc.TierRead{Records: records(size, &freed{})}, nil
		}}, storage.ReadUncommitted, 1000, -1)
		f.r.Conn.Memory = pool.Open(memory.Owner{})
		f.readTier(t.Context(), 1000)
		time.Sleep(2 * largeReadPatience)
		if got := pool.Stats().ResponseBytes; got < size {
			t.Errorf("while nobody waits, %d bytes are kept, want the %d of the read", got, size)
		}
		began := time.Now()
		if room := pool.Open(memory.Owner{}).ReserveAhead(t.Context(), size); room == nil || time.Since(began) > largeReadPatience {
			t.Errorf("another reader got the room %v after %v, want it within %v", room, time.Since(began), largeReadPatience)
		}
	})
}
