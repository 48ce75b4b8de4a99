package browse

import (
	"fmt"
	"strings"

	"chancery.example/chancery.git/services/base/lists"
)

// Span is the offsets of a partition from Next up to, but not including, End.
type Span struct {
	Partition int32
	Next, End int64
}

// Cursor is what is left of a scan.
type Cursor []Span

const spanFormat = "%d:%d-%d"

// String returns a form such as "0:5-100,2:0-7".
func (c Cursor) String() string {
	return strings.Join(lists.Map(c, func(s Span) string { return fmt.Sprintf(spanFormat, s.Partition, s.Next, s.End) }), ",")
}

// ParseCursor is the inverse of String.
func ParseCursor(text string) (Cursor, error) {
	if text == "" {
		return nil, nil
	}
	var c Cursor
	seen := map[int32]bool{}
	for field := range strings.SplitSeq(text, ",") {
		var s Span
		_, err := fmt.Sscanf(field, spanFormat, &s.Partition, &s.Next, &s.End)
		if err != nil || s.Partition < 0 || s.Next < 0 || s.End < s.Next || seen[s.Partition] || (Cursor{s}).String() != field {
			return nil, fmt.Errorf("%q is not part of a cursor: expected PARTITION:FROM-TO, once for each partition", field)
		}
		c = append(c, s)
		seen[s.Partition] = true
	}
	return c, nil
}

// Before returns what a scan that began with c has read, if rest is left.
func (c Cursor) Before(rest Cursor) (read Cursor) {
	next := lists.Index(rest, func(s Span) (int32, int64) { return s.Partition, s.Next })
	for _, s := range c {
		if end, unfinished := next[s.Partition]; unfinished {
			s.End = end
		}
		if s.Next < s.End {
			read = append(read, s)
		}
	}
	return read
}

// Offsets counts the offsets that are left. It means nothing for a scan that follows.
func (c Cursor) Offsets() int64 { return lists.Sum(c, func(s Span) int64 { return s.End - s.Next }) }
