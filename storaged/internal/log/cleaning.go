package log

import (
	"errors"
	"fmt"
	"iter"
	"math"
	"sort"
	"time"

	"chancery.example/chancery.git/services/base/saturate"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/recordbatch"
	"chancery.example/chancery.git/services/kafka/segmentindex"
	"chancery.example/chancery.git/storaged/internal/producerstate"
)

// ErrCleaningAborted means that the log was truncated, deleted or closed during a cleaning, or that retention removed its
// segments.
var ErrCleaningAborted = errors.New("the log changed during compaction")

// CleanBounds is the range of a log that the cleaner may compact.
type CleanBounds struct {
	// FirstDirty is the start of the dirty range, whose keys have not been deduplicated against earlier records.
	FirstDirty int64
	// FirstUncleanable is where the cleaner must stop: the base of a segment, never above the active one's.
	FirstUncleanable int64
	// CleanBytes lie before the dirty part, CleanableBytes in it.
	CleanBytes, CleanableBytes int64
	// Overdue is how far the oldest dirty record is past max.compaction.lag.ms; 0 if it is not.
	Overdue time.Duration
	// Config is the topic's configs.
	Config *configdef.Topic
}

// TotalBytes is the number of bytes that a pass would read.
func (b *CleanBounds) TotalBytes() int64 { return b.CleanBytes + b.CleanableBytes }

// DirtyRatio is the dirty fraction of what a pass would read.
func (b *CleanBounds) DirtyRatio() float64 {
	if b.TotalBytes() == 0 {
		return 0
	}
	return float64(b.CleanableBytes) / float64(b.TotalBytes())
}

// CleanedTo is the offset below which the log is clean; 0 before its first cleaning.
func (l *Log) CleanedTo() int64 { return guarded(l, &l.cleanedTo) }

// CleaningTo is the higher of CleanedTo and the end of the last pass that has begun. The cleaner has dropped no record in favour of
// a newer one at or after this offset.
func (l *Log) CleaningTo() int64 { return max(l.CleanedTo(), l.cleaningTo.Load()) }

// SetCleanedTo records that the log is clean below an offset, unless it was truncated during the cleaning.
func (c *Cleaning) SetCleanedTo(offset int64) {
	c.log.mu.Lock()
	defer c.log.mu.Unlock()
	if c.log.cuts == c.cuts {
		c.log.cleanedTo = offset
	}
}

// CleanBounds returns the range that is cleanable at the given time. The end is the last stable offset, the active segment, or
// the first segment with a record younger than min.compaction.lag.ms, whichever comes first. It is safe for concurrent use.
func (l *Log) CleanBounds(now time.Time) (CleanBounds, error) {
	l.mu.RLock()
	segments := l.segments
	config := l.config
	b := CleanBounds{FirstDirty: max(l.cleanedTo, l.logStart), Config: config}
	l.mu.RUnlock()
	active := segments[len(segments)-1].base
	limit := min(l.LastStableOffset(), active)
	dirty := max(0, indexOfSegment(segments, b.FirstDirty))
	if config.MinCompactionLagMs > 0 {
		for _, s := range segments[dirty : len(segments)-1] {
			largest, err := l.largestOf(s)
			if errors.Is(err, ErrMoved) {
				// The segment is being deleted; look again in the next round.
				largest = math.MaxInt64
				err = nil
			}
			if err != nil {
				return b, err
			}
			if largest > now.UnixMilli()-config.MinCompactionLagMs {
				limit = min(limit, s.base)
				break
			}
		}
	}
	limit = max(limit, b.FirstDirty)
	b.FirstUncleanable = segments[max(0, indexOfSegment(segments, min(limit, active)))].base
	oldest := int64(math.MaxInt64)
	for i, s := range segments[:len(segments)-1] {
		size := guarded(l, &s.size)
		if s.base < b.FirstDirty {
			b.CleanBytes += size
		}
		if i >= dirty && s.base < b.FirstUncleanable {
			b.CleanableBytes += size
		}
		if i >= dirty && config.MaxCompactionLagMs < math.MaxInt64 {
			t, err := l.firstTimeOf(s)
			if err != nil && !errors.Is(err, ErrMoved) {
				return b, err
			}
			if t > 0 {
				oldest = min(oldest, t)
			}
		}
	}
	if until := now.UnixMilli() - max(0, config.MaxCompactionLagMs); oldest < until {
		b.Overdue = saturate.Millis(until - oldest)
	}
	return b, nil
}

// firstTimeOf is the largest timestamp of a closed segment's first batch, -1 for none.
func (l *Log) firstTimeOf(s *segment) (int64, error) {
	v, ok := l.viewOfSegment(s)
	if !ok {
		return -1, nil
	}
	defer v.close()
	if v.size == 0 {
		return -1, nil
	}
	if err := v.prepare(); err != nil {
		return -1, v.readError(err)
	}
	scan := scanner{file: v.file, end: v.size, buf: make([]byte, recordbatch.HeaderSize)}
	h, err := scan.next()
	if err != nil {
		return -1, v.readError(err)
	}
	return h.MaxTimestamp(), nil
}

// Cleaning is one compaction pass over a log's closed segments. It belongs to one goroutine, except that the log's writer
// calls Replace while that goroutine waits.
type Cleaning struct {
	log     *Log
	sources []CleanSource
	// all holds the log's segments from the first source through the active one, for their aborted transactions.
	all []*segment
	// cuts is the log's number of truncations when the pass began. Any further one aborts the pass.
	cuts   uint64
	config *configdef.Topic
	// written holds the new segments that have not been swapped in yet.
	written []*CleanedSegment
	// purgedBelow is the offset after the last tombstone or marker that the new segments leave out; 0 for none.
	purgedBelow int64
}

// CleanSource is a closed segment as the cleaner sees it.
type CleanSource struct {
	Base int64
	// End is the base of the next segment.
	End int64
	// SizeBytes, IndexBytes and TimeIndexBytes are the sizes of its files.
	SizeBytes, IndexBytes, TimeIndexBytes int64
	Modified                              time.Time

	segment *segment
}

// BeginCleaning retains the segments below b.FirstUncleanable. The caller must Close the result. It is safe for concurrent
// use.
func (l *Log) BeginCleaning(b CleanBounds) (*Cleaning, error) {
	if err := l.dir.writable(); err != nil {
		return nil, err
	}
	if l.RecoveryPoint() < b.FirstUncleanable {
		// A record is dropped because a newer one supersedes it, so the newer one must survive a power loss.
		if err := l.Flush(); err != nil {
			return nil, err
		}
	}
	l.cleaningTo.Store(max(l.cleaningTo.Load(), b.FirstUncleanable))
	c, err := l.beginRewrite(b.Config, func(s *segment) bool { return s.base < b.FirstUncleanable })
	if err != nil {
		return nil, err
	}
	for i := range c.sources {
		if err := c.describe(&c.sources[i]); err != nil {
			c.Close()
			return nil, err
		}
	}
	return c, nil
}

// beginRewrite retains the closed segments that are selected.
func (l *Log) beginRewrite(config *configdef.Topic, selected func(*segment) bool) (*Cleaning, error) {
	c := &Cleaning{log: l, config: config}
	if !l.rewriting.CompareAndSwap(nil, c) {
		return nil, fmt.Errorf("%w: its segments are being rewritten already", ErrCleaningAborted)
	}
	l.mu.RLock()
	defer l.mu.RUnlock()
	c.cuts = l.cuts
	c.all = l.segments
	for i, s := range l.segments[:len(l.segments)-1] {
		if selected(s) {
			s.retain()
			c.sources = append(c.sources, CleanSource{Base: s.base, End: l.segments[i+1].base, SizeBytes: s.size, segment: s})
		}
	}
	return c, nil
}

// describe fills in the file metadata.
func (c *Cleaning) describe(s *CleanSource) error {
	for _, x := range []struct {
		suffix string
		size   *int64
	}{{indexSuffix, &s.IndexBytes}, {timeIndexSuffix, &s.TimeIndexBytes}, {logSuffix, new(int64)}} {
		st, err := c.log.dir.fs.Stat(s.segment.path(x.suffix))
		if isNotExist(err) && x.suffix != logSuffix {
			continue // rebuilt on demand
		}
		if err != nil {
			return c.readError(s, err)
		}
		*x.size = st.Size()
		s.Modified = st.ModTime()
	}
	return nil
}

// Sources are the segments that may be cleaned, oldest first.
func (c *Cleaning) Sources() []CleanSource { return c.sources }

// Config returns the topic's configs as of when the log was chosen for cleaning.
func (c *Cleaning) Config() *configdef.Topic { return c.config }

// HighWatermark returns the log's current high watermark.
func (c *Cleaning) HighWatermark() int64 { return guarded(c.log, &c.log.highWatermark) }

// Alive returns an error once the cleaning's output can no longer be used.
func (c *Cleaning) Alive() error {
	if err := c.log.dir.writable(); err != nil {
		return err
	}
	if guarded(c.log, &c.log.cuts) != c.cuts {
		return ErrCleaningAborted
	}
	if c.config.CompactsLocally() && c.log.Config().RemoteStorageEnable { // The topic has become tiered since the pass began.
		return ErrCleaningAborted
	}
	return nil
}

// Close releases the source segments and removes unused output.
func (c *Cleaning) Close() {
	for i := range c.sources {
		c.sources[i].segment.release()
	}
	c.sources = nil
	c.Discard()
	c.log.rewriting.CompareAndSwap(c, nil)
}

// Discard removes the segments created since the last Replace.
func (c *Cleaning) Discard() {
	for _, s := range c.written {
		if err := s.remove(); err != nil && !errors.Is(err, ErrCleaningAborted) {
			c.log.logger.Warn("files of an aborted cleaning could not be removed", "error", err)
		}
	}
	c.written = nil
}

// readError classifies a failed read of a source: it is a disk error unless the log changed under the cleaner.
func (c *Cleaning) readError(s *CleanSource, err error) error {
	if c.Alive() != nil || s.segment.leaving.Load() || errors.Is(err, ErrCleaningAborted) {
		return ErrCleaningAborted
	}
	if errors.Is(err, ErrDamaged) || errors.Is(err, errIndex) || errcode.Of(err) == errcode.CorruptMessage || c.log.dir.isFileFault(err) {
		c.log.suspected(s.Base)
		return fmt.Errorf("%w %d: %w", ErrDamaged, s.Base, err)
	}
	if errcode.Of(err) != errcode.UnknownServerError {
		return fmt.Errorf("segment %d: %w", s.Base, err)
	}
	return errcode.KafkaStorageError.Wrap(fmt.Errorf("clean segment %d of %s: %w", s.Base, c.log.dir.path, err))
}

// Unlisted returns the error for an abort marker that the transaction index lacks, and has its segment checked.
func (c *Cleaning) Unlisted(offset int64) error {
	s := c.all[max(0, indexOfSegment(c.all, offset))]
	err := fmt.Errorf("%w: the transaction that is aborted at offset %d is missing", errIndex, offset)
	return c.readError(&CleanSource{Base: s.base, segment: s}, err)
}

// Batches yields the batches of a source, each valid until the next, or else one error. It begins at the batch that holds an offset, or
// at the start of the segment. It checks them, because the cleaner would give damaged ones a new checksum. bufferBytes is how much is
// read at once.
func (c *Cleaning) Batches(source int, from int64, bufferBytes int) iter.Seq2[[]byte, error] {
	return func(yield func([]byte, error) bool) {
		s := &c.sources[source]
		position := int64(0)
		f, err := c.log.open(s.segment)
		if err == nil && from > s.Base {
			position, err = c.positionOf(s, from)
		}
		v := segmentView{log: c.log, segment: s.segment, size: s.SizeBytes, end: s.End}
		w := v.walk(f, position)
		for w.ahead = bufferBytes; err == nil; {
			var batch []byte
			batch, err = w.step(0)
			if err == nil && (batch == nil || !yield(batch, nil)) {
				return
			}
		}
		yield(nil, c.readError(s, err))
	}
}

// positionOf returns the position of an index entry before an offset.
func (c *Cleaning) positionOf(s *CleanSource, offset int64) (int64, error) {
	v, ok := c.log.viewOfSegment(s.segment)
	if !ok {
		return 0, ErrCleaningAborted
	}
	defer v.close()
	if err := v.prepare(); err != nil {
		return 0, err
	}
	page := c.log.pools.page()
	defer c.log.pools.freePage(page)
	return v.seek(offset-s.Base, entryOffset, *page)
}

// Aborted returns the aborted transactions that overlap an offset range.
func (c *Cleaning) Aborted(from, to int64) (out []segmentindex.AbortedTxn) {
	for _, s := range c.all[max(0, indexOfSegment(c.all, from)):] {
		for _, t := range c.log.abortedOf(s) {
			if t.Last >= from && t.First < to {
				out = append(out, t)
			}
			if t.LastStable >= to { // Every transaction that began before the range's end had ended by this marker.
				return out
			}
		}
	}
	return out
}

// LastRecords returns the last record of every producer that the log knows.
func (c *Cleaning) LastRecords() map[int64]producerstate.LastRecord {
	return c.log.producers.LastRecords()
}

// indexOfSegment is segmentAt for a list of segments; -1 when the offset precedes them all.
func indexOfSegment(segments []*segment, offset int64) int {
	return sort.Search(len(segments), func(i int) bool { return segments[i].base > offset }) - 1
}

// Compacted reports whether the cleaner works on the log. It is safe for concurrent use.
func (l *Log) Compacted() bool { return l.Config().CompactsLocally() }
