// Package segmentobject is the format of a segment in an object store, version 1, with the keys of the objects and the
// custom metadata that locates them.
//
// It owns those bytes: an object's layout, its checksums and the key format. It is pure, and must never know a store, a
// file or a clock.
//
// # An object
//
//	log       the bytes of the .log file as they are, so that a range of the object is a range of the log
//	sections  the indexes, concatenated
//	table     16-byte entries: kind uint16, zero uint16, length uint32, CRC-32C uint32, zero uint32. Sections come in the
//	          order of the table, without gaps, from the end of the log to the table
//	footer    64 bytes, see below
//
// All numbers are big-endian. Everything after the log is called the tail; a reader gets it with one request, since the
// segment's metadata records its length. The footer:
//
//	 0  magic            8 bytes   "CHSEGMNT"
//	 8  version          uint16    1
//	10  table entries    uint16
//	12  block size       uint32    bytes of the log that have a CRC together
//	16  log length       uint64
//	24  tail length      uint64    the footer included
//	32  segment CRC      uint32    CRC-32C of the log
//	36  table CRC        uint32
//	40  segment id       16 bytes
//	56  offset count     uint32    from the base offset to the end offset; 0 if unknown. Releases before 1.0 ignore it
//	60  footer CRC       uint32    CRC-32C of the 60 bytes before
//
// A reader of version 1 refuses other versions, and skips sections of kinds that it does not know, so that a kind may be
// added without a new version.
package segmentobject

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"math"
	"slices"

	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/remotelog"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/tiering/internal/objectstore"
)

const (
	magic      = "CHSEGMNT"
	version    = 1
	entryBytes = 16
)

// FooterBytes is the length of the footer.
const FooterBytes = 64

// The kinds of sections.
const (
	kindOffsetIndex      = 1
	kindTimeIndex        = 2
	kindProducerSnapshot = 3
	kindTransactionIndex = 4
	kindLeaderEpochs     = 5
	kindBlockCRCs        = 6
	kindStamp            = 7
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Checksum returns the CRC-32C of bytes.
func Checksum(b []byte) uint32 { return crc32.Checksum(b, castagnoli) }

// Blocks returns the number of blocks in a log of the given length.
func Blocks(logBytes int64) int64 {
	return (logBytes + objectstore.BlockBytes - 1) / objectstore.BlockBytes
}

// EncodeTail builds what follows the log in an object.
func EncodeTail(id uuid.UUID, logBytes int64, x *objectstore.Indexes) ([]byte, error) {
	if logBytes < 0 || Blocks(logBytes) != int64(len(x.BlockCRCs)) {
		return nil, fmt.Errorf("%d block checksums for a log of %d bytes, expected %d", len(x.BlockCRCs), logBytes, Blocks(logBytes))
	}
	type section struct {
		kind uint16
		data []byte
	}
	sections := []section{
		{kindOffsetIndex, x.Offset},
		{kindTimeIndex, x.Time},
		{kindProducerSnapshot, x.ProducerSnapshot},
		{kindTransactionIndex, x.Transaction},
		{kindLeaderEpochs, encode(x.LeaderEpochs)},
		{kindBlockCRCs, encode(x.BlockCRCs)},
	}
	if x.Stamp != (remotelog.Stamp{}) {
		sections = append(sections, section{kindStamp, encode(x.Stamp)})
	}
	var out, table []byte
	for _, s := range sections {
		if uint64(len(s.data)) > 1<<32-1 {
			return nil, fmt.Errorf("section %d has %d bytes, which is too much", s.kind, len(s.data))
		}
		out = append(out, s.data...)
		table = append(table, encode(entry{Kind: s.kind, Bytes: uint32(len(s.data)), CRC: Checksum(s.data)})...)
	}
	end := encode(footer{
		Magic: [8]byte([]byte(magic)), Version: version, Entries: uint16(len(sections)), BlockBytes: objectstore.BlockBytes, ID: id,
		LogBytes: logBytes, TailBytes: int64(len(out) + len(table) + FooterBytes), SegmentCRC: x.SegmentCRC, TableCRC: Checksum(table),
		OffsetCount: x.OffsetCount,
	})
	return slices.Concat(out, table, end, encode(Checksum(end))), nil
}

// entry is stored in the table, field by field.
type entry struct {
	Kind, _       uint16
	Bytes, CRC, _ uint32
}

// footer is stored before the footer's checksum, field by field.
type footer struct {
	Magic                [8]byte
	Version, Entries     uint16
	BlockBytes           uint32
	LogBytes, TailBytes  int64
	SegmentCRC, TableCRC uint32
	ID                   uuid.UUID
	OffsetCount          uint32
}

// encode returns the bytes of numbers, and of structs and slices of them, which cannot fail.
func encode(value any) []byte {
	out, _ := binary.Append(nil, binary.BigEndian, value)
	return out
}

// decode reads as many values as the bytes hold.
func decode[T any](b []byte) []T {
	values := make([]T, len(b)/binary.Size(new(T)))
	_, _ = binary.Decode(b, binary.BigEndian, values) // The bytes suffice.
	return values
}

func corrupt(format string, args ...any) error {
	return fmt.Errorf("%w: %s", objectstore.ErrCorrupt, fmt.Sprintf(format, args...))
}

func decodeFooter(b []byte) (footer, error) {
	f := decode[footer](b)[0]
	if string(f.Magic[:]) != magic {
		return f, corrupt("the object has no segment footer")
	}
	if got, want := Checksum(b[:60]), binary.BigEndian.Uint32(b[60:]); got != want {
		return f, corrupt("the footer's checksum is %08x, expected %08x", got, want)
	}
	if f.Version != version {
		return f, corrupt("object format %d, this program knows %d", f.Version, version)
	}
	if f.BlockBytes != objectstore.BlockBytes {
		return f, corrupt("blocks of %d bytes, expected %d", f.BlockBytes, objectstore.BlockBytes)
	}
	return f, nil
}

// footerOf decodes a footer that must be a given segment's.
func footerOf(id uuid.UUID, logBytes, tailBytes int64, b []byte) (footer, error) {
	f, err := decodeFooter(b)
	if err == nil && (f.ID != id || f.LogBytes != logBytes || f.TailBytes != tailBytes) {
		err = corrupt("the object is of segment %s with %d bytes and %d behind it, expected segment %s with %d and %d",
			f.ID, f.LogBytes, f.TailBytes, id, logBytes, tailBytes)
	}
	return f, err
}

// CheckFooter checks that the last bytes of an object are a given segment's. Errors are objectstore.ErrCorrupt.
func CheckFooter(id uuid.UUID, logBytes, tailBytes int64, last [FooterBytes]byte) error {
	_, err := footerOf(id, logBytes, tailBytes, last[:])
	return err
}

// DecodeTail reads what follows the log in the object of a segment, and checks all of it. The result refers to the bytes
// of tail. Errors are objectstore.ErrCorrupt.
func DecodeTail(id uuid.UUID, logBytes int64, tail []byte) (*objectstore.Indexes, error) {
	if len(tail) < FooterBytes {
		return nil, corrupt("%d bytes after the log are too few for a footer", len(tail))
	}
	at := len(tail) - FooterBytes
	f, err := footerOf(id, logBytes, int64(len(tail)), tail[at:])
	if err != nil {
		return nil, err
	}
	if int(f.Entries)*entryBytes > at {
		return nil, corrupt("a table of %d sections does not fit", f.Entries)
	}
	at -= int(f.Entries) * entryBytes
	table := tail[at : len(tail)-FooterBytes]
	if got := Checksum(table); got != f.TableCRC {
		return nil, corrupt("the table's checksum is %08x, expected %08x", got, f.TableCRC)
	}
	x := &objectstore.Indexes{SegmentCRC: f.SegmentCRC, OffsetCount: f.OffsetCount}
	rest := tail[:at]
	for _, e := range decode[entry](table) {
		if uint64(e.Bytes) > uint64(len(rest)) {
			return nil, corrupt("section %d of %d bytes does not fit", e.Kind, e.Bytes)
		}
		section := rest[:e.Bytes:e.Bytes]
		rest = rest[e.Bytes:]
		if got := Checksum(section); got != e.CRC {
			return nil, corrupt("the checksum of section %d is %08x, expected %08x", e.Kind, got, e.CRC)
		}
		if len(section)%addSection(x, e.Kind, section) != 0 {
			return nil, corrupt("section %d of %d bytes has no whole entries", e.Kind, len(section))
		}
	}
	if len(rest) > 0 {
		return nil, corrupt("%d bytes belong to no section", len(rest))
	}
	if int64(len(x.BlockCRCs)) != Blocks(logBytes) {
		return nil, corrupt("%d block checksums for a log of %d bytes", len(x.BlockCRCs), logBytes)
	}
	return x, nil
}

// addSection returns the size of the section's entries.
func addSection(x *objectstore.Indexes, kind uint16, section []byte) (itemBytes int) {
	switch kind {
	case kindOffsetIndex:
		x.Offset = section
		itemBytes = 8
	case kindTimeIndex:
		x.Time = section
		itemBytes = 12
	case kindProducerSnapshot:
		x.ProducerSnapshot = section
	case kindTransactionIndex:
		x.Transaction = section
		itemBytes = 34
	case kindLeaderEpochs:
		x.LeaderEpochs = decode[kafka.EpochStart](section)
		itemBytes = 12
	case kindBlockCRCs:
		x.BlockCRCs = decode[uint32](section)
		itemBytes = 4
	case kindStamp:
		x.Stamp = cmp.Or(decode[remotelog.Stamp](section)...)
		itemBytes = 20
	}
	return max(itemBytes, 1)
}

// Locate recovers a segment's custom metadata from its object's key, size and footer. s is the result of ParseKey.
func Locate(prefix string, s *objectstore.SegmentMetadata, objectBytes int64, last [FooterBytes]byte) (Custom, error) {
	f, err := decodeFooter(last[:])
	if err != nil {
		return Custom{}, err
	}
	if f.TailBytes < FooterBytes || f.TailBytes > min(objectBytes, math.MaxUint32) || f.LogBytes != objectBytes-f.TailBytes {
		return Custom{}, corrupt("the footer describes %d and %d bytes, but the object has %d", f.LogBytes, f.TailBytes, objectBytes)
	}
	c := Custom{TailBytes: uint32(f.TailBytes), SegmentCRC: f.SegmentCRC, LastLeaderEpoch: s.LastLeaderEpoch(), Prefix: prefix}
	if s.Topic != "" {
		c.Layout = ByTopicName
	}
	return c, nil
}
