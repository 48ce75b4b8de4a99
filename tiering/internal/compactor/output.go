package compactor

import (
	"bufio"
	"bytes"
	"math"

	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/recordbatch"
	"chancery.example/chancery.git/services/kafka/remotelog"
	"chancery.example/chancery.git/services/kafka/segmentindex"
	"chancery.example/chancery.git/tiering/internal/keeper"
	"chancery.example/chancery.git/tiering/internal/objectstore"
	"chancery.example/chancery.git/tiering/internal/remotestate"
)

const (
	writeBufferBytes = 256 << 10
	// mergesPerRetention is the number of windows into which expireTogether divides retention.ms.
	mergesPerRetention = 8
)

// output is a new segment that a round of compaction writes into a scratch file, with its indexes and checksums. It replaces some
// consecutive spans. A span is the part of an old remote segment that belongs to the log.
type output struct {
	keeper.Replacement
	config  *configdef.Topic
	file    *scratch
	buffer  *bufio.Writer
	sums    storage.Checksummer
	indexes segmentindex.Builder
}

// newOutput begins a segment with its first span. isLogStart says that the span is the first of the log. The log start offset may lie inside a
// batch, which is kept whole, so the new segment then begins at the old segment's base offset.
func newOutput(dir string, config *configdef.Topic, first remotestate.Span, isLogStart bool) (*output, error) {
	file, err := newScratch(dir)
	if err != nil {
		return nil, err
	}
	o := &output{config: config, file: file, buffer: bufio.NewWriterSize(file, writeBufferBytes)}
	o.StartOffset = first.First
	if isLogStart {
		o.StartOffset = first.StartOffset
	}
	o.indexes = segmentindex.NewBuilder(o.StartOffset)
	return o, nil
}

// takes reports whether a span may be merged into the segment.
func (o *output) takes(next remotestate.Span, maxBytes int64) bool {
	last := o.Sources[len(o.Sources)-1]
	fits := o.SizeBytes+int64(next.SizeBytes) <= maxBytes && next.Last-o.StartOffset < math.MaxInt32
	return fits && next.First == last.Last+1 && o.expireTogether(last, next)
}

// expireTogether reports whether two spans are close enough in age to be merged. A merged segment expires with its newest record, so with
// cleanup.policy=compact,delete, merging round after round would keep old records for ever. Time is therefore divided into fixed windows, and
// only spans of the same window merge: with a retention of 8 days, a window is one day.
func (o *output) expireTogether(a, b remotestate.Span) bool {
	if !o.config.CleanupDelete || o.config.RetentionMs < 0 {
		return true
	}
	partMs := max(1, o.config.RetentionMs/mergesPerRetention)
	return remotestate.AgeTime(a.Segment)/partMs == remotestate.AgeTime(b.Segment)/partMs
}

func (o *output) append(batch []byte) error {
	o.indexes.AddBatch(batch, o.SizeBytes, o.config.IndexIntervalBytes)
	o.SizeBytes += int64(len(batch))
	_, _ = o.sums.Write(batch) // It never fails.
	_, err := o.buffer.Write(batch)
	return err
}

// finish completes the replacement. ofLast are the indexes of the last source. Data stays nil if the result is identical to its only source,
// so that nothing is uploaded.
func (o *output) finish(ofLast *objectstore.Indexes) error {
	last := o.Sources[len(o.Sources)-1]
	if o.SizeBytes == 0 { // A segment without a batch would look like a placeholder, or like damage.
		if err := o.append(recordbatch.EmptyBatch(last.Last, last.Last, remotestate.EpochAt(last.LeaderEpochs, last.Last))); err != nil {
			return err
		}
	}
	if err := o.buffer.Flush(); err != nil {
		return err
	}
	o.indexes.AddTime()
	_, crc := o.sums.Sums()
	aborted := segmentindex.EncodeAborted(o.indexes.Aborted...)
	sameOffsets := len(o.Sources) == 1 && o.StartOffset == last.StartOffset && last.Last == last.EndOffset
	if sameOffsets && o.SizeBytes == int64(last.SizeBytes) && crc == ofLast.SegmentCRC && bytes.Equal(aborted, ofLast.Transaction) {
		return nil
	}
	o.Data = &objectstore.SegmentData{
		Log: o.file.file, CRC32C: crc, HasCRC: true,
		Indexes: objectstore.Indexes{Offset: o.indexes.Offsets, Time: o.indexes.Times, Transaction: aborted},
	}
	if last.Last == last.EndOffset { // Otherwise the source ends in another history, and its snapshot describes that end.
		o.Data.Indexes.ProducerSnapshot = ofLast.ProducerSnapshot
	}
	return nil
}

// noteTombstones adds a batch that still has tombstones to the summary of their delete horizons. It ignores a batch without a horizon.
func noteTombstones(t *remotelog.Tombstones, h recordbatch.Header) {
	horizonMs, hasHorizon := h.DeleteHorizon()
	switch {
	case !hasHorizon || horizonMs <= 0:
	case t.LastHorizonMs == 0:
		*t = remotelog.Tombstones{FirstOffset: h.LastOffset(), FirstHorizonMs: horizonMs, LastHorizonMs: horizonMs}
	default:
		t.FirstHorizonMs = min(t.FirstHorizonMs, horizonMs)
		t.LastHorizonMs = max(t.LastHorizonMs, horizonMs)
	}
}
