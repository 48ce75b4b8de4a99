package browse

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sort"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"chancery.example/chancery.git/services/base/lists"
)

// fakeBatch may lack any of its records, as after compaction or in an aborted transaction.
type fakeBatch struct {
	base, next int64
	bytes      int
	records    []*kgo.Record
}

type fakeTopic struct {
	logs  [][]fakeBatch
	spans Cursor
}

// largeValue is shared, so that a page can reach its limit of bytes in a small test.
var largeValue = make([]byte, maxPageBytes/3)

func randomTopic(random *rand.Rand, isOrdered bool) (topic fakeTopic) {
	for partition := range int32(1 + random.IntN(7)) {
		var log []fakeBatch
		offset := random.Int64N(50)
		start := offset
		now := random.Int64N(100)
		for range random.IntN(25) {
			if random.IntN(8) == 0 {
				offset += random.Int64N(1 << random.IntN(40))
			}
			b := fakeBatch{base: offset, next: offset + 1 + random.Int64N(12), bytes: 100 << random.IntN(15)}
			for ; offset < b.next; offset++ {
				now += random.Int64N(3)
				r := &kgo.Record{Partition: partition, Offset: offset, Timestamp: time.UnixMilli(now)}
				if !isOrdered && random.IntN(5) == 0 {
					r.Timestamp = time.UnixMilli(random.Int64N(400) - 1)
				}
				if random.IntN(30) == 0 {
					r.Value = largeValue
				}
				if random.IntN(4) > 0 {
					b.records = append(b.records, r)
				}
			}
			log = append(log, b)
		}
		topic.logs = append(topic.logs, log)
		from := min(offset, start+random.Int64N(10))
		topic.spans = append(topic.spans, Span{partition, from, max(from, offset-random.Int64N(10))})
	}
	return topic
}

// fetch answers as a node does: with whole batches, of which only the request's first may exceed the limit.
func (f fakeTopic) fetch(w window, order Order, isFirst bool) answer {
	log := f.logs[w.Partition]
	a := answer{from: w.from, next: w.from}
	for i, b := range log[sort.Search(len(log), func(i int) bool { return log[i].next > w.from }):] {
		if a.bytes+b.bytes > w.maxBytes && (i > 0 || !isFirst) {
			break
		}
		if i == 0 {
			a.batchBytes = b.bytes
		}
		if order == NewestFirst {
			a.from = min(a.from, b.base)
		}
		a.bytes += b.bytes
		a.next = b.next
		a.records = append(a.records, lists.Filter(b.records, func(r *kgo.Record) bool { return r.Offset >= a.from })...)
	}
	return a
}

// model takes the partition with the earliest next record, one record at a time.
func (f fakeTopic) model(order Order) (merged []*kgo.Record) {
	var queues [][]*kgo.Record
	for _, s := range f.spans {
		all := lists.Flat(f.logs[s.Partition], func(b fakeBatch) []*kgo.Record { return b.records })
		queues = append(queues, lists.Filter(all, func(r *kgo.Record) bool { return r.Offset >= s.Next && r.Offset < s.End }))
		if order == NewestFirst {
			slices.Reverse(queues[len(queues)-1])
		}
	}
	if order == NewestFirst {
		slices.Reverse(queues)
	}
	for {
		first := -1
		for i, q := range queues {
			if len(q) > 0 && (first < 0 || q[0].Timestamp.Compare(queues[first][0].Timestamp)*int(order) < 0) {
				first = i
			}
		}
		if first < 0 {
			return merged
		}
		merged = append(merged, queues[first][0])
		queues[first] = queues[first][1:]
	}
}

// page runs a merge until it is complete or has looked at so many records, as if its time were up.
func (f fakeTopic) page(t *testing.T, m *merge, patience int, matches func(*kgo.Record) bool) (fetchedBytes int) {
	match := func(r *kgo.Record) (*Record, error) {
		patience--
		if patience < 0 {
			return nil, errLimit
		}
		if !matches(r) {
			return nil, nil
		}
		return NewRecord(r, nil), nil
	}
	for rounds, round := 0, m.wanted(); len(round) > 0; rounds, round = rounds+1, m.wanted() {
		if rounds > 5000 {
			t.Fatalf("the page does not end: %+v", *round[0].source)
		}
		for i, w := range round {
			a := f.fetch(w, m.order, i == 0)
			fetchedBytes += a.bytes
			if a.next > w.from && errors.Is(m.take(w.source, a, match), errLimit) {
				return fetchedBytes
			}
			if len(m.best) > m.limit || len(m.best) > 1 && m.bytes > maxPageBytes {
				t.Fatalf("the merge holds %d records with %d bytes", len(m.best), m.bytes)
			}
		}
	}
	return fetchedBytes
}

func TestPagesAreTheMergeOfThePartitions(t *testing.T) {
	for seed := range uint64(1500) {
		random := rand.New(rand.NewPCG(seed, 0))
		order := []Order{OldestFirst, NewestFirst}[random.IntN(2)]
		isOrdered := random.IntN(2) == 0
		isInterrupted := random.IntN(3) == 0
		rarity := []int64{1, 1, 3, 40}[random.IntN(4)]
		matches := func(r *kgo.Record) bool { return r.Offset%rarity == 0 }
		limit := 1 + random.IntN(40)
		topic := randomTopic(random, isOrdered)
		// A page keeps the progress that it has made over records which do not match. Their times then no longer count, which
		// shows only if they are out of order.
		isExact := isOrdered || rarity == 1
		var got []*kgo.Record
		for rest := topic.spans; rest.Offsets() > 0; {
			m := newMerge(rest, order, limit)
			patience := 1 << 30
			if isInterrupted {
				patience = 1 + random.IntN(200)
			}
			topic.page(t, m, patience, matches)
			records, unmerged := m.finish()
			isExact = isExact && len(unmerged) == 0
			got = append(got, lists.Map(records, func(r *Record) *kgo.Record { return r.Record })...)
			next, err := ParseCursor(Cursor(lists.Map(m.sources, func(s *source) Span { return s.Span })).String())
			passed := Cursor(lists.Map(m.sources, m.passed)).Offsets()
			if err != nil || passed <= 0 || next.Offsets()+passed != rest.Offsets() || !isInterrupted && len(unmerged) > 0 {
				t.Fatalf("seed %d: a page went from %#v over %d offsets to %#v, without %v: %v", seed, rest, passed, next, unmerged, err)
			}
			rest = next
		}
		want := lists.Filter(topic.model(order), matches)
		if !isExact {
			byPartition := func(a, b *kgo.Record) int { return int(a.Partition - b.Partition) }
			slices.SortStableFunc(got, byPartition)
			slices.SortStableFunc(want, byPartition)
		}
		if !slices.Equal(got, want) {
			name := func(r *kgo.Record) string { return fmt.Sprint(r.Partition, "@", r.Offset) }
			t.Fatalf("seed %d:\ngot  %v\nwant %v", seed, lists.Map(got, name), lists.Map(want, name))
		}
	}
}

func TestAPageReadsLittleMoreThanItShows(t *testing.T) {
	const batchBytes = 10_000
	for _, c := range []struct{ partitions, batches, maxBytes int }{{1, 1000, 500_000}, {6, 1000, 500_000}, {1000, 10, 1000 * batchBytes}} {
		var topic fakeTopic
		for partition := range int32(c.partitions) {
			log := make([]fakeBatch, c.batches)
			for offset := range int64(10 * c.batches) {
				b := &log[offset/10]
				*b = fakeBatch{offset / 10 * 10, offset + 1, batchBytes, append(b.records, &kgo.Record{Offset: offset, Timestamp: time.UnixMilli(offset)})}
			}
			topic.logs = append(topic.logs, log)
			topic.spans = append(topic.spans, Span{partition, 0, int64(10 * c.batches)})
		}
		for _, order := range []Order{OldestFirst, NewestFirst} {
			m := newMerge(topic.spans, order, 100)
			if got := topic.page(t, m, 1<<30, func(*kgo.Record) bool { return true }); got > c.maxBytes || len(m.best) != 100 {
				t.Errorf("%d partitions, order %d: read %d bytes for %d records, want at most %d for 100", c.partitions, order, got, len(m.best), c.maxBytes)
			}
		}
	}
}

func TestACursorFitsIntoAnAddress(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 0))
	var c Cursor
	for partition := range int32(1000) {
		next := 5_000_000_000 + random.Int64N(8000)
		c = append(c, Span{partition, next, next + 1_000_000 + random.Int64N(8000)})
	}
	text := c.String()
	if parsed, err := ParseCursor(text); len(text) > 7000 || !slices.Equal(parsed, c) {
		t.Errorf("the cursor has %d bytes, and is read as %d spans: %v", len(text), len(parsed), err)
	}
	for _, bad := range []string{text[:4000], text[:len(text)-1], "x", Cursor{{0, 1, 2}, {0, 3, 4}}.String(), Cursor{{0, 2, 1}}.String()} {
		if _, err := ParseCursor(bad); err == nil {
			t.Errorf("%.40q was accepted", bad)
		}
	}
}
