package sharewindow

import (
	"math"
	"time"

	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka/sharestate"
)

// Range is a range of offsets with one delivery count.
type Range = storage.AcquiredRange

// Demand is what a fetch wants.
type Demand struct {
	Owner *Owner
	// MaxRecords is exceeded to finish a record batch unless Exact is set.
	MaxRecords int64
	Exact      bool
	// BatchSize is the size from which a range ends at the next batch boundary, unless Exact is set.
	BatchSize int64
}

// Acquisition locks records for one fetch. The caller reads the log at Next and offers each batch, until Next is NoOffset or the caller
// has read enough. Nothing else may use the window before Finish.
type Acquisition struct {
	window   *Window
	demand   Demand
	deadline time.Duration

	// next only rises, until it is NoOffset. It is an available record in the window, or the window's end.
	next int64
	// locks counts all of the window's locked records, because its summary is out of date until Finish. acquired counts our own.
	locks, acquired int64
	// isolated is the most records that this delivery may have, if it consists of suspect records: those that have failed repeatedly (see
	// Limits.isolation). It is 0 for an ordinary delivery. Each suspect record that is offered can only lower it.
	isolated int64
	ranges   []Range
}

// Next returns the lowest offset that could be acquired, or NoOffset.
func (w *Window) Next() int64 { return w.nextFrom(w.start, w.summary.Locks < w.Limits.MaxLocks) }

// nextFrom skips records that were never delivered unless fresh is set. Redeliveries ignore the lock limit: they do not grow the window.
func (w *Window) nextFrom(offset int64, fresh bool) int64 {
	for i := w.find(offset); w.anyAvailable && i < len(w.runs); i++ {
		if r := &w.runs[i]; r.is(sharestate.Available) && !r.inBackoff() && (fresh || r.count > 0) {
			return max(offset, r.first)
		}
	}
	if fresh {
		return w.end
	}
	return NoOffset
}

// Acquire begins an acquisition of at least one record.
func (w *Window) Acquire(now time.Duration, demand Demand) Acquisition {
	return Acquisition{window: w, demand: demand, deadline: now + w.Limits.LockDuration, next: w.Next(), locks: w.summary.Locks}
}

// Next returns the offset that the acquisition wants next, or NoOffset when it is complete.
func (a *Acquisition) Next() int64 { return a.next }

// Skip archives the available records from Next up to endOffset: they were deleted, compacted away or aborted.
func (a *Acquisition) Skip(endOffset int64) {
	if a.next >= endOffset {
		return
	}
	w := a.window
	w.update(a.next, endOffset-1, func(r *run) {
		if r.is(sharestate.Available) {
			r.become(sharestate.Archived)
		}
	})
	w.extend(endOffset-1, status{state: sharestate.Archived, durability: dirty})
	a.next = w.nextFrom(endOffset, a.locks < w.Limits.MaxLocks)
}

// Offer acquires from the first batch of the log that does not end below Next, and reports whether it took any record.
func (a *Acquisition) Offer(baseOffset, lastOffset int64) bool {
	a.Skip(baseOffset)
	w := a.window
	before := a.acquired
	for a.next <= lastOffset {
		source := run{last: lastOffset}
		if a.next < w.end {
			source = w.runs[w.find(a.next)]
		}
		n := min(min(source.last, lastOffset)-a.next+1, a.allowance(source.status))
		if n <= 0 {
			a.next = NoOffset
			break
		}
		a.take(n, source.status, a.next == baseOffset)
	}
	if a.acquired >= a.demand.MaxRecords {
		a.next = NoOffset
	}
	return a.acquired > before
}

// allowance returns how many more records of a status the acquisition may take.
func (a *Acquisition) allowance(s status) int64 {
	limits := &a.window.Limits
	n := int64(math.MaxInt64)
	maxLocks := int64(hardMaxLocks)
	if a.demand.Exact {
		n = a.demand.MaxRecords - a.acquired
		maxLocks = limits.MaxLocks
	}
	if s.count == 0 {
		n = min(n, maxLocks-a.locks)
	}
	bound := limits.isolation(s)
	// A delivery has either only suspect records or none, and its first record decides which. Otherwise a record that crashes its
	// consumer would use up the attempts of the healthy ones beside it.
	if a.acquired > 0 && (bound == 0) != (a.isolated == 0) {
		return 0
	}
	if bound == 0 {
		return n
	}
	if a.isolated == 0 || bound < a.isolated {
		a.isolated = bound
	}
	return min(n, a.isolated-a.acquired)
}

// isolation returns how many records may be delivered together with one that keeps failing, or 0 if it is not suspect. Each further
// attempt halves the number and the last one is alone, so a record that crashes its consumer takes no others with it.
func (l *Limits) isolation(s status) int64 {
	threshold := max(2, (l.DeliveryCountLimit+1)/2)
	switch {
	case s.count < threshold:
		return 0
	case s.count >= l.DeliveryCountLimit-1:
		return 1
	}
	return max(1, int64(s.cohort)>>(s.count-threshold+1))
}

// take locks n records from a.next on, whose status was from, and adds them to the result. They extend the last range if they follow it
// with the same delivery count, unless that range has reached BatchSize at the end of a batch.
func (a *Acquisition) take(n int64, from status, atBatchBoundary bool) {
	w := a.window
	first := a.next
	last := a.next + n - 1
	locked := status{
		state: sharestate.Acquired, owner: a.demand.Owner, deadline: a.deadline, count: min(from.count, math.MaxInt16-1) + 1, cohort: from.cohort,
	}
	w.update(first, last, func(r *run) { r.status = locked })
	w.extend(last, locked)
	a.acquired += n
	a.locks += n
	a.next = w.nextFrom(last+1, a.locks < w.Limits.MaxLocks)

	if k := len(a.ranges); k > 0 {
		r := &a.ranges[k-1]
		full := atBatchBoundary && !a.demand.Exact && first-r.FirstOffset >= a.demand.BatchSize
		if r.LastOffset+1 == first && r.DeliveryCount == locked.count && !full {
			r.LastOffset = last
			return
		}
	}
	a.ranges = append(a.ranges, Range{FirstOffset: first, LastOffset: last, DeliveryCount: locked.count})
}

// Finish ends the acquisition and returns what it locked, in order, and the number of those records.
func (a *Acquisition) Finish() (ranges []Range, records int64) {
	for _, acquired := range a.ranges {
		if acquired.DeliveryCount == 1 {
			a.window.update(acquired.FirstOffset, acquired.LastOffset, func(r *run) { r.cohort = cohortOf(r.size()) })
		}
	}
	// The usual acquisition only locks new records at the end, and must not cost a scan of all that are in flight.
	if w, s := a.window, &a.window.summary; !w.anyAvailable && a.acquired > 0 && w.end == s.EndOffset+a.acquired {
		s.EndOffset = w.end
		s.Locks = a.locks
		s.Deadline = min(s.Deadline, a.deadline)
	} else {
		w.normalize()
	}
	return a.ranges, a.acquired
}
