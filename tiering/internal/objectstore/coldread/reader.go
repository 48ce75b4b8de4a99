package coldread

import (
	"context"
	"errors"
	"fmt"
	"sort"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"
	"google.golang.org/grpc/mem"

	"chancery.example/chancery.git/services/base/telemetry"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/recordbatch"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/tiering/internal/lru"
	"chancery.example/chancery.git/tiering/internal/objectstore"
)

// errClosed is returned by a closed reader.
var errClosed = fmt.Errorf("%w: the reader is closed", objectstore.ErrTransient)

var closedChannel = func() chan struct{} {
	c := make(chan struct{})
	close(c)
	return c
}()

// Reader reads remote segments. It is safe for concurrent use.
type Reader struct {
	manager           objectstore.RemoteStorageManager
	config            Config
	deps              Deps
	metrics           metrics
	unregisterMetrics func()
	codecs            *recordbatch.Codecs
	// ctx is the context of all reads from the store; Close cancels it under mu.
	ctx    context.Context
	cancel context.CancelFunc
	// running tracks every goroutine of the reader. Nothing is added once ctx has ended.
	running sync.WaitGroup
	// slots bound the concurrent reads; ahead are those of them that reading ahead may take.
	slots, ahead *semaphore.Weighted
	pool         blockPool
	// disk is nil without a disk tier.
	disk *disk

	// mu guards the fields below. It is never held while blocking.
	mu      sync.Mutex
	memory  *memory
	flights map[blockKey]*flight
	// freed is closed, and replaced, whenever a flight has ended.
	freed           chan struct{}
	indexes         lru.Map[uuid.UUID, *objectstore.Indexes]
	indexChecks     lru.Map[uuid.UUID, *objectstore.Indexes]
	indexLimitBytes int64
	indexFlights    map[uuid.UUID]*indexFlight
	streams         streams
	failures        failures
}

// New creates a reader. It does not close the manager.
func New(manager objectstore.RemoteStorageManager, config Config, deps Deps) (*Reader, error) {
	if err := config.Check(); err != nil {
		return nil, err
	}
	r := &Reader{
		manager: manager, config: config, deps: deps, codecs: recordbatch.NewCodecs(),
		slots: semaphore.NewWeighted(int64(config.Concurrency)), ahead: semaphore.NewWeighted(int64(max(1, config.Concurrency*3/4))),
		flights: map[blockKey]*flight{}, freed: make(chan struct{}), failures: failures{},
		indexLimitBytes: config.IndexBytes, indexFlights: map[uuid.UUID]*indexFlight{},
		streams: streams{largest: config.ReadAheadMaxBytes, partitions: map[kafka.TopicIDPartition]time.Time{}},
	}
	r.ctx, r.cancel = context.WithCancel(context.Background())
	if config.DiskPath != "" {
		var err error
		// A cache that cannot be used is no reason to copy and read nothing.
		r.disk, err = openDisk(config.DiskPath, config.DiskBytes, deps.Logger)
		if err != nil {
			deps.Logger.Warn("the disk cache is disabled until the next start: its directory cannot be used",
				"dir", config.DiskPath, "error", err)
		}
	}
	capacity := config.MemoryBytes
	if r.disk != nil {
		r.running.Go(func() { r.disk.write(r.ctx) })
		// Blocks queued for the disk use memory too.
		capacity = max(capacity/2, capacity-diskQueue*objectstore.BlockBytes)
	}
	r.memory = newMemory(capacity, r.evicted)
	r.metrics.windows = telemetry.NewSizeHistogram(0, 1<<20, 2<<20, 4<<20, 8<<20, 16<<20, 32<<20, 64<<20)
	r.unregisterMetrics = deps.Metrics.Register(r.collect)
	return r, nil
}

// Close stops the reads in flight.
func (r *Reader) Close() error {
	r.mu.Lock()
	r.cancel()
	r.mu.Unlock()
	r.running.Wait()
	r.unregisterMetrics()
	return nil
}

// evicted is notified of blocks that leave the memory; the caller holds the lock.
func (r *Reader) evicted(b *block) {
	r.metrics.evictions.count(!b.unread)
	if b.unread {
		r.streams.pressure(time.Now())
	}
	if r.disk != nil {
		r.disk.offer(b)
	}
}

// Forget evicts the cached data of deleted segments.
func (r *Reader) Forget(segments ...*objectstore.SegmentMetadata) {
	for _, s := range segments {
		r.mu.Lock()
		r.memory.forget(s.ID)
		for key, f := range r.flights {
			if key.segment == s.ID {
				f.forgotten = true
			}
		}
		r.indexes.Remove(s.ID)
		r.indexChecks.Remove(s.ID)
		delete(r.failures, s.ID)
		r.mu.Unlock()
		if r.disk != nil {
			r.disk.forget(s.ID)
		}
	}
}

// segmentAt finds the segment that contains an offset, or the next one when the offset is in a gap that compaction left; -1
// when there is none.
func segmentAt(segments []Segment, offset int64) int {
	i := sort.Search(len(segments), func(i int) bool { return segments[i].LastOffset >= offset })
	if i == len(segments) || (i == 0 && segments[0].FirstOffset > offset) {
		return -1
	}
	return i
}

// Read reads whole batches. If no segment holds the offset, the error is errcode.OffsetOutOfRange; corrupt data and store
// failures return one of objectstore's error kinds, which is cached for a while. If the context is done and at least one
// batch was read, it returns the partial result.
func (r *Reader) Read(ctx context.Context, req ReadRequest) (*ReadResult, error) {
	i := segmentAt(req.Segments, req.Offset)
	if i < 0 {
		return nil, errcode.OffsetOutOfRange.Errorf("offset %d is in no remote segment", req.Offset)
	}
	topic := req.Segments[i].TopicID
	partition := req.Segments[i].Partition
	began := time.Now()
	r.mu.Lock()
	st, sequential := r.streams.resume(streamKey{topic, partition, req.Offset})
	partitions := r.streams.notePartition(began, kafka.TopicIDPartition{TopicID: topic, Partition: partition})
	if sequential {
		r.streams.grow(began, &st, r.config.ReadAheadMaxBytes)
		// Each partition that is being read gets an equal share of the cache. Its current block and its read-ahead must both fit into that
		// share, or blocks would be evicted before they are read.
		st.window = min(st.window, max(0, r.memory.capacity/partitions-objectstore.BlockBytes))
		if req.NoReadAhead {
			st.window = 0
		}
		r.metrics.windows.ObserveSize(st.window)
	}
	r.mu.Unlock()

	w := &walk{r: r, req: &req, i: i, stream: st, next: req.Offset, patient: sequential, crowded: r.isCrowded(partitions)}
	defer w.release()
	if err := w.begin(ctx, sequential); err != nil {
		return nil, err
	}
	// The data before the error is valid; the next read hits the error again.
	if err := w.run(ctx); err != nil && w.bytes == 0 {
		return nil, err
	}
	w.shrink()
	// From here on the result owns the references.
	result := &ReadResult{Records: storage.Records{Buffers: w.out}, NextOffset: w.next, WithheldBytes: w.withheld, AbortedComplete: true}
	if req.ReadCommitted && w.bytes > 0 {
		var err error
		result.AbortedTransactions, result.AbortedComplete, err = r.AbortedTransactions(ctx, req.Segments[i:], req.Offset, w.next)
		if err != nil {
			result.Records.Release()
			return nil, err
		}
	}
	// A reader whose next batch was too large is remembered too, or each attempt would download that batch's beginning.
	stoppedAtLargeBatch := w.stream.batchBytes > 0 && w.next == req.Offset
	if w.bytes > 0 || stoppedAtLargeBatch {
		w.stream.consumed += int64(w.bytes)
		w.stream.took(began, int64(w.bytes))
		r.mu.Lock()
		r.streams.put(streamKey{topic, partition, w.next}, w.stream)
		r.mu.Unlock()
	}
	return result, nil
}

// walk tracks one Read's progress through the segments.
type walk struct {
	r      *Reader
	req    *ReadRequest
	i      int
	stream stream
	// position is where the next batch begins in segment i.
	position int64
	// patient walks wait for more than the first batch; others add only what is already available.
	patient bool
	// guessed is set when the position comes from an index and no batch has confirmed it yet.
	guessed bool
	// seeking is set from then on until the batch with the next offset is found.
	seeking bool
	// crowded is set if the cache is too small to keep a block for this reader.
	crowded bool

	head [recordbatch.HeaderSize]byte
	// held is the most recently accessed block.
	held    mem.Buffer
	heldKey blockKey

	out mem.BufferSlice
	// The last part of out is the bytes [lastFrom, lastTo) of a block.
	lastKey          blockKey
	lastFrom, lastTo int
	bytes, withheld  int
	next             int64
}

// release releases what the walk holds, other than the result.
func (w *walk) release() {
	if w.held != nil {
		w.held.Free()
		w.held = nil
	}
}

// holdShare is how much more memory than its bytes a result may hold.
const holdShare = 4

// shrink copies a result that is small relative to its blocks, which it would otherwise pin until the client has read it.
func (w *walk) shrink() {
	if holdShare*w.bytes >= len(w.out)*objectstore.BlockBytes {
		return
	}
	data := w.out.Materialize()
	w.out.Free()
	w.out = mem.BufferSlice{mem.SliceBuffer(data)}
}

// hold returns a block; it stays until the next one is asked for.
func (w *walk) hold(ctx context.Context, s *objectstore.SegmentMetadata, index, count int32) (mem.Buffer, error) {
	key := blockKey{s.ID, index}
	if w.held != nil && w.heldKey == key {
		return w.held, nil
	}
	if w.held != nil {
		w.r.mu.Lock()
		w.r.memory.pass(w.heldKey)
		w.r.mu.Unlock()
	}
	data, err := w.r.block(ctx, s, index, count)
	if err != nil {
		return nil, err
	}
	w.release()
	w.held = data
	w.heldKey = key
	return data, nil
}

// begin finds the position of the first batch.
func (w *walk) begin(ctx context.Context, sequential bool) error {
	s := w.segment()
	switch {
	case sequential && w.stream.segment == s.ID:
		w.position = w.stream.position
	case w.next > s.BaseOffset:
		x, err := w.r.Indexes(ctx, s.SegmentMetadata)
		if err != nil {
			return err
		}
		w.position = positionOf(x, s.BaseOffset, w.next)
		w.guessed = true
		w.seeking = true
		if w.position < 0 || w.position >= s.SizeBytes {
			w.position = 0
		}
	}
	w.r.readAhead(w.req.Segments, w.i, w.position, &w.stream)
	return nil
}

func (w *walk) segment() *Segment { return &w.req.Segments[w.i] }

// run collects batches until it has enough or an error occurs.
func (w *walk) run(ctx context.Context) error {
	for {
		if w.req.LimitOffset > 0 && w.next >= w.req.LimitOffset {
			return nil
		}
		s := w.segment()
		if w.position >= s.SizeBytes || w.next > s.LastOffset {
			if w.i+1 == len(w.req.Segments) {
				// Compaction may have left no batch at the end.
				w.next = max(w.next, s.LastOffset+1)
				return nil
			}
			w.i++
			w.position = 0
			if next := w.segment(); max(w.next, next.FirstOffset) > next.BaseOffset {
				// If the next segment's valid range starts partway through it, look up the position.
				w.next = max(w.next, next.FirstOffset)
				if err := w.begin(ctx, false); err != nil {
					return err
				}
			}
			continue
		}
		if w.skipsCache() {
			if done, err := w.readUncached(ctx); done || err != nil {
				return err
			}
			continue
		}
		h, err := w.nextHeader(ctx)
		if h == nil {
			return err
		}
		done, err := w.batch(ctx, s, h)
		if done || err != nil {
			return err
		}
	}
}

// nextHeader is header with a fallback for a wrong offset index. If the position from the index has no batch, or a batch beyond the wanted
// offset, the walk scans the segment from its first byte, because the log itself may be intact.
func (w *walk) nextHeader(ctx context.Context) (recordbatch.Header, error) {
	h, err := w.header(ctx)
	isPastOffset := h != nil && h.BaseOffset() > w.next
	if w.guessed && w.position > 0 && (errors.Is(err, errNoBatch) || isPastOffset) {
		w.position = 0
		h, err = w.header(ctx)
	}
	w.guessed = false
	if errors.Is(err, errNoBatch) {
		return nil, w.r.malformed(w.segment(), err)
	}
	return h, err
}

// errNoBatch means that there is no batch at a position.
var errNoBatch = fmt.Errorf("%w: no batch", objectstore.ErrCorrupt)

// batch collects or skips the batch at the position; done means the walk is finished.
func (w *walk) batch(ctx context.Context, s *Segment, h recordbatch.Header) (done bool, err error) {
	size := h.Size()
	switch {
	case h.LastOffset() < max(w.next, s.FirstOffset):
		w.position += int64(size)
		return false, nil
	case h.BaseOffset() > s.LastOffset:
		// What follows belongs to the next segment.
		w.position = s.SizeBytes
		return false, nil
	case w.req.LimitOffset > 0 && h.BaseOffset() >= w.req.LimitOffset:
		if w.bytes == 0 {
			w.next = w.req.LimitOffset // Compaction has left no batch below it.
		}
		return true, nil
	case w.isFull(size):
		return true, nil
	case w.withholds(size):
		w.withheld = size
		return true, nil
	}
	next := h.NextOffset()
	position := w.position
	parts, err := w.at(ctx, position, size)
	if err != nil || parts == nil {
		return parts == nil, err
	}
	w.add(parts, position)
	w.advance(size, next)
	return false, nil
}

// isFull reports whether the result has no room for a batch.
func (w *walk) isFull(size int) bool {
	return w.bytes+size > w.req.MaxBytes && (w.bytes > 0 || !w.req.MinOneBatch)
}

// withholds reports whether a batch is too large to be returned even alone: it exceeds both MaxBytes and MaxFirstBatchBytes.
func (w *walk) withholds(size int) bool {
	return w.req.MaxFirstBatchBytes > 0 && size > max(w.req.MaxBytes, w.req.MaxFirstBatchBytes)
}

// advance moves past a batch that has joined the result.
func (w *walk) advance(size int, nextOffset int64) {
	w.bytes += size
	w.next = nextOffset
	w.seeking = false
	w.position += int64(size)
	w.stream.segment = w.segment().ID
	w.stream.position = w.position
}

// add appends a batch. Batches from the same block are merged into one part.
func (w *walk) add(parts mem.BufferSlice, position int64) {
	for _, part := range parts {
		key := blockKey{w.segment().ID, int32(position / objectstore.BlockBytes)}
		from := int(position % objectstore.BlockBytes)
		to := from + part.Len()
		position += int64(part.Len())
		if n := len(w.out); n > 0 && w.lastKey == key && w.lastTo == from && w.heldKey == key {
			w.out[n-1].Free()
			part.Free()
			w.lastTo = to
			w.out[n-1] = w.held.Slice(w.lastFrom, w.lastTo)
			continue
		}
		w.out = append(w.out, part)
		w.lastKey = key
		w.lastFrom = from
		w.lastTo = to
	}
}

// header reads the header of the batch at the position; nil if that would block and the walk need not wait.
func (w *walk) header(ctx context.Context) (recordbatch.Header, error) {
	s := w.segment()
	if s.SizeBytes-w.position < recordbatch.HeaderSize {
		return nil, fmt.Errorf("%w in %d bytes at the end of segment %s", errNoBatch, s.SizeBytes-w.position, s.ID)
	}
	parts, err := w.at(ctx, w.position, recordbatch.HeaderSize)
	if err != nil || parts == nil {
		return nil, err
	}
	// Copy it, since the block may be freed while the header is still in use.
	parts.CopyTo(w.head[:])
	parts.Free()
	h := recordbatch.Header(w.head[:])
	if !w.isPlausible(h) {
		return nil, fmt.Errorf("%w at position %d of segment %s", errNoBatch, w.position, s.ID)
	}
	return h, nil
}

// isPlausible reports whether a header can be that of the batch at the position.
func (w *walk) isPlausible(h recordbatch.Header) bool {
	s := w.segment()
	return h.Magic() == recordbatch.Magic && h.Size() >= recordbatch.HeaderSize && int64(h.Size()) <= s.SizeBytes-w.position &&
		h.BaseOffset() >= s.BaseOffset && h.LastOffsetDelta() >= 0 && h.LastOffset() <= s.EndOffset
}

// at returns bytes of the segment, in one part for each block, which the caller frees. A walk that is not patient gets nil for
// uncached data once it has a batch.
func (w *walk) at(ctx context.Context, position int64, n int) (mem.BufferSlice, error) {
	s := w.segment()
	var parts mem.BufferSlice
	last := int32((position + int64(n) - 1) / objectstore.BlockBytes)
	for n > 0 {
		index := int32(position / objectstore.BlockBytes)
		if w.bytes > 0 && !w.patient && !w.r.present(blockKey{s.ID, index}) {
			parts.Free()
			return nil, nil
		}
		data, err := w.hold(ctx, s.SegmentMetadata, index, max(last-index+1, requestBlocks(w.stream.window)))
		if err != nil {
			parts.Free()
			return nil, err
		}
		from := int(position % objectstore.BlockBytes)
		part := data.Slice(from, min(data.Len(), from+n))
		parts = append(parts, part)
		position += int64(part.Len())
		n -= part.Len()
	}
	return parts, nil
}

// present reports whether a block is in memory.
func (r *Reader) present(key blockKey) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.memory.has(key)
}

// MemoryBytes returns the memory currently used by blocks, including those in flight.
func (r *Reader) MemoryBytes() int64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.memory.kept + r.memory.inFlight
}
