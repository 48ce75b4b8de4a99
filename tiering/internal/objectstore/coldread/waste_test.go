package coldread_test

import (
	"bytes"
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"

	"chancery.example/chancery.git/services/kafka/recordbatch"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/tiering/internal/objectstore"
	"chancery.example/chancery.git/tiering/internal/objectstore/coldread"
)

// spread gives each of some partitions the segments of a history.
func spread(store *fakeManager, h *history, partitions int) [][]coldread.Segment {
	all := make([][]coldread.Segment, partitions)
	for p := range all {
		for _, s := range h.segments {
			m := *s.SegmentMetadata
			m.ID = uuid.Random()
			m.Partition = int32(p)
			store.logs[m.ID] = store.logs[s.ID]
			store.indexes[m.ID] = store.indexes[s.ID]
			s.SegmentMetadata = &m
			all[p] = append(all[p], s)
		}
	}
	return all
}

// backfill reads partitions in turn as a consumer does, checks their records, and returns how many bytes they have.
func backfill(t *testing.T, r *coldread.Reader, h *history, partitions [][]coldread.Segment, from int64, maxBytes int) (delivered int64) {
	t.Helper()
	next := slices.Repeat([]int64{from}, len(partitions))
	left := slices.Repeat([][]byte{h.from(from)}, len(partitions))
	for round := 0; slices.Min(next) < h.end; round++ {
		for p, segments := range partitions {
			if next[p] == h.end {
				continue
			}
			// Only the first partition of a fetch gets a batch that is too large.
			req := coldread.ReadRequest{Segments: segments, Offset: next[p], MaxBytes: maxBytes, MinOneBatch: (round+p)%3 == 0, ReadCommitted: true}
			data, result, err := read(t.Context(), r, req)
			if err != nil || !bytes.HasPrefix(left[p], data) || len(data) > maxBytes && !req.MinOneBatch {
				t.Fatalf("partition %d at %d: got %d bytes and %v, want the next batches", p, next[p], len(data), err)
			}
			synctest.Wait()
			delivered += int64(len(data))
			next[p] = result.NextOffset
			left[p] = left[p][len(data):]
		}
	}
	if all, kept := r.Out(); all != kept || delivered != int64(len(partitions)*len(h.from(from))) {
		t.Fatalf("%d bytes were delivered, and %d buffers are in use of which the cache has %d", delivered, all, kept)
	}
	return delivered
}

// A consumer takes its partitions in turn, so each needs its blocks again only after all the others have used the cache.
func TestManyPartitionsAreReadOnce(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 1))
	for name, tt := range map[string]struct {
		cacheBytes int64
		shape      segmentShape
		from       int64
		maxBytes   int
	}{
		"a cache that suffices": {64 << 20, segmentShape{batches: 40, batchBytes: sized(100_000)}, 0, 1 << 20},
		"small batches":         {8 << 20, segmentShape{batches: 250, batchBytes: sized(16_000)}, 0, 1 << 20},
		"small fetches":         {8 << 20, segmentShape{batches: 100, batchBytes: sized(16_000)}, 0, 50_000},
		"large batches":         {8 << 20, segmentShape{batches: 8, batchBytes: sized(600_000)}, 0, 1 << 20},
		"batches above a fetch": {8 << 20, segmentShape{batches: 10, batchBytes: sized(300_000)}, 0, 200_000},
		"mixed batches":         {8 << 20, segmentShape{batches: 20, batchBytes: func() int { return 1 + random.IntN(500_000) }}, 0, 1 << 20},
		"from within a batch":   {8 << 20, segmentShape{batches: 50, batchBytes: sized(150_000)}, 7, 1 << 20},
	} {
		synctest.Test(t, func(t *testing.T) {
			store := newFake()
			h := &history{}
			h.write(t, store, random, tt.shape)
			h.write(t, store, random, tt.shape)
			r := newReader(t, store, func(c *coldread.Config, _ *coldread.Deps) { c.MemoryBytes = tt.cacheBytes })
			delivered := backfill(t, r, h, spread(store, h, 24), tt.from, tt.maxBytes)
			sent := int64(0)
			for _, span := range store.requests() {
				sent += span[1] - span[0]
			}
			if sent > delivered*11/10 {
				t.Errorf("%s: the store sent %d bytes for %d delivered, want at most 1.1 times as many", name, sent, delivered)
			}
		})
	}
}

func TestIndexesAreReadOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const partitions = 8
		store := newFake()
		h := &history{}
		shape := segmentShape{batches: 1000, batchBytes: sized(4200), aborted: []abortedEntry{{producerID: 1, first: 5, last: 900, lastStable: 901}}}
		h.write(t, store, rand.New(rand.NewPCG(1, 1)), shape)
		r := newReader(t, store, func(c *coldread.Config, _ *coldread.Deps) { c.IndexBytes = 50_000 }) // That holds two whole ones.
		backfill(t, r, h, spread(store, h, partitions), 0, 1<<20)
		if store.indexed != partitions {
			t.Errorf("the indexes of %d segments were read %d times", partitions, store.indexed)
		}
	})
}

// crowd makes a reader's cache too small for its partitions.
func crowd(t *testing.T, r *coldread.Reader, store *fakeManager) {
	t.Helper()
	small := &history{}
	small.write(t, store, rand.New(rand.NewPCG(1, 1)), segmentShape{batches: 1, batchBytes: sized(1)})
	backfill(t, r, small, spread(store, small, 24), 0, 1<<20)
}

func TestNoDamagedByteIsReturnedPastTheCache(t *testing.T) {
	for at := range recordbatch.HeaderSize + 5 {
		for _, inTransit := range []bool{false, true} {
			synctest.Test(t, func(t *testing.T) {
				store := newFake()
				h := &history{}
				h.write(t, store, rand.New(rand.NewPCG(1, 1)), segmentShape{batches: 3, batchBytes: sized(2000)})
				r := newReader(t, store, nil)
				crowd(t, r, store)
				id := h.segments[0].ID
				intact := slices.Clone(store.logs[id])
				store.logs[id][len(h.batches[0])+at] ^= 1
				store.onFetch = func(context.Context, *objectstore.SegmentMetadata, int64, int64) error {
					if inTransit {
						store.logs[id] = intact
					}
					return nil
				}
				var got []byte
				var err error
				for req := (coldread.ReadRequest{Segments: h.segments, MaxBytes: 1 << 20, MinOneBatch: true}); err == nil && req.Offset < h.end; {
					data, result, failure := read(t.Context(), r, req)
					err = failure
					if err == nil {
						got = append(got, data...)
						req.Offset = result.NextOffset
					}
				}
				if inTransit && !bytes.Equal(got, intact) || !inTransit && (!bytes.Equal(got, h.batches[0]) || !errors.Is(err, objectstore.ErrCorrupt)) {
					t.Errorf("byte %d of the second batch is damaged (in transit: %t): got %d bytes and %v", at, inTransit, len(got), err)
				}
			})
		}
	}
}

func TestFailuresPastTheCacheAreRemembered(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := newFake()
		h := &history{}
		h.write(t, store, rand.New(rand.NewPCG(1, 1)), segmentShape{batches: 3, batchBytes: sized(2000)})
		r := newReader(t, store, nil)
		crowd(t, r, store)
		delete(store.logs, h.segments[0].ID)
		before := len(store.requests())
		for range 10 {
			if _, _, err := read(t.Context(), r, coldread.ReadRequest{Segments: h.segments, MaxBytes: 1 << 20}); !errors.Is(err, objectstore.ErrNotFound) {
				t.Fatalf("got %v, want a missing object", err)
			}
		}
		if requests := len(store.requests()) - before; requests > 2 || len(r.Failures()) != 1 {
			t.Errorf("got %d requests and the failures %v, want at most 2 requests and one failure", requests, r.Failures())
		}
	})
}

func TestALookupByTimeReadsOneBlock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := newFake()
		h := &history{}
		h.write(t, store, rand.New(rand.NewPCG(1, 1)), segmentShape{batches: 400, batchBytes: sized(16_000)})
		_, found, err := newReader(t, store, nil).OffsetForTimestamp(t.Context(), h.segments, 1100, 0)
		synctest.Wait()
		if !found || err != nil || !slices.Equal(store.requests(), [][2]int64{{0, objectstore.BlockBytes}}) {
			t.Errorf("got %t and %v with the requests %v, want one for the first block", found, err, store.requests())
		}
	})
}

// A quiet partition rolls by time, so its segments are far smaller than a block.
func TestSmallSegmentsStayWithinTheMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const memoryBytes = 8 << 20
		store := newFake()
		h := &history{}
		random := rand.New(rand.NewPCG(1, 1))
		for range 20 {
			h.write(t, store, random, segmentShape{batches: 1, batchBytes: sized(200)})
			h.write(t, store, random, segmentShape{batches: 1, batchBytes: sized(16_000)})
		}
		r := newReader(t, store, func(c *coldread.Config, _ *coldread.Deps) { c.MemoryBytes = memoryBytes })
		if got, want := consume(t, r, h, 0, 1<<20), h.from(0); !bytes.Equal(got, want) {
			t.Fatalf("read %d bytes, which differ from the %d that were written", len(got), len(want))
		}
		if got := r.AllocatedBytes(); got > memoryBytes {
			t.Errorf("%d cached bytes take %d of memory, want at most %d", r.MemoryBytes(), got, memoryBytes)
		}
	})
}
