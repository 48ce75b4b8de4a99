package memory

import (
	"context"
	"errors"
	"slices"
	"sync"
)

// Work is charged in steps, and requests that wait for more while they hold some could wait for each other forever. So one request
// of an owner at a time may become wide: it leaves the shared memory, and takes all that it needs without another wait.
const (
	// maxWide is how many requests of a gateway are wide at a time.
	maxWide = 2
	// minWorkLimitBytes lets a small gateway still describe 100,000 partitions.
	minWorkLimitBytes = 128 << 20
	// trivialBytes is not worth counting, and ownWorkBytes is what a connection may always have.
	trivialBytes, ownWorkBytes = 4 << 10, 64 << 10
)

// The reasons why work is refused.
var (
	ErrTooLarge = errors.New("the request needs more memory than one request may have")
	ErrBusy     = errors.New("other requests have held the memory for too long")
)

// workLevel is a level's part in the accounting of work; the budget's mutex guards it.
type workLevel struct {
	// sharedBytes is the work of requests that are not wide, encodedBytes their results until they are sent.
	sharedBytes, encodedBytes int64
	wide                      int
	// lastWide orders the owners by when they last had a wide request.
	lastWide int64
}

// Work is the memory that serving one batch of requests takes: the decoded requests, the calls to other services, and the response.
// The first refusal is final. It is safe for concurrent use; nil and the zero value have no limit.
type Work struct {
	Account *Account

	mu          sync.Mutex
	neededBytes int64
	err         error
	// heldBytes and wide change under both mutexes, or under the budget's while the holder of this one waits.
	heldBytes int64
	wide      bool
}

// workWaiter is work that waits to hold bytes.
type workWaiter struct {
	work    *Work
	bytes   int64
	granted chan struct{}
}

// LimitBytes is the most that the work may take.
func (w *Work) LimitBytes() int64 {
	if w == nil || w.Account == nil {
		return minWorkLimitBytes
	}
	return max(w.Account.owner.limitBytes, minWorkLimitBytes)
}

// Add waits until the work may take more bytes.
func (w *Work) Add(ctx context.Context, bytes int64) error { return w.need(ctx, bytes, 0) }

// Reach waits until the work may take so many bytes in all. It is for a step that replaces what the steps before it have built.
func (w *Work) Reach(ctx context.Context, bytes int64) error { return w.need(ctx, 0, bytes) }

func (w *Work) need(ctx context.Context, more, atLeast int64) error {
	if w == nil || w.Account == nil {
		return nil
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.neededBytes = max(w.neededBytes+more, atLeast)
	switch {
	case w.err != nil:
	case w.neededBytes > w.LimitBytes():
		// Callers stop counting once they are above the limit, so the least excess may stand for any amount.
		w.err = ErrTooLarge
	case w.neededBytes <= max(w.heldBytes, trivialBytes):
	default:
		// The surplus spares a response that is charged entry by entry most trips to the budget.
		w.err = w.Account.budget.hold(ctx, w, min(w.neededBytes+w.heldBytes/8, w.LimitBytes()))
	}
	return w.err
}

// Err returns why the work was refused, if it was.
func (w *Work) Err() error {
	if w == nil {
		return nil
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.err
}

// Wide reports whether other requests may be waiting for this one to end, so that it must not poll for long.
func (w *Work) Wide() bool {
	if w == nil {
		return false
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.wide
}

// Release ends the work.
func (w *Work) Release() { w.Shrink(0) }

// Shrink gives back all but so many bytes: after a step whose memory was needed only for a moment, or before a long wait.
func (w *Work) Shrink(bytes int64) {
	if w == nil {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.neededBytes = min(w.neededBytes, bytes)
	if w.heldBytes <= bytes {
		return
	}
	p := w.Account.budget
	p.mu.Lock()
	defer p.mu.Unlock()
	p.setHeld(w, 0)
	if w.wide && (bytes == 0 || p.fitsShared(w, bytes)) {
		w.wide = false
		w.Account.owner.wide--
		p.gateway.wide--
	}
	p.setHeld(w, bytes)
	p.admitWaiters()
}

// AddEncoded charges a finished response, without its records, until it is sent. A negative size releases it.
func (a *Account) AddEncoded(bytes int64) {
	if max(bytes, -bytes) <= trivialBytes {
		return
	}
	p := a.budget
	p.mu.Lock()
	defer p.mu.Unlock()
	a.encodedBytes += bytes
	a.owner.encodedBytes += bytes
	p.gateway.encodedBytes += bytes
	if bytes < 0 {
		p.admitWaiters()
	}
}

// blocksWork reports whether the connection has a large response, and work waits for the memory that it takes.
func (a *Account) blocksWork() bool {
	a.budget.mu.Lock()
	defer a.budget.mu.Unlock()
	gatewayIsFull := a.budget.gateway.encodedBytes >= a.budget.gateway.limitBytes
	blocked := func(w *workWaiter) bool { return gatewayIsFull || w.work.Account.owner == a.owner }
	return a.encodedBytes > ownWorkBytes && slices.ContainsFunc(a.budget.waiters, blocked)
}

func (p *Budget) hold(ctx context.Context, w *Work, bytes int64) error {
	p.mu.Lock()
	if w.wide || p.fitsShared(w, bytes) {
		p.setHeld(w, bytes)
		p.mu.Unlock()
		return nil
	}
	waiter := &workWaiter{work: w, bytes: bytes, granted: make(chan struct{})}
	p.waiters = append(p.waiters, waiter)
	p.admitWaiters()
	p.mu.Unlock()

	p.await(ctx, waiter.granted)
	p.mu.Lock()
	defer p.mu.Unlock()
	i := slices.Index(p.waiters, waiter)
	if i < 0 {
		return nil
	}
	p.waiters = slices.Delete(p.waiters, i, i+1)
	return ErrBusy
}

// fitsShared reports whether work may grow without becoming wide. An owner never gets more than it leaves free, so however many
// owners take all they can, there is some for the next.
func (p *Budget) fitsShared(w *Work, bytes int64) bool {
	a := w.Account
	more := bytes - w.heldBytes
	if a.workBytes+more <= ownWorkBytes {
		return true
	}
	own := a.owner.sharedBytes + more
	free := p.gateway.limitBytes/2 - p.gateway.sharedBytes - more
	return own <= free && own+a.owner.encodedBytes <= a.owner.limitBytes/2 && p.gateway.encodedBytes < p.gateway.limitBytes
}

func (p *Budget) setHeld(w *Work, bytes int64) {
	more := bytes - w.heldBytes
	w.heldBytes = bytes
	w.Account.workBytes += more
	p.workBytes += more
	if !w.wide {
		w.Account.owner.sharedBytes += more
		p.gateway.sharedBytes += more
	}
}

// admitWaiters lets work go on that fits now, and gives the free places for wide requests to the owners in turn.
func (p *Budget) admitWaiters() {
	for {
		p.waiters = slices.DeleteFunc(p.waiters, func(x *workWaiter) bool {
			fits := x.work.wide || p.fitsShared(x.work, x.bytes)
			if fits {
				p.setHeld(x.work, x.bytes)
				close(x.granted)
			}
			return fits
		})
		w := p.nextWide()
		if w == nil {
			return
		}
		p.setHeld(w, 0)
		p.gateway.wide++
		p.gateway.lastWide++
		w.wide = true
		w.Account.owner.wide = 1
		w.Account.owner.lastWide = p.gateway.lastWide
	}
}

func (p *Budget) nextWide() (next *Work) {
	if p.gateway.wide >= maxWide || p.gateway.encodedBytes >= p.gateway.limitBytes {
		return nil
	}
	for _, x := range p.waiters {
		owner := x.work.Account.owner
		if owner.wide == 0 && owner.encodedBytes <= owner.limitBytes/2 && (next == nil || owner.lastWide < next.Account.owner.lastWide) {
			next = x.work
		}
	}
	return next
}
