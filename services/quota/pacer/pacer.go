package pacer

import (
	"context"
	"sync"
	"time"

	"chancery.example/chancery.git/services/base/lifecycle"
	"chancery.example/chancery.git/services/kafka/configdef"
)

// Pacer makes cold reads wait. It is safe for concurrent use.
type Pacer struct {
	now func() time.Time

	mu       sync.Mutex
	governor Governor
	stats    Stats
}

// Stats are a pacer's metrics.
type Stats struct {
	// Limit is the current rate in bytes per second; 0 while there is none.
	Limit float64
	// Passed counts the bytes read, Waited the time that reads waited, and Refused the reads whose turn was too far away.
	Passed  int64
	Waited  time.Duration
	Refused int64
}

// New creates a pacer with the settings remote.fetch.pacing.*.
func New(node *configdef.Node, now func() time.Time) *Pacer {
	p := &Pacer{now: now}
	if configdef.RemoteFetchPacingEnable.Of(node) {
		p.governor.floor = float64(configdef.RemoteFetchPacingMinBytesPerSecond.Of(node))
		p.governor.allowance = allowance{added: configdef.RemoteFetchPacingLatencyAddedMs.Duration(node), ratio: configdef.RemoteFetchPacingLatencyRatio.Of(node)}
	}
	return p
}

// Produced notes a produce request that arrived at a time and ends now. Requests that share an append are noted once: they are
// slow together, and the governor needs independent samples.
func (p *Pacer) Produced(arrived time.Time) {
	now := p.now()
	p.mu.Lock()
	defer p.mu.Unlock()
	p.governor.Produced(now, now.Sub(arrived))
}

// Wait blocks until a cold read may run, and returns how many of the bytes it may read; call Settle afterwards. It returns 0 if
// maxWait passes or the context ends first.
func (p *Pacer) Wait(ctx context.Context, bytes int, maxWait time.Duration) (granted int) {
	p.mu.Lock()
	granted, wait := p.governor.Reserve(p.now(), bytes, maxWait)
	p.stats.Waited += wait
	if granted == 0 && bytes > 0 {
		p.stats.Refused++
	}
	p.mu.Unlock()
	if lifecycle.Sleep(ctx, wait) != nil {
		p.Settle(granted, 0)
		return 0
	}
	return granted
}

// Settle reports how many bytes were read under a grant.
func (p *Pacer) Settle(granted, read int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.governor.Settle(p.now(), granted, read)
	p.stats.Passed += int64(read)
}

// Stats returns the current counters.
func (p *Pacer) Stats() Stats {
	p.mu.Lock()
	defer p.mu.Unlock()
	s := p.stats
	s.Limit = p.governor.Limit(p.now())
	return s
}
