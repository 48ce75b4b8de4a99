package share

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"chancery.example/chancery.git/services/base/backoff"
	"chancery.example/chancery.git/services/base/lifecycle"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/storaged/internal/replica"
	"chancery.example/chancery.git/storaged/internal/sharewindow"
)

// partition is a share-partition, one group's state on one partition, during one term of leadership. Its window has that state. The
// partition does the I/O that the window asks for, and has goroutines only while it waits for that.
type partition struct {
	manager *Manager
	group   *group
	replica *replica.Replica
	logger  *slog.Logger
	// leaderEpoch is the epoch that the state is read and written with. It belongs to load, and then to whoever has set writing.
	leaderEpoch int32
	ctx         context.Context
	cancel      context.CancelFunc

	// These are used without the mutex. next is the window's next offset, or failing; it lets a fetch pass over a partition that has
	// nothing for it. seenEpoch is the replica's newest leader epoch that Woken has accepted. fetched is set by each fetch, and cleared
	// by unloadIfIdle.
	next      atomic.Int64
	seenEpoch atomic.Int32
	fetched   atomic.Bool

	mu sync.Mutex
	// window is nil while the state is loading.
	window     *sharewindow.Window
	stateEpoch int32
	// closed is why the partition no longer serves.
	closed       error
	registration *replica.Registration
	expiry       *time.Timer
	expiryAt     time.Duration
	// acknowledgers wait for the next write that succeeds.
	acknowledgers []chan error
	// writing is set while a goroutine stores the state, and forwarding while one writes dead letters. There is at most one of each.
	writing, forwarding bool
	remote              remoteReader

	// waitersMu is taken by the replica's loop, so nothing may block under it.
	waitersMu sync.Mutex
	waiters   []*waiter
}

// failing is the next offset of a partition that has an error to report. Being below any log's end, it draws every fetch.
const failing = -2

// waiter is a fetch that waits for records.
type waiter struct {
	wake chan struct{}
	// picky is set if the fetch may keep waiting although there are records.
	picky bool
}

// startPartition returns a partition whose state is being loaded in the background.
func startPartition(m *Manager, g *group, r *replica.Replica) *partition {
	p := &partition{
		manager: m, group: g, replica: r, leaderEpoch: r.View().LeaderEpoch, expiryAt: sharewindow.Never,
		logger: m.config.Logger.With("group", g.id, "partition", r.String()),
	}
	p.ctx, p.cancel = context.WithCancel(m.ctx)
	p.next.Store(sharewindow.NoOffset)
	p.seenEpoch.Store(p.leaderEpoch)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.expiry = time.AfterFunc(sharewindow.Never, p.expire)
	// The high watermark is always beyond offset -1, so Woken hears of every change of the replica's view.
	p.registration = r.Listen(p, replica.ToHighWatermark, -1)
	m.background.Go(p.load)
	return p
}

func (p *partition) settings() *configdef.ShareGroup { return p.group.settings.Load() }

func (p *partition) limits() sharewindow.Limits {
	s := p.settings()
	return sharewindow.Limits{
		LockDuration: s.LockDuration, DeliveryCountLimit: s.DeliveryCountLimit, MaxLocks: s.MaxRecordLocks,
		DeadLetters: s.DeadLetterTopic != "", Renewable: s.Renewable,
		Backoff: backoff.Policy{Base: s.RetryBackoff, Max: s.MaxRetryBackoff},
	}
}

var errNotLoaded = errcode.InvalidRecordState.Errorf("The records are not acquired: the partition's leader has changed, or the group was reset.")

// change runs f on the window and then starts whatever the window needs.
func (p *partition) change(f func(w *sharewindow.Window) error) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.changeLocked(f)
}

func (p *partition) changeLocked(f func(w *sharewindow.Window) error) error {
	switch {
	case p.closed != nil:
		return p.closed
	case p.window == nil:
		return errNotLoaded
	}
	p.window.Limits = p.limits()
	err := f(p.window)
	p.reconcileLocked()
	return err
}

// reconcileLocked follows each change of the window. It starts a write of unsaved state and the forwarding of dead letters, sets the
// timer for the next lock or backoff that ends, and wakes a fetch if the next offset has changed.
func (p *partition) reconcileLocked() {
	s := p.window.Summary()
	if s.Unsaved && !p.writing {
		p.writing = true
		p.manager.background.Go(p.writeState)
	}
	if p.closed != nil {
		return
	}
	if s.DeadLetters > 0 && !p.forwarding {
		p.forwarding = true
		p.manager.background.Go(p.forwardDeadLetters)
	}
	if s.Deadline < p.expiryAt { // a timer that fires too early finds nothing and is set again
		p.expiryAt = s.Deadline
		p.expiry.Reset(s.Deadline - p.manager.now())
	}
	next := p.window.Next()
	// The next records are on their way from the remote tier. Fetches wait until loadChunk has them.
	if p.remote.reading {
		next = sharewindow.NoOffset
	}
	if p.next.Swap(next) != next {
		p.wake()
	}
}

// expire ends the locks and backoffs whose time is over.
func (p *partition) expire() {
	_ = p.change(func(w *sharewindow.Window) error { // a closed partition has no locks
		p.expiryAt = sharewindow.Never
		p.manager.metrics.lockTimeouts.Add(w.Expire(p.manager.now()))
		return nil
	})
}

// release ends the locks of consumers that have left. Each counts as a failed delivery.
func (p *partition) release(match func(*sharewindow.Owner) bool) {
	_ = p.change(func(w *sharewindow.Window) error { // a closed partition has no locks
		p.manager.metrics.abandoned.Add(w.ReleaseOwners(p.manager.now(), match))
		return nil
	})
}

// revoke ends locks for a reason that is not the consumers' fault, so that no record loses its last delivery by it.
func (p *partition) revoke(match func(*sharewindow.Owner) bool) {
	_ = p.change(func(w *sharewindow.Window) error { // a closed partition has no locks
		p.manager.metrics.abandoned.Add(w.Revoke(match))
		return nil
	})
}

func (p *partition) isLockedBy(match func(*sharewindow.Owner) bool) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.window != nil && p.window.IsLockedBy(match)
}

// endOffset is the offset that the group's consumers may not reach.
func (p *partition) endOffset() int64 {
	if p.settings().ReadCommitted {
		return p.replica.View().LastStable
	}
	return p.replica.View().HighWatermark
}

// ready reports whether a fetch would get records or an error.
func (p *partition) ready() bool { return p.next.Load() < p.endOffset() }

// Woken implements replica.Listener. It closes the partition if this node no longer leads. Locks survive a new leader epoch only if it
// directly follows the last one: after a larger step, another node may have led and delivered records in between.
func (p *partition) Woken(bool) {
	v := p.replica.View()
	if v.Check(-1, true) != errcode.None || v.LeaderEpoch > p.seenEpoch.Load()+1 {
		go p.handOver()
		return
	}
	p.seenEpoch.Store(v.LeaderEpoch)
	p.wake()
}

// wake wakes the longest-waiting fetch instead of all: each fetch passes the turn on when it stops waiting.
func (p *partition) wake() {
	if !p.ready() {
		return
	}
	p.waitersMu.Lock()
	defer p.waitersMu.Unlock()
	for _, w := range p.waiters {
		lifecycle.Wake(w.wake)
		if !w.picky {
			return
		}
	}
}

func (p *partition) addWaiter(w *waiter) {
	p.waitersMu.Lock()
	defer p.waitersMu.Unlock()
	p.waiters = append(p.waiters, w)
}

func (p *partition) removeWaiter(w *waiter) {
	p.waitersMu.Lock()
	p.waiters = slices.DeleteFunc(p.waiters, func(other *waiter) bool { return other == w })
	p.waitersMu.Unlock()
	p.wake()
}

// handOver closes the partition and tries once to store its delivery counts. The write is fenced if the next leader has read first.
func (p *partition) handOver() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed == nil && p.window != nil {
		p.window.Revoke(func(*sharewindow.Owner) bool { return true })
		p.reconcileLocked()
	}
	p.closeLocked(errNotLeader)
}

// discard closes the partition and abandons what it has not written.
func (p *partition) discard(reason error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.cancel()
	p.closeLocked(reason)
}

func (p *partition) unloadIfIdle() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.fetched.Swap(false) && !p.writing && (p.window == nil || p.window.Summary().Locks == 0) {
		p.closeLocked(errNotLeader)
	}
}

func (p *partition) closeLocked(reason error) {
	if p.closed != nil {
		return
	}
	p.closed = reason
	p.manager.remove(p)
	p.registration.Close()
	p.expiry.Stop()
	if !p.writing {
		p.cancel()
	}
	p.next.Store(failing)
	p.wake()
}
