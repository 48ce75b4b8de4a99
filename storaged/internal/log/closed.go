package log

import (
	"errors"
	"fmt"
	"io"
	"os"

	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka"
)

// This file is the log's side of an upload to the remote tier: it lists the segments, and checks and reads closed ones, that is all but
// the active one.

// TierSegment is a segment as tiering sees it.
type TierSegment struct {
	BaseOffset int64
	// EndOffset is where the next segment begins, or the log ends.
	EndOffset      int64
	SizeBytes      int64
	MaxTimestampMs int64
}

// TierSegments returns the segments that end after an offset, oldest first; the last one is active. Any goroutine may call it.
func (l *Log) TierSegments(from int64) ([]TierSegment, error) {
	l.mu.RLock()
	segments := l.segments
	end := l.logEnd
	sizes := make([]int64, len(segments))
	for i, s := range segments {
		sizes[i] = s.size
	}
	l.mu.RUnlock()
	var out []TierSegment
	for i, s := range segments {
		next := end
		if i+1 < len(segments) {
			next = segments[i+1].base
		}
		if next <= from && i+1 < len(segments) {
			continue
		}
		t, err := l.largestOf(s)
		if err != nil {
			return nil, err
		}
		// largestOf returns the largest int64 for a segment whose time index is damaged.
		if t == 1<<63-1 {
			t = -1 // its index needs rebuilding, which happens when the segment is described
		}
		out = append(out, TierSegment{BaseOffset: s.base, EndOffset: next, SizeBytes: sizes[i], MaxTimestampMs: t})
	}
	return out, nil
}

// ClosedSegment holds the indexes and producer snapshot of a closed segment, in Kafka's file formats.
type ClosedSegment struct {
	TierSegment
	// CRC32C is the checksum of the records' bytes, all of which passed validation.
	CRC32C uint32
	// BlockCRCs are the checksums of the same bytes in blocks, as a remote segment stores them.
	BlockCRCs                                                  []uint32
	OffsetIndex, TimeIndex, TransactionIndex, ProducerSnapshot []byte
	// Epochs are the leader epochs of the segment's records.
	Epochs []kafka.EpochStart
}

// ErrNoSegment means that there is no closed segment with that base offset.
var ErrNoSegment = errors.New("no such closed segment")

// closedAt returns a reference to a closed segment.
func (l *Log) closedAt(base int64) (segmentView, error) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	if i := l.segmentAt(base); i >= 0 && i+1 < len(l.segments) && l.segments[i].base == base && !l.dir.closed.Load() {
		return l.viewAt(i), nil
	}
	return segmentView{}, fmt.Errorf("%w: %d in %s", ErrNoSegment, base, l.dir.path)
}

// DescribeClosed checks a closed segment and its indexes, so that no damage is uploaded. It is safe for concurrent use.
func (l *Log) DescribeClosed(base int64) (*ClosedSegment, error) {
	v, err := l.closedAt(base)
	if err != nil {
		return nil, err
	}
	defer v.close()
	out, err := v.describe()
	if v.moved() {
		err = fmt.Errorf("%w: %s was truncated or deleted", ErrNoSegment, l.dir.path)
	}
	return out, err
}

func (v *segmentView) describe() (*ClosedSegment, error) {
	l := v.log
	s := v.segment
	out := &ClosedSegment{TierSegment: TierSegment{BaseOffset: s.base, EndOffset: v.end, SizeBytes: v.size, MaxTimestampMs: -1}}
	var err error
	out.ProducerSnapshot, err = l.ProducersAt(v.end)
	if err != nil {
		return nil, err
	}
	var sums storage.Checksummer
	verdict, err := v.check(func(int) error { return nil }, func(batch header) {
		_, _ = sums.Write(batch) // never fails
		out.MaxTimestampMs = max(out.MaxTimestampMs, batch.MaxTimestamp())
		if n := len(out.Epochs); n == 0 || batch.LeaderEpoch() > out.Epochs[n-1].Epoch {
			out.Epochs = append(out.Epochs, kafka.EpochStart{Epoch: batch.LeaderEpoch(), StartOffset: batch.BaseOffset()})
		}
	})
	switch {
	case err != nil:
		return nil, err
	case len(verdict.Damage) > 0:
		return nil, v.readError(&verdict.Damage[0])
	case verdict.IndexFault != "":
		return nil, v.readError(fmt.Errorf("%w: %s", errIndex, verdict.IndexFault))
	}
	for _, f := range []struct {
		suffix string
		into   *[]byte
	}{{indexSuffix, &out.OffsetIndex}, {timeIndexSuffix, &out.TimeIndex}, {txnIndexSuffix, &out.TransactionIndex}} {
		*f.into, err = l.dir.fs.ReadFile(s.path(f.suffix))
		if err != nil && !errors.Is(err, os.ErrNotExist) {
			return nil, err
		}
	}
	out.BlockCRCs, out.CRC32C = sums.Sums()
	if len(out.Epochs) > 0 {
		out.Epochs[0].StartOffset = s.base
	}
	return out, nil
}

// ReadClosed reads bytes of a closed segment's records. It is safe for concurrent use.
func (l *Log) ReadClosed(base, position int64, p []byte) error {
	v, err := l.closedAt(base)
	if err != nil {
		return err
	}
	defer v.close()
	if position < 0 || position+int64(len(p)) > v.size {
		return fmt.Errorf("%w: %d bytes at %d of %d in %s: %w", ErrNoSegment, len(p), position, v.size, l.dir.path, io.ErrUnexpectedEOF)
	}
	file, err := l.open(v.segment)
	if err == nil {
		err = readFull(file, p, position)
	}
	if err != nil {
		return v.readError(err)
	}
	if v.moved() {
		return fmt.Errorf("%w: %s was truncated or deleted", ErrNoSegment, l.dir.path)
	}
	return nil
}
