// Package sharestate defines the durable state of a share-partition (KIP-932): one partition as one share group consumes it.
//
// It owns the rule by which states merge, the records of __share_group_state, and one uniform shape for the five APIs that
// read and write them. It must never decide whether a write is allowed, and it knows nothing of record locks.
package sharestate

import "math"

// DeliveryState is the state of a record in a share-partition.
type DeliveryState int8

// The delivery states, with Kafka's numbers. Acquired is never stored. Archiving means on its way to the dead-letter topic.
const (
	Available DeliveryState = iota
	Acquired
	Acknowledged
	Archiving
	Archived
)

// Terminal reports whether the record needs no more work.
func (s DeliveryState) Terminal() bool { return s == Acknowledged || s == Archived }

// DeadLetterLevel is the level of share.version that enables dead-letter topics and the state Archiving.
const DeadLetterLevel = 2

// Unset is the StartOffset and DeliveryCompleteCount of a share-partition that nobody has fetched from yet.
const Unset = -1

// Batch is a range of offsets with the same state and delivery count. Both ends are inclusive.
type Batch struct {
	FirstOffset, LastOffset int64
	State                   DeliveryState
	DeliveryCount           int16
}

// Valid reports whether the batch is a range of real offsets in a known state.
func (b Batch) Valid() bool {
	return b.FirstOffset >= 0 && b.FirstOffset <= b.LastOffset && b.LastOffset < math.MaxInt64 &&
		b.State >= Available && b.State <= Archived && b.DeliveryCount >= 0
}

// State is the state of a share-partition, or a change to it.
type State struct {
	// StateEpoch rises when the group's offsets are reset.
	StateEpoch  int32
	LeaderEpoch int32
	// StartOffset is the offset below which every record is in a terminal state.
	StartOffset int64
	// DeliveryCompleteCount is the number of terminal records at or above StartOffset.
	DeliveryCompleteCount int32
	// Batches are immutable. An offset that none of them covers is available and has never been delivered.
	Batches []Batch
}

// Merge overlays changes, which may overlap and come in any order, on the result of an earlier Merge. For each offset the higher
// delivery count wins, then the higher state, so repeated and reordered writes are harmless. Offsets below startOffset are dropped.
func Merge(merged, changes []Batch, startOffset int64) []Batch {
	for i := 1; i < len(changes); i++ {
		if changes[i].FirstOffset <= changes[i-1].LastOffset {
			half := len(changes) / 2
			changes = Merge(Merge(nil, changes[:half], startOffset), changes[half:], startOffset)
			break
		}
	}
	return overlay(merged, changes, startOffset)
}

// overlay merges two sorted lists of disjoint batches from offset next on.
func overlay(a, b []Batch, next int64) []Batch {
	out := make([]Batch, 0, len(a)+len(b))
	for {
		a = dropBelow(a, next)
		b = dropBelow(b, next)
		if len(a) == 0 || len(b) > 0 && b[0].FirstOffset < a[0].FirstOffset {
			a, b = b, a
		}
		if len(a) == 0 {
			return out
		}
		piece := a[0]
		piece.FirstOffset = max(piece.FirstOffset, next)
		switch {
		case len(b) == 0:
		case b[0].FirstOffset > piece.FirstOffset:
			piece.LastOffset = min(piece.LastOffset, b[0].FirstOffset-1)
		default:
			piece.LastOffset = min(piece.LastOffset, b[0].LastOffset)
			if b[0].DeliveryCount > piece.DeliveryCount || b[0].DeliveryCount == piece.DeliveryCount && b[0].State > piece.State {
				piece.State = b[0].State
				piece.DeliveryCount = b[0].DeliveryCount
			}
		}
		out = Append(out, piece)
		next = piece.LastOffset + 1
	}
}

func dropBelow(batches []Batch, offset int64) []Batch {
	for len(batches) > 0 && batches[0].LastOffset < offset {
		batches = batches[1:]
	}
	return batches
}

// Append appends b, or extends the last batch if b continues it.
func Append(batches []Batch, b Batch) []Batch {
	if n := len(batches); n > 0 {
		if last := &batches[n-1]; last.LastOffset+1 == b.FirstOffset && last.State == b.State && last.DeliveryCount == b.DeliveryCount {
			last.LastOffset = b.LastOffset
			return batches
		}
	}
	return append(batches, b)
}
