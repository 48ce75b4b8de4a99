package browse

import (
	"cmp"
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"chancery.example/chancery.git/services/base/lists"
)

// A search shows one page of matching records from all partitions of a topic, in the order of their times. This file is that k-way
// merge, without the IO, which is in search.go. It works in rounds: wanted says what to fetch from each partition, take goes through
// each answer, and finish returns the page.
//
// A full page has a bound, which is the rank of its last record. A partition whose next record ranks after the bound is not read any
// further. A candidate that an earlier record pushes off the page is given back: its partition is rewound to it, so the next page finds
// it again.

// Order is the direction of a search.
type Order int8

// The orders.
const (
	OldestFirst Order = 1
	NewestFirst Order = -1
)

const (
	// maxPageBytes bounds the records that a page holds. It has at least one, however large.
	maxPageBytes = 32 << 20
	// maxRoundBytes bounds what one round of fetches asks for.
	maxRoundBytes = 8 << 20
	// The first round shares firstRoundBytes among the partitions, and gives each at least minFetchBytes.
	firstRoundBytes = 256 << 10
	minFetchBytes   = 16 << 10
	// growth is how much more is read of a partition each time.
	growth = 4
)

// rank is a place in the merged order. Both fields are multiplied by the Order, so that less is always earlier.
//
// To take the partition whose next record is the earliest, again and again, is to sort all records by the latest time that their
// partition has had up to them. That is the time of a rank. It never falls within a partition, so the order of offsets stays.
type rank struct {
	timeMs    int64
	partition int32
}

const noTime = math.MinInt64

func (r rank) compare(other rank) int {
	return cmp.Or(cmp.Compare(r.timeMs, other.timeMs), cmp.Compare(r.partition, other.partition))
}

// source is a partition in a merge.
type source struct {
	// Span is what is left of whole.
	Span
	whole Span
	// rank is at most that of any record that is left.
	rank rank
	// width is how many offsets the next fetch is meant to cover.
	width          int64
	bytesPerOffset float64
}

func (s *source) isFinished() bool { return s.Next >= s.End }

// rankOf returns the rank of the source's next record, which has that time.
func (s *source) rankOf(timeMs int64, order Order) rank {
	return rank{max(s.rank.timeMs, timeMs*int64(order)), s.rank.partition}
}

// isUnread means that nothing is known yet about the times of its records.
func (s *source) isUnread() bool {
	return !s.isFinished() && s.rank.timeMs == noTime && s.Span == s.whole
}

// candidate is a match that is on the page, unless enough earlier ones turn up.
type candidate struct {
	*Record
	rank   rank
	source *source
}

// merge finds the first matches of several partitions in the merged order. It holds only the best candidates so far, and no buffer
// for each partition, so its memory does not grow with their number or with the size of their batches. It does no IO.
type merge struct {
	order   Order
	limit   int
	sources []*source
	// best is sorted, and bytes is its size. Once the page is full, only what ranks before bound can still get onto it.
	best  []candidate
	bytes int
	bound rank
	// batchBytes is the room that a fetch leaves for one batch. A node sends a larger one only for the first partition of a request.
	batchBytes int
}

func newMerge(spans Cursor, order Order, limit int) *merge {
	m := &merge{order: order, limit: limit, bound: rank{math.MaxInt64, math.MaxInt32}}
	m.batchBytes = max(minFetchBytes, firstRoundBytes/max(1, len(spans)))
	for _, span := range spans {
		const recordAndMarker = 2
		s := &source{Span: span, whole: span, rank: rank{noTime, span.Partition * int32(order)}}
		// The first fetch covers twice the partition's even share of the page, or the whole page if it is the only partition.
		s.width = int64(recordAndMarker + limit*min(2, len(spans))/len(spans))
		m.sources = append(m.sources, s)
	}
	return m
}

// window is a fetch that a merge needs.
type window struct {
	*source
	from     int64
	maxBytes int
}

// wanted returns the next round of fetches, the most urgent first. It is empty once the page is complete.
func (m *merge) wanted() (round []window) {
	open := lists.Filter(m.sources, func(s *source) bool { return !s.isFinished() && m.admits(s.rank) })
	slices.SortFunc(open, func(a, b *source) int { return a.rank.compare(b.rank) })
	bytes := 0
	for _, s := range open {
		s.width = min(s.width, s.End-s.Next)
		w := window{s, s.Next, m.batchBytes + withMargin(int(float64(s.width)*s.bytesPerOffset))}
		if m.order == NewestFirst {
			w.from = s.End - s.width
		}
		bytes += w.maxBytes
		if bytes > maxRoundBytes && len(round) > 0 {
			break
		}
		round = append(round, w)
	}
	return round
}

func withMargin(bytes int) int { return bytes + bytes/4 }

func (m *merge) admits(r rank) bool { return r.compare(m.bound) < 0 }

// isFull means that the page has a bound.
func (m *merge) isFull() bool { return m.bound.timeMs != math.MaxInt64 }

// postpone leaves a source to a later page if its next record, which has that time, is too late for this one.
func (m *merge) postpone(s *source, timeMs int64) bool {
	at := s.rankOf(timeMs, m.order)
	if m.admits(at) {
		return false
	}
	s.rank = at
	return true
}

// answer has all records from one offset up to next, which may both be outside of the window that was asked for.
type answer struct {
	records    []*kgo.Record
	from, next int64
	// bytes is the size of all its batches, and batchBytes that of the first.
	bytes, batchBytes int
}

// take goes through an answer that is not empty. match returns nil for a record that is not wanted, and else a copy to keep.
func (m *merge) take(s *source, a answer, match func(*kgo.Record) (*Record, error)) error {
	// An earlier answer of the round may have made the source give a candidate back. This one then does not join its span.
	if !m.admits(s.rank) {
		return nil
	}
	m.batchBytes = max(m.batchBytes, withMargin(min(a.batchBytes, partitionMaxBytes)))
	s.bytesPerOffset = float64(max(1, a.bytes)) / float64(a.next-a.from)
	// fitting is how many offsets one fetch can cover at this partition's size of records.
	fitting := max(1, int64(min(partitionMaxBytes/s.bytesPerOffset, math.MaxInt64/(2*growth))))
	// A log can only be read forward, so a backward merge cannot use an answer that stops short of where it stands.
	if m.order == NewestFirst && a.next < s.End {
		s.width = min(fitting, s.End-a.next)
		return nil
	}
	read := Span{s.Partition, max(a.from, s.Next), min(a.next, s.End)}
	s.width = min(fitting, growth*min(fitting, read.End-read.Next))
	records := lists.Filter(a.records, func(r *kgo.Record) bool {
		return r.Offset >= read.Next && r.Offset < read.End && !r.Attrs.IsControl()
	})
	if m.order == NewestFirst {
		slices.Reverse(records)
	}
	for _, r := range records {
		m.standBefore(s, r.Offset)
		if m.postpone(s, r.Timestamp.UnixMilli()) {
			return nil
		}
		at := s.rankOf(r.Timestamp.UnixMilli(), m.order)
		found, err := match(r)
		if err != nil {
			return err
		}
		s.rank = at
		m.standBefore(s, r.Offset+int64(m.order))
		if found != nil && !m.keep(candidate{found, at, s}) {
			return nil
		}
	}
	if m.order == NewestFirst {
		s.End = read.Next
	} else {
		s.Next = read.End
	}
	return nil
}

// standBefore makes an offset the next one of a source.
func (m *merge) standBefore(s *source, offset int64) {
	if m.order == NewestFirst {
		s.End = offset + 1
	} else {
		s.Next = offset
	}
}

// keep adds a candidate behind those of the same rank, and reports whether the page had room for it.
func (m *merge) keep(c candidate) bool {
	// An equal rank compares as less, so that the search ends behind all of them.
	i, _ := slices.BinarySearchFunc(m.best, c.rank, func(held candidate, r rank) int { return cmp.Or(held.rank.compare(r), -1) })
	m.best = slices.Insert(m.best, i, c)
	m.bytes += int(rowBytes(c.Record.Record))
	for len(m.best) > m.limit || m.bytes > maxPageBytes && len(m.best) > 1 {
		m.giveBack()
	}
	if len(m.best) == m.limit {
		m.bound = m.best[m.limit-1].rank
	}
	return i < len(m.best)
}

// giveBack leaves the last candidate, and all that follows it in its partition, to the next page.
func (m *merge) giveBack() {
	last := m.best[len(m.best)-1]
	m.best = slices.Delete(m.best, len(m.best)-1, len(m.best))
	m.bytes -= int(rowBytes(last.Record.Record))
	m.bound = last.rank
	last.source.rank = last.rank
	m.standBefore(last.source, last.Offset)
}

// leaveOut stops reading a partition. What has been found in it stays.
func (m *merge) leaveOut(s *source) {
	m.sources = slices.DeleteFunc(m.sources, func(other *source) bool { return other == s })
}

func (m *merge) hasUnread() bool { return slices.ContainsFunc(m.sources, (*source).isUnread) }

// finish ends the page, at any time. A candidate is given back if a partition may still have an earlier record. The partition that
// is furthest behind gives nothing back, so every page advances. One that is unread cannot be waited for, and is named instead.
func (m *merge) finish() (records []*Record, unmerged []int32) {
	for _, s := range m.sources {
		if s.isUnread() {
			unmerged = append(unmerged, s.Partition)
		}
	}
	behind := lists.Filter(m.sources, func(s *source) bool { return !s.isFinished() && !s.isUnread() })
	for _, s := range behind {
		for len(m.best) > 0 && m.best[len(m.best)-1].rank.compare(s.rank) > 0 {
			m.giveBack()
		}
	}
	return lists.Map(m.best, func(c candidate) *Record { return c.Record }), unmerged
}

// passed returns the offsets of a source that the merge has been through.
func (m *merge) passed(s *source) Span {
	if m.order == NewestFirst {
		return Span{s.Partition, s.End, s.whole.End}
	}
	return Span{s.Partition, s.whole.Next, s.Next}
}
