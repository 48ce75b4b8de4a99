package coldread

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"time"

	"google.golang.org/grpc/mem"

	"chancery.example/chancery.git/tiering/internal/objectstore"
	"chancery.example/chancery.git/tiering/internal/objectstore/segmentobject"
)

// flight is a block that is being read.
type flight struct {
	segment *objectstore.SegmentMetadata
	key     blockKey
	bytes   int
	// waiting counts the waiters, each of which gets a reference; wanted is set if there ever was one. The reader's lock
	// guards both.
	waiting int
	wanted  bool
	// forgotten is set if the segment was deleted during the read: waiters get the block, but it is not cached.
	forgotten bool
	done      chan struct{}
	// data and err are set before done is closed.
	data mem.Buffer
	err  error
}

// wait registers a waiter. The caller holds the lock.
func (f *flight) wait() {
	f.waiting++
	f.wanted = true
}

// blockBytes returns the length of a block of a segment.
func blockBytes(s *objectstore.SegmentMetadata, index int32) int64 {
	return min(objectstore.BlockBytes, s.SizeBytes-int64(index)*objectstore.BlockBytes)
}

// block returns a block of a segment, with a reference that the caller frees. On a cache miss, the same request fetches the
// missing blocks after it, up to count in total.
func (r *Reader) block(ctx context.Context, s *objectstore.SegmentMetadata, index int32, count int32) (mem.Buffer, error) {
	key := blockKey{s.ID, index}
	hit := true
	for attempt := 0; ; attempt++ {
		f, own, err := r.demand(ctx, s, key, count)
		if err != nil {
			return nil, err
		}
		select {
		case <-f.done:
		default:
			hit = false
			select {
			case <-f.done:
			case <-ctx.Done():
				r.giveUp(f)
				return nil, ctx.Err()
			}
		}
		if f.err == nil {
			r.metrics.blocks.count(hit)
			return f.data, nil
		}
		// If the failed fetch was another reader's or a prefetch, try again ourselves.
		if own || attempt > 0 {
			return nil, f.err
		}
	}
}

// giveUp cancels a wait and frees any reference delivered concurrently.
func (r *Reader) giveUp(f *flight) {
	r.mu.Lock()
	defer r.mu.Unlock()
	select {
	case <-f.done:
		if f.err == nil {
			f.data.Free()
		}
	default:
		f.waiting--
	}
}

// demand returns a flight for a block that a reader needs now: a finished one if the block is cached, the running one if there is one, or else
// a new one, for which own is true. It waits while there is no memory for a new one.
func (r *Reader) demand(ctx context.Context, s *objectstore.SegmentMetadata, key blockKey, count int32) (f *flight, own bool, err error) {
	for {
		r.mu.Lock()
		if data, ok := r.memory.get(key); ok {
			r.mu.Unlock()
			return &flight{key: key, data: data, done: closedChannel}, false, nil
		}
		if f := r.flights[key]; f != nil {
			f.wait()
			r.mu.Unlock()
			return f, false, nil
		}
		if err := r.refusal(s.ID, key.index); err != nil {
			r.mu.Unlock()
			return nil, false, err
		}
		if flights := r.startFlights(s, key.index, count, true); flights != nil {
			flights[0].wait()
			r.running.Go(func() { r.fill(s, flights) })
			r.mu.Unlock()
			return flights[0], true, nil
		}
		freed := r.freed
		r.mu.Unlock()
		select {
		case <-freed:
		case <-ctx.Done():
			return nil, false, ctx.Err()
		}
	}
}

// startFlights creates flights for consecutive missing blocks; nil when there is no memory. A demand read uses whatever
// memory is available. The caller holds the lock.
func (r *Reader) startFlights(s *objectstore.SegmentMetadata, first, count int32, demand bool) []*flight {
	var flights []*flight
	last := min(int64(first)+int64(count), segmentobject.Blocks(s.SizeBytes))
	for i := first; int64(i) < last; i++ {
		key := blockKey{s.ID, i}
		if r.memory.has(key) || r.flights[key] != nil || r.refusal(s.ID, i) != nil {
			break
		}
		n := blockBytes(s, i)
		// Read-ahead leaves half of the memory for demand reads and blocks already prefetched.
		exceedsReadAhead := !demand && r.memory.inFlight+n > r.memory.capacity/2
		if exceedsReadAhead || !r.memory.reserve(n) {
			break
		}
		f := &flight{segment: s, key: key, bytes: int(n), done: make(chan struct{})}
		r.flights[key] = f
		flights = append(flights, f)
	}
	return flights
}

// prefetch starts reading a range's missing blocks in the background; false if there is currently no room.
func (r *Reader) prefetch(s *objectstore.SegmentMetadata, first, count int32) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	for end := first + count; first < end; {
		if key := (blockKey{s.ID, first}); r.memory.has(key) || r.flights[key] != nil {
			first++
			continue
		}
		if !r.ahead.TryAcquire(1) {
			return false
		}
		flights := r.startFlights(s, first, end-first, false)
		if flights == nil {
			r.ahead.Release(1)
			return false
		}
		r.running.Go(func() {
			defer r.ahead.Release(1)
			r.fill(s, flights)
		})
		first += int32(len(flights))
	}
	return true
}

// fill reads blocks from disk if they are cached there, and otherwise from the store. It continues even if no waiters remain.
func (r *Reader) fill(s *objectstore.SegmentMetadata, flights []*flight) {
	ctx := r.ctx
	left := flights
	err := r.slots.Acquire(ctx, 1)
	if err == nil {
		defer r.slots.Release(1)
		for len(left) > 0 && err == nil {
			// The next n blocks are not on disk, and are read with one request. If n is 0, the next block is read from disk, or alone from the
			// store if that fails.
			n := 0
			for n < len(left) && (r.disk == nil || !r.disk.has(left[n].key)) {
				n++
			}
			if n == 0 {
				n = 1
				if r.fromDisk(ctx, s, left[0]) {
					left = left[1:]
					continue
				}
			}
			var done int
			done, err = r.fromStore(ctx, s, left[:n])
			left = left[done:]
		}
	}
	for _, f := range left {
		r.finishFlight(f, nil, 0, err)
	}
}

// finishFlight completes a flight: the block is cached and each waiter gets a reference. On error it releases the bytes, if
// any.
func (r *Reader) finishFlight(f *flight, data *[]byte, crc uint32, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	f.err = err
	delete(r.flights, f.key)
	if !f.forgotten {
		r.recordResult(f.segment, f.key.index, err)
	}
	if err == nil {
		f.data = mem.NewBuffer(data, &r.pool)
		for range f.waiting {
			f.data.Ref()
		}
		if f.forgotten {
			r.memory.cancel(int64(f.bytes))
			f.data.Free()
		} else {
			r.memory.keep(&block{key: f.key, data: f.data, crc: crc, unread: !f.wanted})
		}
	} else {
		r.memory.cancel(int64(f.bytes))
		if data != nil {
			r.pool.Put(data)
		}
	}
	close(r.freed)
	r.freed = make(chan struct{})
	close(f.done)
}

// fromDisk reads a block from the disk tier.
func (r *Reader) fromDisk(ctx context.Context, s *objectstore.SegmentMetadata, f *flight) bool {
	x, err := r.checks(ctx, s)
	if err != nil {
		return false
	}
	data := r.pool.Get(f.bytes)
	crc := x.BlockCRCs[f.key.index]
	if !r.disk.get(f.key, *data, crc) {
		r.pool.Put(data)
		return false
	}
	r.metrics.diskBytes.Add(int64(len(*data)))
	r.finishFlight(f, data, crc, nil)
	return true
}

// maxIndexWait is how long a range stays open while its checksums have not arrived.
const maxIndexWait = time.Second

// fromStore reads blocks with one request and returns how many it completed. The indexes, which hold the checksums, are
// fetched concurrently.
func (r *Reader) fromStore(ctx context.Context, s *objectstore.SegmentMetadata, flights []*flight) (finished int, err error) {
	start := int64(flights[0].key.index) * objectstore.BlockBytes
	end := start
	for _, f := range flights {
		end += int64(f.bytes)
	}
	if r.deps.FetchLimiter != nil {
		if err := r.deps.FetchLimiter.Wait(ctx, end-start); err != nil {
			return 0, err
		}
	}
	var x *objectstore.Indexes
	var indexErr error
	indexed := make(chan struct{})
	r.running.Go(func() {
		defer close(indexed)
		x, indexErr = r.checks(ctx, s)
	})
	body, err := r.openRange(ctx, s, start, end)
	if err != nil {
		return 0, err
	}
	// An open body holds one of the manager's request slots, so it is closed before a long wait for another request.
	open := true
	closeBody := sync.OnceFunc(func() { open = false; body.Close() })
	defer closeBody()
	for i, f := range flights {
		if !open {
			return i, nil
		}
		data := r.pool.Get(f.bytes)
		_, err := io.ReadFull(body, *data)
		if err == nil {
			select {
			case <-indexed:
			case <-time.After(maxIndexWait):
				closeBody()
				<-indexed
			}
			err = indexErr
		}
		if isCutShort(err) {
			err = fmt.Errorf("%w: block %d of segment %s is cut short", objectstore.ErrCorrupt, f.key.index, s.ID)
		}
		if err != nil {
			r.pool.Put(data)
			return i, err
		}
		r.metrics.storeBytes.Add(int64(len(*data)))
		crc := x.BlockCRCs[f.key.index]
		if segmentobject.Checksum(*data) != crc {
			closeBody()
			err = r.reread(ctx, s, f, *data, crc)
		}
		r.finishFlight(f, data, crc, err)
	}
	return len(flights), nil
}

// isCutShort reports whether a read failed because the object ends too early.
func isCutShort(err error) bool {
	return !objectstore.MayRetry(err) && (errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF))
}

// reread reads a block whose checksum was wrong once more: it may have been damaged in transit.
func (r *Reader) reread(ctx context.Context, s *objectstore.SegmentMetadata, f *flight, data []byte, crc uint32) error {
	r.metrics.crcFailures.Add(1)
	start := int64(f.key.index) * objectstore.BlockBytes
	body, err := r.openRange(ctx, s, start, start+int64(len(data)))
	if err != nil {
		return err
	}
	defer body.Close()
	if _, err := io.ReadFull(body, data); err != nil {
		return err
	}
	if got := segmentobject.Checksum(data); got != crc {
		r.metrics.crcFailures.Add(1)
		return fmt.Errorf("%w: the checksum of block %d of segment %s of %s-%d is %08x, expected %08x", objectstore.ErrCorrupt, f.key.index, s.ID, s.Topic, s.Partition, got, crc)
	}
	return nil
}
