package coldread

import (
	"context"
	"errors"
	"io"

	"google.golang.org/grpc/mem"

	"chancery.example/chancery.git/services/kafka/recordbatch"
	"chancery.example/chancery.git/tiering/internal/objectstore"
)

// A read seldom ends with a block, so the cache must keep that block until the reader returns. Where it cannot do so for all readers,
// a reader whose position is known downloads only the batches that it returns.
//
// Those are verified without the blocks' checksums. A batch's own CRC covers all of it but the length, which selects the bytes that
// are checked, and the base offset, leader epoch and magic byte, which are known in advance. Whatever does not match is left to the
// blocks, which tell damage from a gap in the offsets.

const (
	// minCachedBytes is the least that the cache must have for each partition that is being read: the two blocks that a read touches.
	minCachedBytes = 2 * objectstore.BlockBytes
	// maxUncachedBytes bounds what one read takes from a segment in this way.
	maxUncachedBytes = maxRequestBlocks * objectstore.BlockBytes
	// wasteShare says how much of a request may be spent on a last batch that does not fit: one part in this many.
	wasteShare = 16
)

// isCrowded reports whether the caches are too small for a number of partitions.
func (r *Reader) isCrowded(partitions int64) bool {
	capacity := r.memory.capacity
	if r.disk != nil {
		capacity += r.disk.capacity
	}
	return capacity/partitions < minCachedBytes
}

// skipsCache reports whether the batches at the position are to be read past the cache.
func (w *walk) skipsCache() bool {
	s := w.segment()
	if !w.crowded || w.seeking || w.stream.needsBlocks == s.ID || w.bytes > 0 && !w.patient {
		return false
	}
	return !w.r.present(blockKey{s.ID, int32(w.position / objectstore.BlockBytes)})
}

// readUncached collects batches of the current segment with at most two requests. Unless the walk is done, it continues in the next
// segment or with blocks.
func (w *walk) readUncached(ctx context.Context) (done bool, err error) {
	s := w.segment()
	room := min(w.req.MaxBytes-w.bytes, maxUncachedBytes)
	rest := int(s.SizeBytes - w.position)
	if w.bytes > 0 && room < recordbatch.HeaderSize {
		return true, nil
	}
	// The first request ends within a batch. If batches are large, it ends so early that this one fits, and the second completes it.
	first := room
	if rest > room && w.stream.batchBytes > room/wasteShare {
		first -= w.stream.batchBytes
	}
	first = min(max(first, recordbatch.HeaderSize), rest)
	w.stream.batchBytes -= w.stream.batchBytes / 8
	w.stream.segment = s.ID
	w.stream.position = w.position

	d := w.r.newDownload(s.SegmentMetadata, w.position, max(first, min(room, rest)))
	defer w.keep(d)
	err = d.extend(ctx, first)
	if err == nil {
		done, err = w.acceptBatches(ctx, d, room)
	}
	if errors.Is(err, errUnverified) {
		w.stream.needsBlocks = s.ID
		return false, nil
	}
	return done, err
}

// errUnverified means that only the checksums of the blocks can tell whether some bytes are intact.
var errUnverified = errors.New("the bytes are not the expected batch")

// acceptBatches moves the walk over the batches that begin in a download.
func (w *walk) acceptBatches(ctx context.Context, d *download, room int) (done bool, err error) {
	s := w.segment()
	for w.position < s.SizeBytes && w.next <= s.LastOffset {
		unread := (*d.data)[d.accepted:d.filled]
		switch {
		case len(unread) < recordbatch.HeaderSize && d.accepted == 0:
			return false, errUnverified
		case len(unread) < recordbatch.HeaderSize, w.req.LimitOffset > 0 && w.next >= w.req.LimitOffset:
			return true, nil
		}
		h := recordbatch.Header(unread)
		if !w.isPlausible(h) || h.BaseOffset() != max(w.next, s.BaseOffset) || h.LeaderEpoch() != s.epochAt(h.BaseOffset()) {
			return false, errUnverified
		}
		size := h.Size()
		next := h.NextOffset()
		w.stream.batchBytes = max(w.stream.batchBytes, size)
		switch {
		case w.isFull(size), w.bytes > 0 && d.accepted+size > room:
			return true, nil
		case w.withholds(size), size > maxUncachedBytes:
			w.crowded = false // Nobody is to reserve that much for a length that is not verified.
			return false, nil
		}
		if err := d.extend(ctx, d.accepted+size); err != nil {
			return false, err
		}
		if !recordbatch.CheckCRC((*d.data)[d.accepted:][:size]) {
			return false, errUnverified
		}
		d.accepted += size
		w.advance(size, next)
	}
	return false, nil
}

// keep adds the accepted part of a download to the result.
func (w *walk) keep(d *download) {
	all := mem.NewBuffer(d.data, &w.r.pool)
	defer all.Free()
	if d.accepted > 0 {
		w.out = append(w.out, all.Slice(0, d.accepted))
		w.lastKey = blockKey{}
	}
}

// epochAt returns the leader epoch of an offset; -1 if the metadata has none.
func (s *Segment) epochAt(offset int64) int32 {
	epoch := int32(-1)
	for _, e := range s.LeaderEpochs {
		if e.StartOffset <= offset {
			epoch = e.Epoch
		}
	}
	return epoch
}

// download is a range of a segment that belongs to one read.
type download struct {
	r       *Reader
	segment *objectstore.SegmentMetadata
	start   int64
	// data is from the reader's pool. Its first filled bytes have arrived, and the first accepted ones are verified batches.
	data             *[]byte
	filled, accepted int
}

func (r *Reader) newDownload(s *objectstore.SegmentMetadata, start int64, bytes int) *download {
	if holdShare*bytes >= objectstore.BlockBytes {
		bytes = max(bytes, objectstore.BlockBytes) // Only that size is recycled.
	}
	return &download{r: r, segment: s, start: start, data: r.pool.Get(bytes)}
}

// extend requests what the download lacks of its first n bytes. Failures count for the block in which it starts.
func (d *download) extend(ctx context.Context, n int) error {
	if n <= d.filled {
		return nil
	}
	r := d.r
	block := int32(d.start / objectstore.BlockBytes)
	r.mu.Lock()
	err := r.refusal(d.segment.ID, block)
	r.mu.Unlock()
	if err != nil {
		return err
	}
	if n > len(*d.data) {
		larger := r.pool.Get(n)
		copy(*larger, (*d.data)[:d.filled])
		r.pool.Put(d.data)
		d.data = larger
	}
	err = r.readRange(ctx, d.segment, d.start+int64(d.filled), (*d.data)[d.filled:n])
	switch {
	case err != nil && ctx.Err() != nil:
		return ctx.Err()
	case isCutShort(err):
		return errUnverified
	case err == nil:
		d.filled = n
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.recordResult(d.segment, block, err)
	return err
}

// readRange fills p from a position of a segment, within the limits that blocks have too.
func (r *Reader) readRange(ctx context.Context, s *objectstore.SegmentMetadata, start int64, p []byte) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(r.ctx, cancel)()
	if err := r.slots.Acquire(ctx, 1); err != nil {
		return err
	}
	defer r.slots.Release(1)
	if r.deps.FetchLimiter != nil {
		if err := r.deps.FetchLimiter.Wait(ctx, int64(len(p))); err != nil {
			return err
		}
	}
	body, err := r.openRange(ctx, s, start, start+int64(len(p)))
	if err != nil {
		return err
	}
	defer body.Close()
	n, err := io.ReadFull(body, p)
	r.metrics.storeBytes.Add(int64(n))
	return err
}
