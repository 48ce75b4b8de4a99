package log

import (
	"errors"
	"fmt"

	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/segmentindex"
)

// TimestampOffset is a record's offset and timestamp.
type TimestampOffset struct {
	Timestamp   int64
	Offset      int64
	LeaderEpoch int32
}

// OffsetForTimestamp finds the first record at or after the log start whose timestamp is at least the given one; false when
// there is none. It is safe for concurrent use.
func (l *Log) OffsetForTimestamp(timestamp int64) (TimestampOffset, bool, error) {
	return l.retryTimes(func() (TimestampOffset, bool, error) {
		l.mu.RLock()
		segments := l.segments
		start := l.logStart
		l.mu.RUnlock()
		for _, s := range segments {
			largest, err := l.largestOf(s)
			if err != nil {
				return TimestampOffset{}, false, err
			}
			if largest < timestamp {
				continue
			}
			t, found, err := l.searchSegment(s, func(v *segmentView) (TimestampOffset, bool, error) {
				return v.firstWithTime(timestamp, start)
			})
			if found || err != nil {
				return t, found, err
			}
			// The record with the segment's largest timestamp is below the log start; a later segment may still match.
		}
		return TimestampOffset{}, false, nil
	})
}

// OffsetOfMaxTimestamp finds the first record with the largest timestamp; false when no record has one. Any goroutine may
// call it.
func (l *Log) OffsetOfMaxTimestamp() (TimestampOffset, bool, error) {
	return l.retryTimes(func() (TimestampOffset, bool, error) {
		var best *segment
		largest := int64(-1)
		where := int64(0)
		for _, s := range guarded(l, &l.segments) {
			t, offset, err := l.maxTimeOf(s)
			if err != nil {
				return TimestampOffset{}, false, err
			}
			if t > largest {
				best = s
				largest = t
				where = offset
			}
		}
		if best == nil {
			return TimestampOffset{}, false, nil
		}
		return l.searchSegment(best, func(v *segmentView) (TimestampOffset, bool, error) {
			return v.findRecord(where, func(_, ms int64) bool { return ms == largest })
		})
	})
}

// searchSegment finds nothing in a segment that has been deleted.
func (l *Log) searchSegment(s *segment, search func(*segmentView) (TimestampOffset, bool, error)) (TimestampOffset, bool, error) {
	v, ok := l.viewOfSegment(s)
	if !ok {
		return TimestampOffset{}, false, nil
	}
	defer v.close()
	if err := v.prepare(); err != nil {
		return TimestampOffset{}, false, v.readError(err)
	}
	t, found, err := search(&v)
	if err != nil || v.moved() {
		return t, false, v.readError(err)
	}
	return t, found, nil
}

// retryTimes runs a search by timestamp, and repeats it if segments were replaced or truncated meanwhile.
func (l *Log) retryTimes(f func() (TimestampOffset, bool, error)) (TimestampOffset, bool, error) {
	for range readRetries {
		// A missing segment was either deleted or replaced. Only a replacement requires another search.
		before := l.Rewrites()
		t, found, err := f()
		if l.dir.closed.Load() {
			return TimestampOffset{}, false, errNotHere
		}
		if !errors.Is(err, ErrMoved) && l.Rewrites() == before {
			return t, found, err
		}
		l.awaitNames()
	}
	return TimestampOffset{}, false, errcode.UnknownServerError.Wrap(fmt.Errorf("search %s by time: %w", l.dir.path, ErrMoved))
}

// largestOf is largestTime for readers, which hold no reference to the segment: a deleted one has no timestamps.
func (l *Log) largestOf(s *segment) (int64, error) {
	v, ok := l.viewOfSegment(s)
	if !ok {
		return -1, nil
	}
	defer v.close()
	t, err := l.largestTime(s)
	if errors.Is(err, errIndex) {
		return 1<<63 - 1, nil // fall back to scanning the records
	}
	if err != nil {
		return 0, v.readError(err)
	}
	return t, nil
}

// maxTimeOf returns a segment's largest timestamp, -1 for none, and where it is.
func (l *Log) maxTimeOf(s *segment) (timestamp, offset int64, err error) {
	v, ok := l.viewOfSegment(s)
	if !ok {
		return -1, 0, nil
	}
	defer v.close()
	switch err := l.loadIndexes(s); {
	case errors.Is(err, errIndex):
		return v.newestBatch()
	case err != nil:
		return -1, 0, v.readError(err)
	}
	l.mu.RLock()
	defer l.mu.RUnlock()
	return s.maxTime, s.maxTimeOffset, nil
}

// newestBatch finds the first batch with the segment's largest timestamp by scanning the records.
func (v *segmentView) newestBatch() (timestamp, offset int64, err error) {
	if err := v.prepare(); err != nil {
		return -1, 0, v.readError(err)
	}
	scan := scanner{file: v.file, end: v.size, buf: make([]byte, scanBytes)}
	for timestamp = -1; ; {
		h, err := scan.next()
		if err != nil {
			return -1, 0, v.readError(err)
		}
		if h == nil {
			return timestamp, offset, nil
		}
		if t := segmentindex.NewestIn(h); t > timestamp {
			timestamp = t
			offset = h.LastOffset()
		}
	}
}

// viewOfSegment is viewOf for a segment that may have been deleted, in which case it returns false.
func (l *Log) viewOfSegment(s *segment) (segmentView, bool) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	i := l.segmentAt(s.base)
	if i < 0 || l.segments[i] != s || l.dir.closed.Load() {
		return segmentView{}, false
	}
	return l.viewAt(i), true
}

// firstWithTime finds the first record at or after start whose timestamp is at least the given one.
func (v *segmentView) firstWithTime(timestamp, start int64) (TimestampOffset, bool, error) {
	page := v.log.pools.page()
	defer v.log.pools.freePage(page)
	from := start
	times := guarded(v.log, &v.segment.times)
	// No record up to the entry's offset is later than the entry's time.
	slot, entry, err := times.search(timestamp-1, entryTime, *page)
	if err != nil {
		return TimestampOffset{}, false, err
	}
	if slot >= 0 {
		from = max(from, v.segment.base+entryTimeOffset(entry[:]))
	}
	return v.findRecord(from, func(offset, ms int64) bool { return ms >= timestamp && offset >= start })
}

// findRecord returns the first record that matches, from the index entry before an offset on. It reads only the batches whose last
// offset and largest timestamp match.
func (v *segmentView) findRecord(from int64, match func(offset, timestamp int64) bool) (t TimestampOffset, found bool, err error) {
	page := v.log.pools.page()
	defer v.log.pools.freePage(page)
	position, err := v.seek(from-v.segment.base, entryOffset, *page)
	scan := scanner{file: v.file, at: position, end: v.size, buf: (*page)[:scanBytes]}
	for err == nil && !found {
		var h header
		h, err = scan.next()
		if h == nil {
			break
		}
		if !match(h.LastOffset(), h.MaxTimestamp()) {
			continue
		}
		h, err = scan.batch()
		if err != nil {
			break
		}
		err = v.log.codecs.Stamps(h, func(offset, timestamp int64) bool {
			found = match(offset, timestamp)
			if found {
				t = TimestampOffset{Timestamp: timestamp, Offset: offset, LeaderEpoch: h.LeaderEpoch()}
			}
			return !found
		})
	}
	return t, found, err
}
