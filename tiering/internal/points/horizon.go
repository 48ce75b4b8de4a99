package points

import (
	"context"
	"sync"
	"time"
)

// Horizon tells every instance which remote segments the points may need. It is safe for concurrent use.
type Horizon struct {
	*Env
	mu sync.Mutex
	// No point was cut before oldest, as the store has shown at lookedAt or earlier.
	oldest   time.Time
	lookedAt time.Time
}

// Needs reports whether a point may have been cut before a time, at which a segment was given up. In doubt it has.
func (h *Horizon) Needs(ctx context.Context, givenUp time.Time) bool {
	givenUp = givenUp.Add(h.interval()) // This allows for the clocks of other instances.
	if h.Clock.InDoubt() || h.Clock.Now().Sub(givenUp) < h.retention() {
		return true
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if !givenUp.Before(h.oldest) && time.Since(h.lookedAt) > h.sweepInterval()/4 {
		h.look(ctx)
	}
	return !givenUp.Before(h.oldest)
}

func (h *Horizon) look(ctx context.Context) {
	h.lookedAt = h.Clock.Now()
	oldest, err := h.writersBucket().oldest(ctx)
	if err != nil || oldest.misdated || oldest.cut.Time().After(h.lookedAt) { // A misdated point may be of any age.
		return
	}
	h.oldest = oldest.cut.Time()
	if oldest.id == 0 {
		h.oldest = h.lookedAt.Add(-h.retention())
	}
}
