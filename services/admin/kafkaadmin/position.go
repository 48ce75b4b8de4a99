package kafkaadmin

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/base/units"
)

// PositionForms describes what ParsePosition reads, for help texts.
const PositionForms = "start, end, an offset (1200), offsets before the end (-100), a time ago (-10m, -2d), " +
	"a date (2026-03-01, 2026-03-01T14:30:00Z) or Unix milliseconds (@1772375400000)"

type positionKind int8

const (
	unset positionKind = iota
	atOffset
	beforeEnd
	atTime
)

// Position is a place in each partition of a topic. The zero value is "not given".
type Position struct {
	kind positionKind
	n    int64
}

// AtOffset is an offset; AtOffset(0) is the start.
func AtOffset(offset int64) Position { return Position{atOffset, offset} }

// BeforeEnd is n offsets before the end; BeforeEnd(0) is the end.
func BeforeEnd(n int64) Position { return Position{beforeEnd, n} }

// AtTime is the first record with a timestamp of t or later, or the end if there is none.
func AtTime(t time.Time) Position { return Position{atTime, max(0, t.UnixMilli())} }

// After reports whether the position is an offset greater than the given one.
func (p Position) After(offset int64) bool { return p.kind == atOffset && p.n > offset }

// Time returns the position's time, if it is one.
func (p Position) Time() (time.Time, bool) { return time.UnixMilli(p.n), p.kind == atTime }

// checkOffset refuses Unix milliseconds without their @, which would be clamped to the end of the log.
func (p Position) checkOffset(bounds Bounds) error {
	if year := time.UnixMilli(p.n).Year(); p.kind != atOffset || year < 2010 || year > 2100 {
		return nil
	}
	for _, end := range bounds.End {
		if end > p.n/2 {
			return nil
		}
	}
	return fmt.Errorf("offset %d is far past the end; for Unix milliseconds, write @%[1]d", p.n)
}

// ParsePosition reads one of PositionForms; empty text is the zero Position. A date without a zone is in now's zone.
func ParsePosition(text string, now time.Time) (Position, error) {
	text = strings.TrimSpace(text)
	switch strings.ToLower(text) {
	case "":
		return Position{}, nil
	case "start", "earliest", "beginning", "oldest":
		return AtOffset(0), nil
	case "end", "latest", "newest", "now":
		return BeforeEnd(0), nil
	}
	if n, err := strconv.ParseUint(text, 10, 63); err == nil {
		return AtOffset(int64(n)), nil
	}
	if n, err := strconv.ParseUint(text[1:], 10, 63); err == nil {
		switch {
		case text[0] == '-':
			return BeforeEnd(int64(n)), nil
		case text[0] == '@' && len(text[1:]) == len("1772375400"):
			return Position{}, fmt.Errorf("%q looks like seconds: expected milliseconds, such as %s000", text, text)
		case text[0] == '@':
			return Position{atTime, int64(n)}, nil
		}
	}
	if t, ok := parseTime(text, now); ok {
		return AtTime(t), nil
	}
	return Position{}, fmt.Errorf("%q is not a position: expected %s", text, PositionForms)
}

// FixedPosition returns a text that will always mean what this one means now. That is the text itself, unless it is a relative time.
func FixedPosition(text string, now time.Time) string {
	t, isRelative := parseTimeAgo(strings.TrimSpace(text), now)
	if strings.EqualFold(strings.TrimSpace(text), "now") {
		t = now
	} else if at, _ := ParsePosition(text, now); !isRelative || at.kind != atTime {
		return text
	}
	return t.UTC().Format(fixedLayout)
}

// EndOfMoment returns where a range must end so that it has all of a time as that is written: a day for a date, a minute for 14:30, and
// so on. It returns to itself unless from is the same time, since a range does not include its end and would then be empty.
func EndOfMoment(from, to string, now time.Time) string {
	start, _ := ParsePosition(from, now) // An error leaves no time.
	end, _ := ParsePosition(to, now)
	t, isTime := end.Time()
	if !isTime || start != end {
		return to
	}
	return t.Add(precisionOf(to)).UTC().Format(fixedLayout)
}

const fixedLayout = "2006-01-02T15:04:05.000Z"

// Inverted reports whether a range is empty because it begins after its end. Positions of different kinds are compared by their
// stretches.
func Inverted(from, to Position, stretches []Stretch) bool {
	switch {
	case from.kind != to.kind:
		return slices.ContainsFunc(stretches, func(s Stretch) bool { return s.From > s.To }) &&
			!slices.ContainsFunc(stretches, func(s Stretch) bool { return s.From < s.To })
	case from.kind == beforeEnd:
		return from.n < to.n
	}
	return from.n > to.n
}

// TimeReading says which moment a date without a zone stands for. It is empty for all other positions.
func TimeReading(text string, now time.Time) string {
	here, _ := ParsePosition(text, now) // An error leaves no time.
	t, isTime := here.Time()
	// No real zone is one second from UTC, so only a text that does not depend on the zone is the same there.
	elsewhere, err := ParsePosition(text, now.In(time.FixedZone("", 1)))
	if !isTime || err != nil || here == elsewhere {
		return ""
	}
	const layout = "2006-01-02 15:04:05 MST"
	local := t.In(now.Location()).Format(layout)
	utc := t.UTC().Format(layout)
	reading := strings.TrimSpace(text) + " is read as " + local
	if local != utc {
		reading += ", which is " + utc
	}
	return reading
}

// ParseDuration reads Go's durations, and those of configs and tables, which have units up to years.
func ParseDuration(text string) (time.Duration, bool) {
	if d, err := time.ParseDuration(text); err == nil {
		return d, true
	}
	plain, _ := units.Plain(".ms", text)        // An error leaves no number.
	ms, err := strconv.ParseUint(plain, 10, 43) // A duration has no room for more.
	if err != nil || plain == text {
		return 0, false
	}
	return time.Duration(ms) * time.Millisecond, true
}

// Resolve returns a position's offset in each partition, within its bounds.
func (a *Admin) Resolve(ctx context.Context, partitions []Partition, bounds Bounds, at Position) (Offsets, error) {
	if err := at.checkOffset(bounds); err != nil {
		return nil, err
	}
	offsets := make(Offsets, len(partitions))
	if at.kind == atTime {
		var err error
		offsets, err = a.listOffsets(ctx, partitions, at.n, ReadUncommitted)
		if err != nil {
			return nil, err
		}
	}
	for _, p := range partitions {
		offset := offsets[p.key()]
		end := bounds.End[p.key()]
		switch {
		case at.kind == unset:
			return nil, fmt.Errorf("no position given: expected %s", PositionForms)
		case at.kind == atOffset:
			offset = at.n
		case at.kind == beforeEnd:
			offset = end - at.n
		case offset < 0:
			offset = end
		}
		offsets[p.key()] = bounds.clamp(p.key(), offset)
	}
	return offsets, nil
}

// Stretch is the offsets of a partition between two positions.
type Stretch struct {
	TopicPartition
	// From and To are within the log, which begins at Start. To is exclusive.
	Start, From, To int64
	// Unstable counts the offsets that are left out at the end, because they are behind an open transaction.
	Unstable int64
}

// Stretches resolves two positions, which default to the start and the end. With an error, partitions that did not answer have no offsets.
func (a *Admin) Stretches(ctx context.Context, partitions []Partition, from, to Position, isolation Isolation) ([]Stretch, error) {
	// The high watermarks come first, so that records written meanwhile do not count as unstable.
	written, writtenErr := a.listOffsets(ctx, partitions, latestTimestamp, ReadUncommitted)
	answering := lists.Filter(partitions, func(p Partition) bool { return lookup(written, p.key()) != nil })
	bounds, err := a.Bounds(ctx, answering, isolation)
	starts, fromErr := a.Resolve(ctx, partitions, bounds, cmp.Or(from, AtOffset(0)))
	ends, toErr := a.Resolve(ctx, partitions, bounds, cmp.Or(to, BeforeEnd(0)))
	return lists.Map(partitions, func(p Partition) Stretch {
		s := Stretch{TopicPartition: p.key(), Start: bounds.Start[p.key()], From: starts[p.key()], To: ends[p.key()]}
		if s.To == bounds.End[p.key()] {
			s.Unstable = max(0, written[p.key()]-s.To)
		}
		return s
	}), cmp.Or(writtenErr, err, fromErr, toErr)
}

func (b Bounds) clamp(tp TopicPartition, offset int64) int64 {
	return max(b.Start[tp], min(offset, b.End[tp]))
}
