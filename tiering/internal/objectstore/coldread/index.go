package coldread

import (
	"context"
	"encoding/binary"
	"slices"
	"sort"

	"chancery.example/chancery.git/tiering/internal/objectstore"
)

// This file searches a remote segment's indexes, and caches them at two levels: the whole indexes, which a reader needs once to find its
// position, and the checks, the small part that each read needs (block checksums and aborted transactions).

const (
	offsetEntryBytes = 8
	timeEntryBytes   = 12
)

// positionOf returns where to start scanning for an offset: the position of the last entry at or before it.
func positionOf(x *objectstore.Indexes, base, offset int64) int64 {
	n := len(x.Offset) / offsetEntryBytes
	i := sort.Search(n, func(i int) bool {
		return base+int64(int32(binary.BigEndian.Uint32(x.Offset[i*offsetEntryBytes:]))) > offset
	})
	if i == 0 {
		return 0
	}
	return int64(int32(binary.BigEndian.Uint32(x.Offset[(i-1)*offsetEntryBytes+4:])))
}

// offsetBefore finds an offset up to which no record has a timestamp as late as the given one.
func offsetBefore(x *objectstore.Indexes, base, timestampMs int64) int64 {
	n := len(x.Time) / timeEntryBytes
	i := sort.Search(n, func(i int) bool {
		return int64(binary.BigEndian.Uint64(x.Time[i*timeEntryBytes:])) >= timestampMs
	})
	if i == 0 {
		return base
	}
	return base + int64(int32(binary.BigEndian.Uint32(x.Time[(i-1)*timeEntryBytes+8:])))
}

// indexFlight is an in-flight read of a segment's indexes.
type indexFlight struct {
	done    chan struct{}
	indexes *objectstore.Indexes
	err     error
}

// shrinkIndexes evicts down to the limit; the newest always stay. Whole indexes go first, as long as the checks take at most half:
// a reader needs them once to find its position, and the checks for each request. The caller holds the lock.
func (r *Reader) shrinkIndexes() {
	for r.indexMemory() > r.indexLimitBytes {
		switch whole, checks := r.indexes.Len() > 1, r.indexChecks.Len() > 1; {
		case checks && (!whole || r.indexChecks.Size() > r.indexLimitBytes/2):
			r.indexChecks.Remove(r.indexChecks.Oldest())
		case whole:
			r.indexes.Remove(r.indexes.Oldest())
		default:
			return
		}
	}
}

// indexMemory is the memory of all cached indexes. The caller holds the lock.
func (r *Reader) indexMemory() int64 { return r.indexes.Size() + r.indexChecks.Size() }

// checks returns at least those indexes of a segment against which each read is checked: the checksums of its blocks, and its aborted
// transactions. They are about a thousandth of the whole.
func (r *Reader) checks(ctx context.Context, s *objectstore.SegmentMetadata) (*objectstore.Indexes, error) {
	r.mu.Lock()
	x, ok := r.indexChecks.Get(s.ID)
	r.mu.Unlock()
	if !ok {
		return r.Indexes(ctx, s)
	}
	r.metrics.indexes.count(true)
	return x, nil
}

func indexBytes(x *objectstore.Indexes) int64 {
	const overhead = 256
	return int64(overhead + len(x.Offset) + len(x.Time) + len(x.ProducerSnapshot) + len(x.Transaction) +
		16*len(x.LeaderEpochs) + 4*len(x.BlockCRCs))
}

// SetIndexBytes changes the memory limit for indexes, capped at the value the reader was created with.
func (r *Reader) SetIndexBytes(most int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.indexLimitBytes = min(most, r.config.IndexBytes)
	r.shrinkIndexes()
}

// Indexes returns the indexes of a segment: those for reading it, its producer snapshot and its leader epochs.
func (r *Reader) Indexes(ctx context.Context, s *objectstore.SegmentMetadata) (*objectstore.Indexes, error) {
	r.mu.Lock()
	if x, ok := r.indexes.Get(s.ID); ok {
		r.mu.Unlock()
		r.metrics.indexes.count(true)
		return x, nil
	}
	f := r.indexFlights[s.ID]
	if f == nil {
		if err := r.refusal(s.ID, indexesPart); err != nil {
			r.mu.Unlock()
			return nil, err
		}
		f = &indexFlight{done: make(chan struct{})}
		r.indexFlights[s.ID] = f
		r.running.Go(func() { r.fillIndexes(s, f) })
	}
	r.mu.Unlock()
	r.metrics.indexes.count(false)
	select {
	case <-f.done:
		return f.indexes, f.err
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

func (r *Reader) fillIndexes(s *objectstore.SegmentMetadata, f *indexFlight) {
	// The manager gives up on a read that stalls; one that is only slow has to finish.
	f.indexes, f.err = r.manager.FetchIndexes(r.ctx, s)
	r.mu.Lock()
	r.recordResult(s, indexesPart, f.err)
	delete(r.indexFlights, s.ID)
	if f.err == nil {
		r.indexes.Put(s.ID, f.indexes, indexBytes(f.indexes))
		// These are copies, because a part would keep the whole in memory.
		checks := &objectstore.Indexes{BlockCRCs: slices.Clone(f.indexes.BlockCRCs), Transaction: slices.Clone(f.indexes.Transaction)}
		r.indexChecks.Put(s.ID, checks, indexBytes(checks))
		r.shrinkIndexes()
	}
	r.mu.Unlock()
	close(f.done)
}
