package remotestate

import (
	"cmp"
	"iter"
	"math"
	"slices"

	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/remotelog"
)

// Beyond returns the finished segments that end at or after an offset and a leader epoch, the newest first. Of two histories the one
// with the later epoch is the newer, even if it is shorter. An index that cannot be loaded gives an error with its offsets and epochs.
func (s Segments) Beyond(offset int64, epoch int32, load Loader) iter.Seq2[Entry, error] {
	type item struct {
		Entry
		index *remotelog.Index
	}
	wanted := func(e Entry) bool {
		return e.State == remotelog.CopyFinished && e.EndOffset >= offset && LastEpoch(e.Segment) >= epoch
	}
	var items []item
	for e := range s.where(func(s summary) bool { return s.maxEndOffset >= offset }) {
		items = append(items, item{Entry: e})
	}
	for _, x := range s.indexes {
		items = append(items, item{Entry{Segment: asSegment(x), State: x.State}, x})
	}
	items = slices.DeleteFunc(items, func(i item) bool { return !wanted(i.Entry) })
	slices.SortFunc(items, func(a, b item) int {
		return cmp.Or(cmp.Compare(LastEpoch(b.Segment), LastEpoch(a.Segment)), cmp.Compare(b.EndOffset, a.EndOffset))
	})
	return func(yield func(Entry, error) bool) {
		for _, i := range items {
			entries := []Entry{i.Entry}
			err := error(nil)
			if i.index != nil {
				entries, err = EntriesOf(i.index, load)
			}
			if err != nil && !yield(i.Entry, err) {
				return
			}
			for _, e := range slices.Backward(entries) {
				if wanted(e) && !yield(e, nil) {
					return
				}
			}
		}
	}
}

// ContinuedTo returns the log as it would be behind a later segment. The epochs are those in its object, which reach back to what was
// the log start offset at the upload. ok is false if the log has records that are not of that history.
func (log *Log) ContinuedTo(last *remotelog.Segment, epochs []kafka.EpochStart, all Segments) (_ Log, ok bool) {
	end := last.EndOffset + 1
	next := Log{Epochs: epochs, Start: max(log.Start, epochs[0].StartOffset), LocalStart: end, End: end}
	if next.Start < log.End {
		until, known := AncestryOf(epochs)[EpochAt(log.Epochs, log.End-1)]
		if !known || until < log.End-1 {
			return Log{}, false
		}
	}
	// Retention or DeleteRecords may have moved the start since the upload, which shows only in the segments that are gone.
	line := LineageOf(all, &next)
	next.Start, _, ok = line.Next(math.MinInt64)
	return next, ok
}
