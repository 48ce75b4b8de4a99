package log

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"slices"

	"chancery.example/chancery.git/services/base/vfs"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/segmentindex"
	"chancery.example/chancery.git/storaged/internal/leaderepoch"
)

func isNotExist(err error) bool { return errors.Is(err, os.ErrNotExist) }

// withFile opens a file, uses it and closes it.
func withFile(fsys vfs.FS, path string, flag int, use func(vfs.File) error) error {
	f, err := fsys.OpenFile(path, flag, 0o644)
	if err != nil {
		return err
	}
	return errors.Join(use(f), f.Close())
}

// unlessMissing drops the error of an operation on a file that need not exist.
func unlessMissing(err error) error {
	if isNotExist(err) {
		return nil
	}
	return err
}

// load opens or creates the files and runs recovery where needed.
func (l *Log) load(o *Options) error {
	clean := o.CleanShutdown
	entries, err := l.prepareDir(clean, o.Verified)
	if err != nil {
		return err
	}
	names := make(map[string]bool, len(entries))
	for _, e := range entries {
		names[e.Name()] = true
	}
	has := func(name string) bool { return names[name] }
	if err := l.losses.load(has); err != nil {
		return err
	}
	// Only a log with remote records gets a copy of its epochs. If its topic is no longer tiered, and nobody has asked to delete those
	// records, the metadata may have been restored from an older backup. The log then keeps its start, as with the marker.
	l.historyMarked = has(historyMarkerName) || (has(epochCopyName) && l.tierUndecided())
	if err := l.findSegments(entries); err != nil {
		return err
	}
	epochsKnown, err := l.loadEpochs()
	if err != nil {
		return err
	}
	if err := l.markMissingStart(o.FirstSegment); err != nil {
		return err
	}
	l.doubtPlaceholders()
	if len(l.segments) == 0 && o.MayHaveLost {
		if err := l.beginAsLost(); err != nil {
			return err
		}
	}
	if len(l.segments) == 0 {
		if err := l.firstSegment(); err != nil {
			return err
		}
	}
	if !clean {
		// A crashed process's writes, including directory entries, may not be durable yet.
		l.dirDirty = true
		l.epochsDirty = true
		l.metadataDirty = true
		l.recoveryPoint = l.flushStartLocked()
		if err := l.recoverFrom(l.recoveryPoint); err != nil {
			return err
		}
	}
	if err := l.openActive(clean); err != nil {
		return err
	}
	if l.logEnd < l.logStart {
		l.logger.Warn("the log ends before its checkpointed start offset; restarting it there", "end", l.logEnd, "start", l.logStart)
		if err := l.startAt(l.logStart, nil, nil); err != nil {
			return err
		}
	}
	var remote leaderepoch.History
	if !epochsKnown {
		remote = l.remoteEpochs()
	}
	if len(remote) > 0 {
		l.logStart = max(l.logStart, remote[0].StartOffset)
	}
	l.logStart = l.loadedStart(epochsKnown)
	l.historyInDoubt = l.copied() && l.logStart < l.segments[0].base
	l.recoveryPoint = min(l.recoveryPoint, l.logEnd)
	if err := l.purges.load(has(purgedName), l.cleanedTo, l.logEnd); err != nil {
		return err
	}
	if l.cleanedTo > l.logEnd {
		l.logger.Warn("the cleaner checkpoint is past the log end; resetting it", "cleaned", l.cleanedTo, "end", l.logEnd)
		l.cleanedTo = 0
	}
	if clean {
		l.recoveryPoint = l.logEnd
	}
	if !epochsKnown {
		if err := l.rebuildEpochs(remote); err != nil {
			return err
		}
	}
	l.highestEpoch.Store(l.epochs.Latest())
	fromEnd := l.epochs.TruncateFromEnd(l.logEnd)
	fromStart := l.epochs.TruncateFromStart(l.logStart)
	if fromEnd || fromStart || !epochsKnown || l.epochsUnwritten {
		if err := l.writeEpochs(); vfs.IsFull(err) {
			l.epochsUnwritten = true // The log must open, so that it can be deleted from.
		} else if err != nil {
			return err
		}
	}
	if err := l.loadTxnIndexes(has); err != nil {
		return err
	}
	return l.loadProducers(clean)
}

// prepareDir creates or checks the directory, unless it has been verified, and returns its files after any cleanup.
func (l *Log) prepareDir(clean, verified bool) ([]os.DirEntry, error) {
	if !verified {
		if err := l.dir.fs.MkdirAll(l.dir.path, 0o755); err != nil {
			return nil, err
		}
		if err := l.loadMetadata(); err != nil {
			return nil, err
		}
	}
	entries, err := l.dir.fs.ReadDir(l.dir.path)
	if err != nil {
		return nil, err
	}
	durable := l.recoveryPoint
	if clean {
		durable = math.MaxInt64
	}
	marked, err := l.markMissingSegments(entries, durable)
	if err == nil {
		err = l.dir.cleanUp(entries)
	}
	// The listing is out of date only if a missing segment was marked, or the cleanup has dealt with the .swap files of a compaction.
	if err == nil && (marked || slices.ContainsFunc(entries, isSwap)) {
		return l.dir.fs.ReadDir(l.dir.path)
	}
	return entries, err
}

// firstSegment creates the segment of an empty log.
func (l *Log) firstSegment() error {
	s, err := l.createSegment(l.logStart)
	if err != nil {
		return err
	}
	l.segments = []*segment{s}
	l.dirDirty = true
	l.logEnd = s.base
	return nil
}

// endOfFile returns the offset after the last batch of a file.
func endOfFile(fsys vfs.FS, path string, base int64) (int64, error) {
	f, err := fsys.OpenFile(path, os.O_RDONLY, 0)
	if err != nil {
		return 0, err
	}
	defer func() { _ = f.Close() }() // read-only
	size, err := f.Size()
	if err != nil {
		return 0, err
	}
	scan := scanner{file: f, end: size, buf: make([]byte, scanBytes)}
	end := base
	for {
		h, err := scan.next()
		if err != nil || h == nil {
			return end, err
		}
		end = h.NextOffset()
	}
}

// findSegments lists the segments and snapshots. It removes orphaned index files.
func (l *Log) findSegments(entries []os.DirEntry) error {
	bases := map[int64]bool{}
	for _, e := range entries {
		base, suffix, ok := parseSegmentName(e.Name())
		if !ok || suffix != logSuffix {
			continue
		}
		st, err := e.Info()
		if err != nil {
			return err
		}
		if st.Size() > maxSegmentBytes {
			return fmt.Errorf("segment %s has %d bytes, more than the 2 GiB that an index can address", e.Name(), st.Size())
		}
		bases[base] = true
		s := newSegment(l.dir.path, base, st.ModTime())
		s.size = st.Size()
		s.jitterMs = segmentJitterMs(l.config, l.jitter)
		l.segments = append(l.segments, s)
	}
	slices.SortFunc(l.segments, func(a, b *segment) int { return cmp.Compare(a.base, b.base) })
	for _, e := range entries {
		base, suffix, ok := parseSegmentName(e.Name())
		switch {
		case ok && suffix == snapshotSuffix:
			l.snapshots.add(base)
		case ok && bases[base] && suffix == unflushedSuffix:
			l.segments[l.segmentAt(base)].unflushed.Store(true)
		case ok && !bases[base] && slices.Contains(segmentSuffixes, suffix):
			l.logger.Warn("removing an orphaned index", "file", e.Name())
			if err := l.dir.remove(e.Name()); err != nil {
				return err
			}
		}
	}
	return nil
}

// loadEpochs reads the leader epochs. It returns false if they are unknown and must be rebuilt from the records.
func (l *Log) loadEpochs() (bool, error) {
	data, err := l.dir.read(epochCheckpointName)
	if isNotExist(err) {
		// A new log has none, and no records either.
		return len(l.segments) == 0, nil
	}
	if err != nil {
		return false, err
	}
	if len(data) <= len("0\n") {
		// Kafka leaves an empty file in a new partition, and a power loss may leave one anywhere, or only its version.
		return !slices.ContainsFunc(l.segments, func(s *segment) bool { return s.size > 0 || s.base > 0 }), nil
	}
	l.epochs, err = leaderepoch.Parse(data)
	if err != nil {
		l.logger.Warn("corrupt leader epoch checkpoint; rebuilding it from the records", "error", err)
		l.epochs = nil
		return false, nil
	}
	// A power loss can leave a checkpoint that lists no epoch. Recovery alone would miss the epochs of flushed segments.
	return len(l.epochs) > 0 || len(l.segments) <= 1, nil
}

// rebuildEpochs reads the leader epochs from the local batches, and appends them to the epochs of the remote records. If the remote
// epochs are unknown, the first local epoch is stretched back to the log start. A tiered log takes its start from its first epoch,
// and would otherwise appear to begin at its first local segment.
func (l *Log) rebuildEpochs(remote leaderepoch.History) error {
	l.epochs = remote
	for _, s := range l.segments {
		if isPlaceholder(s.size) {
			continue
		}
		err := l.eachHeader(s, 0, func(h header, _ int64) error {
			if h.LeaderEpoch() > l.epochs.Latest() {
				l.epochs.Assign(h.LeaderEpoch(), h.BaseOffset())
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	if l.reachesBack() && len(l.epochs) > 0 {
		l.epochs[0].StartOffset = min(l.epochs[0].StartOffset, l.logStart)
	}
	return nil
}

// openActive loads the last segment's indexes and finds the log's end.
func (l *Log) openActive(clean bool) error {
	s := l.active()
	if !s.loaded {
		err := l.loadIndexes(s)
		if errors.Is(err, errIndex) {
			l.logger.Warn("rebuilding the indexes of the active segment", "error", err)
			err = l.recoverFrom(s.base)
			s = l.active()
		}
		if err != nil {
			return err
		}
	}
	err := l.findEnd(s)
	if clean && l.endBeyondDamage(s, errcode.Of(err) == errcode.CorruptMessage) {
		return nil
	}
	if errcode.Of(err) == errcode.CorruptMessage || errors.Is(err, io.ErrUnexpectedEOF) {
		l.logger.Warn("partial batch after a clean shutdown; recovering the log", "error", err)
		if err := l.recoverFrom(s.base); err != nil {
			return err
		}
		err = l.findEnd(s)
	}
	return err
}

// findEnd finds the log end by scanning from the last index entry. A cleanly closed log ends with a complete batch.
func (l *Log) findEnd(s *segment) error {
	position := int64(0)
	last, err := s.offsets.last()
	if err != nil {
		return err
	}
	if last != nil && s.maxTime >= 0 { // With an empty time index, only a scan from the start finds the largest timestamp.
		position = entryPosition(last)
	}
	l.logEnd = s.base
	return l.eachHeader(s, position, func(h header, _ int64) error {
		l.logEnd = h.NextOffset()
		if t := segmentindex.NewestIn(h); t > s.maxTime {
			s.maxTime = t
			s.maxTimeOffset = h.LastOffset()
		}
		return nil
	})
}

// loadProducers rebuilds the producer state up to the log end and drops unneeded snapshots.
func (l *Log) loadProducers(clean bool) error {
	newest := l.snapshots.newest()
	if err := l.snapshots.cut(l.logEnd); err != nil {
		return err
	}
	err := l.snapshots.remove(func(o int64) bool {
		// A snapshot stays if a segment begins at its offset, or if the clean shutdown just before this start has written it. After a
		// crash, the snapshot of an earlier shutdown must go: recovery has not checked it, and a roll at its offset would rely on it.
		ofShutdown := clean && o == newest
		return !ofShutdown && !slices.ContainsFunc(l.segments, func(s *segment) bool { return s.base == o })
	})
	if err != nil {
		return err
	}
	if !clean && l.producers.End() == l.logEnd {
		l.firstUnstable = l.producers.FirstUnstable()
		return nil // recovery has already rebuilt the state
	}
	return l.rebuildProducers()
}

// rebuildProducers replays the producer state from the latest snapshot to the log end.
func (l *Log) rebuildProducers() error {
	if err := l.snapshots.load(l.segments[0].base, l.logEnd, l.now()); err != nil {
		return err
	}
	if err := l.replayProducers(l.logEnd); err != nil {
		return err
	}
	unstable := l.producers.FirstUnstable()
	l.mu.Lock()
	l.firstUnstable = unstable
	l.mu.Unlock()
	return nil
}

// replayProducers replays the producer state from its current end up to an offset.
func (l *Log) replayProducers(to int64) error {
	from := l.producers.End()
	if from >= to {
		return nil // the snapshot is up to date
	}
	for i := max(0, l.segmentAt(from)); i < len(l.segments) && l.segments[i].base < to; i++ {
		s := l.segments[i]
		if isPlaceholder(s.size) {
			continue
		}
		err := l.eachHeader(s, 0, func(h header, position int64) error {
			if h.LastOffset() < from || h.BaseOffset() >= to || !h.HasProducerID() {
				return nil
			}
			return l.replayBatch(s, h, position)
		})
		if err != nil {
			return err
		}
	}
	l.producers.SetEnd(max(l.producers.End(), to))
	return nil
}

func removeIfExists(fsys vfs.FS, path string) error { return unlessMissing(fsys.Remove(path)) }
