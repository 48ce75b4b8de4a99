package log

import (
	"chancery.example/chancery.git/storaged/internal/leaderepoch"
	"chancery.example/chancery.git/storaged/internal/textsum"
)

// epochCopyName is a second leader epoch checkpoint of a log whose first records are in the remote tier. No local record has their
// epochs, and the tier is asked for them by epoch. It is read only if the checkpoint is damaged or missing. Kafka ignores it.
const epochCopyName = "leader-epoch-copy"

// copyEpochs brings the copy up to date, unless that would have to wait for space. Writer only.
func (l *Log) copyEpochs() error {
	data := l.epochs.Encode()
	if l.shortOfSpace() || l.dir.holds(epochCopyName, data) {
		return nil
	}
	return l.dir.store(epochCopyName, data)
}

// remoteEpochs returns what the copy knows of the epochs before the first segment.
func (l *Log) remoteEpochs() leaderepoch.History {
	data, _ := l.dir.read(epochCopyName) // No data has no valid checksum.
	if !l.reachesBack() || !textsum.Valid(data) {
		return nil
	}
	history, _ := leaderepoch.Parse(data) // It is what encode wrote.
	history.TruncateFromEnd(l.segments[0].base)
	return history
}
