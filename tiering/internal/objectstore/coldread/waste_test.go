package coldread_test

import (
	"bytes"
	"math/rand/v2"
	"testing"
	"testing/synctest"

	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/tiering/internal/objectstore/coldread"
)

// A consumer takes its partitions in turn, so each needs its blocks again only after all the others have used the cache.
func TestManyPartitionsAreReadOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const partitions = 24 // The cache has 32 MiB.
		store, one := newFake(), &history{}
		one.write(t, store, rand.New(rand.NewPCG(1, 1)), segmentShape{batches: 80, batchBytes: sized(100_000)})
		var segments [partitions][]coldread.Segment
		for p := range segments {
			s, m := one.segments[0], *one.segments[0].SegmentMetadata
			m.ID, m.Partition = uuid.Random(), int32(p)
			store.logs[m.ID], store.indexes[m.ID] = store.logs[s.ID], store.indexes[s.ID]
			s.SegmentMetadata = &m
			segments[p] = []coldread.Segment{s}
		}
		r := newReader(t, store, nil)
		var next [partitions]int64
		var delivered, sent int64
		for p, done := 0, 0; done < partitions; p = (p + 1) % partitions {
			if next[p] == one.end {
				continue
			}
			data, result, err := read(t.Context(), r, coldread.ReadRequest{Segments: segments[p], Offset: next[p], MaxBytes: 1 << 20})
			if err != nil {
				t.Fatal(err)
			}
			synctest.Wait()
			if delivered, next[p] = delivered+int64(len(data)), result.NextOffset; next[p] == one.end {
				done++
			}
		}
		for _, span := range store.requests() {
			sent += span[1] - span[0]
		}
		if sent > delivered*11/10 {
			t.Errorf("the store sent %d bytes for %d delivered, want at most 1.1 times as many", sent, delivered)
		}
	})
}

// A quiet partition rolls by time, so its segments are far smaller than a block.
func TestSmallSegmentsStayWithinTheMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const memoryBytes = 8 << 20
		store, h := newFake(), &history{}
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
