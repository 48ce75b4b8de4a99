package log

import (
	"errors"
	"os"
	"sort"
	"sync"
	"sync/atomic"
	"time"

	"chancery.example/chancery.git/services/base/vfs"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/segmentindex"
)

// maxSegmentBytes is the largest position that an index can store.
const maxSegmentBytes = 1<<31 - 1

// segment is a part of the log: a file of batches and its indexes. Files are opened on demand; an inactive segment with no
// readers uses no file descriptor and little memory.
//
// The log's mu guards the fields from file to aborted.
type segment struct {
	base int64
	dir  string
	// ending follows the usual names of the files. It is empty unless the segment belongs to a Hold.
	ending string
	// jitterMs is how much earlier than segment.ms this segment is rolled, so that not all partitions roll at once.
	jitterMs int64
	// done releases a file region. It is stored so that a read does not allocate it.
	done func()

	// leaving is set when the files are being removed or replaced by another segment's: they must no longer be opened by name.
	leaving atomic.Bool
	// sparse is set once a walker has seen gaps between or inside intact batches, which prove that the segment was compacted.
	sparse atomic.Bool
	// unflushed is set from the segment's roll until its flush: see unflushedSuffix.
	unflushed atomic.Bool
	// gapEnd is set if the last truncation has cut the segment in a gap between two batches. It is then the offset of the cut, and
	// otherwise 0. Writer only.
	gapEnd int64
	// refs counts the users of the files: the log and each outstanding region. The last release closes them.
	refs atomic.Int32

	// loadMu lets one reader at a time open files and load indexes.
	loadMu sync.Mutex

	// file is read-only, because fetch responses lend its descriptor to other processes. writer is the same file, writable.
	file, writer vfs.File
	// size is how many bytes of the file are records.
	size    int64
	offsets index
	times   index
	// loaded means that the indexes, maxTime and maxTimeOffset are in memory.
	loaded bool
	// maxTime is the largest timestamp, -1 for none, and maxTimeOffset the last offset of the first batch that has it.
	maxTime       int64
	maxTimeOffset int64
	// aborted is the transaction index. It is always in memory, so that readers do not depend on the file.
	aborted []segmentindex.AbortedTxn

	// The remaining fields are owned by the writer.
	created time.Time
	// firstTime is the largest timestamp of the first batch; noFirstTime until it is known.
	firstTime int64
	// sinceEntry is how many bytes were appended since the last index entry.
	sinceEntry int
	// idleSize is the size at the last check for idle files.
	idleSize int64
}

// noFirstTime means that the first batch's timestamp has not been read.
const noFirstTime int64 = -1 << 63

func newSegment(dir string, base int64, created time.Time) *segment {
	s := &segment{
		base: base, dir: dir, created: created, maxTime: -1, maxTimeOffset: base, firstTime: noFirstTime,
		offsets: index{path: segmentPath(dir, base, indexSuffix), entry: offsetEntryBytes},
		times:   index{path: segmentPath(dir, base, timeIndexSuffix), entry: timeEntryBytes},
	}
	s.refs.Store(1)
	s.done = func() {
		s.file.Unpin()
		s.release()
	}
	return s
}

// createSegment creates a new, empty segment with its files. Existing files with those names are leftovers and are discarded.
func (l *Log) createSegment(base int64) (*segment, error) {
	s := newSegment(l.dir.path, base, l.now())
	s.loaded = true
	s.jitterMs = segmentJitterMs(l.config, l.jitter)
	if err := removeIfExists(l.dir.fs, s.path(txnIndexSuffix)); err != nil {
		return nil, err
	}
	for _, path := range []string{s.path(logSuffix), s.offsets.path, s.times.path} {
		f, err := l.dir.fs.OpenFile(path, os.O_CREATE|os.O_TRUNC|os.O_RDWR, 0o644)
		if err != nil {
			return nil, err
		}
		if path == s.path(logSuffix) && l.config.Preallocate {
			err = f.Reserve(int64(l.config.SegmentBytes))
		}
		if err := errors.Join(err, f.Close()); err != nil {
			return nil, err
		}
	}
	return s, nil
}

func segmentJitterMs(c *configdef.Topic, random func(int64) int64) int64 {
	n := min(c.SegmentJitterMs, c.SegmentMs)
	if n <= 0 {
		return 0
	}
	return random(n)
}

func (s *segment) path(suffix string) string { return segmentPath(s.dir, s.base, suffix) + s.ending }

// renamed returns what a closed segment becomes when an ending is added to the names of its files.
func (s *segment) renamed(ending string) *segment {
	out := newSegment(s.dir, s.base, s.created)
	out.ending = ending
	out.offsets.path += ending
	out.times.path += ending
	out.size = s.size
	out.sparse.Store(s.sparse.Load())
	return out
}

// leave marks segments as leaving. It must precede the renaming of their files.
func leave(segments []*segment) {
	for _, s := range segments {
		s.leaving.Store(true)
	}
}

// retain takes a reference to the files. The caller must hold either a reference or the lock that protects the log's own.
func (s *segment) retain() { s.refs.Add(1) }

// release drops a reference. The last one closes the files, even if they were renamed or removed.
func (s *segment) release() {
	if s.refs.Add(-1) > 0 {
		return
	}
	for _, f := range []vfs.File{s.file, s.writer} {
		if f != nil {
			_ = f.Close() // Writes have reached the kernel, and syncs report their own errors.
		}
	}
	_ = s.offsets.close()
	_ = s.times.close()
}

// closeFiles closes files, which are reopened on demand. An index that is only partly in memory stays open. The caller holds
// the log's lock, and there are no other references to the segment.
func (s *segment) closeFiles() {
	for _, f := range []vfs.File{s.file, s.writer} {
		if f != nil {
			_ = f.Close() // See release.
		}
	}
	s.file = nil
	s.writer = nil
	for _, x := range []*index{&s.offsets, &s.times} {
		if len(x.sample) == 0 {
			_ = x.close()
		}
	}
}

// open returns the segment's log file for reading.
func (l *Log) open(s *segment) (vfs.File, error) { return l.openOnce(s, &s.file, os.O_RDONLY) }

// openWriter returns the segment's log file for writing.
func (l *Log) openWriter(s *segment) (vfs.File, error) { return l.openOnce(s, &s.writer, os.O_RDWR) }

// openOnce fills a field of the segment under the log's lock, because readers copy it.
func (l *Log) openOnce(s *segment, field *vfs.File, flag int) (vfs.File, error) {
	if f := guarded(l, field); f != nil {
		return f, nil
	}
	s.loadMu.Lock()
	defer s.loadMu.Unlock()
	if f := guarded(l, field); f != nil {
		return f, nil
	}
	f, err := l.dir.fs.OpenFile(s.path(logSuffix), flag, 0)
	if err != nil {
		return nil, err
	}
	l.mu.Lock()
	*field = f
	l.mu.Unlock()
	return f, nil
}

// loadIndexes loads the indexes into memory. Those of an unrecovered segment are trusted unless they fail a sanity check; it
// then returns errIndex, and the writer must rebuild them.
func (l *Log) loadIndexes(s *segment) error {
	l.mu.RLock()
	loaded := s.loaded
	size := s.size
	l.mu.RUnlock()
	if loaded {
		return nil
	}
	s.loadMu.Lock()
	defer s.loadMu.Unlock()
	if guarded(l, &s.loaded) {
		return nil
	}
	offsets, err := s.offsets.load(l.dir.fs, func(e []byte) bool {
		return entryOffset(e) >= 0 && entryPosition(e) >= 0 && entryPosition(e) < size
	})
	if err != nil {
		return err
	}
	times, err := s.times.load(l.dir.fs, func(e []byte) bool { return entryTimeOffset(e) >= 0 && entryTime(e) >= 0 })
	if err != nil {
		_ = offsets.close()
		return err
	}
	last, err := times.last()
	if err != nil {
		_ = offsets.close()
		_ = times.close()
		return err
	}
	l.mu.Lock()
	s.offsets = offsets
	s.times = times
	s.loaded = true
	s.maxTime = -1
	s.maxTimeOffset = s.base
	if last != nil {
		s.maxTime = entryTime(last)
		s.maxTimeOffset = s.base + entryTimeOffset(last)
	}
	l.mu.Unlock()
	return nil
}

// largestTime is the largest timestamp of a segment, or its file's modification time if no record has one.
func (l *Log) largestTime(s *segment) (int64, error) {
	if err := l.loadIndexes(s); err != nil {
		return 0, err
	}
	if t := guarded(l, &s.maxTime); t >= 0 {
		return t, nil
	}
	st, err := l.dir.fs.Stat(s.path(logSuffix))
	if err != nil {
		return 0, err
	}
	return st.ModTime().UnixMilli(), nil
}

// recentBatches remembers where the newest batches of the active segment are, so that tail reads and high watermark lookups can
// locate them without I/O. It is a ring buffer of recentCount entries.
type recentBatches struct {
	ring  []recentBatch
	first int // of the oldest
	n     int
}

type recentBatch struct {
	base     int64
	last     int64
	position int64
	size     int32
}

const recentCount = 32

func (r *recentBatches) add(b recentBatch) {
	if r.ring == nil {
		r.ring = make([]recentBatch, recentCount)
	}
	if r.n < len(r.ring) {
		r.ring[(r.first+r.n)%len(r.ring)] = b
		r.n++
		return
	}
	r.ring[r.first] = b
	r.first = (r.first + 1) % len(r.ring)
}

func (r *recentBatches) at(i int) *recentBatch { return &r.ring[(r.first+i)%len(r.ring)] }

func (r *recentBatches) clear() {
	r.first = 0
	r.n = 0
}

// cut forgets batches at or after a position.
func (r *recentBatches) cut(position int64) {
	for r.n > 0 && r.at(r.n-1).position >= position {
		r.n--
	}
}

// find returns the batch that contains an offset, or else the next one, if the cache reaches that far back.
func (r *recentBatches) find(offset int64) (recentBatch, bool) {
	if r.n == 0 || offset < r.at(0).base {
		return recentBatch{}, false
	}
	if i := sort.Search(r.n, func(i int) bool { return r.at(i).last >= offset }); i < r.n {
		return *r.at(i), true
	}
	return recentBatch{}, false
}

// floor returns the end of the last batch that ends at or before a position, if the cache reaches that far back.
func (r *recentBatches) floor(position int64) (int64, bool) {
	if r.n == 0 || r.at(0).position > position {
		return 0, false
	}
	end := r.at(0).position
	for i := range r.n {
		b := r.at(i)
		if b.position+int64(b.size) > position {
			break
		}
		end = b.position + int64(b.size)
	}
	return end, true
}
