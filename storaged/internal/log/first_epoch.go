package log

import (
	"errors"

	"chancery.example/chancery.git/storaged/internal/leaderepoch"
)

// A tiered log takes its start from its first leader epoch when it is opened. But a follower learns epochs from batches, so in a copy of
// a compacted log the first one begins late. If the start moved there, a consumer at an earlier offset would be reset.

// coverStart makes a tiered log's epochs begin at its start. It must precede the deletion of the first segment, which is all that shows
// until then that the start has not moved. Offsets without records count for the epoch before them, and here for 0. Writer only.
func (l *Log) coverStart() error {
	if !l.tiered() || !l.epochsBeginLate() {
		return nil
	}
	covered := leaderepoch.History{{Epoch: 0, StartOffset: l.logStart}}
	for _, e := range l.epochs {
		covered.Assign(e.Epoch, e.StartOffset)
	}
	l.mu.Lock()
	l.epochs = covered
	l.epochsUnwritten = true
	l.mu.Unlock()
	if l.shortOfSpace() {
		return nil // The deletions that follow must not wait for space.
	}
	return l.writeEpochs()
}

func (l *Log) epochsBeginLate() bool {
	return len(l.epochs) > 0 && l.epochs[0].StartOffset > l.logStart
}

var errFoundBatch = errors.New("the batch is found")

// beginsWithGap reports whether the local segments show that there is no batch between the start and the first epoch.
func (l *Log) beginsWithGap() bool {
	if !l.epochsBeginLate() || l.logStart < l.segments[0].base {
		return false
	}
	first := int64(-1)
	for _, s := range l.segments {
		err := l.eachHeader(s, 0, func(h header, _ int64) error {
			if h.LastOffset() < l.logStart {
				return nil
			}
			first = h.BaseOffset()
			return errFoundBatch
		})
		if err != nil { // A damaged segment shows nothing.
			break
		}
	}
	return first >= l.epochs[0].StartOffset
}
