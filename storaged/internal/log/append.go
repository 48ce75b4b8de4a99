package log

import (
	"cmp"
	"fmt"
	"iter"
	"math"

	"google.golang.org/grpc/mem"

	"chancery.example/chancery.git/services/base/saturate"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/recordbatch"
	"chancery.example/chancery.git/services/kafka/segmentindex"
	"chancery.example/chancery.git/storaged/internal/producerstate"
)

// Append writes batches that are stamped with the leader epoch and consecutive offsets from the log end, in as few writes as
// segments allow. Writer only; the bytes are not retained. It never syncs: see CommitLimit.
//
// On success, readers see all batches. After KafkaStorageError the state on disk is unknown and every write fails until the
// log is reopened.
func (l *Log) Append(batches []recordbatch.Batch) error {
	if err := l.dir.writable(); err != nil {
		return err
	}
	a := l.begin()
	defer a.done()
	for i := range batches {
		if err := a.add(&batches[i]); err != nil {
			return err
		}
	}
	return a.flush()
}

// AppendAsFollower writes batches fetched from a leader, keeping their offsets and epochs. Nothing is written unless all
// checksums are valid and offsets increase. A partial trailing batch is ignored. Writer only; the bytes are not retained.
func (l *Log) AppendAsFollower(records mem.BufferSlice) error {
	return l.AppendAsFollowerOf(records, math.MaxInt32)
}

// AppendAsFollowerOf is AppendAsFollower up to the first batch of a later epoch. A node that lost leadership while responding
// may send its successor's records, which the follower must not accept from it.
func (l *Log) AppendAsFollowerOf(records mem.BufferSlice, leaderEpoch int32) error {
	if err := l.dir.writable(); err != nil {
		return err
	}
	end, err := l.checkCopied(records, leaderEpoch)
	if err != nil {
		return err
	}
	a := l.begin()
	defer a.done()
	from := bufferRange{buffers: records}
	for it := recordbatch.IterateBuffers(records); it.Next() && it.Position() < end; {
		if err := a.addCopied(it.Header(), &from, records, it.Position()); err != nil {
			return err
		}
	}
	if err := a.flush(); err != nil {
		return err
	}
	return l.SyncIfDue() // A follower's next fetch acknowledges these records.
}

// maxCopiedOffset is beyond any real offset, and keeps those from a damaged header from overflowing.
const maxCopiedOffset = math.MaxInt64 / 4 * 3

// checkCopied validates a leader's response and returns how many of its bytes may be appended.
func (l *Log) checkCopied(records mem.BufferSlice, leaderEpoch int32) (int, error) {
	it := recordbatch.IterateBuffers(records)
	next := l.logEnd
	for it.Next() {
		h := it.Header()
		if h.Magic() != recordbatch.Magic {
			return 0, errcode.CorruptMessage.Errorf("batch of format %d from the leader of %s-%d", h.Magic(), l.topic, l.partition)
		}
		if h.LeaderEpoch() > leaderEpoch {
			l.highestEpoch.Store(max(l.highestEpoch.Load(), h.LeaderEpoch()))
			return it.Position(), nil
		}
		if !it.CheckCRC() {
			return 0, errcode.CorruptMessage.Errorf("Record is corrupt (stored crc = %d) in topic partition %s-%d.", h.CRC(), l.topic, l.partition)
		}
		if h.BaseOffset() < next || h.BaseOffset() > maxCopiedOffset || h.LastOffsetDelta() < 0 {
			return 0, errcode.InvalidRecord.Wrap(fmt.Errorf("batch at offset %d where %s-%d ends at %d", h.BaseOffset(), l.topic, l.partition, next))
		}
		if err := checkContents(h, records, it.Position()); err != nil {
			return 0, err
		}
		next = h.NextOffset()
	}
	return it.Position(), it.Err()
}

// bufferRange yields pieces of buffers, going forward only.
type bufferRange struct {
	buffers mem.BufferSlice
	start   int // position of the first buffer
}

// take returns the slices that cover n bytes starting at a position.
func (r *bufferRange) take(position, n int) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		for n > 0 {
			p := r.buffers[0].ReadOnlyData()
			if position >= r.start+len(p) {
				r.start += len(p)
				r.buffers = r.buffers[1:]
				continue
			}
			p = p[position-r.start:]
			p = p[:min(len(p), n)]
			if !yield(p) {
				return
			}
			position += len(p)
			n -= len(p)
		}
	}
}

// appender collects batches for one write to the active segment. It stages changes to the segment's state in its own fields
// until the write succeeds.
type appender struct {
	log     *Log
	segment *segment

	// buffers is the vector of the write. Small batches are first copied into gather, so that a run of them takes one entry.
	gather  []byte
	buffers [][]byte
	// position is where the next batch goes, end the offset after the last one.
	position int64
	end      int64
	// The segment's state after the write.
	maxTime       int64
	maxTimeOffset int64
	sinceEntry    int
	lastEntryTime int64
	// offsets and times are the new index entries. batches has the position of each new batch, and produced those with a producer id.
	offsets  []byte
	times    []byte
	batches  []recentBatch
	produced []producerstate.Batch
}

func (l *Log) begin() *appender {
	a, _ := l.pools.appenders.Get().(*appender)
	if a == nil {
		a = &appender{gather: make([]byte, 0, gatherBytes)}
	}
	a.log = l
	a.take(l.active())
	return a
}

// take points the appender at a segment.
func (a *appender) take(s *segment) {
	a.segment = s
	a.position = s.size
	a.end = a.log.logEnd
	a.maxTime = s.maxTime
	a.maxTimeOffset = s.maxTimeOffset
	a.sinceEntry = s.sinceEntry
	a.lastEntryTime = -1
	if len(s.times.tail) > 0 {
		a.lastEntryTime = entryTime(s.times.tail[len(s.times.tail)-timeEntryBytes:])
	} else if s.times.n > 0 {
		// A full page has just ended. Its last entry is not in memory, but none is above the largest timestamp.
		a.lastEntryTime = s.maxTime
	}
}

// done releases the appender.
func (a *appender) done() {
	l := a.log
	a.clear()
	a.log = nil
	a.segment = nil
	l.pools.appenders.Put(a)
}

func (a *appender) clear() {
	clear(a.buffers)
	clear(a.produced)
	a.gather = a.gather[:0]
	a.buffers = a.buffers[:0]
	a.offsets = a.offsets[:0]
	a.times = a.times[:0]
	a.batches = a.batches[:0]
	a.produced = a.produced[:0]
}

// add adds one batch on the leader.
func (a *appender) add(b *recordbatch.Batch) error {
	h := b.Header()
	if h.BaseOffset() < a.end {
		return fmt.Errorf("append %s to %s, which ends at %d", h, a.log.dir.path, a.end)
	}
	if err := a.prepare(h); err != nil {
		return err
	}
	if size := h.Size(); size < copyBelow {
		if len(a.gather)+size > cap(a.gather) {
			if err := a.flush(); err != nil {
				return err
			}
		}
		at := len(a.gather)
		a.gather = append(a.gather, h...)
		from := bufferRange{buffers: b.Body}
		for p := range from.take(b.Skip, size-recordbatch.HeaderSize) {
			a.gather = append(a.gather, p...)
		}
		a.put(a.gather[at:])
	} else {
		a.put(h)
		from := bufferRange{buffers: b.Body}
		for p := range from.take(b.Skip, size-recordbatch.HeaderSize) {
			a.put(p)
		}
	}
	return a.note(h, b.Body, b.Skip)
}

// addCopied adds the batch at a position of records, unchanged. from ranges over the same records.
func (a *appender) addCopied(h recordbatch.Header, from *bufferRange, records mem.BufferSlice, position int) error {
	if err := a.prepare(h); err != nil {
		return err
	}
	for p := range from.take(position, h.Size()) {
		a.put(p)
	}
	return a.note(h, records, position+recordbatch.HeaderSize)
}

// put adds bytes to the write. Bytes that directly follow the previous ones in memory are merged into one buffer.
func (a *appender) put(p []byte) {
	if n := len(a.buffers); n > 0 && len(p) > 0 {
		last := a.buffers[n-1]
		startsWhereLastEnds := cap(last)-len(last) >= len(p) && &last[:len(last)+1][len(last)] == &p[0]
		if startsWhereLastEnds {
			a.buffers[n-1] = last[:len(last)+len(p)]
			return
		}
	}
	a.buffers = append(a.buffers, p)
}

// prepare rolls the active segment if it cannot accept a batch.
func (a *appender) prepare(h recordbatch.Header) error {
	roll, err := a.mustRoll(h)
	if err != nil || !roll {
		return err
	}
	if err := a.flush(); err != nil {
		return err
	}
	// The next segment starts where this one ends, even if the batch starts later because its source log was compacted:
	// recovery treats a gap between segments as data loss.
	base := a.log.logEnd
	if h.LastOffset()-base > math.MaxInt32 { // An index stores offsets relative to the base, in 32 bits.
		base = max(h.BaseOffset(), base)
	}
	if err := a.log.rollAt(base); err != nil {
		return err
	}
	a.take(a.log.active())
	return nil
}

// mustRoll reports whether a batch has to begin a new segment.
func (a *appender) mustRoll(h recordbatch.Header) (bool, error) {
	s := a.segment
	c := a.log.config
	if h.LastOffset()-s.base > math.MaxInt32 {
		return true, nil
	}
	if a.position == 0 {
		return false, nil
	}
	if a.position+int64(h.Size()) > a.log.rollBytes() {
		return true, nil
	}
	offsetIndexIsFull := s.offsets.n+len(a.offsets)/offsetEntryBytes >= c.SegmentIndexBytes/offsetEntryBytes
	// The time index keeps one slot free for the entry that finishSegment adds.
	timeIndexIsFull := s.times.n+len(a.times)/timeEntryBytes >= c.SegmentIndexBytes/timeEntryBytes-1
	if offsetIndexIsFull || timeIndexIsFull {
		return true, nil
	}
	waited, err := a.log.segmentSpanMs(s, h.MaxTimestamp())
	spanMs := maxSegmentMs(c) - s.jitterMs
	if err != nil || waited <= spanMs {
		return false, err
	}
	// Producers choose the timestamps, so those alone could roll a segment for each batch. See Options.MinSegmentAge.
	minAgeMs := min(spanMs, a.log.minSegmentAge.Milliseconds())
	return minAgeMs <= 0 || a.log.now().Sub(s.created).Milliseconds() >= minAgeMs, nil
}

// rollBytes is the size that a segment with more than one batch does not exceed.
func (l *Log) rollBytes() int64 {
	bytes := int64(min(l.config.SegmentBytes, maxSegmentBytes))
	if l.segmentLimit != nil {
		return min(bytes, cmp.Or(l.segmentLimit(), bytes))
	}
	return bytes
}

// maxSegmentMs is how much time a segment may cover: segment.ms, or less where records must be compacted earlier, since the
// cleaner leaves the active segment alone.
func maxSegmentMs(c *configdef.Topic) int64 {
	ms := c.SegmentMs
	if c.CleanupCompact && c.MaxCompactionLagMs > 0 {
		ms = min(ms, c.MaxCompactionLagMs)
	}
	return ms
}

// segmentSpanMs is how much time a segment covers: by record timestamps if its first batch has one, otherwise by the wall
// clock.
func (l *Log) segmentSpanMs(s *segment, timestamp int64) (int64, error) {
	if s.firstTime == noFirstTime && s.size > 0 {
		h, err := l.headerAt(s, 0)
		switch {
		case err == nil:
			s.firstTime = h.MaxTimestamp()
		case errcode.Of(err) == errcode.CorruptMessage:
			// Later batches are unaffected and the disk can still take new records, so fall back to the wall clock.
			s.firstTime = recordbatch.NoTimestamp
		default:
			return 0, l.dir.fail("read the first batch", err)
		}
	}
	if s.firstTime < 0 {
		return l.now().Sub(s.created).Milliseconds(), nil
	}
	return saturate.Sub(timestamp, s.firstTime), nil
}

// note does the bookkeeping for a batch that was passed to put. Its records start at byte skip of body.
func (a *appender) note(h recordbatch.Header, body mem.BufferSlice, skip int) error {
	l := a.log
	if h.LeaderEpoch() != l.epochs.Latest() || l.epochsUnwritten {
		if err := l.checkpointEpoch(h.LeaderEpoch(), h.BaseOffset()); err != nil {
			return err
		}
	}
	if a.position == 0 {
		a.segment.firstTime = h.MaxTimestamp()
	}
	if t := segmentindex.NewestIn(h); t > a.maxTime {
		a.maxTime = t
		a.maxTimeOffset = h.LastOffset()
	}
	if a.sinceEntry > l.config.IndexIntervalBytes {
		a.offsets = segmentindex.AppendOffsetEntry(a.offsets, h.LastOffset()-a.segment.base, a.position)
		if a.maxTime > a.lastEntryTime {
			a.times = segmentindex.AppendTimeEntry(a.times, a.maxTime, a.maxTimeOffset-a.segment.base)
			a.lastEntryTime = a.maxTime
		}
		a.sinceEntry = 0
	}
	a.batches = append(a.batches, recentBatch{base: h.BaseOffset(), last: h.LastOffset(), position: a.position, size: int32(h.Size())})
	a.position += int64(h.Size())
	a.sinceEntry += h.Size()
	a.end = h.NextOffset()
	if !h.HasProducerID() {
		return nil
	}
	var p producerstate.Batch
	copy(p.Header[:], h)
	if h.IsControl() {
		m, err := markerOf(h, body, skip)
		if err != nil {
			return err
		}
		if m == nil {
			return nil
		}
		p.Marker = m
	}
	a.produced = append(a.produced, p)
	return nil
}

// markerOf reads the transaction marker of a control batch; nil for a batch that the cleaner has emptied.
func markerOf(h recordbatch.Header, body mem.BufferSlice, skip int) (*recordbatch.EndTxnMarker, error) {
	if h.Count() == 0 {
		return nil, nil
	}
	batch := append(make([]byte, 0, h.Size()), h[:recordbatch.HeaderSize]...)
	from := bufferRange{buffers: body}
	for p := range from.take(skip, h.Size()-recordbatch.HeaderSize) {
		batch = append(batch, p...)
	}
	records := recordbatch.RecordsOf(batch)
	if !records.Next() {
		return nil, records.Err()
	}
	m, err := recordbatch.ParseEndTxnMarker(records.Record())
	return &m, err
}

// flush writes the collected batches and makes them visible to readers.
func (a *appender) flush() error {
	if len(a.batches) == 0 {
		return nil
	}
	l := a.log
	s := a.segment
	f, err := l.openWriter(s)
	if err == nil {
		_, err = f.WriteBuffers(a.buffers, s.size)
	}
	if err == nil && a.maxTime < 0 && l.clock.Offset() != 0 { // Records without timestamps expire by their file's time.
		err = l.dir.fs.Chtimes(s.path(logSuffix), l.now())
	}
	if err == nil {
		err = l.makeRoom(&s.offsets, a.offsets)
	}
	if err == nil {
		err = l.makeRoom(&s.times, a.times)
	}
	if err != nil {
		return l.dir.fail("append", err)
	}
	aborted, unstable := l.producers.Append(a.produced, a.end)
	for i, t := range aborted {
		if err := writeAbortedTxn(l.dir.fs, s.path(txnIndexSuffix), len(s.aborted)+i, t); err != nil {
			return l.dir.fail("append to the transaction index", err)
		}
	}
	l.mu.Lock()
	s.size = a.position
	l.logEnd = a.end
	l.firstUnstable = unstable
	s.maxTime = a.maxTime
	s.maxTimeOffset = a.maxTimeOffset
	s.sinceEntry = a.sinceEntry
	s.offsets.add(a.offsets)
	s.times.add(a.times)
	for _, b := range a.batches[max(0, len(a.batches)-recentCount):] {
		l.recent.add(b)
	}
	s.aborted = append(s.aborted, aborted...)
	l.mu.Unlock()
	a.clear()
	return nil
}

// Roll starts a new segment unless the active one is empty. Writer only.
func (l *Log) Roll() error {
	if err := l.dir.writable(); err != nil {
		return err
	}
	return l.rollAt(l.logEnd)
}

func (l *Log) rollAt(base int64) error {
	old := l.active()
	if old.base == base {
		return nil
	}
	if err := l.finishSegment(old); err != nil {
		return l.dir.fail("close a segment", err)
	}
	if err := l.markUnflushed(old, base); err != nil {
		return l.dir.fail("close a segment", err)
	}
	snapshot := l.snapshots.take
	if l.rolled != nil {
		snapshot = l.snapshots.takeIfSmall // l.rolled triggers a flush, which writes a large snapshot without holding up appends.
	}
	if err := l.startSegment(base, snapshot); err != nil {
		return err
	}
	if l.rolled != nil {
		l.rolled()
	}
	return nil
}

// startSegment makes a new segment the active one. snapshot runs before readers can see it.
func (l *Log) startSegment(base int64, snapshot func() error) error {
	s, err := l.createSegment(base)
	if err != nil {
		return l.dir.fail("create a segment", err)
	}
	l.producers.SetEnd(base)
	if err := snapshot(); err != nil {
		return l.dir.fail("write a producer snapshot", err)
	}
	l.mu.Lock()
	l.segments = append(l.segments[:len(l.segments):len(l.segments)], s)
	l.recent.clear()
	l.dirDirty = true
	l.mu.Unlock()
	return nil
}

// finishSegment completes the index files. The last entry of the time index is the largest timestamp, which retention uses to
// expire the segment.
func (l *Log) finishSegment(s *segment) error {
	if err := l.writeIndexes(s); err != nil {
		return err
	}
	last, err := s.times.last()
	if err != nil {
		return err
	}
	if s.maxTime < 0 || (last != nil && entryTime(last) >= s.maxTime) {
		return nil
	}
	e := segmentindex.AppendTimeEntry(nil, s.maxTime, s.maxTimeOffset-s.base)
	if err := l.writeEntries(&s.times, e); err != nil {
		return err
	}
	l.mu.Lock()
	s.times.add(e)
	l.mu.Unlock()
	return nil
}
