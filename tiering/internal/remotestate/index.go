package remotestate

import (
	"cmp"
	"fmt"
	"iter"
	"slices"

	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/remotelog"
	"chancery.example/chancery.git/services/kafka/uuid"
)

// A year of segments would make a shard too slow to load and too large for memory. So the shard's log lists only a partition's newest
// segments, and older ones move into index objects in the store. For those the log has an index: a range of an index object's segments,
// with a summary of their offsets, epochs, times and sizes. This file reads indexes, and chooses the segments for new ones.

// The segments of an index object form a chain: they are finished copies of one history, sorted by start offset, and each begins no
// later than at the offset after the one before, and ends after it. An index can therefore stand in a lineage like one long segment.

// Loader returns the segments of an index object. It is the only way in which this package learns of them.
type Loader func(*remotelog.IndexObject) (remotelog.Rows, error)

// IndexError is the failure to load the object of an index.
type IndexError struct {
	Index *remotelog.Index
	Err   error
}

func (e *IndexError) Error() string {
	return fmt.Sprintf("the index of offsets %d-%d: %v", e.Index.StartOffset, e.Index.EndOffset, e.Err)
}

func (e *IndexError) Unwrap() error { return e.Err }

// selectFrom returns the segments of an index that match.
func selectFrom(x *remotelog.Index, load Loader, match func(*remotelog.Segment) bool) (iter.Seq[Entry], error) {
	rows, err := load(&x.Object)
	if err == nil && rows.Len() < int(x.To) {
		err = fmt.Errorf("%w: index object %s has %d segments, expected at least %d", remotelog.ErrCorrupt, x.Object.ID, rows.Len(), x.To)
	}
	if err != nil {
		return nil, &IndexError{x, err}
	}
	return func(yield func(Entry) bool) {
		for e := range rows.Select(int(x.From), int(x.To), match) {
			if x.State == remotelog.DeleteStarted {
				e.State = x.State
				e.EventTimestampMs = x.EventTimestampMs
			}
			if !yield(e) {
				return
			}
		}
	}, nil
}

// EntriesOf returns the segments of an index, in its state. An empty one needs no object.
func EntriesOf(x *remotelog.Index, load Loader) ([]Entry, error) {
	if x.Len() == 0 {
		return nil, nil
	}
	entries, err := selectFrom(x, load, func(*remotelog.Segment) bool { return true })
	if err != nil {
		return nil, err
	}
	return slices.AppendSeq(make([]Entry, 0, x.Len()), entries), nil
}

// Summarize describes a chain of segments, which belongs to a history with these leader epochs. The summary has the epoch that
// follows the chain too, which shows its Ancestry to a replica that has that epoch begin earlier.
func Summarize(chain []Entry, epochs []kafka.EpochStart) remotelog.Summary {
	first := chain[0]
	s := remotelog.Summary{
		StartOffset: first.StartOffset, EndOffset: first.StartOffset - 1, MaxTimestampMs: first.MaxTimestampMs, NewestMs: AgeTime(first.Segment),
		FirstEndOffset: first.EndOffset, FirstSizeBytes: int64(first.SizeBytes), FirstMs: AgeTime(first.Segment),
	}
	for _, e := range chain {
		s.SizeBytes += int64(e.SizeBytes)
		s.DistinctBytes += BytesOf(s.EndOffset+1, e.EndOffset, e.StartOffset, e.EndOffset, int64(e.SizeBytes))
		s.EndOffset = e.EndOffset
		s.MaxTimestampMs = max(s.MaxTimestampMs, e.MaxTimestampMs)
		s.NewestMs = max(s.NewestMs, AgeTime(e.Segment))
		s.HasAborts = s.HasAborts || !e.TxnIndexEmpty
	}
	s.LeaderEpochs = epochsAround(epochs, s.StartOffset, s.EndOffset)
	return s
}

// asSegment returns a segment with the offsets, epochs and largest timestamp of an index.
func asSegment(x *remotelog.Index) *remotelog.Segment {
	return &remotelog.Segment{
		StartOffset: x.StartOffset, EndOffset: x.EndOffset, LeaderEpochs: x.LeaderEpochs, MaxTimestampMs: x.MaxTimestampMs, TxnIndexEmpty: !x.HasAborts,
	}
}

func compareIndexes(a, b *remotelog.Index) int {
	return cmp.Or(cmp.Compare(a.StartOffset, b.StartOffset), cmp.Compare(b.EndOffset, a.EndOffset), slices.Compare(a.ID[:], b.ID[:]))
}

// Indexes returns the indexes in any state, by start offset. The slice must not be changed.
func (s Segments) Indexes() []*remotelog.Index { return s.indexes }

// HasObject reports whether an index refers to an index object.
func (s Segments) HasObject(id uuid.UUID) bool {
	return slices.ContainsFunc(s.indexes, func(x *remotelog.Index) bool { return x.Object.ID == id })
}

// Within returns the segments and the indexes that have one of the offsets from first to last.
func (s Segments) Within(first, last int64) Segments {
	within := SegmentsOf(slices.Collect(s.where(func(sum summary) bool { return sum.first.StartOffset <= last && sum.maxEndOffset >= first })))
	for _, x := range s.indexes {
		if x.StartOffset <= last && x.EndOffset >= first {
			within.indexes = append(within.indexes, x)
		}
	}
	return within
}

// Walk returns all segments, indexed or not, by start offset. It holds only those of the indexes that it has reached. An index that
// cannot be loaded gives an *IndexError, after which the walk can go on.
func (s Segments) Walk(load Loader) iter.Seq2[Entry, error] {
	return func(yield func(Entry, error) bool) {
		next, stop := iter.Pull(s.All())
		defer stop()
		logged, more := next()
		var loaded []Entry
		for waiting := s.indexes; more || len(loaded) > 0 || len(waiting) > 0; {
			e := logged
			isLoaded := len(loaded) > 0 && (!more || compareEntries(loaded[0], logged) < 0)
			if isLoaded {
				e = loaded[0]
			}
			var err error
			switch {
			case len(waiting) > 0 && (e.Segment == nil || waiting[0].StartOffset <= e.StartOffset):
				var entries []Entry
				entries, err = EntriesOf(waiting[0], load)
				e = Entry{}
				waiting = waiting[1:]
				loaded = append(entries, loaded...)
				slices.SortFunc(loaded, compareEntries)
			case isLoaded:
				loaded = loaded[1:]
			default:
				logged, more = next()
			}
			if (e.Segment != nil || err != nil) && !yield(e, err) {
				return
			}
		}
	}
}

// Find searches for a segment with a start offset. It loads only the indexes that have that offset.
func (s Segments) Find(id uuid.UUID, startOffset int64, load Loader) (Entry, bool, error) {
	e, _, err := s.Locate(id, startOffset, load)
	return e, e.Segment != nil, err
}

// Locate is Find, and also returns the index that has the segment; nil if the shard's log has it. The entry is zero if neither has.
func (s Segments) Locate(id uuid.UUID, startOffset int64, load Loader) (Entry, *remotelog.Index, error) {
	for e := range s.All() {
		if e.ID == id {
			return e, nil, nil
		}
	}
	var failure error
	for _, x := range s.indexes {
		if x.Len() == 0 || startOffset < x.StartOffset || startOffset > x.EndOffset {
			continue
		}
		found, err := selectFrom(x, load, func(s *remotelog.Segment) bool { return s.ID == id })
		if err != nil {
			failure = err
			continue
		}
		for e := range found {
			return e, x, nil
		}
	}
	return Entry{}, nil, failure
}

// MaxIndexSegments keeps an index object near 100 KiB, so that one record can take its segments back into the shard's log.
const MaxIndexSegments = 2048

// Batch is a chain of segments that is to move from the shard's log into an index object.
type Batch struct {
	Segments []Entry
	// After, if set, is the index that the chain continues. Its object has room for the batch.
	After *remotelog.Index
}

// NextBatch returns the oldest segments to index, if the lineage has at least size that could be. Its newest segment stays in the
// log, because the restore of a cluster reads that of every partition. prefixOf fails for a segment whose key is not known.
//
// Replacing the last object by a longer one keeps both the segments and the indexes in the log few.
func (l *Lineage) NextBatch(size int, prefixOf func(Entry) (string, bool)) (batch Batch) {
	full := min(2*size*size, MaxIndexSegments)
	room := full
	found := 0
	// open means that the batch still takes segments. After it has closed, the loop only counts whether there are size candidates in all.
	open := true
	var prefix string
	for before, e := range l.indexable() {
		own, known := prefixOf(e)
		switch n := len(batch.Segments); {
		case !known:
			continue
		case n == 0:
			prefix = own
			if before != nil && before.Len() < full && before.Object.SegmentPrefix == own && e.StartOffset <= before.EndOffset+1 {
				batch.After = before
				room = full - before.Len()
			}
		default:
			open = open && n < room && before == nil && own == prefix && e.StartOffset <= batch.Segments[n-1].EndOffset+1
		}
		if open {
			batch.Segments = append(batch.Segments, e)
		}
		found++
		if found >= size && !open {
			break
		}
	}
	if found < size {
		return Batch{}
	}
	return batch
}

// indexable returns the segments in the shard's log that are in the history up to their ends, except the newest. With each comes the
// index that directly precedes it, if that is in the history up to its end too.
func (l *Lineage) indexable() iter.Seq2[*remotelog.Index, Entry] {
	return func(yield func(*remotelog.Index, Entry) bool) {
		var before *remotelog.Index
		for _, r := range l.runs {
			switch {
			case r.index != nil && r.last == r.index.EndOffset:
				before = r.index
			case r.index != nil || r.last < r.maxEndOffset:
				before = nil
			default:
				more := r.each(func(summary) bool { return true }, func(e Entry) bool {
					preceding := before
					before = nil
					return e.EndOffset < l.End-1 && yield(preceding, e)
				})
				if !more {
					return
				}
			}
		}
	}
}

// ChainOf picks the chain of a lost index from the segments that were found in the store. whole means that it has all the index's
// offsets from one on.
func ChainOf(x *remotelog.Index, found []Entry, from int64) (chain []Entry, whole bool) {
	outside := func(e Entry) bool { return e.StartOffset < x.StartOffset || e.EndOffset > x.EndOffset }
	log := &Log{Epochs: x.LeaderEpochs, Start: x.StartOffset, LocalStart: x.EndOffset + 1, End: x.EndOffset + 1}
	if len(log.Epochs) > 0 {
		log.Start = max(log.Start, min(from, log.Epochs[0].StartOffset))
	}
	ancestry := AncestryOf(log.Epochs)
	ancestry.LearnFrom(SegmentsOf(slices.Clone(found)))
	diverges := func(e Entry) bool { return ancestry.SharedUntil(e.LeaderEpochs) < e.EndOffset }
	found = slices.DeleteFunc(slices.Clone(found), func(e Entry) bool { return outside(e) || diverges(e) })
	line := LineageOf(SegmentsOf(withCompactedTails(x, found)), log)
	return line.chain(), !slices.ContainsFunc(line.Lacks(log), func(g Gap) bool { return g.End > from })
}

// withCompactedTails lets each segment reach to the next, if the summary of their index shows that none is missing. An object from
// before release 1.0 seems to end with its last batch, although compaction may have removed later ones.
func withCompactedTails(x *remotelog.Index, found []Entry) []Entry {
	chain := slices.SortedFunc(slices.Values(found), compareEntries)
	chain = slices.CompactFunc(chain, func(a, b Entry) bool { return a.StartOffset == b.StartOffset })
	if len(chain) == 0 || len(chain) != x.Len() {
		return found
	}
	next := x.EndOffset + 1
	for i, e := range slices.Backward(chain) {
		longer := *e.Segment
		longer.EndOffset = max(e.EndOffset, next-1)
		chain[i].Segment = &longer
		next = e.StartOffset
	}
	if sum := Summarize(chain, nil); sum.SizeBytes != x.SizeBytes || sum.DistinctBytes != x.DistinctBytes {
		return found
	}
	return chain
}
