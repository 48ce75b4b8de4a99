package keeper

import (
	"context"
	"sync"
	"time"

	"chancery.example/chancery.git/services/base/lifecycle"
	"chancery.example/chancery.git/services/base/ratelimit"
)

const (
	// minPace is the lowest copy rate while clients produce, in bytes per second.
	minPace = 32 << 20
	// catchUpFactor times the produce rate is copied at least, so that a backlog shrinks.
	catchUpFactor = 2
	// produceRateTTL is how long a produce rate reported by a node is valid.
	produceRateTTL = 2 * time.Second
)

// Pace makes an instance's copies yield to producers on the nodes they read from: the copies from each node together run at
// minPace, or as fast as it takes to catch up with that node. The zero value is unlimited. It is safe for concurrent use.
type Pace struct {
	mu    sync.Mutex
	nodes map[int32]*nodePace
}

type nodePace struct {
	observedAt time.Time
	bucket     ratelimit.Bucket
}

// observe records a node's produce rate.
func (p *Pace) observe(now time.Time, node int32, bytesPerSecond int64) {
	if bytesPerSecond <= 0 {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.nodes == nil {
		p.nodes = map[int32]*nodePace{}
	}
	if p.nodes[node] == nil {
		p.nodes[node] = &nodePace{}
	}
	n := p.nodes[node]
	n.observedAt = now
	n.bucket.SetRate(now, max(minPace, catchUpFactor*float64(bytesPerSecond)))
}

// reserve returns how long bytes from a node have to wait.
func (p *Pace) reserve(now time.Time, node int32, bytes int64) time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	n := p.nodes[node]
	if n == nil || now.Sub(n.observedAt) > produceRateTTL {
		delete(p.nodes, node)
		return 0
	}
	delay := n.bucket.Delay(now)
	n.bucket.Take(now, bytes)
	return delay
}

func (p *Pace) wait(ctx context.Context, node int32, bytes int64) error {
	return lifecycle.Sleep(ctx, p.reserve(time.Now(), node, bytes))
}
