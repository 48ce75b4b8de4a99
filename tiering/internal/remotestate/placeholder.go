package remotestate

import (
	"slices"

	"chancery.example/chancery.git/services/kafka/remotelog"
	"chancery.example/chancery.git/services/kafka/uuid"
)

// Of segments that are lost together with their index object, only the offsets are known. A placeholder stands for each such range:
// a finished copy whose object has never existed. Readers, checks, retention and release 0.9 take it for one missing segment. Only
// repairs differ, because they may replace a part of it.

// placeholderBytes is less than any batch has. A size that is too small lets nothing expire early.
const placeholderBytes = 1

// IsPlaceholder reports whether a segment of a size is a placeholder.
func IsPlaceholder[T int32 | int64](sizeBytes T) bool { return sizeBytes == placeholderBytes }

// EntryOf returns a segment in the state of its record.
func EntryOf(s *remotelog.Segment) Entry {
	return Entry{Segment: s, State: s.State, EventTimestampMs: s.EventTimestampMs, CustomMetadata: s.CustomMetadata}
}

// PlaceholderOf returns a placeholder, without an id, for all offsets of an index.
func PlaceholderOf(x *remotelog.Index, custom []byte) *remotelog.Segment {
	s := asSegment(x)
	s.Topic = x.Object.Topic
	s.Partition = x.Object.Partition
	s.SizeBytes = placeholderBytes
	s.State = remotelog.CopyFinished
	s.MaxTimestampMs = x.NewestMs
	s.EventTimestampMs = x.EventTimestampMs
	s.CustomMetadata = custom
	return s
}

// Cover picks the candidates that hold records of a lost segment from an offset on, and returns the ranges that they leave.
func Cover(lost *remotelog.Segment, from int64, candidates []Entry) (chain []Entry, left []Gap) {
	log := logOf(lost, from)
	var overlapping []Entry
	for _, e := range candidates {
		if e.EndOffset >= log.Start && e.StartOffset < log.End {
			overlapping = append(overlapping, e)
		}
	}
	line := LineageOf(SegmentsOf(overlapping), log)
	return line.chain(), line.Lacks(log)
}

// logOf returns a log that has only a segment's offsets, from one on.
func logOf(s *remotelog.Segment, from int64) *Log {
	return &Log{Epochs: s.LeaderEpochs, Start: max(from, s.StartOffset), LocalStart: s.EndOffset + 1, End: s.EndOffset + 1}
}

// chain returns the segments of a lineage without indexes.
func (l *Lineage) chain() (chain []Entry) {
	for _, r := range l.runs {
		chain = slices.AppendSeq(chain, Segments{root: r.node}.All())
	}
	return chain
}

// Remainder returns the placeholders for what some segments leave of a placeholder, from an offset on.
func Remainder(whole *remotelog.Segment, from int64, segments []Entry, newID func() uuid.UUID) (rest []Entry) {
	chain, gaps := Cover(whole, from, segments)
	for _, gap := range gaps {
		s := *whole
		s.ID = newID()
		s.StartOffset = gap.Start
		s.EndOffset = gap.End - 1
		s.LeaderEpochs = epochsAround(whole.LeaderEpochs, s.StartOffset, s.EndOffset)
		// The records were written before the next segment was uploaded. With the time of the whole index, they would keep all later
		// segments from expiring.
		if next := slices.IndexFunc(chain, func(e Entry) bool { return e.StartOffset >= gap.End }); next >= 0 {
			s.MaxTimestampMs = min(s.MaxTimestampMs, max(chain[next].MaxTimestampMs, chain[next].Segment.EventTimestampMs))
		}
		rest = append(rest, EntryOf(&s))
	}
	return rest
}
