package log

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/segmentindex"
	"chancery.example/chancery.git/storaged/internal/leaderepoch"
	"chancery.example/chancery.git/storaged/internal/producerstate"
)

// TruncateTo removes everything from an offset on, including the whole batch that contains it. Writer only.
func (l *Log) TruncateTo(offset int64) error {
	if err := l.dir.writable(); err != nil {
		return err
	}
	if offset < 0 {
		return fmt.Errorf("truncate %s to %d: negative offset", l.dir.path, offset)
	}
	if offset >= l.logEnd {
		// A leader that never wrote anything may have left its epoch behind at the log's end.
		l.mu.Lock()
		changed := l.epochs.TruncateFromEnd(l.logEnd)
		l.mu.Unlock()
		if changed {
			return l.dir.fail("write leader epochs", l.writeEpochs())
		}
		return nil
	}
	if offset < l.segments[0].base {
		return l.truncateBelowLocal(offset)
	}
	defer l.excludeSyncs()()
	return l.dir.fail("truncate", l.truncate(offset))
}

// lowerCheckpoints must precede a truncation. Afterwards, new records may get the offsets from reused on, and the files differ from the
// offset changed on. It lowers the log start, the cleaner's offset and the high watermark to reused, and the recovery point to changed,
// and has their checkpoints written.
//
// For example, a log with a checkpointed high watermark of 100 is cut to 80, and appends 80 to 99 anew. After a crash, the old
// checkpoint would make those records count as committed. An old log start would delete them, and an old recovery point leave them unchecked.
func (l *Log) lowerCheckpoints(reused, changed int64) {
	l.mu.Lock()
	fell := l.recoveryPoint > changed || max(l.logStart, l.cleanedTo, l.highWatermark) > reused
	l.recoveryPoint = min(l.recoveryPoint, changed)
	l.logStart = min(l.logStart, reused)
	l.cleanedTo = min(l.cleanedTo, reused)
	l.highWatermark = min(l.highWatermark, reused)
	l.leaderStable = 0 // The cut may take a marker, and so reopen a transaction that began anywhere before it.
	l.mu.Unlock()
	if fell && l.checkpointsFell != nil {
		l.checkpointsFell()
	}
}

func (l *Log) truncate(offset int64) error {
	if i := l.segmentAt(offset); isPlaceholder(l.segments[i].size) {
		if err := l.splitPlaceholder(i, offset); err != nil {
			return err
		}
	}
	i := l.segmentAt(offset)
	s := l.segments[i]
	if err := l.loadIndexes(s); err != nil {
		if !errors.Is(err, errIndex) {
			return err
		}
		if err := l.rebuildIndexes(s); err != nil {
			return err
		}
	}
	v, _ := l.viewOfSegment(s)
	defer v.close()
	b, err := v.find(offset)
	if err != nil {
		return err
	}
	position := s.size
	end := offset
	if b.size != 0 {
		position = b.position
		end = min(offset, b.base)
	}
	// In a compacted log, the last remaining batch may end before the new log end. The next roll must know that this gap is no loss.
	s.gapEnd = 0
	if end > s.base {
		if last, err := v.find(end - 1); err == nil && (last.size == 0 || last.base >= end) {
			s.gapEnd = end
		}
	}
	l.releaseHoldAbove(end)
	l.lowerCheckpoints(end, end)
	removed := l.segments[i+1:]
	if err := l.cutSegment(s, position, end, removed); err != nil {
		return err
	}
	if err := l.snapshots.remove(func(o int64) bool { return o > end }); err != nil {
		return err
	}
	// The snapshots must not come back after a power loss.
	if err := l.dir.sync(); err != nil {
		return err
	}
	if err := l.writeEpochs(); err != nil {
		return err
	}
	return l.rebuildProducers()
}

// cutSegment truncates a segment at a position, makes it active and sets the log end offset to end. Later segments are removed
// from the log.
func (l *Log) cutSegment(s *segment, position, end int64, removed []*segment) error {
	f, err := l.openWriter(s)
	if err != nil {
		return err
	}
	aborted := s.aborted
	kept := slices.IndexFunc(aborted, func(t segmentindex.AbortedTxn) bool { return t.Last >= end })
	if kept < 0 {
		kept = len(aborted)
	}
	offsets, times, err := l.entriesBefore(s, position, end)
	if err != nil {
		return err
	}
	cutOffsets, offsetsErr := l.cutIndex(&s.offsets, offsets)
	cutTimes, timesErr := l.cutIndex(&s.times, times)
	if err := errors.Join(offsetsErr, timesErr); err != nil {
		return err
	}
	// Notify readers before the file changes, so that they do not mistake the change for disk corruption.
	l.mu.Lock()
	l.cuts++
	l.changes++
	l.segments = l.segments[: l.segmentAt(s.base)+1 : l.segmentAt(s.base)+1]
	s.size = position
	l.logEnd = end
	l.cleanedTo = min(l.cleanedTo, end)
	l.cleaningTo.Store(min(l.cleaningTo.Load(), end))
	l.lowestCut = min(l.lowestCut, end)
	l.recent.cut(position)
	if len(removed) > 0 {
		l.recent.clear()
	}
	l.epochs.TruncateFromEnd(end)
	s.aborted = aborted[:kept:kept]
	s.offsets = cutOffsets
	s.times = cutTimes
	l.mu.Unlock()
	if err := l.removeLater(removed); err != nil {
		return err
	}
	if err := errors.Join(cutOffsets.trim(), cutTimes.trim()); err != nil {
		return err
	}
	// Truncated records must not reappear after a power loss, between the retained records and new appends: no check could
	// distinguish them from the rest of the log.
	if err := errors.Join(f.Truncate(position), f.Sync()); err != nil {
		return err
	}
	if err := cutAbortedTxns(l.dir.fs, s.path(txnIndexSuffix), kept); err != nil {
		return err
	}
	if position == 0 {
		s.created = l.now()
		s.firstTime = noFirstTime
	}
	s.sinceEntry = 0
	return l.resetMaxTime(s)
}

// removeLater durably removes the segments after one that is about to be cut. In the other order, a crash would leave a gap between
// them, which in a compacted log looks like the cleaner's work.
func (l *Log) removeLater(segments []*segment) error {
	if len(segments) == 0 {
		return nil
	}
	if err := l.removeFiles(newestFirst(segments), false); err != nil {
		return err
	}
	return l.dir.sync()
}

// newestFirst is the order in which a truncation removes segments, so that a crash leaves a log that only ends earlier. In the other
// order it would leave a log that starts later. A follower never fetches records before its start, and if it became the leader, the other
// replicas would take over that start and delete the records too.
func newestFirst(segments []*segment) []*segment {
	reversed := slices.Clone(segments)
	slices.Reverse(reversed)
	return reversed
}

// entriesBefore counts the index entries for batches before a position and offset.
func (l *Log) entriesBefore(s *segment, position, end int64) (offsets, times int, err error) {
	page := l.pools.page()
	defer l.pools.freePage(page)
	slot, _, err := s.offsets.search(position-1, entryPosition, *page)
	if err != nil {
		return 0, 0, err
	}
	offsets = slot + 1
	slot, _, err = s.times.search(end-1-s.base, entryTimeOffset, *page)
	return offsets, slot + 1, err
}

// resetMaxTime finds the largest timestamp of a segment that was truncated: the last entry's, or that of a batch after it.
func (l *Log) resetMaxTime(s *segment) error {
	last, err := s.times.last()
	if err != nil {
		return err
	}
	largest := int64(-1)
	where := s.base
	if last != nil {
		largest = entryTime(last)
		where = s.base + entryTimeOffset(last)
	}
	page := l.pools.page()
	defer l.pools.freePage(page)
	slot, entry, err := s.offsets.search(where-s.base, entryOffset, *page)
	if err != nil {
		return err
	}
	position := int64(0)
	if slot >= 0 {
		position = entryPosition(entry[:])
	}
	err = l.eachHeader(s, position, func(h header, _ int64) error {
		if t := segmentindex.NewestIn(h); t > largest {
			largest = t
			where = h.LastOffset()
		}
		return nil
	})
	if err != nil {
		return err
	}
	l.mu.Lock()
	s.maxTime = largest
	s.maxTimeOffset = where
	l.mu.Unlock()
	return nil
}

// TruncateFullyAndStartAt empties the log and restarts it at an offset. Writer only.
func (l *Log) TruncateFullyAndStartAt(offset int64) error {
	if err := l.dir.writable(); err != nil {
		return err
	}
	defer l.excludeSyncs()()
	return l.dir.fail("truncate", l.startAt(offset, nil, nil))
}

// startAt restarts the log at an offset. history and producers are those of the remote records before it.
func (l *Log) startAt(offset int64, history leaderepoch.History, producers producerstate.Snapshot) error {
	old := l.segments
	l.lowerCheckpoints(offset, min(offset, old[0].base))
	l.names.Lock()
	defer l.names.Unlock()
	l.releaseHoldAbove(-1)
	leave(old)
	// Remove the old files first: one of them may have the new segment's name.
	if err := l.removeFiles(newestFirst(old), true); err != nil {
		return err
	}
	// The state before the first segment cannot be rebuilt from records, so it must be on disk before the segment is.
	if err := l.snapshots.replaceAll(offset, producers); err != nil {
		return err
	}
	if len(history) > 0 {
		if err := l.dir.store(epochCheckpointName, history.Encode()); err != nil {
			return err
		}
	}
	s, err := l.createSegment(offset)
	if err != nil {
		return err
	}
	l.mu.Lock()
	l.cuts++
	l.changes++
	l.segments = []*segment{s}
	l.logStart = offset
	l.logEnd = offset
	l.highWatermark = offset
	l.firstUnstable = -1
	l.recoveryPoint = offset
	l.cleanedTo = 0
	l.lowestCut = 0
	l.cleaningTo.Store(0)
	l.epochs = history
	l.recent.clear()
	l.dirDirty = true
	l.mu.Unlock()
	releaseAll(old)
	if len(history) == 0 {
		if err := l.writeEpochs(); err != nil {
			return err
		}
	}
	return l.snapshots.load(offset, offset, l.now())
}

// removeFiles removes the files of segments, freeing their names immediately and their space after file.delete.delay.ms. It
// also releases the segments, unless keepReferences leaves that to the caller.
func (l *Log) removeFiles(segments []*segment, keepReferences bool) error {
	var paths []string
	for _, s := range segments {
		for _, suffix := range segmentSuffixes {
			to := s.path(suffix) + deletedSuffix
			err := l.dir.renameForDeletion(s.path(suffix), to)
			if err == nil {
				paths = append(paths, to)
			} else if !isNotExist(err) {
				return err
			}
		}
		if !keepReferences {
			s.release()
		}
	}
	if len(paths) == 0 {
		return nil
	}
	l.later(func() error {
		var errs []error
		for _, p := range paths {
			errs = append(errs, removeIfExists(l.dir.fs, p))
		}
		return errors.Join(errs...)
	})
	return nil
}

// SetLogStartOffset advances the log start offset and deletes the segments entirely below it. Writer only.
func (l *Log) SetLogStartOffset(offset int64) error {
	if err := l.dir.writable(); err != nil {
		return err
	}
	if offset > l.logEnd {
		return errcode.OffsetOutOfRange.Errorf("Cannot increment the log start offset to %d of partition %s-%d since it is larger than its end %d",
			offset, l.topic, l.partition, l.logEnd)
	}
	// On a full disk the epochs are written later, so that the deletion can free space first. That is not possible for a log that may
	// start before its first segment, because only its epochs say where it starts.
	if l.hideBelow(offset) && (l.reachesBack() || !l.shortOfSpace()) {
		if err := l.writeEpochs(); err != nil {
			return l.dir.fail("move the log start", err)
		}
	}
	return l.dir.fail("delete segments", l.deleteHidden())
}

func (l *Log) moveStart(offset int64) error {
	if l.hideBelow(offset) {
		return l.writeEpochs()
	}
	return nil
}

// hideBelow advances the log start offset in memory, and reports whether that changed the leader epochs. If the caller does not
// write them, the next append does, or opening the log cuts them again.
func (l *Log) hideBelow(offset int64) bool {
	if offset <= l.logStart {
		return false
	}
	unstable := l.producers.Committed(offset)
	l.mu.Lock()
	l.logStart = offset
	l.firstUnstable = unstable
	changed := l.epochs.TruncateFromStart(offset)
	l.epochsUnwritten = l.epochsUnwritten || changed
	l.mu.Unlock()
	return changed
}

// ApplyRetention deletes segments below the high watermark that breach the time or size limit or precede the log start, and
// reports whether the start moved. It also unloads idle segments. Writer only.
func (l *Log) ApplyRetention(now time.Time) (bool, error) {
	l.rolledExpired = false
	return l.ReapplyRetention(now)
}

// ReapplyRetention is ApplyRetention between two checks of retention, for the local part of a tiered log. Writer only.
func (l *Log) ReapplyRetention(now time.Time) (bool, error) {
	moved, err := l.DeleteConfirmed(now, 0)
	if err == nil && l.needsConfirmation() {
		l.confirmation.ask(l.confirmation.dueEnd)
	}
	return moved, err
}

// DeleteConfirmed applies retention, given that the store has the records below an offset. The confirmation counts only for this call,
// because an object may vanish at any time. Writer only.
func (l *Log) DeleteConfirmed(now time.Time, confirmedEnd int64) (bool, error) {
	l.confirmation.end = confirmedEnd
	l.confirmation.dueEnd = 0
	if err := l.dir.writable(); err != nil {
		return false, err
	}
	before := l.logStart
	err := l.deleteHidden()
	if err == nil {
		err = l.coverStart()
	}
	if err == nil && (l.config.CleanupDelete || l.copied()) {
		maxMs, maxBytes := l.localRetention()
		err = l.deleteBySize(maxBytes)
		if err == nil {
			err = l.deleteByTime(now, maxMs)
		}
		if err == nil {
			err = l.rollExpired(now)
		}
		l.warnOfSize(maxBytes)
	}
	l.unloadIdle()
	return l.logStart > before, l.dir.fail("delete segments", err)
}

// warnOfSize explains, once each time the disk fills, why a size limit frees nothing.
func (l *Log) warnOfSize(maxBytes int64) {
	if !l.shortOfSpace() {
		l.warnedOfSize = false
	} else if size := l.Size(); maxBytes >= 0 && size/2 > maxBytes && !l.warnedOfSize {
		l.warnedOfSize = true
		l.logger.Warn("the disk is full, and the size limit cannot free this log because it only deletes whole segments; "+
			"see docs/runbooks/disk-full.md", "bytes", size, "limit_bytes", maxBytes, "segments", len(l.segments))
	}
}

// deleteHidden deletes the segments below the log start offset. That includes the active one if all its records were deleted.
func (l *Log) deleteHidden() error {
	if l.logStart >= l.segments[0].base {
		if err := l.unmarkHistory(); err != nil {
			return err
		}
	}
	return l.deleteWhile("they are below the log start offset", func(i int) (bool, error) {
		return l.segmentEnd(i) <= l.logStart, nil
	})
}

func (l *Log) deleteBySize(maxBytes int64) error {
	if maxBytes < 0 {
		return nil
	}
	excess := l.Size() - maxBytes
	if excess < 0 {
		return nil
	}
	tableEnd := l.tableEnd()
	return l.deleteWhile(fmt.Sprintf("the rest has the %d bytes that retention keeps", maxBytes), func(i int) (bool, error) {
		if excess < l.segments[i].size && l.segments[i].base >= tableEnd {
			return false, nil
		}
		excess -= l.segments[i].size
		return true, nil
	})
}

func (l *Log) deleteByTime(now time.Time, maxMs int64) error {
	if maxMs < 0 || l.clock.InDoubt() {
		return nil
	}
	return l.deleteWhile(fmt.Sprintf("they are older than the retention of %d ms", maxMs), func(i int) (bool, error) {
		t, err := l.retentionTime(l.segments[i], now)
		looksExpired := err == nil && now.UnixMilli()-t > maxMs
		if errors.Is(err, errIndex) || (looksExpired && !l.confirmsMaxTime(l.segments[i])) {
			// The time index is unreadable, or contradicts the records. Either may be damaged, so the scrubber gets the segment:
			// rebuilding the indexes here would hide damaged records.
			l.suspected(l.segments[i].base)
			t, err = l.timeWithoutIndex(l.segments[i])
		}
		return err == nil && now.UnixMilli()-t > maxMs, err
	})
}

// confirmsMaxTime reports whether the batch that the time index names has the segment's largest timestamp. A damaged index must not
// expire a segment, because the followers would delete theirs too.
func (l *Log) confirmsMaxTime(s *segment) bool {
	v, ok := l.viewOfSegment(s)
	if !ok {
		return false
	}
	defer v.close()
	if s.maxTime < 0 || v.active {
		return true
	}
	b, err := v.find(s.maxTimeOffset)
	if err != nil || b.size == 0 {
		return false
	}
	h, err := l.headerAt(s, b.position)
	return err == nil && h.MaxTimestamp() == s.maxTime
}

// timeWithoutIndex returns the largest timestamp in a segment's headers. If that cannot be read, it is the time of the last write.
func (l *Log) timeWithoutIndex(s *segment) (int64, error) {
	largest := int64(-1)
	err := l.eachHeader(s, 0, func(h header, _ int64) error {
		largest = max(largest, segmentindex.NewestIn(h))
		return nil
	})
	if err == nil && largest >= 0 {
		return largest, nil
	}
	info, err := l.dir.fs.Stat(s.path(logSuffix))
	if isNotExist(err) {
		return s.created.UnixMilli(), nil
	} else if err != nil {
		return 0, err
	}
	return info.ModTime().UnixMilli(), nil
}

// deleteWhile deletes segments, oldest first, while a condition holds and they lie below the high watermark. It rolls a new
// segment before deleting the last one. An empty active segment is kept.
func (l *Log) deleteWhile(reason string, condition func(i int) (bool, error)) error {
	n := 0
	for n < len(l.segments) {
		isEmptyActive := n == len(l.segments)-1 && l.segments[n].size == 0
		end := l.segmentEnd(n)
		if l.highWatermark < end || isEmptyActive || !l.deletable(end) {
			break
		}
		ok, err := condition(n)
		if err != nil {
			return err
		}
		if !ok {
			break
		}
		n++
	}
	n = l.keepUnconfirmed(n)
	if n < len(l.segments) {
		return l.deleteOldest(n, reason)
	}
	if !l.shortOfSpace() {
		if err := l.rollAt(l.logEnd); err != nil {
			return err
		}
		return l.deleteOldest(n, reason)
	}
	// All segments must go, but the disk may have no room for a roll. So the closed segments go first, and the producer snapshot of the
	// roll is written last. The price is that a crash before that snapshot forgets the idle producers.
	if err := l.deleteOldest(n-1, reason); err != nil {
		return err
	}
	if err := l.startSegment(l.logEnd, func() error { return nil }); err != nil {
		return err
	}
	if err := l.deleteOldest(1, reason); err != nil {
		return err
	}
	return l.snapshots.take()
}

// segmentEnd returns the offset after the segment with an index. Writer only.
func (l *Log) segmentEnd(i int) int64 {
	if i+1 < len(l.segments) {
		return l.segments[i+1].base
	}
	return l.logEnd
}

// deleteOldest deletes n segments, which must not be all.
func (l *Log) deleteOldest(n int, reason string) error {
	if n == 0 {
		return nil
	}
	if err := l.snapshots.finish(); err != nil {
		return err
	}
	old := l.segments[:n]
	next := l.segments[n].base
	var err error
	switch {
	case l.copied():
		// Uploaded records remain part of the log, and the leader epoch checkpoint becomes the only copy of their history.
		err = errors.Join(l.dir.syncPath(epochCheckpointName), l.copyEpochs(), l.snapshots.sync(next))
	case l.shortOfSpace() && !l.reachesBack():
		l.hideBelow(next)
	default:
		err = l.moveStart(next)
	}
	if err != nil {
		return err
	}
	l.names.Lock()
	leave(old)
	l.passToHold(old)
	l.mu.Lock()
	l.segments = slices.Clone(l.segments[n:])
	l.mu.Unlock()
	l.names.Unlock()
	l.logger.Info("segments deleted", "first", old[0].base, "up to", next, "reason", reason, "kept_remotely", l.copied())
	if err := errors.Join(l.removeFiles(old, false), l.unmarkHistory()); err != nil {
		return err
	}
	return l.snapshots.remove(func(o int64) bool { return o < next })
}

// unloadIdle closes the files and unloads the indexes of unreferenced inactive segments. It also closes the active segment's
// files if nothing was written since the last call: a node may have more partitions than file descriptors.
func (l *Log) unloadIdle() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if s := l.active(); s.refs.Load() == 1 && s.size == s.idleSize {
		s.closeFiles()
	} else {
		s.idleSize = s.size
	}
	for _, s := range l.segments[:len(l.segments)-1] {
		if s.refs.Load() > 1 {
			continue
		}
		s.closeFiles()
		_ = s.offsets.close()
		_ = s.times.close()
		s.loaded = false
		s.offsets = index{path: s.offsets.path, entry: offsetEntryBytes}
		s.times = index{path: s.times.path, entry: timeEntryBytes}
	}
}
