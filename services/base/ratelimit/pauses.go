package ratelimit

import (
	"maps"
	"sync"
	"time"

	"chancery.example/chancery.git/services/base/backoff"
)

var peerBackoff = backoff.Policy{Base: time.Second, Max: 30 * time.Second}

// Pauses keeps callers away from peers that have failed, for a time that doubles with each failure in a row. It is safe for
// concurrent use, and the zero value is ready.
type Pauses[K comparable] struct {
	mu    sync.Mutex
	peers map[K]pause
}

type pause struct {
	length time.Duration
	until  time.Time
}

// Paused reports whether a peer should be left alone.
func (p *Pauses[K]) Paused(peer K, now time.Time) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return now.Before(p.peers[peer].until)
}

// Failed begins a pause. Failures during a pause come from calls that began before it, and do not count.
func (p *Pauses[K]) Failed(peer K, now time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	last := p.peers[peer]
	if now.Before(last.until) {
		return
	}
	maps.DeleteFunc(p.peers, func(_ K, old pause) bool { return now.Sub(old.until) > peerBackoff.Max })
	if p.peers == nil {
		p.peers = map[K]pause{}
	}
	length := peerBackoff.Next(p.peers[peer].length)
	p.peers[peer] = pause{length, now.Add(length)}
}

// Succeeded forgets a peer's failures.
func (p *Pauses[K]) Succeeded(peer K) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.peers, peer)
}
