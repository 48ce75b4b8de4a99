package openstore

import (
	"context"
	"sync"
	"time"

	"chancery.example/chancery.git/tiering/internal/objectstore/storecheck"
)

const (
	// drawbacksLifetime keeps an open console from making requests that the store may deny each time.
	drawbacksLifetime = 10 * time.Minute
	// drawbacksTimeout is below that of a report.
	drawbacksTimeout = time.Second
)

// drawbacks remembers what was last read of the bucket's settings.
type drawbacks struct {
	mu     sync.Mutex
	known  storecheck.Drawbacks
	readAt time.Time
}

// Drawbacks returns what does not suit compaction in the bucket.
func (s *Holder) Drawbacks(ctx context.Context) storecheck.Drawbacks {
	store := s.Current()
	d := &s.drawbacks
	d.mu.Lock()
	defer d.mu.Unlock()
	if store.readDrawbacks == nil || store.Manager.Unavailable() != nil || time.Since(d.readAt) < drawbacksLifetime {
		return d.known
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), drawbacksTimeout)
	defer cancel()
	d.known = store.readDrawbacks(ctx)
	d.readAt = time.Now()
	return d.known
}
