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
	// mergesPerRetention is the number of parts into which merges divide retention.ms and retention.bytes.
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
	// hasChanged is set once the filter has changed or removed a batch, so that the segment must be uploaded anyway.
	hasChanged bool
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

// maxMergeBytes returns the size up to which a topic's segments are merged. Retention deletes only whole segments, so with retention.bytes
// they must stay small against that limit.
func maxMergeBytes(config *configdef.Topic, most int64) int64 {
	if !config.CleanupDelete || config.RetentionBytes < 0 {
		return most
	}
	return min(most, int64(config.SegmentBytes), config.RetentionBytes/mergesPerRetention)
}

// takes reports whether a span may be merged into the segment.
func (o *output) takes(next remotestate.Span, maxBytes int64) bool {
	return o.SizeBytes+int64(next.SizeBytes) <= maxBytes && o.mayJoin(o.Sources[len(o.Sources)-1], next)
}

// mayJoin reports whether two spans may follow each other in the segment, whatever their sizes.
func (o *output) mayJoin(last, next remotestate.Span) bool {
	return next.Last-o.StartOffset < math.MaxInt32 && next.First == last.Last+1 && o.expireTogether(last, next)
}

// similarRun returns how many spans, from the segment's first one on, are worth merging even if none of them changes. That is the longest run
// of which no span has more than two thirds. Each merge then makes a byte's segment half as large again, so it is uploaded only a few
// times. For example, 100 MiB stay as they are until the segments behind them add up to 50.
func (o *output) similarRun(spans []remotestate.Span, maxBytes int64) (count int) {
	count = 1
	sum := int64(spans[0].SizeBytes)
	largest := sum
	for i := 1; i < len(spans) && o.mayJoin(spans[i-1], spans[i]); i++ {
		sum += int64(spans[i].SizeBytes)
		largest = max(largest, int64(spans[i].SizeBytes))
		if sum > maxBytes {
			break
		}
		if 3*largest <= 2*sum {
			count = i + 1
		}
	}
	return count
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
