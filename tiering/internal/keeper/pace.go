package keeper

import (
	"context"
	"sync"
	"time"

	"chancery.example/chancery.git/services/lib/lifecycle"
	"chancery.example/chancery.git/services/lib/ratelimit"
)

const (
	// minPace is the lowest copy rate while clients produce, in bytes per second.
	minPace = 32 << 20
	// catchUpFactor times the produce rate is copied at least, so that a backlog shrinks.
	catchUpFactor = 2
	// produceRateTTL is how long a produce rate reported by a node is valid.
	produceRateTTL = 2 * time.Second
)

// Pace makes an instance's copies yield to producers on the nodes they read from: all copies together run at minPace, or as fast
// as it takes to catch up. The zero value is unlimited. It is safe for concurrent use.
type Pace struct {
	mu         sync.Mutex
	observedAt time.Time
	bucket     ratelimit.Bucket
}

// observe records a node's produce rate. An idle node says nothing about the others.
func (p *Pace) observe(now time.Time, bytesPerSecond int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if bytesPerSecond > 0 {
		p.observedAt = now
		p.bucket.SetRate(now, max(minPace, catchUpFactor*float64(bytesPerSecond)))
	}
}

// reserve returns how long bytes have to wait.
func (p *Pace) reserve(now time.Time, bytes int64) time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	if now.Sub(p.observedAt) > produceRateTTL {
		p.bucket.SetRate(now, ratelimit.Unlimited)
	}
	delay := p.bucket.Delay(now)
	p.bucket.Take(now, bytes)
	return delay
}

func (p *Pace) wait(ctx context.Context, bytes int64) error {
	return lifecycle.Sleep(ctx, p.reserve(time.Now(), bytes))
}
