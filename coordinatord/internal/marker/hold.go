package marker

import (
	"context"
	"sync"
	"time"

	"chancery.example/chancery.git/services/kafka/errcode"
)

// While no commit has only some of its markers, the ends of all logs are a cut that has each transaction whole or open. A hold
// makes such a time for a recovery point. Commits are still decided and answered; only their producers' next transactions wait.

var errHoldLapsed = errcode.RequestTimedOut.Errorf("the hold on commit markers has lapsed, or a shard was loaded during it")

// gate counts the commit markers that are being written, and keeps new ones during a hold.
type gate struct {
	mu      sync.Mutex
	writing int
	// id is that of the hold; 0 for none. settled is closed once the hold has ended or nothing is being written.
	id      int64
	settled chan struct{}
	held    []*pending
	// broken means that a marker has come of which another instance may have written a part.
	broken bool
}

// pass reports whether a marker may be written now, and otherwise keeps it.
func (g *gate) pass(p *pending) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.id != 0 {
		g.held, g.broken = append(g.held, p), g.broken || p.Resumed
		return false
	}
	g.writing++
	p.passed.Store(true)
	return true
}

// leave stops counting a marker that is written, or is another instance's business now.
func (g *gate) leave(p *pending) {
	if !p.passed.Swap(false) {
		return
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	g.writing--
	g.settle()
}

func (g *gate) settle() {
	if g.settled != nil && (g.writing == 0 || g.id == 0) {
		close(g.settled)
		g.settled = nil
	}
}

// Hold keeps back the markers of commits until Release or the timeout. It returns when those that had begun are written.
func (s *Sender) Hold(ctx context.Context, id int64, timeout time.Duration) error {
	g, settled := &s.gate, make(chan struct{})
	g.mu.Lock()
	if g.id != 0 {
		g.mu.Unlock()
		return errcode.ConcurrentTransactions.Errorf("another recovery point is being cut")
	}
	g.id, g.settled, g.broken = id, settled, false
	g.settle()
	g.mu.Unlock()
	time.AfterFunc(timeout, func() { _ = s.Release(id) }) // The holder learns of it from its own Release.
	select {
	case <-settled:
	case <-ctx.Done():
		return ctx.Err()
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.id != id {
		return errHoldLapsed
	}
	return nil
}

// Release ends a hold. It fails unless the hold has lasted until now.
func (s *Sender) Release(id int64) error {
	g := &s.gate
	g.mu.Lock()
	if g.id != id {
		g.mu.Unlock()
		return errHoldLapsed
	}
	held, broken := g.held, g.broken
	g.id, g.held = 0, nil
	g.settle()
	g.mu.Unlock()
	for _, p := range held {
		if g.pass(p) {
			s.begin(p)
		}
	}
	if broken {
		return errHoldLapsed
	}
	return nil
}
