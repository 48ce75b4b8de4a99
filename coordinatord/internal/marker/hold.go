package marker

import (
	"context"
	"slices"
	"sync"
	"time"

	"chancery.example/chancery.git/services/base/lifecycle"
	"chancery.example/chancery.git/services/kafka/errcode"
)

// This file lets a recovery point cut all logs without tearing a transaction apart.
//
// A transaction commits by a marker in each of its partitions. If the point noted the ends of the logs when partition A had its marker and
// B did not, a restore would bring back half of the transaction. So the point first asks for a hold: the commits that have begun to write
// their markers finish, and the markers of later ones are kept back. The ends of all logs then have each transaction whole or still open.
// Commits are decided and answered as usual during a hold; only their producers' next transactions wait.

var errHoldLapsed = errcode.RequestTimedOut.Errorf("the hold on commit markers has lapsed, or a shard was loaded during it")

// gate knows the commit markers that are being written, and keeps new ones during a hold.
type gate struct {
	mu      sync.Mutex
	writing map[*pending]struct{}
	// id is that of the hold; 0 for none. changed wakes the caller of Hold when a marker is written or the hold ends.
	id      int64
	changed chan struct{}
	held    []*pending
	// broken means that a marker has come of which another instance may have written a part.
	broken bool
}

// pass reports whether a marker may be written now, and otherwise keeps it.
func (g *gate) pass(p *pending) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.id != 0 {
		g.held = append(g.held, p)
		g.broken = g.broken || p.Resumed
		return false
	}
	g.writing[p] = struct{}{}
	return true
}

// advance notes that one partition has a marker. With ended, all have it, or it is another instance's business now.
func (g *gate) advance(p *pending, ended bool) {
	if !p.Commit {
		return
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if ended {
		delete(g.writing, p)
	}
	lifecycle.Wake(g.changed)
}

// unwritten returns the partitions that still lack the marker of a commit from before a hold.
func (g *gate) unwritten(id int64) (parts []part, _ error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.id != id {
		return nil, errHoldLapsed
	}
	for p := range g.writing {
		parts = append(parts, p.unwritten()...)
	}
	return parts, nil
}

// Hold keeps back the markers of commits until Release or the timeout. It returns when those that had begun are written.
//
// With a positive wait it returns after that time at the latest, and does not wait for partitions without a leader. It then names
// the topics that lack a marker. Those may get it at any moment, but in all other topics each transaction is whole or open.
func (s *Sender) Hold(ctx context.Context, id int64, timeout, wait time.Duration) (unmarked []string, _ error) {
	g := &s.gate
	changed := make(chan struct{}, 1)
	g.mu.Lock()
	if g.id != 0 {
		g.mu.Unlock()
		return nil, errcode.ConcurrentTransactions.Errorf("another recovery point is being cut")
	}
	g.id = id
	g.changed = changed
	g.broken = false
	g.mu.Unlock()
	time.AfterFunc(timeout, func() { _ = s.Release(id) }) // The holder learns of it from its own Release.

	var waited <-chan time.Time
	if wait > 0 {
		waited = time.After(wait)
	}
	for late := false; ; {
		parts, err := g.unwritten(id)
		if err != nil || len(parts) == 0 {
			return nil, err
		}
		if late || wait > 0 && !slices.ContainsFunc(parts, s.hasLeader) {
			return topicsOf(parts), nil
		}
		select {
		case <-changed:
		case <-waited:
			late = true
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

func (s *Sender) hasLeader(p part) bool {
	_, found := s.find(s.config.Image(), p)
	return found == there
}

func topicsOf(parts []part) (topics []string) {
	for _, p := range parts {
		topics = append(topics, p.partition.Topic)
	}
	slices.Sort(topics)
	return slices.Compact(topics)
}

// Release ends a hold. It fails unless the hold has lasted until now.
func (s *Sender) Release(id int64) error {
	g := &s.gate
	g.mu.Lock()
	if g.id != id {
		g.mu.Unlock()
		return errHoldLapsed
	}
	held := g.held
	broken := g.broken
	lifecycle.Wake(g.changed)
	g.id = 0
	g.held = nil
	g.changed = nil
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
