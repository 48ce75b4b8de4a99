package log

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/storaged/internal/leaderepoch"
	"chancery.example/chancery.git/storaged/internal/producerstate"
)

// A tiered log (remote.storage.enable) begins in the remote tier: its local segments may begin later than the log does. The
// leader epochs still reach back to the log start, so that every offset's epoch is known locally. The caller tells the log
// which segments are remote; only those may be deleted by local retention.

const leftTierMessage = "discarding the records that local retention has deleted, because the topic is no longer tiered"

// tiered reports whether the log's older part may be in the remote tier only. Writer only.
func (l *Log) tiered() bool { return l.config.RemoteStorageEnable }

// copied reports whether segments are uploaded to the remote tier, which local retention must wait for. Writer only.
func (l *Log) copied() bool { return l.tiered() && !l.config.RemoteLogCopyDisable }

// loadedStart returns the start offset of a log loaded from disk. A tiered log's first leader epoch begins there and, unlike
// the log start offset checkpoint, is written on every change.
func (l *Log) loadedStart(epochsKnown bool) int64 {
	if !l.reachesBack() {
		if l.config.RemoteLogDeleteOnDisable && len(l.epochs) > 0 && max(l.logStart, l.epochs[0].StartOffset) < l.segments[0].base {
			l.logger.Info(leftTierMessage, "from", l.epochs[0].StartOffset, "to", l.segments[0].base)
		}
		return max(l.logStart, l.segments[0].base)
	}
	if epochsKnown {
		if len(l.epochs) == 0 || l.beginsWithGap() {
			return max(l.logStart, l.segments[0].base)
		}
		return min(max(l.logStart, l.epochs[0].StartOffset), l.logEnd)
	}
	return l.logStart
}

// LocalLogStartOffset is the first offset stored locally.
func (l *Log) LocalLogStartOffset() int64 {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.localStart()
}

// localStart is LocalLogStartOffset for callers that hold the lock.
func (l *Log) localStart() int64 { return max(l.logStart, l.segments[0].base) }

// RemoteEndOffset is the offset after the last record that is in the remote tier, as last reported; 0 for none.
func (l *Log) RemoteEndOffset() int64 { return guarded(l, &l.remoteEnd) }

// LocalAndRemoteSize returns the bytes of the segments, and of those among them that are wholly in the remote tier too.
func (l *Log) LocalAndRemoteSize() (local, remote int64) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	for _, s := range l.segments {
		if s.base <= l.remoteEnd {
			remote = local
		}
		local += s.size
	}
	return local, remote
}

// SetRemoteEndOffset records how far the remote tier covers the log. The offset may decrease after a truncation, or when
// another leader's history takes over. Writer only.
func (l *Log) SetRemoteEndOffset(offset int64) {
	l.mu.Lock()
	l.remoteEnd = offset
	l.mu.Unlock()
}

// DropRemote advances the start of a log that is no longer tiered to its local start, and reports whether it moved. Writer
// only.
func (l *Log) DropRemote() (bool, error) {
	if l.tiered() || l.logStart >= l.segments[0].base {
		return false, nil
	}
	if err := l.dir.writable(); err != nil {
		return false, err
	}
	l.logger.Info(leftTierMessage, "from", l.logStart, "to", l.segments[0].base)
	return true, l.dir.fail("move the log start", l.moveStart(l.segments[0].base))
}

// localRetention returns the local retention time and size; -1 for no limit.
func (l *Log) localRetention() (maxMs, maxBytes int64) {
	if !l.copied() {
		return l.config.RetentionMs, l.config.RetentionBytes
	}
	return l.config.LocalRetention()
}

// retentionTime returns the time from which a segment's age is counted. Where local retention only drops a copy, a timestamp in
// the future counts as the time of the last write: one such record would keep its segment, and all later ones, on the disk.
func (l *Log) retentionTime(s *segment, now time.Time) (int64, error) {
	t, err := l.largestTime(s)
	if err != nil || !l.copied() || t <= now.UnixMilli() {
		return t, err
	}
	info, err := l.dir.fs.Stat(s.path(logSuffix))
	if err != nil {
		return 0, err
	}
	return info.ModTime().UnixMilli(), nil
}

// deletable reports whether retention may delete a segment that ends at an offset. A segment awaiting upload is kept, unless it
// is below the log start offset.
func (l *Log) deletable(end int64) bool {
	return !l.copied() || end <= l.remoteEnd || end <= l.logStart
}

// confirmation keeps local retention from deleting the last copy of a record. An object can vanish after its upload, so a segment that is
// due stays until tiering has confirmed that the store still has its records. The fields belong to one check of retention.
type confirmation struct {
	// ask is Options.Unconfirmed.
	ask func(end int64)
	// locallyCleaned is Options.LocallyCleaned.
	locallyCleaned func() int64
	// The store has the records below end. Those below dueEnd stay only because it has not confirmed them.
	end, dueEnd int64
}

func (l *Log) needsConfirmation() bool { return l.copied() && l.confirmation.ask != nil }

// tableEnd returns the offset below which a tiered log has what was compacted on the disks, as far as that is known. Those segments leave
// only together, so a size limit that they exceed takes them all. Otherwise a table would stay until as much was written as the limit keeps.
func (l *Log) tableEnd() int64 {
	if !l.config.CompactsRemotely() || l.confirmation.locallyCleaned == nil {
		return 0
	}
	return max(l.cleanedTo, l.confirmation.locallyCleaned())
}

// keepUnconfirmed returns how many of the n oldest segments, which are due, may go now. It notes the others.
func (l *Log) keepUnconfirmed(n int) int {
	c := &l.confirmation
	for l.needsConfirmation() && n > 0 && l.segmentEnd(n-1) > max(c.end, l.logStart) {
		c.dueEnd = max(c.dueEnd, l.segmentEnd(n-1))
		n--
	}
	return n
}

// rollExpired rolls a tiered log's active segment when it is due for deletion, by age or because local retention is zero, since
// only closed segments are uploaded. It waits until all earlier segments are uploaded, so that an object store outage does not
// produce many small segments.
//
// A segment that gets records with old timestamps is always due, and each upload would cause the next roll. Each check of retention
// therefore allows one roll, and further ones only of an idle segment.
func (l *Log) rollExpired(now time.Time) error {
	active := l.active()
	maxMs, maxBytes := l.localRetention()
	// No roll without uploads, of an empty segment, with uncommitted records, or while an earlier segment waits for its upload.
	if !l.copied() || active.size == 0 || l.highWatermark < l.logEnd || len(l.segments) > 1 && active.base > l.remoteEnd {
		return nil
	}
	due := maxBytes == 0
	if !due && maxMs >= 0 {
		t, err := l.retentionTime(active, now)
		if err != nil {
			return err
		}
		due = now.UnixMilli()-t > maxMs
	}
	if !due {
		return nil
	}
	if l.rolledExpired {
		if idle, err := l.isIdle(active, now); !idle {
			return err
		}
	}
	l.rolledExpired = true
	return l.rollAt(l.logEnd)
}

// minIdleMs is the shortest pause in writes after which a segment counts as idle.
const minIdleMs = 1000

// isIdle reports whether nothing has been written to a segment for as long as local retention keeps records.
func (l *Log) isIdle(s *segment, now time.Time) (bool, error) {
	info, err := l.dir.fs.Stat(s.path(logSuffix))
	if err != nil {
		return false, err
	}
	maxMs, maxBytes := l.localRetention()
	if maxBytes == 0 {
		maxMs = 0
	}
	return now.Sub(info.ModTime()).Milliseconds() > max(maxMs, minIdleMs), nil
}

// truncateBelowLocal removes all local records, for a truncation below the local log start. A tiered log keeps its remote
// records below the offset.
func (l *Log) truncateBelowLocal(offset int64) error {
	start := l.logStart
	history := l.epochs
	if !l.reachesBack() || offset < start {
		return l.TruncateFullyAndStartAt(offset)
	}
	history.TruncateFromEnd(offset)
	return l.StartLocallyAt(LocalStart{LogStart: start, LocalStart: offset, epochs: history})
}

// LocalStart is the initial state of a log whose older part is in the remote tier.
type LocalStart struct {
	// LogStart is where the log begins, LocalStart where its local part does.
	LogStart, LocalStart int64
	// Epochs are the leader epochs from the log's start up to the local one.
	Epochs []kafka.EpochStart
	// Producers is a producer snapshot at the local start; empty for none.
	Producers []byte

	epochs leaderepoch.History
}

// StartLocallyAt empties the log and restarts its local part at an offset, after the records in the remote tier. Writer only.
func (l *Log) StartLocallyAt(at LocalStart) error {
	if err := l.dir.writable(); err != nil {
		return err
	}
	var snapshot producerstate.Snapshot
	if len(at.Producers) > 0 {
		var err error
		snapshot, err = producerstate.ParseSnapshot(at.Producers)
		if err != nil {
			return errcode.CorruptMessage.Wrap(fmt.Errorf("producers of %s at %d: %w", l.dir.path, at.LocalStart, err))
		}
	}
	for _, e := range at.Epochs {
		if e.StartOffset < at.LocalStart {
			at.epochs.Assign(e.Epoch, e.StartOffset)
		}
	}
	defer l.excludeSyncs()()
	return l.dir.fail("start behind the remote tier", l.startLocally(at, snapshot))
}

// startLocally does the work of StartLocallyAt, with the producers already parsed.
func (l *Log) startLocally(at LocalStart, snapshot producerstate.Snapshot) error {
	start := min(at.LogStart, at.LocalStart)
	at.epochs.TruncateFromStart(start)
	if start < at.LocalStart {
		if err := l.markHistory(); err != nil {
			return err
		}
	}
	l.lowerCheckpoints(start, start)
	if err := l.startAt(at.LocalStart, at.epochs, snapshot); err != nil {
		return err
	}
	unstable := l.producers.FirstUnstable()
	l.mu.Lock()
	l.logStart = start
	l.firstUnstable = unstable
	l.mu.Unlock()
	if err := l.snapshots.take(); err != nil {
		return err
	}
	return errors.Join(l.snapshots.sync(at.LocalStart), l.copyEpochs())
}

// Epochs returns the leader epochs from the log start offset on.
func (l *Log) Epochs() []kafka.EpochStart { return slices.Clone(guarded(l, &l.epochs)) }
