package producerstate

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"slices"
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

// SnapshotChunkEntries is how many entries are encoded at a time. Appends wait for that long.
const SnapshotChunkEntries = 2048

// Snapshot is the producers as they were before an offset.
type Snapshot []*producer

// Encode returns the bytes of the snapshot's file.
func (s Snapshot) Encode() []byte {
	out := make(snapshotBuffer, snapshotHeaderBytes+len(s)*snapshotEntryBytes)
	encode := func(b []byte, chunk []*producer) []byte { return appendSnapshotEntries(b, chunk, nil) }
	_ = writeSnapshot(out, s, encode) // The buffer takes everything.
	return out
}

// OpenTransactions returns the first offsets of the open transactions, by producer id.
func (s Snapshot) OpenTransactions() map[int64]int64 {
	open := map[int64]int64{}
	for _, p := range s {
		if p.txnStart >= 0 {
			open[p.id] = p.txnStart
		}
	}
	return open
}

// CheckBefore returns an error if the snapshot cannot be that of an offset, because it knows of a later batch.
func (s Snapshot) CheckBefore(offset int64) error {
	for _, p := range s {
		if last := max(p.txnStart, p.batches[0].lastOffset); last >= offset {
			return fmt.Errorf("the producer state at offset %d has producer %d at the later offset %d", offset, p.id, last)
		}
	}
	return nil
}

// snapshotBuffer has the size of the snapshot that is written to it.
type snapshotBuffer []byte

func (b snapshotBuffer) WriteAt(p []byte, position int64) (int, error) {
	return copy(b[position:], p), nil
}

// writeSnapshot writes the checksum last, so that an interrupted snapshot is invalid.
func writeSnapshot(to io.WriterAt, list []*producer, encode func([]byte, []*producer) []byte) error {
	head := make([]byte, snapshotHeaderBytes)
	binary.BigEndian.PutUint16(head, snapshotVersion)
	binary.BigEndian.PutUint32(head[6:], uint32(len(list)))
	crc, position := crc32.Checksum(head[6:], castagnoli), int64(len(head))
	b := make([]byte, 0, min(len(list), SnapshotChunkEntries)*snapshotEntryBytes)
	for chunk := range slices.Chunk(list, SnapshotChunkEntries) {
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

// ParseSnapshot reads the file of a snapshot.
func ParseSnapshot(b []byte) (Snapshot, error) {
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
