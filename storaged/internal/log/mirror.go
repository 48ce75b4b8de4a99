package log

import (
	"math"

	"google.golang.org/grpc/mem"

	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/recordbatch"
	"chancery.example/chancery.git/storaged/internal/producerstate"
)

// A mirror's log has the batches of a source cluster, with the source's offsets and leader epochs. So unlike a producer's appends, these
// may leave gaps in the offsets, where the source has compacted or deleted records. This file checks such batches and appends them.

const (
	// maxMirroredGap bounds the empty batches of one gap to about a thousand, each of which needs a segment.
	maxMirroredGap = 1 << 41
	// maxMirroredOffset leaves room for the records after the mirror.
	maxMirroredOffset = math.MaxInt64 / 2
)

// Mirrored is what a leader appends from a source cluster.
type Mirrored struct {
	// Records has whole batches, whose leader epochs must be below LeaderEpoch.
	Records     mem.BufferSlice
	LeaderEpoch int32
	// SkipTo is where the log ends at least.
	SkipTo int64
	// StartOffset is where an empty log may start, if no batch begins before it.
	StartOffset int64
	// LostBelow is the end of the offsets that the source deleted before they were copied.
	LostBelow int64
}

// AppendMirrored writes a source's batches unchanged, and returns the number of their records. Nothing is written unless all are
// valid. Like Append, it never syncs. Writer only; the bytes are not retained.
//
// Followers and recovery learn the log's end and its leader epochs only from batches. So a gap at the end of the log, or before
// the first batch of an epoch, gets empty batches.
func (l *Log) AppendMirrored(m *Mirrored) (records int64, err error) {
	if err := l.dir.writable(); err != nil {
		return 0, err
	}
	start := l.mirrorStart(m)
	records, err = l.checkMirrored(m, start)
	if err != nil {
		return 0, err
	}
	if start > l.logEnd {
		if err := l.TruncateFullyAndStartAt(start); err != nil {
			return 0, err
		}
	}
	a := l.begin()
	defer a.done()
	from := bufferRange{buffers: m.Records}
	for it := recordbatch.IterateBuffers(m.Records); it.Next(); {
		h := it.Header()
		// A gap before this batch is filled if the batch begins an epoch, if records were lost there, or if the gap is wider than the
		// 32-bit offsets of a segment's index. Any other gap stays, as in a compacted log.
		if h.LeaderEpoch() != l.epochs.Latest() || a.end < m.LostBelow || h.LastOffset()-a.end > math.MaxInt32 {
			if err := a.fillGap(h.BaseOffset(), h.LeaderEpoch(), m.LostBelow); err != nil {
				return 0, err
			}
		}
		if err := a.addCopied(h, &from, m.Records, it.Position()); err != nil {
			return 0, err
		}
	}
	if err := a.fillGap(m.SkipTo, max(0, l.epochs.Latest()), m.LostBelow); err != nil {
		return 0, err
	}
	return records, a.flush()
}

// mirrorStart returns the offset from which an append goes on. It is beyond the end only in an empty log.
func (l *Log) mirrorStart(m *Mirrored) int64 {
	if l.logStart < l.logEnd {
		return l.logEnd
	}
	it := recordbatch.IterateBuffers(m.Records)
	if !it.Next() {
		return max(l.logEnd, m.SkipTo)
	}
	first := it.Header().BaseOffset()
	if first > l.logEnd && first-l.logEnd > math.MaxInt32 {
		return first
	}
	return max(l.logEnd, min(first, max(m.StartOffset, m.LostBelow)))
}

// checkMirrored validates all batches for a log that goes on at next, and counts their records.
func (l *Log) checkMirrored(m *Mirrored, next int64) (records int64, err error) {
	epoch := max(0, l.epochs.Latest())
	it := recordbatch.IterateBuffers(m.Records)
	for it.Next() {
		h := it.Header()
		switch base := h.BaseOffset(); {
		case h.Magic() != recordbatch.Magic:
			return 0, errcode.CorruptMessage.Errorf("the batch at offset %d has format %d; only format 2 can be stored", base, h.Magic())
		case !it.CheckCRC():
			return 0, errcode.CorruptMessage.Errorf("the batch at offset %d does not match its checksum", base)
		case base < next || base-next > maxMirroredGap || base > maxMirroredOffset || h.LastOffsetDelta() < 0:
			return 0, errcode.InvalidRecord.Errorf("a batch has the offsets %d to %d where %d is next", base, h.LastOffset(), next)
		case h.LeaderEpoch() < epoch:
			return 0, errcode.InvalidRecord.Errorf("the batch at offset %d has leader epoch %d; it must be at least %d", base, h.LeaderEpoch(), epoch)
		case h.LeaderEpoch() >= m.LeaderEpoch:
			return 0, errcode.FencedLeaderEpoch.Errorf("the batch at offset %d has leader epoch %d; the partition's epoch %d must be raised above it",
				base, h.LeaderEpoch(), m.LeaderEpoch)
		}
		if err := checkContents(h, m.Records, it.Position()); err != nil {
			return 0, err
		}
		next = h.NextOffset()
		epoch = h.LeaderEpoch()
		records += int64(h.Count())
	}
	switch {
	case it.Position() < m.Records.Len():
		return 0, errcode.CorruptMessage.Errorf("the bytes from offset %d on are not a whole batch", next)
	case m.SkipTo > next && m.SkipTo-next > maxMirroredGap || m.SkipTo > maxMirroredOffset:
		return 0, errcode.InvalidRecord.Errorf("a log that ends at %d cannot skip as far as %d", next, m.SkipTo)
	}
	return records, nil
}

// checkContents refuses a batch that the log could not append to the end, or that recovery would cut off.
func checkContents(h header, records mem.BufferSlice, position int) error {
	if h.Count() < 0 || !h.Compression().Known() {
		return errcode.InvalidRecord.Errorf("the batch at offset %d has %d records and codec %d", h.BaseOffset(), h.Count(), h.Compression())
	}
	if !h.IsControl() || !h.HasProducerID() {
		return nil
	}
	if _, err := markerOf(h, records, position+recordbatch.HeaderSize); err != nil {
		return errcode.InvalidRecord.Errorf("the control batch at offset %d is no transaction marker: %s", h.BaseOffset(), errcode.Text(err))
	}
	return nil
}

// fillGap adds empty batches up to an offset. Where records were lost, the markers of the open transactions may be among them, so the
// last offsets of the gap get abort markers. Those transactions would otherwise hold the last stable offset for ever.
func (a *appender) fillGap(to int64, epoch int32, lostBelow int64) error {
	var open []producerstate.Producer
	if a.end < min(to, lostBelow) {
		if err := a.flush(); err != nil {
			return err
		}
		open = a.log.Producers().OpenTransactions()
		open = open[:min(int64(len(open)), to-a.end)]
	}
	for markers := to - int64(len(open)); a.end < markers; {
		if err := a.addBuilt(recordbatch.EmptyBatch(a.end, markers-1, epoch)); err != nil {
			return err
		}
	}
	for _, p := range open {
		if err := a.addBuilt(p.AbortMarker(a.end, epoch, p.LastTimestampMs)); err != nil {
			return err
		}
	}
	return nil
}

func (a *appender) addBuilt(batch []byte) error {
	b := recordbatch.BatchOf(batch)
	return a.add(&b)
}

// HeaderOf returns the header of the local batch that holds an offset; nil if there is none. It is safe for concurrent use.
func (l *Log) HeaderOf(offset int64) (recordbatch.Header, error) {
	l.mu.RLock()
	v, ok := l.viewOf(offset)
	l.mu.RUnlock()
	if !ok {
		return nil, nil
	}
	defer v.close()
	b, err := v.find(offset)
	if err == nil && (b.size == 0 || b.base > offset) {
		return nil, nil
	}
	h := make(header, recordbatch.HeaderSize)
	if err == nil {
		err = v.prepare()
	}
	if err == nil {
		err = readFull(v.file, h, b.position)
	}
	if err != nil {
		return nil, v.readError(err)
	}
	return h, nil
}

// TrimGap moves an end that a truncation has left in a gap back to the last batch. No follower could reach such an end, and it would
// not survive a restart. Writer only.
func (l *Log) TrimGap() error {
	end := l.localStart()
	for i := len(l.segments) - 1; i >= 0; i-- {
		s := l.segments[i]
		position := int64(0)
		if s.size == 0 {
			continue
		}
		if s == l.active() {
			last, err := s.offsets.last()
			if err != nil {
				return l.dir.fail("find the last batch", err)
			}
			if last != nil {
				position = entryPosition(last)
			}
		}
		err := l.eachHeader(s, position, func(h header, _ int64) error {
			end = max(end, h.NextOffset())
			return nil
		})
		if err != nil {
			return l.dir.fail("find the last batch", err)
		}
		break
	}
	if end >= l.logEnd {
		return nil
	}
	return l.TruncateTo(end)
}
