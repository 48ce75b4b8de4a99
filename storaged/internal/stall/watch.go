// Package stall notices a log directory whose operations do not return.
//
// It owns the age of the operations in progress, and the probation of a directory that has hung. It must never interrupt or fail an
// operation: when the disk answers again, everything goes on where it stopped.
package stall

import (
	"math/bits"
	"slices"
	"sync/atomic"
	"time"

	"chancery.example/chancery.git/services/base/backoff"
)

const (
	// Tick is how often Advance must be called. Ages are counted in calls, so a process that is paused finds nothing overdue.
	Tick = 500 * time.Millisecond
	// busyWindow is the time that BusyRatio covers. It may have up to 64 ticks, one for each bit of Watch.busyTicks.
	busyWindow = 20 * time.Second
	// lagTime is how long an operation may take before others stop waiting for it.
	lagTime = 2 * time.Second
	// slowSyncBytesPerSecond is the rate of the slowest disk that still counts as working. A sync gets the time that its bytes take.
	slowSyncBytesPerSecond = 16 << 20
	// The probation doubles with each hang that follows one, and starts over after forgiveTime without any.
	minProbation, maxProbation = 5 * time.Second, 5 * time.Minute
	forgiveTime                = 10 * time.Minute
)

// Op is a kind of operation.
type Op int

// The kinds. Change stands for creating, renaming and removing files.
const (
	Read Op = iota
	Write
	Sync
	Change
	ops
)

func (o Op) String() string { return [ops]string{"read", "write", "sync", "change of a file name"}[o] }

// State is what is known about a directory; immutable.
type State struct {
	// Lagging means that Op has been waiting for Waited, which is long. Hung means that it is beyond the timeout.
	Lagging, Hung bool
	Op            Op
	Waited        time.Duration
	// ReadsHang means that a read is beyond the timeout. A frozen file system still serves reads.
	ReadsHang bool
	// Probation is how long a directory that has hung must still answer before it is trusted.
	Probation time.Duration
}

// Troubled reports whether the directory hangs or is on probation.
func (s *State) Troubled() bool { return s.Probation > 0 }

// generation counts the operations that began between two ticks and have not returned.
type generation struct {
	pending   [ops]atomic.Int32
	syncBytes atomic.Int64
	age       time.Duration
}

// Watch tracks one directory. It is safe for concurrent use, except that only one goroutine may call Advance.
type Watch struct {
	current atomic.Pointer[generation]
	state   atomic.Pointer[State]
	threads threadLimit
	// busyTicks has a bit for each of the last ticks, which is set if an operation was in progress.
	busyTicks atomic.Uint64

	// older lists the generations that may have pending operations, oldest first.
	older []*generation
	// probation is the length of the last one; trustedFor is the time since it ended.
	probation, trustedFor time.Duration
}

// New returns the watch of a directory that answers.
func New() *Watch {
	w := &Watch{threads: threadLimit{slots: make(chan struct{}, extraThreads)}}
	w.current.Store(&generation{})
	w.state.Store(&State{})
	return w
}

// State returns the state as of the last tick.
func (w *Watch) State() *State { return w.state.Load() }

// Pending is an operation in progress.
type Pending struct{ count *atomic.Int32 }

// Begin records the start of an operation.
func (w *Watch) Begin(op Op) Pending {
	count := &w.current.Load().pending[op]
	count.Add(1)
	return Pending{count}
}

// End records that the operation has returned.
func (p Pending) End() { p.count.Add(-1) }

// Advance lets one tick pass, and returns the new state. With a timeout of 0 nothing ever hangs.
func (w *Watch) Advance(timeout time.Duration) *State {
	// The newest generation is kept even if it is empty, because an operation may be about to join it.
	w.older = append(slices.DeleteFunc(w.older, (*generation).idle), w.current.Swap(&generation{}))
	w.sampleBusy()
	var next State
	if timeout > 0 {
		next = w.oldest(timeout)
	}
	for _, g := range w.older {
		g.age += Tick
	}
	next.Probation = w.nextProbation(&next)
	if next != *w.State() {
		w.state.Store(&next)
	}
	return w.State()
}

func (w *Watch) sampleBusy() {
	ticks := w.busyTicks.Load() << 1
	if slices.ContainsFunc(w.older, func(g *generation) bool { return !g.idle() }) {
		ticks |= 1
	}
	w.busyTicks.Store(ticks)
}

// BusyRatio estimates in what share of the last busyWindow an operation was in progress.
func (w *Watch) BusyRatio() float64 {
	const samples = int(busyWindow / Tick)
	return float64(bits.OnesCount64(w.busyTicks.Load()&(1<<samples-1))) / float64(samples)
}

func (g *generation) idle() bool {
	for op := range ops {
		if g.pending[op].Load() > 0 {
			return false
		}
	}
	return true
}

// oldest describes the operation that is most overdue.
func (w *Watch) oldest(timeout time.Duration) (s State) {
	// A small sync may have to wait for the large ones.
	var syncTime, worst time.Duration
	for _, g := range w.older {
		syncTime += time.Duration(g.syncBytes.Load()/slowSyncBytesPerSecond) * time.Second
	}
	for _, g := range w.older {
		for op := range ops {
			overdue := g.age
			if op == Sync {
				overdue -= syncTime
			}
			if g.pending[op].Load() == 0 || overdue < min(lagTime, timeout) {
				continue
			}
			s.ReadsHang = s.ReadsHang || op == Read && overdue >= timeout
			if overdue > worst {
				worst = overdue
				s.Lagging = true
				s.Hung = overdue >= timeout
				s.Op = op
				s.Waited = g.age
			}
		}
	}
	return s
}

// nextProbation returns how much probation is left after this tick. A hang sets it to its full length, a lag stops it, and any other tick
// counts it down.
func (w *Watch) nextProbation(now *State) time.Duration {
	left := w.State().Probation
	switch {
	case now.Hung && left == 0:
		if w.trustedFor >= forgiveTime {
			w.probation = 0
		}
		w.probation = backoff.Policy{Base: minProbation, Max: maxProbation}.Next(w.probation)
		w.trustedFor = 0
		return w.probation
	case now.Hung:
		return w.probation
	case now.Lagging:
		return left
	case left == 0:
		w.trustedFor += Tick
	}
	return max(0, left-Tick)
}
