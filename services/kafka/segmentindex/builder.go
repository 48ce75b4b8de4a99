// Package segmentindex is the format of Kafka's .index, .timeindex and .txnindex files, for those who write whole segments.
package segmentindex

import (
	"encoding/binary"

	"chancery.example/chancery.git/services/kafka/recordbatch"
)

// AppendOffsetEntry adds an entry to an offset index. The offset is relative to the segment's base.
func AppendOffsetEntry(b []byte, offset, position int64) []byte {
	b = binary.BigEndian.AppendUint32(b, uint32(offset))
	return binary.BigEndian.AppendUint32(b, uint32(position))
}

// AppendTimeEntry adds an entry to a time index. The offset is relative to the segment's base.
func AppendTimeEntry(b []byte, timestamp, offset int64) []byte {
	b = binary.BigEndian.AppendUint64(b, uint64(timestamp))
	return binary.BigEndian.AppendUint32(b, uint32(offset))
}

// NewestIn returns a batch's largest timestamp, or none if the cleaner has left only its header.
func NewestIn(h recordbatch.Header) int64 {
	if h.Count() == 0 {
		return recordbatch.NoTimestamp
	}
	return h.MaxTimestamp()
}

// Builder derives the indexes of a whole segment from its batches, which it must get in order.
type Builder struct {
	Base           int64
	Offsets, Times []byte
	// Aborted is filled by the caller, who knows the transactions.
	Aborted []AbortedTxn
	// MaxTime is the largest timestamp, -1 for none, and MaxOffset the last offset of the first batch that has it.
	MaxTime, MaxOffset int64
	// LastEntry is the position of the last batch in the offset index.
	LastEntry int64

	// lastTime is the last timestamp in the time index.
	lastTime int64
}

// NewBuilder begins the indexes of a segment.
func NewBuilder(base int64) Builder {
	return Builder{Base: base, MaxTime: -1, MaxOffset: base, lastTime: -1}
}

// AddBatch takes the batch at a position. intervalBytes is index.interval.bytes.
func (b *Builder) AddBatch(h recordbatch.Header, position int64, intervalBytes int) {
	if t := NewestIn(h); t > b.MaxTime {
		b.MaxTime = t
		b.MaxOffset = h.LastOffset()
	}
	if position-b.LastEntry > int64(intervalBytes) {
		b.Offsets = AppendOffsetEntry(b.Offsets, h.LastOffset()-b.Base, position)
		b.AddTime()
		b.LastEntry = position
	}
}

// AddTime brings the time index up to date. It must follow the last batch.
func (b *Builder) AddTime() {
	if b.MaxTime > b.lastTime {
		b.Times = AppendTimeEntry(b.Times, b.MaxTime, b.MaxOffset-b.Base)
		b.lastTime = b.MaxTime
	}
}
