package log

import (
	"path/filepath"

	"chancery.example/chancery.git/services/lib/vfs"
	"chancery.example/chancery.git/storaged/internal/textsum"
)

// epochCopyName is a second leader epoch checkpoint of a log whose first records are in the remote tier. No local record has their
// epochs, and the tier is asked for them by epoch. It is read only if the checkpoint is damaged or missing. Kafka ignores it.
const epochCopyName = "leader-epoch-copy"

// copyEpochs brings the copy up to date, unless that would have to wait for space. Writer only.
func (l *Log) copyEpochs() error {
	data := l.epochs.encode()
	if l.shortOfSpace() || l.holds(epochCopyName, data) {
		return nil
	}
	return vfs.WriteFileAtomically(l.fs, filepath.Join(l.dir, epochCopyName), data, true)
}

// remoteEpochs returns what the copy knows of the epochs before the first segment.
func (l *Log) remoteEpochs() epochs {
	data, _ := l.fs.ReadFile(filepath.Join(l.dir, epochCopyName)) // No data has no valid checksum.
	if !l.reachesBack() || !textsum.Valid(data) {
		return nil
	}
	history, _ := parseEpochs(data) // It is what encode wrote.
	history.truncateFromEnd(l.segments[0].base)
	return history
}
