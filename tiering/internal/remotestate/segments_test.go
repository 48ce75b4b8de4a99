package remotestate

import (
	"encoding/binary"
	"iter"
	"math/rand/v2"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/remotelog"
)

// randomHistory returns mostly consecutive segments and their log. About one in oddEvery has each kind of irregularity.
func randomHistory(random *rand.Rand, count, oddEvery int) ([]Entry, *Log) {
	odd := func() bool { return random.IntN(oddEvery) == 0 }
	log := &Log{Epochs: []kafka.EpochStart{{}}}
	epoch := int32(0)
	entries := make([]Entry, count)
	for i := range entries {
		if odd() {
			log.End = max(0, log.End+random.Int64N(9)-4)
		}
		if odd() {
			epoch++
			log.Epochs = append(log.Epochs, ep(epoch, log.End-random.Int64N(2)))
		}
		e := finished(segment(0, log.End, log.End+9, ep(epoch, log.End)))
		binary.BigEndian.PutUint64(e.ID[:], uint64(i))
		e.TxnIndexEmpty = !odd()
		e.MaxTimestampMs = log.End + random.Int64N(500)
		if odd() {
			e.State = remotelog.DeleteStarted
		}
		if odd() {
			e.LeaderEpochs = append(e.LeaderEpochs, ep(1<<30, log.End+5))
		}
		entries[i] = e
		log.End += 10
	}
	log.Start = random.Int64N(30)
	log.LocalStart = random.Int64N(2 * log.End)
	log.End -= random.Int64N(30)
	return entries, log
}

// scanSpans is LineageOf without summaries.
func scanSpans(entries []Entry, log *Log) (spans []Span) {
	end := log.Start
	for _, e := range entries {
		if e.StartOffset > max(end, log.LocalStart) {
			break
		}
		if first, last := max(end, e.StartOffset), log.holdsUntil(e.Segment); e.State == remotelog.CopyFinished && first <= last {
			spans = append(spans, Span{e, first, last})
			end = last + 1
		}
	}
	return spans
}

func TestTreeAgreesWithAScan(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		random := rand.New(rand.NewPCG(rapid.Uint64().Draw(t, "seed"), 0))
		entries, log := randomHistory(random, 1+random.IntN(3*fanout*fanout), 4<<random.IntN(12))
		added := min(len(entries), random.IntN(4*fanout))
		at := random.IntN(len(entries) - added + 1)
		old := SegmentsOf(slices.Concat(entries[:at], entries[at+added:]))
		tree := old
		before := slices.Collect(old.All())
		for _, i := range random.Perm(added) {
			tree = tree.replace(entries[at+i].Segment, entries[at+i])
		}
		for range min(len(entries), random.IntN(2)*random.IntN(3*fanout)) {
			tree = tree.replace(entries[0].Segment)
			entries = entries[1:]
		}
		same := func(a, b Entry) bool { return a.Segment == b.Segment && a.State == b.State }
		if got := slices.Collect(tree.All()); !slices.EqualFunc(got, entries, same) || tree.Len() != len(entries) {
			t.Fatalf("got %v, want %v", got, entries)
		}
		if got := slices.Collect(old.All()); !slices.EqualFunc(got, before, same) {
			t.Fatalf("an earlier set has changed: got %v, want %v", got, before)
		}
		deleting := slices.DeleteFunc(slices.Clone(entries), func(e Entry) bool { return e.State != remotelog.DeleteStarted })
		got := slices.Collect(tree.InState(remotelog.DeleteStarted))
		total := tree.Total(remotelog.DeleteStarted)
		if n := int64(len(deleting)); !slices.EqualFunc(got, deleting, same) || total != (Total{n, 10 * n}) {
			t.Fatalf("being deleted: got %v, in total %v, want %v", got, total, deleting)
		}

		line := LineageOf(tree, log)
		from := random.Int64N(max(1, log.End))
		check := func(name string, spans iter.Seq[Span], skip func(Span) bool) {
			got := slices.Collect(spans)
			want := slices.DeleteFunc(scanSpans(entries, log), skip)
			if !slices.EqualFunc(got, want, func(a, b Span) bool { return same(a.Entry, b.Entry) && a.First == b.First && a.Last == b.Last }) {
				t.Fatalf("%s: got %v, want %v", name, got, want)
			}
		}
		check("all", loaded(line.Spans(0, nil)), func(Span) bool { return false })
		check("from an offset", loaded(line.Spans(from, nil)), func(s Span) bool { return s.Last < from })
		check("with aborts", loaded(line.SpansWithAborts(from, nil)), func(s Span) bool { return s.Last < from || s.TxnIndexEmpty })
		check("since a time", loaded(line.SpansSince(0, from, nil)), func(s Span) bool { return s.MaxTimestampMs < from })
	})
}

func TestLineageSkipsUniformSubtrees(t *testing.T) {
	entries, log := randomHistory(rand.New(rand.NewPCG(1, 0)), fanout*fanout*fanout, 1<<30)
	if line := LineageOf(SegmentsOf(entries), log); line.End != log.End || len(line.runs) > 6*fanout {
		t.Errorf("got %d runs up to offset %d, want at most %d up to %d", len(line.runs), line.End, 6*fanout, log.End)
	}
}
