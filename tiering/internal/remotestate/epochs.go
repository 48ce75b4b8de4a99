package remotestate

import (
	"cmp"
	"math"
	"slices"

	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/remotelog"
)

// Replicas of one history can disagree about the leader epoch of offsets without records. A follower learns epochs from batches, so
// one that copies a compacted log begins an epoch late, or lacks it:
//
//	offset        0  1  2  3  4  5  6  7
//	record        a  b  -  -  -  -  c  d
//	old replica   0  0  1  1  2  2  2  2
//	new replica   0  0  0  0  0  0  2  2
//
// Only one leader writes an epoch, and it appends to one history. So two logs that have the same epoch share all that precedes it,
// wherever each has it begin. Followers find their divergence by the same rule.

// Ancestry has the last offset of each leader epoch that is known to be in a history.
type Ancestry map[int32]int64

// AncestryOf returns the ancestry of a log with these epochs.
func AncestryOf(epochs []kafka.EpochStart) Ancestry {
	a := Ancestry{}
	if len(epochs) > 0 {
		a[epochs[len(epochs)-1].Epoch] = math.MaxInt64
		a.learn(epochs)
	}
	return a
}

// lastShared returns the position of the last of some epochs that is in the history; -1 for none.
func (a Ancestry) lastShared(epochs []kafka.EpochStart) int {
	for i, e := range slices.Backward(epochs) {
		if _, ok := a[e.Epoch]; ok {
			return i
		}
	}
	return -1
}

// learn adds the epochs that precede one of the history in another log.
func (a Ancestry) learn(epochs []kafka.EpochStart) {
	for i := range a.lastShared(epochs) {
		if _, ok := a[epochs[i].Epoch]; !ok {
			a[epochs[i].Epoch] = epochs[i+1].StartOffset - 1
		}
	}
}

// LearnFrom adds the epochs that only remote segments still know. It begins with the newest, because each vouches for older ones.
func (a Ancestry) LearnFrom(segments Segments) {
	var lists [][]kafka.EpochStart
	for e := range segments.where(func(s summary) bool { return !s.uniform }) {
		lists = append(lists, e.LeaderEpochs)
	}
	for _, x := range segments.indexes {
		lists = append(lists, x.LeaderEpochs)
	}
	lists = slices.DeleteFunc(lists, func(epochs []kafka.EpochStart) bool { return len(epochs) < 2 })
	slices.SortFunc(lists, func(x, y []kafka.EpochStart) int { return cmp.Compare(y[len(y)-1].Epoch, x[len(x)-1].Epoch) })
	for _, epochs := range lists {
		a.learn(epochs)
	}
}

// SharedUntil returns the last offset up to which a log or a segment with these epochs is of the history; -1 if nothing shows that.
func (a Ancestry) SharedUntil(epochs []kafka.EpochStart) int64 {
	i := a.lastShared(epochs)
	if i < 0 {
		return -1
	}
	last := a[epochs[i].Epoch]
	if i+1 < len(epochs) {
		return min(last, epochs[i+1].StartOffset-1)
	}
	return last
}

// Shares is Holds for a segment whose epochs are those of another replica.
func (log *Log) Shares(s *remotelog.Segment) bool {
	return s.EndOffset >= log.Start && s.EndOffset <= log.sharesUntil(s, AncestryOf(log.Epochs))
}

func (log *Log) sharesUntil(s *remotelog.Segment, a Ancestry) int64 {
	return min(s.EndOffset, log.End-1, a.SharedUntil(s.LeaderEpochs))
}

// epochsAround returns the epochs of the offsets from first to last, and the one that follows them.
func epochsAround(epochs []kafka.EpochStart, first, last int64) (around []kafka.EpochStart) {
	for _, e := range epochs {
		if e.StartOffset <= first {
			around = nil
		}
		around = append(around, e)
		if e.StartOffset > last {
			break
		}
	}
	return around
}

// SegmentEpochs returns the epochs to record for the log's segment with the offsets from first to last. They are the log's, because
// batches do not show where a compacted epoch began. An epoch that begins right behind the segment is among them, so that every
// change of the epoch is in some segment. ok is false if the epochs of the segment's batches contradict the log.
func (log *Log) SegmentEpochs(first, last int64, ofBatches []kafka.EpochStart) (epochs []kafka.EpochStart, ok bool) {
	own := epochsAround(log.Epochs, first, last)
	if len(own) == 0 {
		return nil, false
	}
	if n := len(own); n > 1 && own[n-1].StartOffset > last+1 {
		own = own[:n-1]
	}
	newest := own[len(own)-1]
	for _, e := range ofBatches {
		switch {
		case e.Epoch < own[0].Epoch && e.StartOffset < own[0].StartOffset && own[0].StartOffset <= log.Start:
			epochs = append(epochs, e) // The log has forgotten the epochs before its start.
		case e.Epoch < EpochAt(own, e.StartOffset), e.Epoch > newest.Epoch:
			return nil, false
		}
	}
	epochs = append(epochs, own...)
	epochs[0].StartOffset = first
	return epochs, true
}

// EpochsOfCompacted returns the epochs to record for a segment whose last offsets may have no records. They include the next epoch
// wherever it begins, as those of an index do, because such a segment is never indexed.
func (log *Log) EpochsOfCompacted(first, last int64) []kafka.EpochStart {
	epochs := epochsAround(log.Epochs, first, last)
	if len(epochs) > 0 {
		epochs[0].StartOffset = first
	}
	return epochs
}

// EpochAt returns the leader epoch of an offset; -1 if all begin later.
func EpochAt(epochs []kafka.EpochStart, offset int64) int32 {
	epoch := int32(-1)
	for _, e := range epochs {
		if e.StartOffset <= offset {
			epoch = e.Epoch
		}
	}
	return epoch
}
