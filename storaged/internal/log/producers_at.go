package log

import (
	"fmt"
	"maps"
	"slices"
)

// ProducersAt returns a valid producer snapshot for an offset of the local log. Snapshots are not synced, so one
// that is missing or damaged is derived again. It is safe for concurrent use.
func (l *Log) ProducersAt(offset int64) ([]byte, error) {
	if err := l.finishSnapshot(); err != nil {
		return nil, err
	}
	data, err := l.fs.ReadFile(segmentPath(l.dir, offset, snapshotSuffix))
	if err == nil {
		if _, err = parseSnapshot(data); err == nil {
			return data, nil
		}
	}
	if !isNotExist(err) {
		l.logger.Warn("a producer snapshot is damaged; using the current state and the transaction indexes instead",
			"offset", offset, "error", err)
	}
	list, err := l.deriveProducers(offset)
	if err != nil {
		return nil, fmt.Errorf("producers of %s at %d: %w", l.dir, offset, err)
	}
	out := make(snapshotBuffer, snapshotHeaderBytes+len(list)*snapshotEntryBytes)
	return out, writeSnapshot(out, list, func(b []byte, chunk []*producer) []byte { return appendSnapshotEntries(b, chunk, nil) })
}

// deriveProducers returns what a reader of the records from an offset on cannot learn from them: the producers that have not written
// since, and the transactions that began before. It leaves out those that are committed by now, which hide nothing.
func (l *Log) deriveProducers(offset int64) ([]*producer, error) {
	byID := map[int64]*producer{}
	begun := func(id, first int64) {
		if byID[id] == nil {
			byID[id] = new(newProducer(id))
		}
		byID[id].txnStart = first
	}
	s := &l.producers
	s.mu.Lock()
	for _, p := range s.all {
		if p.n == 0 || p.batches[p.n-1].lastOffset < offset {
			byID[p.id] = new(*p)
			byID[p.id].txnStart = -1
		}
	}
	for _, t := range slices.Concat(s.ongoing, s.unreplicated) {
		if t.first < offset && (t.last < 0 || t.last >= offset) {
			begun(t.producerID, t.first)
		}
	}
	s.mu.Unlock()
	// The indexes come second, so that a transaction that is aborted meanwhile is in one of the two.
	aborted, err := l.AbortedTransactions(offset, offset)
	if err != nil {
		return nil, err
	}
	if l.LocalLogStartOffset() > offset {
		return nil, fmt.Errorf("%w: the offset has left the local log, with the markers that follow it", ErrNoSegment)
	}
	for _, t := range aborted {
		begun(t.ProducerID, t.FirstOffset)
	}
	var list []*producer
	for _, id := range slices.Sorted(maps.Keys(byID)) {
		list = append(list, byID[id])
	}
	return list, nil
}

// snapshotBuffer has the size of the snapshot that is written to it.
type snapshotBuffer []byte

func (b snapshotBuffer) WriteAt(p []byte, position int64) (int, error) {
	return copy(b[position:], p), nil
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
	list, err := parseSnapshot(at.Producers)
	if err != nil {
		return fmt.Errorf("the %d bytes of producer state at offset %d: %w", len(at.Producers), at.LocalStart, err)
	}
	for _, p := range list {
		if last := max(p.txnStart, p.batches[0].lastOffset); last >= at.LocalStart {
			return fmt.Errorf("the producer state at offset %d has producer %d at the later offset %d", at.LocalStart, p.id, last)
		}
	}
	return nil
}
