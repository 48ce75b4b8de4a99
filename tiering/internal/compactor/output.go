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
	// mergesPerRetention is into how many parts of retention.ms merges keep a topic's records, so that the oldest still expire.
	mergesPerRetention = 8
)

// output is the segment that replaces some consecutive spans.
type output struct {
	keeper.Replacement
	config  *configdef.Topic
	file    *scratch
	buffer  *bufio.Writer
	sums    storage.Checksummer
	indexes segmentindex.Builder
}

// newOutput begins a segment with a span. A batch may straddle the log's start, so the first span keeps its segment's base.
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

// expireTogether keeps a merge from giving old records the age of new ones, round after round.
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

// finish completes the replacement. ofLast are the indexes of the last source.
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
	if last.Last == last.EndOffset { // The snapshot of a diverged segment is of another history.
		o.Data.Indexes.ProducerSnapshot = ofLast.ProducerSnapshot
	}
	return nil
}

// noteTombstones adds a batch in which tombstones stay.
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
