package replica

import (
	"slices"
	"sync"

	"chancery.example/chancery.git/services/base/lifecycle"
)

// Listener is notified when a replica changes. It must not block or call the replica.
type Listener interface {
	// Woken signals that there are records to read or an error to report. If soft is set, only offsets that the reader
	// does not wait for have changed.
	Woken(soft bool)
}

// Registration is a listener's subscription to one replica.
type Registration struct {
	listener Listener
	replica  *Replica
	bound    Bound
	// at is the offset that the reader would read next. The mutex of the replica's wait list guards it and index, its position
	// in that list.
	at    int64
	index int
}

// Listen registers a listener for records at an offset. The caller must check View again afterwards, to catch earlier changes.
func (r *Replica) Listen(l Listener, b Bound, at int64) *Registration {
	e := &Registration{listener: l, replica: r, bound: b, at: at}
	r.waiters.add(e)
	return e
}

// Replica is where the listener is registered.
func (e *Registration) Replica() *Replica { return e.replica }

// Move changes the awaited offset. The caller must check View again afterwards.
func (e *Registration) Move(at int64) {
	e.replica.waiters.mu.Lock()
	defer e.replica.waiters.mu.Unlock()
	e.at = at
}

// Close cancels the registration.
func (e *Registration) Close() { e.replica.waiters.remove(e) }

// Waiter is woken when one of the replicas that it is registered on has updates for it. It belongs to one goroutine.
type Waiter struct {
	// C is signaled when there may be something new. It buffers at most one signal.
	C chan struct{}
	// slab backs the entries, so that a fetch needs only one allocation.
	slab    []Registration
	entries []*Registration
}

// NewWaiter creates a waiter for up to n replicas.
func NewWaiter(n int) *Waiter {
	return &Waiter{C: make(chan struct{}, 1), slab: make([]Registration, n), entries: make([]*Registration, 0, n)}
}

// Woken implements Listener.
func (w *Waiter) Woken(soft bool) {
	if soft {
		return
	}
	lifecycle.Wake(w.C)
}

// Watch registers the waiter for records at an offset. The caller must check View again afterwards, to catch earlier changes.
func (w *Waiter) Watch(r *Replica, b Bound, at int64) {
	if len(w.slab) == 0 {
		w.slab = make([]Registration, 1)
	}
	e := &w.slab[0]
	w.slab = w.slab[1:]
	*e = Registration{listener: w, replica: r, bound: b, at: at}
	w.entries = append(w.entries, e)
	r.waiters.add(e)
}

// Close cancels the waiter's registrations.
func (w *Waiter) Close() {
	for _, e := range w.entries {
		e.replica.waiters.remove(e)
	}
	w.entries = nil
}

// waitList holds a replica's waiters.
type waitList struct {
	mu      sync.Mutex
	entries []*Registration
}

func (l *waitList) add(e *Registration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	e.index = len(l.entries)
	l.entries = append(l.entries, e)
}

func (l *waitList) remove(e *Registration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	last := len(l.entries) - 1
	l.entries[e.index] = l.entries[last]
	l.entries[e.index].index = e.index
	l.entries[last] = nil
	l.entries = l.entries[:last]
	if last == 0 {
		l.entries = nil // thousands of idle partitions keep nothing
	}
}

func (l *waitList) hasConsumers() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.ContainsFunc(l.entries, func(e *Registration) bool { return e.bound != ToLogEnd })
}

// wake notifies the waiters that a new view affects: there are records to read, there may be an error to report, or, for a
// follower, the log start offset changed.
func (l *waitList) wake(old, v *View) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.entries) == 0 {
		return
	}
	// After a change of role or epoch, a failure or a truncation, every reader must look again.
	turned := old == nil || old.Role != v.Role || old.LeaderEpoch != v.LeaderEpoch || old.Failed != v.Failed || v.LogEnd < old.LogEnd
	for _, e := range l.entries {
		if turned || v.End(e.bound) > e.at || e.bound == ToLogEnd && old.LogStart != v.LogStart {
			e.listener.Woken(false)
		} else if old.HighWatermark != v.HighWatermark || old.LogStart != v.LogStart || e.bound == ToLogEnd && old.RemoteEnd != v.RemoteEnd {
			e.listener.Woken(true)
		}
	}
}
