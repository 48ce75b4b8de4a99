package log

import (
	"errors"
	"fmt"
	"io"

	"google.golang.org/grpc/mem"

	"chancery.example/chancery.git/services/base/vfs"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/recordbatch"
	"chancery.example/chancery.git/services/kafka/segmentindex"
)

// readRetries is how many times a read restarts when the log is truncated under it.
const readRetries = 10

// Read returns whole batches from one segment, starting with the batch that contains or follows offset. They end before limit
// and within maxBytes, except that minOne always allows the first batch. An offset outside the log is OffsetOutOfRange.
//
// It is safe for concurrent use. The caller must release the records.
func (l *Log) Read(offset int64, maxBytes int, limit int64, minOne bool) (storage.Records, error) {
	return l.readRetrying(readRequest{offset: offset, maxBytes: maxBytes, limit: limit, minOne: minOne})
}

// readRequest holds the arguments of Read. check makes it check the batches, whatever their age.
type readRequest struct {
	offset, limit int64
	maxBytes      int
	minOne, check bool
	// lender is that of storage.FetchRequest.
	lender storage.Lender
}

// Fetch is Read for a fetch, or ReadCommitted if a consumer asks for that.
func (l *Log) Fetch(
	fetch *storage.FetchRequest, offset int64, maxBytes int, limit int64, minOne bool,
) (storage.Records, []storage.AbortedTransaction, error) {
	req := readRequest{offset: offset, maxBytes: maxBytes, limit: limit, minOne: minOne, lender: fetch.Lender}
	if fetch.Isolation == storage.ReadCommitted && fetch.ReplicaID < 0 {
		return l.readCommitted(req)
	}
	records, err := l.readRetrying(req)
	return records, nil, err
}

func (l *Log) readRetrying(req readRequest) (storage.Records, error) {
	for range readRetries {
		r, err := l.read(req)
		if errors.Is(err, ErrMoved) {
			l.awaitNames()
			continue
		}
		return r, err
	}
	return storage.Records{}, errcode.UnknownServerError.Wrap(fmt.Errorf("read %s at %d: %w", l.dir.path, req.offset, ErrMoved))
}

func (l *Log) read(req readRequest) (storage.Records, error) {
	offset := req.offset
	l.mu.RLock()
	if offset < l.logStart || offset > l.logEnd {
		start := l.logStart
		end := l.logEnd
		l.mu.RUnlock()
		return storage.Records{}, errcode.OffsetOutOfRange.Errorf("Received request for offset %d for partition %s-%d, "+
			"but we only have log segments in the range %d to %d.", offset, l.topic, l.partition, start, end)
	}
	if offset < l.segments[0].base {
		start := l.segments[0].base
		l.mu.RUnlock()
		return storage.Records{}, errcode.OffsetMovedToTieredStorage.Errorf("The offset %d is in the remote tier; the local log begins at %d.", offset, start)
	}
	req.limit = min(req.limit, l.logEnd)
	v, ok := l.viewOf(offset)
	l.mu.RUnlock()
	for ok && req.offset < req.limit {
		r, found, err := v.readAndClose(req)
		if found || err != nil {
			return r, err
		}
		// The cleaner removed everything at or after the offset in this segment. Continue in the next one.
		req.offset = v.end
		l.mu.RLock()
		v, ok = l.viewOf(req.offset)
		l.mu.RUnlock()
	}
	if ok {
		v.close()
	}
	return storage.Records{}, nil
}

// segmentView is a reader's copy of a segment's state, with a reference to its files.
type segmentView struct {
	log     *Log
	segment *segment
	file    vfs.File
	offsets index
	loaded  bool
	size    int64
	// end is the offset after the segment.
	end int64
	// active is set if the log's recent batches refer to this segment.
	active  bool
	changes uint64
}

// segmentAt returns the index of the segment that an offset belongs to; -1 when it precedes all segments. The lock is held.
func (l *Log) segmentAt(offset int64) int { return indexOfSegment(l.segments, offset) }

// InOlderSegment reports whether an offset is in an earlier segment than a higher one. It is safe for concurrent use.
func (l *Log) InOlderSegment(offset, higher int64) bool {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.segmentAt(offset) < l.segmentAt(higher)
}

// viewOf snapshots the state of the segment that contains an offset. The caller holds the lock and must close the view.
func (l *Log) viewOf(offset int64) (segmentView, bool) {
	i := max(0, l.segmentAt(offset))
	if l.dir.closed.Load() || (i == len(l.segments)-1 && offset >= l.logEnd) {
		return segmentView{}, false
	}
	return l.viewAt(i), true
}

// viewAt is viewOf for the segment with an index, in a log that is not closed.
func (l *Log) viewAt(i int) segmentView {
	if i+1 < len(l.segments) {
		return l.viewUpTo(l.segments[i], l.segments[i+1].base)
	}
	v := l.viewUpTo(l.segments[i], l.logEnd)
	v.active = true
	return v
}

// viewUpTo is viewOf for a segment that ends at an offset.
func (l *Log) viewUpTo(s *segment, end int64) segmentView {
	s.retain()
	return segmentView{log: l, segment: s, file: s.file, offsets: s.offsets, loaded: s.loaded, size: s.size, end: end, changes: l.changes}
}

func (v *segmentView) close() { v.segment.release() }

// prepare opens any files that are not yet open.
func (v *segmentView) prepare() error {
	if v.file == nil {
		f, err := v.log.open(v.segment)
		if err != nil {
			return err
		}
		v.file = f
	}
	if v.loaded {
		return nil
	}
	err := v.log.loadIndexes(v.segment)
	if errors.Is(err, errIndex) || (err != nil && v.log.dir.isFileFault(err)) {
		// A corrupt index on an old segment only costs a scan from the segment's start.
		v.suspect()
		v.log.logger.Warn("ignoring a corrupt index", "segment", v.segment.base, "error", err)
		v.offsets = index{entry: offsetEntryBytes}
		v.loaded = true
		return nil
	}
	if err != nil {
		return err
	}
	v.log.mu.RLock()
	v.offsets = v.segment.offsets
	v.loaded = true
	v.log.mu.RUnlock()
	return nil
}

// guarded reads a field that the log's lock guards. The caller must not hold the lock.
func guarded[T any](l *Log, field *T) T {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return *field
}

// awaitNames waits until the list of segments agrees with the names of the files. The writer holds the lock from before it renames
// files until it has updated the list, so getting the lock once is enough.
func (l *Log) awaitNames() {
	l.names.RLock()
	defer l.names.RUnlock()
}

// moved reports whether a truncation, the segment's deletion or a cleaner swap has invalidated the view, and so anything read
// through it.
func (v *segmentView) moved() bool {
	v.log.mu.RLock()
	defer v.log.mu.RUnlock()
	return v.log.changes != v.changes || v.segment.leaving.Load() || v.log.dir.closed.Load()
}

// span returns the first batch of a read, and the position at which the read ends. The batch has size 0 if there is none.
func (v *segmentView) span(r readRequest, kept *keptBytes) (first recentBatch, end int64, err error) {
	// Records that were just written go unchecked, so that readers who keep up do not pay for it.
	checksOldRecords := v.log.checkReads && (!v.active || r.offset < v.log.aged.Load())
	if r.check || checksOldRecords {
		return v.checkedSpan(r, kept)
	}
	first, err = v.find(r.offset)
	if err != nil || first.size == 0 {
		return first, 0, err
	}
	end = v.size
	if r.limit < v.end {
		last, err := v.find(r.limit)
		if err != nil {
			return first, 0, err
		}
		if last.size != 0 {
			end = last.position
		}
	}
	if end-first.position > int64(r.maxBytes) {
		end, err = v.cut(first, max(r.maxBytes, 0), r.minOne)
	}
	return first, end, err
}

// readAndClose is read, but returns ErrMoved if the view has not stayed valid.
func (v *segmentView) readAndClose(req readRequest) (storage.Records, bool, error) {
	records, found, err := v.read(req)
	v.close()
	if err != nil {
		return storage.Records{}, false, v.readError(err)
	}
	if v.moved() {
		records.Release()
		return storage.Records{}, false, ErrMoved
	}
	return records, found, nil
}

// read returns the batches of this segment; false when there is none at or after the offset.
func (v *segmentView) read(r readRequest) (storage.Records, bool, error) {
	kept := keptBytes{lender: r.lender, maxBytes: r.maxBytes}
	defer kept.release()
	first, end, err := v.span(r, &kept)
	if err != nil || first.size == 0 {
		return storage.Records{}, false, err
	}
	if end <= first.position {
		return storage.Records{}, true, nil
	}
	if checked := kept.reference(first.position, end); checked != nil {
		return storage.Records{Buffers: storage.Buffers{checked}}, true, nil
	}
	if err := v.prepare(); err != nil {
		return storage.Records{}, false, err
	}
	pinned, err := v.file.Pin()
	if err != nil {
		return storage.Records{}, false, err
	}
	if pinned == nil {
		records, err := v.copyOut(first, int(end-first.position), r.minOne)
		return records, true, err
	}
	v.segment.retain()
	return storage.Records{Files: []storage.FileRegion{{
		File: pinned, Offset: first.position, Length: int(end - first.position), Done: v.segment.done,
	}}}, true, nil
}

// copyOut reads size bytes from the first batch on into memory, for a read that cannot pin the file. When slow consumers
// already hold too much memory that way, it returns only what a fetch needs to make progress.
func (v *segmentView) copyOut(first recentBatch, size int, minOne bool) (storage.Records, error) {
	pool := &v.log.pools.copies
	if pool.lent.Load()+int64(size) > maxCopiedBytes {
		if !minOne {
			return storage.Records{}, nil
		}
		size = int(first.size)
	}
	data := pool.Get(size)
	if err := readFull(v.file, *data, first.position); err != nil {
		pool.Put(data)
		return storage.Records{}, err
	}
	return storage.Records{Buffers: storage.Buffers{mem.NewBuffer(data, pool)}}, nil
}

// find returns the batch that holds an offset, or the next one; a batch of size 0 when there is none in the segment.
func (v *segmentView) find(offset int64) (recentBatch, error) {
	if v.active {
		v.log.mu.RLock()
		b, ok := v.log.recent.find(offset)
		// The writer may have rolled or truncated this segment since the view was taken.
		ok = ok && v.log.changes == v.changes && v.log.active() == v.segment && b.position+int64(b.size) <= v.size
		v.log.mu.RUnlock()
		if ok {
			return b, nil
		}
	}
	if err := v.prepare(); err != nil {
		return recentBatch{}, err
	}
	page := v.log.pools.page()
	defer v.log.pools.freePage(page)
	position, err := v.seek(offset-v.segment.base, entryOffset, *page)
	if err != nil {
		return recentBatch{}, err
	}
	scan := scanner{file: v.file, at: position, end: v.size, buf: (*page)[:scanBytes]}
	for {
		h, err := scan.next()
		if err != nil || h == nil {
			return recentBatch{}, err
		}
		if h.LastOffset() >= offset {
			return recentBatch{base: h.BaseOffset(), last: h.LastOffset(), position: scan.position, size: int32(h.Size())}, nil
		}
	}
}

// seek returns the position of the last index entry whose field is not above target; the start of the segment when there is
// none. An entry beyond the view's end has been written since, and is not used.
func (v *segmentView) seek(target int64, field func([]byte) int64, page []byte) (int64, error) {
	slot, entry, err := v.offsets.search(target, field, page)
	if err != nil || slot < 0 {
		return 0, err
	}
	if p := entryPosition(entry[:]); p < v.size {
		return p, nil
	}
	return 0, nil
}

// cut returns the end of the last whole batch within maxBytes of the first one's start.
func (v *segmentView) cut(first recentBatch, maxBytes int, minOne bool) (int64, error) {
	if int(first.size) >= maxBytes {
		if minOne || int(first.size) == maxBytes {
			return first.position + int64(first.size), nil
		}
		return first.position, nil
	}
	most := first.position + int64(maxBytes)
	if v.active {
		v.log.mu.RLock()
		end, ok := v.log.recent.floor(most)
		ok = ok && v.log.changes == v.changes && v.log.active() == v.segment && end >= first.position
		v.log.mu.RUnlock()
		if ok {
			return end, nil
		}
	}
	if err := v.prepare(); err != nil {
		return 0, err
	}
	page := v.log.pools.page()
	defer v.log.pools.freePage(page)
	position, err := v.seek(most, entryPosition, *page)
	if err != nil {
		return 0, err
	}
	scan := scanner{file: v.file, at: max(position, first.position), end: v.size, buf: (*page)[:scanBytes]}
	for {
		h, err := scan.next()
		if err != nil || h == nil {
			return scan.position, err
		}
		if scan.position+int64(h.Size()) > most {
			return scan.position, nil
		}
	}
}

// readFull fills p starting at an offset. It returns io.ErrUnexpectedEOF if the file is too short.
func readFull(f vfs.File, p []byte, at int64) error {
	n, err := f.ReadAt(p, at)
	if n == len(p) {
		return nil
	}
	if err == nil || errors.Is(err, io.EOF) {
		err = io.ErrUnexpectedEOF
	}
	return err
}

// scanner reads batch headers sequentially, several per read when batches are small.
type scanner struct {
	file vfs.File
	at   int64 // of the next batch
	end  int64
	buf  []byte

	position int64 // of the current batch, or where the next one would be
	start, n int64 // buf holds n bytes of the file, from the position start on
}

// next returns the next header, valid until the next call; nil at the end.
func (s *scanner) next() (recordbatch.Header, error) {
	s.position = s.at
	if s.at >= s.end {
		return nil, nil
	}
	if s.at < s.start || s.at+recordbatch.HeaderSize > s.start+s.n {
		if err := s.fill(); err != nil {
			return nil, err
		}
	}
	rest := s.buf[s.at-s.start : s.n]
	if len(rest) < recordbatch.HeaderSize {
		return nil, errcode.CorruptMessage.Errorf("%d bytes at %d are too short for a batch", len(rest), s.at)
	}
	h := recordbatch.Header(rest[:recordbatch.HeaderSize])
	if h.Magic() != recordbatch.Magic || h.Size() < recordbatch.HeaderSize || s.at+int64(h.Size()) > s.end || h.LastOffsetDelta() < 0 {
		return nil, errcode.CorruptMessage.Errorf("bad batch at %d: %s", s.at, h)
	}
	s.at += int64(h.Size())
	return h, nil
}

// batch returns the whole batch whose header next has just returned, and invalidates that header.
func (s *scanner) batch() ([]byte, error) {
	if s.at > s.start+s.n {
		if size := s.at - s.position; size > int64(len(s.buf)) {
			s.buf = make([]byte, size)
		}
		if err := s.fill(); err != nil {
			return nil, err
		}
	}
	return s.buf[s.position-s.start : s.at-s.start], nil
}

// fill reads the buffer from the current batch on. The scan must not go on after an error.
func (s *scanner) fill() error {
	s.start = s.position
	s.n = min(int64(len(s.buf)), s.end-s.position)
	return readFull(s.file, s.buf[:s.n], s.start)
}

// headerAt reads the header of the batch at a position. Writer only.
func (l *Log) headerAt(s *segment, position int64) (recordbatch.Header, error) {
	f, err := l.open(s)
	if err != nil {
		return nil, err
	}
	scan := scanner{file: f, at: position, end: s.size, buf: make([]byte, recordbatch.HeaderSize)}
	h, err := scan.next()
	if err == nil && h == nil {
		err = io.ErrUnexpectedEOF
	}
	return h, err
}

// AbortedTransactions returns the aborted transactions that overlap the offsets [from, to). It is safe for concurrent use.
func (l *Log) AbortedTransactions(from, to int64) ([]storage.AbortedTransaction, error) {
	l.mu.RLock()
	i := max(0, l.segmentAt(from))
	segments := l.segments[i:]
	l.mu.RUnlock()
	var out []storage.AbortedTransaction
	for _, s := range segments {
		if l.dir.closed.Load() {
			return nil, errNotHere
		}
		for _, t := range l.abortedOf(s) {
			if t.Last >= from && t.First < to {
				out = append(out, storage.AbortedTransaction{ProducerID: t.ProducerID, FirstOffset: t.First})
			}
			if t.LastStable >= to { // Every transaction that began before the range's end had ended by this marker.
				return out, nil
			}
		}
	}
	return out, nil
}

// abortedOf returns a segment's aborted transactions.
func (l *Log) abortedOf(s *segment) []segmentindex.AbortedTxn { return guarded(l, &s.aborted) }

// ReadCommitted is Read, with the aborted transactions that a reader of offsets below limit has to skip.
func (l *Log) ReadCommitted(offset int64, maxBytes int, limit int64, minOne bool) (storage.Records, []storage.AbortedTransaction, error) {
	return l.readCommitted(readRequest{offset: offset, maxBytes: maxBytes, limit: limit, minOne: minOne})
}

func (l *Log) readCommitted(req readRequest) (storage.Records, []storage.AbortedTransaction, error) {
	offset := req.offset
	for range readRetries {
		// The cleaner drops an aborted transaction together with its records, so both must be read on the same side of a swap.
		before := l.Rewrites()
		r, err := l.readRetrying(req)
		if err != nil {
			return r, nil, err
		}
		aborted, err := l.AbortedTransactions(offset, req.limit)
		l.awaitNames() // A swap renames the indexes before it counts as a change.
		// Retention does not count as a rewrite. If it has deleted the segment meanwhile, the records are still readable through their
		// open file, but the segment's aborted transactions are missing from the list.
		if l.Rewrites() == before && offset >= l.LocalLogStartOffset() {
			return r, aborted, err
		}
		r.Release()
	}
	return storage.Records{}, nil, errcode.UnknownServerError.Wrap(fmt.Errorf("read %s at %d: %w", l.dir.path, offset, ErrMoved))
}
