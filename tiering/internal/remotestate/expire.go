package remotestate

import (
	"math"
	"slices"

	"chancery.example/chancery.git/services/kafka/remotelog"
)

// Limits are a log's retention time and size across both tiers; -1 for no limit.
type Limits struct{ Ms, Bytes int64 }

// Expired is what retention removes.
type Expired struct {
	// LogStart is the new log start offset; it must reach the leader before anything is deleted.
	LogStart int64
	// Segments are the segments in the shard's log to delete, and Splits those in indexes.
	Segments []Entry
	Splits   []Split
}

// Total counts the expired segments.
func (e *Expired) Total() (total Total) {
	for _, s := range e.Segments {
		total.Segments++
		total.Bytes += int64(s.SizeBytes)
	}
	for _, s := range e.Splits {
		total.Segments += int64(s.Gone.Len())
		total.Bytes += s.Gone.SizeBytes
	}
	return total
}

// Split divides an index into its expired beginning and the rest, which is nil if there is none. Both still have its id and state.
type Split struct{ Gone, Rest *remotelog.Index }

// Expire finds the segments that readers no longer need: those at the start of the log's history that exceed the retention
// time or size, and others that are too old, or below the log start offset and not left behind. localBytes is the size of the data
// held only in the local log.
//
// It loads an index only if retention ends inside it. If that fails, the result is still valid, and lacks what depends on that index.
func Expire(lineage *Lineage, log *Log, limits Limits, localBytes, nowMs int64, load Loader) (Expired, error) {
	x := expiry{Expired: Expired{LogStart: log.Start}, log: log, limits: limits, nowMs: nowMs, load: load, excess: -1}
	sizeErr := x.measure(lineage, localBytes)
	if x.excess < 0 { // Once the log fills the size limit by itself, what it has left behind is beyond that too.
		x.kept = lineage.leftBehind
	}
	failure := x.walk(lineage)
	if sizeErr != nil {
		failure = sizeErr
	}
	for _, e := range lineage.strays {
		if x.strayGoes(e.Segment) {
			x.Segments = append(x.Segments, e)
		}
	}
	slices.SortFunc(x.Segments, compareEntries)
	for _, r := range slices.Concat(lineage.runs, lineage.strayIndexes) {
		if r.index != nil {
			err := x.split(r)
			if failure == nil {
				failure = err
			}
		}
	}
	return x.Expired, failure
}

// expiry is an Expire in progress.
type expiry struct {
	Expired
	log    *Log
	limits Limits
	nowMs  int64
	load   Loader
	// excess is by how many bytes the log exceeds its size limit, and sizes has the bytes of each run of the lineage. Without a size
	// limit, excess stays negative and the sizes are zero.
	excess int64
	sizes  []int64
	// kept are the records that an unclean election has left behind. Their offsets were reused, so they expire only by age, and not
	// because the log start offset has passed them.
	kept LeftBehind
}

func (x *expiry) tooOld(timeMs int64) bool { return x.limits.Ms >= 0 && x.nowMs-timeMs > x.limits.Ms }

// strayGoes reports whether a stray expires. That is a segment which readers do not use, because it is a duplicate, lies below the log's
// start, or belongs to another leader's history.
func (x *expiry) strayGoes(s *remotelog.Segment) bool {
	if x.kept.has(s) {
		return x.tooOld(AgeTime(s))
	}
	return s.EndOffset < x.LogStart || !x.log.Holds(s) && x.tooOld(AgeTime(s))
}

// measure finds the excess. If a size is unknown, nothing expires by size.
func (x *expiry) measure(lineage *Lineage, localBytes int64) error {
	x.sizes = make([]int64, len(lineage.runs))
	if x.limits.Bytes < 0 {
		return nil
	}
	excess := localBytes - x.limits.Bytes
	for i, r := range lineage.runs {
		size, err := r.bytes(x.load)
		if err != nil {
			return err
		}
		x.sizes[i] = size
		excess += size
	}
	x.excess = excess
	return nil
}

func (r run) bytes(load Loader) (total int64, _ error) {
	if r.index == nil {
		return BytesOf(r.first, r.last, r.node.first.StartOffset, r.maxEndOffset, r.byState[remotelog.CopyFinished].Bytes), nil
	}
	if first, ok := r.firstBytes(); ok && r.last == r.index.EndOffset {
		return r.index.DistinctBytes - r.index.FirstSizeBytes + first, nil
	}
	for s, err := range r.spans(filter{}, load) {
		if err != nil {
			return 0, err
		}
		total += s.bytes()
	}
	return total, nil
}

// firstBytes returns the size of the first span of an index, if its summary tells.
func (r run) firstBytes() (int64, bool) {
	x := r.index
	if r.first > x.FirstEndOffset {
		return 0, false
	}
	return BytesOf(r.first, min(r.last, x.FirstEndOffset), x.StartOffset, x.FirstEndOffset, x.FirstSizeBytes), true
}

func (s Span) bytes() int64 {
	return BytesOf(s.First, s.Last, s.StartOffset, s.EndOffset, int64(s.SizeBytes))
}

// walk moves the log start offset past the spans that exceed a limit.
func (x *expiry) walk(lineage *Lineage) error {
	for i, r := range lineage.runs {
		if r.index != nil {
			if x.excess >= x.sizes[i] || x.tooOld(r.index.NewestMs) {
				x.excess -= x.sizes[i]
				x.LogStart = r.last + 1
				continue
			}
			if size, ok := r.firstBytes(); ok && x.excess < size && !x.tooOld(r.index.FirstMs) {
				return nil
			}
		}
		for s, err := range r.spans(filter{}, x.load) {
			if err != nil || x.excess < s.bytes() && !x.tooOld(AgeTime(s.Segment)) {
				return err
			}
			x.excess -= s.bytes()
			x.LogStart = s.Last + 1
			if r.index == nil {
				x.Segments = append(x.Segments, s.Entry)
			}
		}
	}
	return nil
}

// split takes the segments that go from the beginning of an index.
func (x *expiry) split(r run) error {
	index := r.index
	if index.EndOffset < x.LogStart && (!x.kept.has(asSegment(index)) || x.tooOld(index.NewestMs)) {
		x.Splits = append(x.Splits, Split{Gone: index})
		return nil
	}
	goes := func(s *remotelog.Segment, after int64) bool {
		if last := min(s.EndOffset, r.last); max(after+1, r.first) <= last {
			return last < x.LogStart
		}
		return x.strayGoes(s)
	}
	first := asSegment(index)
	first.EndOffset = index.FirstEndOffset
	first.MaxTimestampMs = index.FirstMs
	after := index.StartOffset - 1
	if !goes(first, after) {
		return nil
	}
	chain, err := EntriesOf(index, x.load)
	if err != nil {
		return err
	}
	count := 0
	for count < len(chain) && goes(chain[count].Segment, after) {
		after = chain[count].EndOffset
		count++
	}
	switch count {
	case 0:
	case len(chain):
		x.Splits = append(x.Splits, Split{Gone: index})
	default:
		gone := *index
		rest := *index
		gone.To = index.From + int32(count)
		gone.Summary = Summarize(chain[:count], index.LeaderEpochs)
		rest.From = gone.To
		rest.Summary = Summarize(chain[count:], index.LeaderEpochs)
		x.Splits = append(x.Splits, Split{&gone, &rest})
	}
	return nil
}

// BytesOf estimates the bytes of a range of offsets in a segment with the offsets first to last. The segments of
// two leaders overlap, and after an unclean election one may end in another history. Counting those records would expire others too early.
func BytesOf(from, to, first, last, sizeBytes int64) int64 {
	from = max(from, first)
	if from == first && to == last {
		return sizeBytes
	}
	return int64(float64(sizeBytes) * float64(to-from+1) / float64(last-first+1))
}

// AgeTime returns the timestamp used for retention: the newest record's, or the copy's if no record has one.
func AgeTime(s *remotelog.Segment) int64 {
	if s.MaxTimestampMs >= 0 {
		return s.MaxTimestampMs
	}
	return s.EventTimestampMs
}

// OldestMs returns the time by which the first finished segment expires; 0 if there is none. It loads no index.
func (s Segments) OldestMs() (ms int64) {
	start := int64(math.MaxInt64)
	for e := range s.InState(remotelog.CopyFinished) {
		start = e.StartOffset
		ms = AgeTime(e.Segment)
		break
	}
	for _, x := range s.indexes {
		if x.State == remotelog.CopyFinished && x.Len() > 0 && x.StartOffset < start {
			return x.FirstMs
		}
	}
	return ms
}
