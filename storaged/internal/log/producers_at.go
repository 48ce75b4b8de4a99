package log

import (
	"fmt"

	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/storaged/internal/producerstate"
)

// Producers returns the state of the log's producers. The log itself adds its batches to it.
func (l *Log) Producers() *producerstate.State { return l.producers }

// ProducersAt returns a valid producer snapshot for an offset of the local log. Snapshots are not synced, so one
// that is missing or damaged is derived again. It is safe for concurrent use.
func (l *Log) ProducersAt(offset int64) ([]byte, error) {
	if err := l.snapshots.finish(); err != nil {
		return nil, err
	}
	data, err := l.dir.fs.ReadFile(l.snapshots.path(offset))
	if err == nil {
		_, err = producerstate.ParseSnapshot(data)
		if err == nil {
			return data, nil
		}
	}
	if !isNotExist(err) {
		l.logger.Warn("a producer snapshot is damaged; using the current state and the transaction indexes instead",
			"offset", offset, "error", err)
	}
	derived, err := l.producers.Derive(offset, func() ([]storage.AbortedTransaction, error) {
		return l.AbortedTransactions(offset, offset)
	})
	if err == nil && l.LocalLogStartOffset() > offset {
		err = fmt.Errorf("%w: the offset has left the local log, with the markers that follow it", ErrNoSegment)
	}
	if err != nil {
		return nil, fmt.Errorf("producers of %s at %d: %w", l.dir.path, offset, err)
	}
	return derived.Encode(), nil
}

// Check returns an error unless the state is complete and plausible for a log whose leader has the given epoch. Unlike
// StartLocallyAt, it does not take an empty snapshot for one without producers, since a power loss leaves the same.
func (at *LocalStart) Check(leaderEpoch int32) error {
	if at.LogStart < 0 || at.LocalStart < at.LogStart || at.LocalStart > maxCopiedOffset {
		return fmt.Errorf("a log that starts at %d cannot have its local part from %d on", at.LogStart, at.LocalStart)
	}
	for i, e := range at.Epochs {
		falls := i > 0 && (e.Epoch <= at.Epochs[i-1].Epoch || e.StartOffset < at.Epochs[i-1].StartOffset)
		if falls || e.Epoch < 0 || e.Epoch > leaderEpoch || e.StartOffset < 0 {
			return fmt.Errorf("leader epoch %d begins at offset %d; epochs and offsets must rise, up to epoch %d",
				e.Epoch, e.StartOffset, leaderEpoch)
		}
	}
	snapshot, err := producerstate.ParseSnapshot(at.Producers)
	if err != nil {
		return fmt.Errorf("the %d bytes of producer state at offset %d: %w", len(at.Producers), at.LocalStart, err)
	}
	return snapshot.CheckBefore(at.LocalStart)
}
