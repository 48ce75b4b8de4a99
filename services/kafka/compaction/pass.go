// Package compaction decides which records of a compacted log stay. The storage nodes' cleaner and tiering both use it.
//
// A pass first reads the dirty range and maps each key to its last offset. It then filters all batches up to that point, oldest
// first. Besides the latest record of each key, it retains:
//
//   - Tombstones, for delete.retention.ms from the first pass that has seen them. That pass writes the time when they expire,
//     the delete horizon, into their batch (KIP-534).
//   - A transaction's marker as long as there is a record of the transaction, and delete.retention.ms longer. Records of
//     aborted transactions are removed immediately.
//
// The package must never know where segments are, or what becomes of the batches that it returns.
package compaction

import (
	"iter"

	"chancery.example/chancery.git/services/kafka/recordbatch"
	"chancery.example/chancery.git/services/kafka/segmentindex"
)

// Log is the closed segments that a pass works on, from the log's start.
type Log interface {
	// Batches yields a segment's batches, each valid until the next, or else one error. It may leave out those below an offset.
	Batches(segment int, from int64) iter.Seq2[[]byte, error]
	// Aborted returns the aborted transactions that overlap an offset range, also those whose markers lie behind all segments.
	Aborted(from, to int64) []segmentindex.AbortedTxn
	// Unlisted returns the error for an abort marker that Aborted lacks.
	Unlisted(offset int64) error
	// NewScratch creates a temporary file.
	NewScratch() (Scratch, error)
}

// Scratch is a temporary file.
type Scratch interface {
	// Append writes bytes and returns their position.
	Append(b []byte) (int64, error)
	// Fill reads all of b from a position.
	Fill(b []byte, position int64) error
	Remove()
}

// Segment has the offsets from Base up to but excluding End.
type Segment struct{ Base, End int64 }

// Limits bound what one pass may use.
type Limits struct {
	// DedupeBytes is the size of the offset map, LoadFactor how full it may become.
	DedupeBytes int64
	LoadFactor  float64
	// SpillFactor is the size limit of the scratch file, in multiples of DedupeBytes.
	SpillFactor int64
}

// Stats describes a pass.
type Stats struct {
	BytesRead, BytesWritten       int64
	MessagesRead, MessagesWritten int64
	// MapBytesRead and MapMessagesRead cover the first phase, which reads the dirty records.
	MapBytesRead, MapMessagesRead int64
	// InvalidMessages are records without a key, which a compacted log must not have.
	InvalidMessages int64
	// BufferUtilization is how full the offset map was.
	BufferUtilization float64
	// SpillError is why the pass made do with the offset map, although it had far more keys.
	SpillError error
}

// Pass is one compaction of one log. The caller sets the exported fields, and then calls FindSuperseded.
type Pass struct {
	Log Log
	// Segments are those of Log. The last one ends the dirty range.
	Segments []Segment
	// FirstDirty is the start of the dirty range, whose keys have not been deduplicated against earlier records. CleanBytes lie before it.
	FirstDirty, CleanBytes int64
	Limits                 Limits
	Records                *recordbatch.Filter
	// Spend is called with the bytes that have been read or written. Its error ends the pass.
	Spend func(bytes int64) error
	Stats Stats

	// The first phase leaves either keys or superseded, which cover the offsets up to latest. firstRanks has the rank of each
	// segment's first batch, and rank that of the batch that the second phase is at.
	keys         *offsetMap
	superseded   rankSet
	firstRanks   []int64
	latest, rank int64

	txns *transactions
}

// FindSuperseded is the first phase. It gets as far as the limits allow, and returns the offset up to which Filter will deduplicate.
func (p *Pass) FindSuperseded() (end int64, _ error) {
	p.txns = newTransactions(p.Log.Unlisted)
	err := p.buildMap()
	if err == nil && p.worthSpilling() {
		p.keys = nil
		p.Stats.SpillError = p.spillKeys()
	}
	if p.Stats.SpillError != nil {
		// The map needs no disk space. If the log itself is at fault, or the pass was cancelled, that error comes up again.
		err = p.buildMap()
	}
	return p.latest + 1, err
}

// end returns where the dirty range ends.
func (p *Pass) end() int64 {
	if len(p.Segments) == 0 {
		return p.FirstDirty
	}
	return p.Segments[len(p.Segments)-1].End
}

func (p *Pass) buildMap() error {
	p.keys = newOffsetMap(p.Limits.DedupeBytes, p.Limits.LoadFactor, p.end()-p.FirstDirty)
	p.keys.latest = p.FirstDirty - 1
	err := p.readKeys()
	p.latest = p.keys.latest
	p.Stats.BufferUtilization = p.keys.utilization()
	return err
}

// readKeys builds the offset map.
func (p *Pass) readKeys() error {
	txns := newTransactions(p.Log.Unlisted)
	txns.expect(p.Log.Aborted(p.FirstDirty, p.end()))
	for i, s := range p.Segments {
		if s.End <= p.FirstDirty {
			continue
		}
		txns.enter(s)
		full, err := p.readKeysOf(i, txns)
		if err != nil || full {
			return err
		}
		p.keys.latest = max(p.keys.latest, s.End-1)
	}
	return nil
}

func (p *Pass) readKeysOf(segment int, txns *transactions) (full bool, err error) {
	for batch, err := range p.Log.Batches(segment, p.FirstDirty) {
		if err != nil {
			return false, err
		}
		h := recordbatch.Header(batch)
		if err := p.Spend(int64(len(batch))); err != nil {
			return false, err
		}
		if h.LastOffset() < p.FirstDirty { // txns does not know the aborts that have ended there.
			continue
		}
		p.Stats.MapBytesRead += int64(len(batch))
		p.Stats.MapMessagesRead += int64(h.Count())
		if h.IsControl() {
			_, _, err = txns.marker(batch)
		} else if !txns.data(h) {
			full, err = p.readKeysIn(batch)
		}
		if err != nil || full {
			return full, err
		}
		p.keys.latest = h.LastOffset()
	}
	return false, nil
}

func (p *Pass) readKeysIn(batch []byte) (full bool, err error) {
	records, err := p.Records.Records(batch)
	if err != nil {
		return false, err
	}
	for records.Next() {
		r := records.Record()
		if r.Key != nil && r.Offset >= p.FirstDirty && !p.keys.put(r.Key, r.Offset) {
			return true, nil
		}
	}
	return false, records.Err()
}
