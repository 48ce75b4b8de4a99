package log

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"os"
	"slices"

	"chancery.example/chancery.git/services/lib/vfs"
)

// A producer snapshot is: version int16 (1), CRC-32C uint32 of everything after it, number of entries int32, and per
// entry: producer id int64, epoch int16, last sequence int32, last offset int64, offset delta int32, timestamp int64,
// coordinator epoch int32, first offset of the open transaction int64 (-1 for none).
const (
	snapshotVersion     = 1
	snapshotHeaderBytes = 10
	snapshotEntryBytes  = 46
)

var errSnapshot = errors.New("not a valid producer snapshot")

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// snapshotChunkEntries is how many entries are encoded at a time. Appends wait for that long.
const snapshotChunkEntries = 2048

// writeSnapshot writes the checksum last, so that an interrupted snapshot is invalid.
func writeSnapshot(to io.WriterAt, list []*producer, encode func([]byte, []*producer) []byte) error {
	head := make([]byte, snapshotHeaderBytes)
	binary.BigEndian.PutUint16(head, snapshotVersion)
	binary.BigEndian.PutUint32(head[6:], uint32(len(list)))
	crc, position := crc32.Checksum(head[6:], castagnoli), int64(len(head))
	b := make([]byte, 0, min(len(list), snapshotChunkEntries)*snapshotEntryBytes)
	for chunk := range slices.Chunk(list, snapshotChunkEntries) {
		b = encode(b[:0], chunk)
		if _, err := to.WriteAt(b, position); err != nil {
			return err
		}
		crc, position = crc32.Update(crc, castagnoli, b), position+int64(len(b))
	}
	binary.BigEndian.PutUint32(head[2:], crc)
	_, err := to.WriteAt(head, 0)
	return err
}

func appendSnapshotEntries(b []byte, list []*producer, before map[*producer]*producer) []byte {
	for _, p := range list {
		p = cmp.Or(before[p], p)
		lastOffset, delta := int64(-1), int32(0)
		if p.n > 0 {
			lastOffset, delta = p.batches[p.n-1].lastOffset, p.batches[p.n-1].offsetDelta
		}
		b = binary.BigEndian.AppendUint64(b, uint64(p.id))
		b = binary.BigEndian.AppendUint16(b, uint16(p.epoch))
		b = binary.BigEndian.AppendUint32(b, uint32(p.lastSequence()))
		b = binary.BigEndian.AppendUint64(b, uint64(lastOffset))
		b = binary.BigEndian.AppendUint32(b, uint32(delta))
		b = binary.BigEndian.AppendUint64(b, uint64(p.lastTimestamp))
		b = binary.BigEndian.AppendUint32(b, uint32(p.coordinatorEpoch))
		b = binary.BigEndian.AppendUint64(b, uint64(p.txnStart))
	}
	return b
}

func parseSnapshot(b []byte) ([]*producer, error) {
	if len(b) < snapshotHeaderBytes || binary.BigEndian.Uint16(b) != snapshotVersion {
		return nil, fmt.Errorf("%w: version", errSnapshot)
	}
	if binary.BigEndian.Uint32(b[2:]) != crc32.Checksum(b[6:], castagnoli) {
		return nil, fmt.Errorf("%w: checksum", errSnapshot)
	}
	n := int(int32(binary.BigEndian.Uint32(b[6:])))
	b = b[snapshotHeaderBytes:]
	if n < 0 || n > len(b)/snapshotEntryBytes {
		return nil, fmt.Errorf("%w: %d entries in %d bytes", errSnapshot, n, len(b))
	}
	out := make([]*producer, n)
	for i := range out {
		e := b[i*snapshotEntryBytes:]
		p := newProducer(int64(binary.BigEndian.Uint64(e)))
		p.epoch = int16(binary.BigEndian.Uint16(e[8:]))
		p.lastTimestamp = int64(binary.BigEndian.Uint64(e[26:]))
		p.coordinatorEpoch = int32(binary.BigEndian.Uint32(e[34:]))
		p.txnStart = max(-1, int64(binary.BigEndian.Uint64(e[38:])))
		if last := int64(binary.BigEndian.Uint64(e[14:])); last >= 0 {
			p.batches[0] = batchInfo{
				lastSequence: int32(binary.BigEndian.Uint32(e[10:])), lastOffset: last,
				offsetDelta: int32(binary.BigEndian.Uint32(e[22:])), timestamp: p.lastTimestamp,
			}
			p.n = 1
		}
		out[i] = &p
	}
	return out, nil
}

// dueSnapshot is a snapshot that is listed in Log.snapshots but not written yet. It shares the producers with the live state.
type dueSnapshot struct {
	offset int64
	list   []*producer
	// before holds the state at the offset of those that have changed since.
	before map[*producer]*producer
}

// preserve must precede a change to a producer. The caller holds the producers' lock.
func (d *dueSnapshot) preserve(p *producer) {
	if d != nil && d.before[p] == nil {
		d.before[p] = new(*p)
	}
}

// takeSnapshot writes the producer state at its end offset, unless that snapshot exists. It is not synced: a crash costs only
// the time to rebuild the state.
func (l *Log) takeSnapshot() error {
	if _, err := l.beginSnapshot(); err != nil {
		return err
	}
	return l.finishSnapshot()
}

// snapshotAtRoll is takeSnapshot, but leaves a large snapshot to the flush that follows a roll, so that appends do not wait for it.
func (l *Log) snapshotAtRoll() error {
	entries, err := l.beginSnapshot()
	if err != nil || entries > snapshotChunkEntries && l.rolled != nil {
		return err
	}
	return l.finishSnapshot()
}

func (l *Log) beginSnapshot() (entries int, err error) {
	if err := l.finishSnapshot(); err != nil {
		return 0, err
	}
	s := &l.producers
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.end <= s.snapshotEnd {
		return 0, nil
	}
	s.due.Store(&dueSnapshot{offset: s.end, list: s.all, before: map[*producer]*producer{}})
	s.snapshotEnd = s.end
	if at, ok := slices.BinarySearch(l.snapshots, s.end); !ok {
		l.snapshots = slices.Insert(l.snapshots, at, s.end)
	}
	return len(s.all), nil
}

// finishSnapshot writes the due snapshot, if any. It must precede reading snapshots, and removing them or the records from which
// they could be rebuilt. It is safe for concurrent use; the caller must not hold the producers' lock.
func (l *Log) finishSnapshot() error {
	s := &l.producers
	if s.due.Load() == nil {
		return nil
	}
	l.dirMu.Lock()
	defer l.dirMu.Unlock()
	due := s.due.Load()
	if due == nil {
		return nil
	}
	if err := l.writable(); err != nil {
		return err
	}
	f, err := l.fs.OpenFile(segmentPath(l.dir, due.offset, snapshotSuffix), os.O_CREATE|os.O_TRUNC|os.O_WRONLY, 0o644)
	if err != nil {
		return err
	}
	err = writeSnapshot(f, due.list, func(b []byte, chunk []*producer) []byte {
		s.mu.Lock()
		defer s.mu.Unlock()
		return appendSnapshotEntries(b, chunk, due.before)
	})
	if err = errors.Join(err, f.Close()); err == nil {
		s.due.Store(nil)
	}
	return err
}

// removeSnapshots removes the snapshots that match.
func (l *Log) removeSnapshots(match func(offset int64) bool) error {
	if err := l.finishSnapshot(); err != nil {
		return err
	}
	keep := l.snapshots[:0]
	var errs []error
	for _, offset := range l.snapshots {
		if !match(offset) {
			keep = append(keep, offset)
			continue
		}
		errs = append(errs, removeIfExists(l.fs, segmentPath(l.dir, offset, snapshotSuffix)))
	}
	l.snapshots = keep
	l.producers.snapshotEnd = 0
	if n := len(keep); n > 0 {
		l.producers.snapshotEnd = keep[n-1]
	}
	return errors.Join(errs...)
}

// cutSnapshots durably removes the snapshots after an offset. If one reappeared after a power loss, once the log had grown past
// it, it would describe records that are no longer in the log.
func (l *Log) cutSnapshots(end int64) error {
	if n := len(l.snapshots); n == 0 || l.snapshots[n-1] <= end {
		return nil
	}
	if err := l.removeSnapshots(func(o int64) bool { return o > end }); err != nil {
		return err
	}
	return l.fs.SyncDir(l.dir)
}

// restoreProducers loads the newest valid snapshot at or below an offset, and clears the state when there is none. Corrupt
// snapshots are removed.
func (l *Log) restoreProducers(upTo int64) error {
	if err := l.finishSnapshot(); err != nil {
		return err
	}
	s := &l.producers
	s.mu.Lock()
	defer s.mu.Unlock()
	for i := len(l.snapshots) - 1; i >= 0; i-- {
		offset := l.snapshots[i]
		if offset > upTo {
			continue
		}
		data, err := l.fs.ReadFile(segmentPath(l.dir, offset, snapshotSuffix))
		if err != nil && !l.isFileFault(err) {
			return err
		}
		list, err := parseSnapshot(data)
		if err == nil {
			s.restore(list, offset, l.now())
			return nil
		}
		l.logger.Warn("removing a corrupt producer snapshot", "offset", offset, "error", err)
		if err := l.removeSnapshots(func(o int64) bool { return o == offset }); err != nil {
			return err
		}
	}
	s.reset(l.segments[0].base)
	return nil
}

func removeIfExists(fsys vfs.FS, path string) error { return unlessMissing(fsys.Remove(path)) }
