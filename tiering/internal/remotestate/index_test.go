package remotestate

import (
	"encoding/binary"
	"errors"
	"fmt"
	"iter"
	"math/rand/v2"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/remotelog"
	"chancery.example/chancery.git/services/kafka/uuid"
)

// shelf keeps index objects, and counts the loads.
type shelf struct {
	objects map[uuid.UUID][]byte
	loads   int
}

var errAway = errors.New("the object is away")

func (s *shelf) load(o *remotelog.IndexObject) (remotelog.Rows, error) {
	s.loads++
	if s.objects[o.ID] == nil {
		return remotelog.Rows{}, errAway
	}
	return o.Decode(s.objects[o.ID])
}

// indexed indexes segments as passes would.
func indexed(entries []Entry, log *Log, size int) (Segments, *shelf) {
	store := &shelf{objects: map[uuid.UUID][]byte{}}
	segments := SegmentsOf(slices.Clone(entries))
	for {
		line := LineageOf(segments, log)
		batch := line.NextBatch(size, func(Entry) (string, bool) { return "", true })
		if len(batch.Segments) == 0 {
			return segments, store
		}
		x := &remotelog.Index{ID: uuid.Random(), State: remotelog.CopyFinished, To: int32(len(batch.Segments))}
		x.Object = remotelog.IndexObject{Topic: "t", Partition: here, ID: x.ID}
		x.Summary = Summarize(batch.Segments, log.Epochs)
		store.objects[x.ID] = x.Object.Encode(batch.Segments)
		for _, e := range batch.Segments {
			segments.root = segments.replace(e.Segment).root
		}
		segments.indexes = append(segments.indexes, x)
		slices.SortFunc(segments.indexes, compareIndexes)
	}
}

// unevenHistory has leaders whose segments overlap, gaps, and timestamps that are out of order or missing.
func unevenHistory(random *rand.Rand) (entries []Entry, log *Log) {
	log = &Log{Epochs: []kafka.EpochStart{ep(1, 0)}}
	for i := range 1 + random.IntN(60) {
		start := log.End
		switch n := random.IntN(20); {
		case n < 3 && i > 0:
			start -= random.Int64N(5)
			log.Epochs = append(log.Epochs, ep(int32(len(log.Epochs)+1), log.End+random.Int64N(3)))
		case n == 3:
			start += 7
		}
		log.End = start + 10 + random.Int64N(10)
		e := finished(segment(0, start, log.End-1))
		e.LeaderEpochs = Summarize([]Entry{e}, log.Epochs).LeaderEpochs
		binary.BigEndian.PutUint64(e.ID[:], uint64(i))
		e.SizeBytes = 1 + random.Int32N(100)
		e.TxnIndexEmpty = random.IntN(5) > 0
		e.MaxTimestampMs = log.End + random.Int64N(40)
		if random.IntN(20) == 0 {
			e.MaxTimestampMs = -1
			e.Segment.EventTimestampMs = log.End
		}
		entries = append(entries, e)
	}
	log.LocalStart = log.End
	return entries, log
}

func spanTexts(spans iter.Seq2[Span, error]) (texts []string) {
	for s := range loaded(spans) {
		texts = append(texts, fmt.Sprintf("%s %d-%d", s.ID, s.First, s.Last))
	}
	return texts
}

func TestIndexedSegmentsAnswerLikeThoseInTheLog(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		for round := range uint64(3) {
			compareWithIndexed(t, rand.New(rand.NewPCG(rapid.Uint64().Draw(t, "seed"), round)))
		}
	})
}

func compareWithIndexed(t *rapid.T, random *rand.Rand) {
	entries, log := unevenHistory(random)
	plain := SegmentsOf(slices.Clone(entries))
	segments, store := indexed(entries, log, 1+random.IntN(4))
	same := func(what string, got, want any) {
		if fmt.Sprint(got) != fmt.Sprint(want) {
			t.Fatalf("%s of the log %+v: got\n%v, want\n%v", what, log, got, want)
		}
	}
	var walked, all []uuid.UUID
	for e, err := range segments.Walk(store.load) {
		same("a failure", err, nil)
		walked = append(walked, e.ID)
	}
	for e := range plain.All() {
		all = append(all, e.ID)
		_, found, _ := segments.Find(e.ID, e.StartOffset, store.load)
		same("a search", found, true)
	}
	same("the walk", walked, all)
	same("the total", segments.Total(remotelog.CopyFinished), plain.Total(remotelog.CopyFinished))

	if random.IntN(2) == 0 { // An unclean election cuts the history.
		cut := random.Int64N(log.End)
		log.Epochs = append(slices.DeleteFunc(log.Epochs, func(e kafka.EpochStart) bool { return e.StartOffset >= cut }), ep(999, cut))
		log.LocalStart = cut
		log.End = cut + random.Int64N(50)
	}
	log.Start = random.Int64N(log.LocalStart+1) * random.Int64N(2)
	store.loads = 0
	line := LineageOf(segments, log)
	want := LineageOf(plain, log)
	from := random.Int64N(log.End + 1)
	since := random.Int64N(log.End + 1)
	same("the end", line.End, want.End)
	same("what is lacking", line.Lacks(log), want.Lacks(log))
	same("the gaps", line.Gaps(&View{Segments: segments}, log), want.Gaps(&View{Segments: plain}, log))
	next, _, ok := line.Next(from)
	wantNext, _, wantOK := want.Next(from)
	same("the next offset", []any{next, ok}, []any{wantNext, wantOK})
	same("loads for the lineage", store.loads, 0)
	same("the spans", spanTexts(line.Spans(from, store.load)), spanTexts(want.Spans(from, nil)))
	same("those with aborts", spanTexts(line.SpansWithAborts(from, store.load)), spanTexts(want.SpansWithAborts(from, nil)))
	same("those since a time", spanTexts(line.SpansSince(from, since, store.load)), spanTexts(want.SpansSince(from, since, nil)))
	for s := range loaded(want.Spans(from, nil)) {
		same("the bound of the timestamps", s.MaxTimestampMs <= line.MaxTimestampMs(from, log.End), true)
		same("whether there are aborts", s.TxnIndexEmpty || line.HasAborts(from), true)
	}

	limits := Limits{Ms: max(-1, random.Int64N(2000)-700), Bytes: max(-1, random.Int64N(4000)-1500)}
	gone, err := Expire(&line, log, limits, 5, 1000, store.load)
	wantGone, _ := Expire(&want, log, limits, 5, 1000, nil)
	same("a failure", err, nil)
	same("the log start offset", gone.LogStart, wantGone.LogStart)
	expired := gone.Segments
	for _, split := range gone.Splits {
		some, _ := EntriesOf(split.Gone, store.load)
		expired = append(expired, some...)
		if split.Rest != nil {
			rest, _ := EntriesOf(split.Rest, store.load)
			same("the summary of the rest", split.Rest.Summary, Summarize(rest, split.Rest.LeaderEpochs))
		}
	}
	for _, e := range expired {
		same("an expired segment", slices.ContainsFunc(wantGone.Segments, func(w Entry) bool { return w.ID == e.ID }), true)
	}
	// A segment of another history may wait for those before it in its index.
	for _, w := range wantGone.Segments {
		waits := w.EndOffset >= gone.LogStart && log.holdsUntil(w.Segment) < max(w.StartOffset, log.Start)
		same("a segment below the start", waits || slices.ContainsFunc(expired, func(e Entry) bool { return w.ID == e.ID }), true)
	}
}

// evenHistory has 25 segments of ten records, in three indexes of eight and the log.
func evenHistory() (Segments, *shelf, *Log) {
	var entries []Entry
	for i := range int64(25) {
		entries = append(entries, finished(segment(byte(i), 10*i, 10*i+9, ep(1, 10*i))))
	}
	log := &Log{Epochs: []kafka.EpochStart{ep(1, 0)}, LocalStart: 250, End: 250}
	segments, store := indexed(entries, log, 2)
	return segments, store, log
}

func TestRetentionLoadsOnlyTheIndexInWhichItEnds(t *testing.T) {
	for name, tt := range map[string]struct {
		limits Limits
		start  int64
		loads  bool
	}{
		"no limits":          {Limits{-1, -1}, 0, false},
		"nothing is too old": {Limits{991, 250}, 0, false},
		"whole by time":      {Limits{840, -1}, 160, false},
		"whole by size":      {Limits{-1, 170}, 80, false},
		"inside by time":     {Limits{890, -1}, 110, true},
		"inside by size":     {Limits{-1, 140}, 110, true},
	} {
		segments, store, log := evenHistory()
		line := LineageOf(segments, log)
		gone, err := Expire(&line, log, tt.limits, 0, 1000, store.load)
		if err != nil || gone.LogStart != tt.start || gone.Total().Segments != tt.start/10 || (store.loads > 0) != tt.loads {
			t.Errorf("%s: got the start %d and %+v after %d loads (%v), want %d, loading: %t", name, gone.LogStart, gone.Total(), store.loads, err, tt.start, tt.loads)
		}
	}
}

func TestNothingInAnUnreadableIndexExpiresOrIsSkipped(t *testing.T) {
	segments, store, log := evenHistory()
	second := segments.Indexes()[1]
	delete(store.objects, second.ID)
	line := LineageOf(segments, log)
	gone, err := Expire(&line, log, Limits{890, -1}, 0, 1000, store.load)
	if failure, ok := errors.AsType[*IndexError](err); !ok || failure.Index != second || gone.LogStart != 80 || gone.Total().Segments != 8 {
		t.Errorf("got the start %d, %+v and %v, want only the first index to go, and the second's failure", gone.LogStart, gone.Total(), err)
	}
	if gaps := line.Lacks(log); len(gaps) > 0 {
		t.Errorf("got the gaps %v, want none", gaps)
	}
	if _, _, err := segments.Find(uuid.UUID{99}, 90, store.load); !errors.Is(err, errAway) {
		t.Errorf("a search: got %v, want %v", err, errAway)
	}
	for s, err := range line.Spans(90, store.load) {
		if !errors.Is(err, errAway) || s.First != 80 || s.Last != 159 {
			t.Errorf("got the offsets %d-%d and %v, want 80-159 and %v", s.First, s.Last, err, errAway)
		}
		break
	}
}

func TestAnIndexOfALostHistoryIsShadowed(t *testing.T) {
	segments, _, _ := evenHistory()
	segments.root = nil
	log := &Log{Epochs: []kafka.EpochStart{ep(9, 0)}, End: 5, RestoreEpoch: 9}
	if line := LineageOf(segments, log); !line.Shadowed(log) {
		t.Error("the new log's retention would delete the old history")
	}
}

func TestOldestTimeIsKnownWithoutLoadingAnIndex(t *testing.T) {
	for seed := range uint64(200) {
		entries, log := unevenHistory(rand.New(rand.NewPCG(seed, 0)))
		want := AgeTime(slices.MinFunc(entries, compareEntries).Segment)
		for _, size := range []int{3, 1000} {
			segments, _ := indexed(entries, log, size)
			if got := segments.OldestMs(); got != want {
				t.Fatalf("seed %d, indexes of %d: got %d, want %d", seed, size, got, want)
			}
		}
	}
}
