package browse

import (
	"bytes"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"hash/crc32"

	"chancery.example/chancery.git/services/base/lists"
)

// Span is the offsets of a partition from Next up to, but not including, End.
type Span struct {
	Partition int32
	Next, End int64
}

// Cursor is what is left of a scan.
type Cursor []Span

// String returns a short form for addresses. Each span is three varints, which are its differences from the span before it, since
// the partitions of a topic tend to be alike. So 1,000 partitions take about 6 KB.
func (c Cursor) String() string {
	var packed []byte
	var last Span
	for _, s := range c {
		packed = binary.AppendVarint(packed, int64(s.Partition-last.Partition))
		packed = binary.AppendVarint(packed, s.Next-last.Next)
		packed = binary.AppendVarint(packed, (s.End-s.Next)-(last.End-last.Next))
		last = s
	}
	return base64.RawURLEncoding.EncodeToString(binary.BigEndian.AppendUint32(packed, crc32.ChecksumIEEE(packed)))
}

var errCursor = errors.New("the cursor in this address is damaged or cut off: search again")

// ParseCursor is the inverse of String. Empty text is no cursor.
func ParseCursor(text string) (Cursor, error) {
	if text == "" {
		return nil, nil
	}
	packed, err := base64.RawURLEncoding.DecodeString(text)
	if err != nil || len(packed) < crc32.Size {
		return nil, errCursor
	}
	var c Cursor
	var last Span
	seen := map[int32]bool{}
	for in := bytes.NewReader(packed[:len(packed)-crc32.Size]); in.Len() > 0; {
		// After an error the cursor differs from its text.
		partition, _ := binary.ReadVarint(in)
		next, _ := binary.ReadVarint(in)
		length, _ := binary.ReadVarint(in)
		last = Span{last.Partition + int32(partition), last.Next + next, last.End + next + length}
		if last.Partition < 0 || last.Next < 0 || last.End < last.Next || seen[last.Partition] {
			return nil, errCursor
		}
		c = append(c, last)
		seen[last.Partition] = true
	}
	if c.String() != text {
		return nil, errCursor
	}
	return c, nil
}

// Offsets counts the offsets that are left. It means nothing for a scan that follows.
func (c Cursor) Offsets() int64 { return lists.Sum(c, func(s Span) int64 { return s.End - s.Next }) }
