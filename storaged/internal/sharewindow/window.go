// Package sharewindow tracks the records that a share group has in flight on one partition (KIP-932).
//
// It owns record locks, delivery counts and what has to be written to the share coordinator. It is pure: times are durations since an
// origin of the caller's choice, and it must never read the log or wait.
//
// A change is never rolled back. It takes effect in memory and stays in every write until one succeeds. Until then the record is
// neither redelivered nor sent to the dead-letter topic, and still counts as a lock.
package sharewindow

import (
	"math"
	"slices"
	"sort"
	"time"

	"chancery.example/chancery.git/services/base/backoff"
	"chancery.example/chancery.git/services/kafka/sharestate"
)

const (
	// Never is the deadline of a window without locks.
	Never = time.Duration(math.MaxInt64)
	// NoOffset is the next offset of a window from which nothing may be acquired.
	NoOffset = int64(math.MaxInt64)

	// hardMaxLocks bounds how far one large batch may overshoot Limits.MaxLocks, so that the state fits one log record in any order of
	// acknowledgements. It is above the largest value that MaxLocks can be given.
	hardMaxLocks = 16_384
)

// Limits are the group's settings.
type Limits struct {
	LockDuration       time.Duration
	DeliveryCountLimit int16
	// MaxLocks bounds the records that are held, not the distance between the oldest and the newest of them.
	MaxLocks int64
	// DeadLetters sends rejected and exhausted records through the Archiving state.
	DeadLetters bool
	Renewable   bool
	// Backoff delays a record after each failed delivery. The zero value delays nothing.
	Backoff backoff.Policy
}

// Owner is the holder of locks. Acknowledgements are matched by Member; Session and Gateway say when the locks are released.
type Owner struct {
	Member  string
	Session uint64
	Gateway int32
}

// durability says whether the share coordinator has a run's state: it has (durable), the state is in no write yet (dirty), or it is in a
// write that has not succeeded yet (writing).
type durability int8

const (
	durable durability = iota
	dirty
	writing
)

// run is a range of offsets with one status. It takes 40 bytes.
type run struct {
	first, last int64
	status
}

type status struct {
	owner *Owner
	// deadline is when the lock of an acquired record expires, or when the backoff of an available one ends. It is 0 for all others.
	deadline time.Duration
	// count is how often the records have been delivered.
	count int16
	// cohort is how many records were first delivered together with these. If they keep failing, Limits.isolation delivers them in ever
	// smaller parts of that number, to single out the record that is to blame.
	cohort     uint16
	state      sharestate.DeliveryState
	durability durability
	rejected   bool
}

func (r *run) size() int64 { return r.last - r.first + 1 }

// is reports whether the run has a state, and that is stored.
func (r *run) is(state sharestate.DeliveryState) bool {
	return r.state == state && r.durability == durable
}

// settled reports whether the run's records are finished for good, so that the window's start may pass them.
func (r *run) settled() bool { return r.state.Terminal() && r.durability == durable }

// Summary describes a window after its last change.
type Summary struct {
	// StartOffset and EndOffset delimit the window. No record from EndOffset on has been delivered.
	StartOffset, EndOffset int64
	// Locks counts records that are acquired, in their backoff, on their way to the dead-letter topic, or whose outcome is not durable
	// yet. If those in their backoff did not count, failing consumers would pull the whole log into the window.
	Locks       int64
	DeadLetters int64
	// Deadline is when the next lock or backoff ends.
	Deadline time.Duration
	// Unsaved says that a change is not durable yet.
	Unsaved bool
}

// Window has the state of each offset from the oldest unfinished record up to the newest one that was delivered. A record is Available,
// then Acquired (locked for a consumer), and then Available again or finished: Acknowledged, or Archived if it is given up. On its way to
// the dead-letter topic it is Archiving. Window is not safe for concurrent use.
type Window struct {
	// Limits may be replaced between calls.
	Limits Limits

	// runs cover the offsets from start up to end, in order and without holes.
	runs       []run
	start, end int64
	// saveStart asks for a write of the start offset although no run is dirty.
	saveStart bool
	// anyAvailable is false if no run is available, so that only the end of the window can be acquired.
	anyAvailable bool
	summary      Summary
}

// New returns the window of a stored state. The state has no times, so each backoff starts again.
func New(now time.Duration, state sharestate.State, limits Limits) *Window {
	w := &Window{Limits: limits, start: state.StartOffset, end: state.StartOffset}
	for _, b := range sharestate.Merge(nil, state.Batches, state.StartOffset) {
		w.extend(b.FirstOffset-1, status{}) // a hole was acquired under an earlier leader and never acknowledged
		s := status{state: b.State, count: b.DeliveryCount, cohort: cohortOf(b.LastOffset - b.FirstOffset + 1)}
		if s.state == sharestate.Acquired {
			s.state = sharestate.Available
		}
		if s.state == sharestate.Available {
			s.deadline = limits.backoffEnd(now, s.count)
		}
		s.rejected = s.state == sharestate.Archiving && s.count < limits.DeliveryCountLimit // the cause is not stored
		w.extend(b.LastOffset, s)
	}
	w.normalize()
	return w
}

func cohortOf(records int64) uint16 { return uint16(min(records, math.MaxUint16)) }

// Summary returns the window's counts.
func (w *Window) Summary() Summary { return w.summary }

// extend grows the window to include last.
func (w *Window) extend(last int64, s status) {
	if last < w.end {
		return
	}
	if n := len(w.runs); n > 0 && w.runs[n-1].status == s {
		w.runs[n-1].last = last
	} else {
		w.runs = append(w.runs, run{w.end, last, s})
	}
	w.end = last + 1
}

// find returns the index of the first run that does not end below offset.
func (w *Window) find(offset int64) int {
	return sort.Search(len(w.runs), func(i int) bool { return w.runs[i].last >= offset })
}

// split makes offset the beginning of a run and returns that run's index.
func (w *Window) split(offset int64) int {
	i := w.find(offset)
	if i == len(w.runs) || w.runs[i].first >= offset {
		return i
	}
	w.runs = slices.Insert(w.runs, i, w.runs[i])
	w.runs[i].last = offset - 1
	w.runs[i+1].first = offset
	return i + 1
}

// update calls f for the runs that cover exactly the window's part of first to last.
func (w *Window) update(first, last int64, f func(*run)) {
	from := w.split(first)
	to := w.split(last + 1)
	for i := from; i < to; i++ {
		f(&w.runs[i])
	}
}

// normalize ends every change: it moves the start past settled runs, joins equal neighbours and recomputes the summary.
func (w *Window) normalize() {
	s := Summary{EndOffset: w.end, Deadline: Never, Unsaved: w.saveStart}
	kept := w.runs[:0]
	w.anyAvailable = false
	for _, r := range w.runs {
		switch {
		case r.settled():
			r.status = status{state: sharestate.Acknowledged} // how a record ended no longer matters
		case r.durability != durable:
			s.Unsaved = true
			if r.count > 0 {
				s.Locks += r.size()
			}
		case r.state == sharestate.Acquired || r.inBackoff():
			s.Locks += r.size()
			s.Deadline = min(s.Deadline, r.deadline)
		case r.state == sharestate.Available:
			w.anyAvailable = true
		case r.state == sharestate.Archiving:
			s.Locks += r.size()
			s.DeadLetters += r.size()
		}
		switch n := len(kept); {
		case n == 0 && r.settled():
			w.start = r.last + 1
		case n > 0 && kept[n-1].status == r.status:
			kept[n-1].last = r.last
		default:
			kept = append(kept, r)
		}
	}
	clear(w.runs[len(kept):])
	if cap(kept) > 4*len(kept)+16 {
		kept = slices.Clone(kept)
	}
	s.StartOffset = w.start
	w.runs = kept
	w.summary = s
}

// BeginWrite returns everything that is not durable yet, including what an earlier, failed write held. The epochs are the caller's to
// fill in. One write may be in flight at a time.
func (w *Window) BeginWrite() sharestate.State {
	change := sharestate.State{StartOffset: w.start}
	complete := int64(0)
	for i := range w.runs {
		r := &w.runs[i]
		if r.state.Terminal() {
			complete += r.size()
		}
		if r.durability != durable {
			r.durability = writing
			change.Batches = sharestate.Append(change.Batches, sharestate.Batch{FirstOffset: r.first, LastOffset: r.last, State: r.state, DeliveryCount: r.count})
		}
	}
	change.DeliveryCompleteCount = int32(min(complete, math.MaxInt32))
	return change
}

// Written reports that the result of the last BeginWrite is durable.
func (w *Window) Written() {
	for i := range w.runs {
		if r := &w.runs[i]; r.durability == writing {
			r.durability = durable
		}
	}
	// A write has the start offset from before its own changes, so the stored start trails by one write, as in Kafka. That is misleading
	// only after a jump over deleted records, which shows as a first run that is archived without ever having been delivered. One more
	// write follows then.
	w.saveStart = len(w.runs) > 0 && w.runs[0].is(sharestate.Archived) && w.runs[0].count == 0
	w.normalize()
}

// DeadLetter is a range of records that are due in the dead-letter topic.
type DeadLetter struct {
	Range
	// Rejected is false for records that reached the delivery count limit.
	Rejected bool
}

// DeadLetters returns the oldest dead letters, at most maxRecords.
func (w *Window) DeadLetters(maxRecords int64) []DeadLetter {
	var letters []DeadLetter
	for i := 0; i < len(w.runs) && maxRecords > 0; i++ {
		if r := &w.runs[i]; r.is(sharestate.Archiving) {
			n := min(r.size(), maxRecords)
			letters = append(letters, DeadLetter{Range{FirstOffset: r.first, LastOffset: r.first + n - 1, DeliveryCount: r.count}, r.rejected})
			maxRecords -= n
		}
	}
	return letters
}

// Archive ends the dead letters that DeadLetters returned, as far as they are below endOffset.
func (w *Window) Archive(letters []DeadLetter, endOffset int64) {
	for _, l := range letters {
		if l.FirstOffset < endOffset {
			w.update(l.FirstOffset, min(l.LastOffset, endOffset-1), func(r *run) { r.become(sharestate.Archived) })
		}
	}
	w.normalize()
}

func (r *run) become(state sharestate.DeliveryState) {
	r.status = status{state: state, count: r.count, cohort: r.cohort, durability: dirty}
}
