package replica

import (
	"sync"
	"time"
)

// timerDelay is the longest that an append runs without a timer.
const timerDelay = 500 * time.Millisecond

// Timeouts enforces the timeouts of appends. Nearly all finish within milliseconds, and a timer for each would be a tenth of their
// cost, so they wait in a list, and only those that are still there at the next sweep get one. The zero value is ready to use.
type Timeouts struct {
	mu sync.Mutex
	// recent holds each append at the index in its slot field.
	recent   []*AppendOp
	sweepDue bool
	// slow holds the unfinished appends that a sweep has taken.
	slow map[*AppendOp]struct{}
}

// Watch times out the partitions of an append that have not settled by now+timeout.
func (t *Timeouts) Watch(op *AppendOp, now time.Time, timeout time.Duration) {
	if timeout <= minWriteTime {
		op.startTimer(timeout, minWriteTime-max(timeout, 0))
		t.List(op)
		return
	}
	t.add(op, now.Add(timeout))
}

// List makes an append without a timeout known to Redirect.
func (t *Timeouts) List(op *AppendOp) { t.add(op, time.Time{}) }

func (t *Timeouts) add(op *AppendOp, deadline time.Time) {
	op.mu.Lock()
	defer op.mu.Unlock()
	if op.pending == 0 {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	op.timeouts = t
	op.deadline = deadline
	op.slot = len(t.recent)
	t.recent = append(t.recent, op)
	if !t.sweepDue {
		t.sweepDue = true
		time.AfterFunc(timerDelay, t.sweep)
	}
}

// forget drops a finished append.
func (t *Timeouts) forget(op *AppendOp) {
	t.mu.Lock()
	defer t.mu.Unlock()
	last := len(t.recent) - 1
	if op.slot > last || t.recent[op.slot] != op {
		delete(t.slow, op)
		return
	}
	moved := t.recent[last]
	t.recent[op.slot] = moved
	moved.slot = op.slot
	t.recent[last] = nil
	t.recent = t.recent[:last]
}

func (t *Timeouts) sweep() {
	t.mu.Lock()
	running := t.recent
	t.recent = nil
	t.sweepDue = false
	if t.slow == nil {
		t.slow = map[*AppendOp]struct{}{}
	}
	for _, op := range running {
		t.slow[op] = struct{}{}
	}
	t.mu.Unlock()
	for _, op := range running {
		if !op.deadline.IsZero() {
			op.startTimer(time.Until(op.deadline), 0)
		}
	}
}
