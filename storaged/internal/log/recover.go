package log

import (
	"errors"
	"fmt"
	"math"
	"slices"

	"google.golang.org/grpc/mem"

	"chancery.example/chancery.git/services/base/vfs"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/recordbatch"
	"chancery.example/chancery.git/services/kafka/segmentindex"
	"chancery.example/chancery.git/storaged/internal/producerstate"
)

type header = recordbatch.Header

// recoverBuffer is how much of a segment is read at once during recovery.
const recoverBuffer = 1 << 20

// recoverFrom validates every batch, starting at the segment that contains an offset, and truncates the log at the first
// corrupt one. It rebuilds the indexes as it goes, including the transaction indexes, which need the producer state at each
// segment's start.
func (l *Log) recoverFrom(offset int64) error {
	first := max(0, l.segmentAt(offset))
	if err := l.snapshots.load(l.segments[0].base, l.segments[first].base, l.now()); err != nil {
		return err
	}
	if err := l.replayProducers(l.segments[first].base); err != nil {
		return err
	}
	if first > 0 {
		// The crash may have come between a roll and its snapshot.
		if err := l.snapshotBetween(first - 1); err != nil {
			return err
		}
	}
	for i := first; i < len(l.segments); i++ {
		s := l.segments[i]
		r := recovery{log: l, segment: s, producers: l.producers}
		cut, err := r.run()
		if err != nil {
			return fmt.Errorf("recover segment %d: %w", s.base, err)
		}
		if !cut && i+1 < len(l.segments) && r.end < l.segments[i+1].base && !l.mayBeCleanersGap(s, r.end) {
			// This segment's tail never reached the disk, and later segments must not be read as if nothing were missing.
			cut = true
			r.reason = fmt.Errorf("%w: offsets %d to %d are missing", errBatch, r.end, l.segments[i+1].base)
		}
		if !cut {
			if err := l.snapshotBetween(i); err != nil {
				return err
			}
			continue
		}
		l.logger.Warn("truncating the log at a corrupt batch", "segment", s.base, "bytes", r.size-s.size, "end", r.end, "why", r.reason)
		if err := l.endWith(s); err != nil {
			return err
		}
		if err := l.snapshots.remove(func(o int64) bool { return o > r.end }); err != nil {
			return err
		}
		return l.dir.sync() // make the removal durable
	}
	return nil
}

// mayBeCleanersGap reports whether compaction can explain that a segment's records end before the next segment begins. Otherwise a
// crash has lost them. The cleaner's gaps remain after compaction is turned off, so its checkpoint counts as well as the policy. The
// cleaner flushes a segment before it rewrites it, so the gap after an unflushed segment is never the cleaner's.
func (l *Log) mayBeCleanersGap(s *segment, end int64) bool {
	return !s.unflushed.Load() && (l.config.CleanupCompact || end < l.cleanedTo)
}

// endWith removes the segments after one, while the log is being opened.
func (l *Log) endWith(s *segment) error {
	kept := slices.Index(l.segments, s) + 1
	later := l.segments[kept:]
	l.segments = l.segments[:kept:kept]
	return l.removeLater(later)
}

// snapshotBetween snapshots the producer state at the end of a recovered segment, so that each segment has its snapshot, as it
// would without the crash. A snapshot that is on disk already wins over the replayed state, because the cleaner may have
// removed the markers that ended transactions.
func (l *Log) snapshotBetween(i int) error {
	if i+1 == len(l.segments) {
		return nil
	}
	next := l.segments[i+1].base
	if slices.Contains(l.snapshots.offsets, next) {
		if err := l.snapshots.load(l.segments[0].base, next, l.now()); err != nil {
			return err
		}
		if err := l.replayProducers(next); err != nil { // It has work only if that snapshot was corrupt.
			return err
		}
	}
	l.producers.SetEnd(next)
	return l.snapshots.take()
}

// rebuildIndexes rebuilds a segment's offset and time indexes. A corrupt batch in the middle of the log cannot be repaired here
// and is an error.
func (l *Log) rebuildIndexes(s *segment) error {
	r := recovery{log: l, segment: s}
	cut, err := r.run()
	if err == nil && cut {
		err = errcode.CorruptMessage.Wrap(fmt.Errorf("segment %d of %s is corrupt at %d: %w", s.base, l.dir.path, s.size, r.reason))
	}
	return err
}

// recovery reads one segment from its start.
type recovery struct {
	log     *Log
	segment *segment
	// producers, if set, is updated and the transaction index is rebuilt; only then are corrupt batches truncated.
	producers *producerstate.State

	// size is the file's original size, end the offset after the last good batch, reason what was wrong with the next.
	size   int64
	end    int64
	reason error

	position int64
	segmentindex.Builder
}

// run validates the segment's batches and rewrites its indexes. cut reports that it has met a corrupt batch. Without producers it
// changes nothing in that case.
func (r *recovery) run() (cut bool, err error) {
	s := r.segment
	l := r.log
	f, err := l.openWriter(s)
	if err != nil {
		return false, err
	}
	r.size, err = f.Size()
	if err != nil {
		return false, err
	}
	r.end = s.base
	r.Builder = segmentindex.NewBuilder(s.base)
	scan := scanner{file: f, end: r.size, buf: make([]byte, min(r.size, recoverBuffer))}
	for r.position < r.size && r.reason == nil {
		if err := r.take(&scan); errors.Is(err, errBatch) {
			r.reason = err
		} else if err != nil {
			return false, err
		}
	}
	if r.position < r.size && r.producers == nil {
		return true, nil
	}
	return r.position < r.size, r.finish(f)
}

// errBatch means that the bytes on disk are not a valid batch.
var errBatch = errors.New("corrupt batch")

// take reads and validates one batch, and updates the recovery state.
func (r *recovery) take(scan *scanner) error {
	if _, err := scan.next(); errcode.Of(err) == errcode.CorruptMessage {
		return fmt.Errorf("%w: %s", errBatch, errcode.Text(err))
	} else if err != nil {
		return err
	}
	batch, err := scan.batch()
	if err != nil {
		return err
	}
	h := header(batch)
	s := r.segment
	switch {
	case !recordbatch.CheckCRC(batch):
		return fmt.Errorf("%w at %d: checksum", errBatch, r.position)
	case h.BaseOffset() < r.end || h.LastOffsetDelta() < 0 || h.LastOffset()-s.base > math.MaxInt32:
		return fmt.Errorf("%w at %d: offsets %d to %d where %d is next", errBatch, r.position, h.BaseOffset(), h.LastOffset(), r.end)
	}
	r.AddBatch(h, r.position, r.log.config.IndexIntervalBytes)
	if r.producers != nil {
		if err := r.follow(h, batch); err != nil {
			return err
		}
	}
	r.position += int64(len(batch))
	r.end = h.NextOffset()
	return nil
}

// follow applies a batch to the leader epochs and the producer state.
func (r *recovery) follow(h header, batch []byte) error {
	if h.LeaderEpoch() > r.log.epochs.Latest() {
		r.log.assignEpoch(h.LeaderEpoch(), h.BaseOffset())
	}
	if h.HasProducerID() {
		t, aborted, err := r.log.applyBatch(h, mem.BufferSlice{mem.SliceBuffer(batch)})
		if err != nil {
			return fmt.Errorf("%w at %d: %w", errBatch, r.position, err)
		}
		if aborted {
			r.Aborted = append(r.Aborted, t)
		}
	}
	r.producers.SetEnd(h.NextOffset())
	return nil
}

// finish truncates the file after the last good batch and writes the indexes.
func (r *recovery) finish(f vfs.File) error {
	s := r.segment
	l := r.log
	if r.position < r.size {
		// Until the later segments are gone, the corrupt batch must stay for the next recovery to find.
		if err := l.endWith(s); err != nil {
			return err
		}
		// No later sync covers the cut if the segment gets no more records.
		if err := errors.Join(f.Truncate(r.position), f.Sync()); err != nil {
			return err
		}
	}
	r.AddTime()
	deferTail := s == l.active() && l.shortOfSpace()
	if err := errors.Join(l.replaceIndex(&s.offsets, r.Offsets, deferTail), l.replaceIndex(&s.times, r.Times, deferTail)); err != nil {
		return err
	}
	l.mu.Lock()
	s.size = r.position
	s.loaded = true
	s.maxTime = r.MaxTime
	s.maxTimeOffset = r.MaxOffset
	s.sinceEntry = int(r.position - r.LastEntry)
	if r.producers != nil {
		s.aborted = r.Aborted
	}
	l.mu.Unlock()
	if r.producers == nil {
		return nil
	}
	return l.writeAborted(s.path(txnIndexSuffix), r.Aborted, false)
}

func (l *Log) writeAborted(path string, list []segmentindex.AbortedTxn, sync bool) error {
	if len(list) == 0 {
		return removeIfExists(l.dir.fs, path)
	}
	return vfs.WriteFileAtomically(l.dir.fs, path, segmentindex.EncodeAborted(list...), sync)
}

// replaceIndex rewrites the whole index. With deferTail the last, partial page stays in memory, so that the file needs no more
// space than it had.
func (l *Log) replaceIndex(x *index, data []byte, deferTail bool) error {
	file, err := l.openIndex(x)
	if err != nil {
		return err
	}
	if err := file.Truncate(0); err != nil {
		return err
	}
	writeBytes := len(data)
	if deferTail {
		writeBytes -= writeBytes % (pageEntries * x.entry)
	}
	if writeBytes > 0 {
		if _, err := file.WriteAt(data[:writeBytes], 0); err != nil {
			return err
		}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	x.setAll(data)
	x.written = writeBytes / x.entry
	return nil
}

// applyBatch applies a stored batch to the producer state, and returns the transaction that it aborts.
func (l *Log) applyBatch(h header, batch mem.BufferSlice) (t segmentindex.AbortedTxn, aborted bool, err error) {
	if !h.IsControl() {
		l.producers.Replay(h, nil)
		return t, false, nil
	}
	m, err := markerOf(h, batch, recordbatch.HeaderSize)
	if err != nil || m == nil {
		return t, false, err
	}
	t, aborted = l.producers.Replay(h, m)
	return t, aborted, nil
}

// replayBatch applies the batch at a position; only a control batch has to be read for that.
func (l *Log) replayBatch(s *segment, h header, position int64) error {
	var whole mem.BufferSlice
	if h.IsControl() {
		f, err := l.open(s)
		if err != nil {
			return err
		}
		batch := make([]byte, h.Size())
		if _, err := f.ReadAt(batch, position); err != nil {
			return err
		}
		whole = mem.BufferSlice{mem.SliceBuffer(batch)}
	}
	_, _, err := l.applyBatch(h, whole)
	return err
}

// eachHeader calls f for each batch of a segment starting at a position.
func (l *Log) eachHeader(s *segment, position int64, f func(h header, position int64) error) error {
	if s.size == 0 {
		return nil
	}
	file, err := l.open(s)
	if err != nil {
		return err
	}
	page := l.pools.page()
	defer l.pools.freePage(page)
	scan := scanner{file: file, at: position, end: s.size, buf: (*page)[:scanBytes]}
	for {
		h, err := scan.next()
		if err != nil {
			return fmt.Errorf("segment %d: %w", s.base, err)
		}
		if h == nil {
			return nil
		}
		if err := f(h, scan.position); err != nil {
			return err
		}
	}
}
