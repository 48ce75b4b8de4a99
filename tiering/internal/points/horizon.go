package points

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"
)

// Horizon tells every instance which remote segments the points may need. It is safe for concurrent use.
type Horizon struct {
	*Env
	// discardedMs is when all points were last discarded.
	discardedMs atomic.Int64

	mu sync.Mutex
	// No point was cut before oldest, as the store has shown at lookedAt or earlier.
	oldest   time.Time
	lookedAt time.Time
}

// Needs reports whether a point may have been cut before a time, at which a segment was given up. In doubt it has.
func (h *Horizon) Needs(ctx context.Context, givenUp time.Time) bool {
	if givenUp.UnixMilli() < h.discardedMs.Load() {
		return false
	}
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

// NoteDiscard takes the result of Writer.Discard, if the store confirms it. The segments that were given up until then need not
// wait for the points' retention.
func (h *Horizon) NoteDiscard(ctx context.Context, at time.Time) error {
	oldest, err := h.writersBucket().oldest(ctx)
	if err != nil {
		return err
	}
	if oldest.id != 0 && oldest.cut.Time().Before(at) {
		return fmt.Errorf("the store still has the recovery point of %s", stamp(oldest.cut.Time()))
	}
	h.discardedMs.Store(earlier(at, h.Clock.Now()).UnixMilli())
	return nil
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
