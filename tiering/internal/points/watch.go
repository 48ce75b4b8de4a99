package points

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/tiering/internal/objectstore"
)

// watchIntervals is after how many intervals the marks of purges are read again.
const watchIntervals = 10

// unansweredPause follows a look that the store has not answered, so that the operator soon learns that the outage is over.
const unansweredPause = 15 * time.Second

// Watch takes the first steps of a restore from time to time, to find what would stop one. It is safe for concurrent use.
type Watch struct {
	*Env
	obstacle atomic.Pointer[string]
	last     atomic.Pointer[LastCheck]
	suspect  atomic.Bool
}

// Suspect makes the next look check the newest point.
func (w *Watch) Suspect() { w.suspect.Store(true) }

// LastCheck says when a check of the newest point has last ended, and why the last attempt has not.
type LastCheck struct {
	Ended     time.Time
	Unchecked string
}

// Last is zero before the first check.
func (w *Watch) Last() LastCheck {
	if last := w.last.Load(); last != nil {
		return *last
	}
	return LastCheck{}
}

// Obstacle says what the last look has found; it is empty for nothing.
func (w *Watch) Obstacle() string {
	if text := w.obstacle.Load(); text != nil {
		return *text
	}
	return ""
}

// Run looks until the context ends. The newest point takes many more requests than the marks, so it is checked only as often as points
// expire, unless something is wrong.
func (w *Watch) Run(ctx context.Context) {
	defer w.obstacle.Store(nil)
	checkedAt := time.Now()
	pause := func() time.Duration {
		usual := min(watchIntervals*min(w.interval(), time.Hour), w.sweepInterval())
		if w.Last().Unchecked != "" {
			return min(usual, unansweredPause)
		}
		return usual
	}
	for sleep(ctx, pause) == nil {
		if metadata.RestoreStage(w.Metadata.Image()).IsPending() {
			continue
		}
		_, err := w.Bucket.marks(ctx)
		last := LastCheck{Ended: w.Last().Ended}
		if err == nil && (w.suspect.Swap(false) || w.Obstacle() != "" || w.Last().Unchecked != "" || time.Since(checkedAt) >= w.sweepInterval()) {
			checkedAt = time.Now()
			err = w.checkNewest(ctx)
			last.Ended = time.Now()
		}
		switch {
		case err == nil:
			w.obstacle.Store(nil)
		case ctx.Err() != nil, errors.Is(err, objectstore.ErrTransient), errors.Is(err, objectstore.ErrThrottled):
			last = LastCheck{Ended: w.Last().Ended, Unchecked: err.Error()} // An outage says nothing about the objects.
		default:
			if w.Obstacle() == "" {
				w.Logger.Warn("the newest recovery point cannot be restored", "reason", err)
			}
			w.obstacle.Store(new(err.Error()))
		}
		w.last.Store(&last)
	}
}

func (w *Watch) checkNewest(ctx context.Context) error {
	oldest, err := w.Bucket.oldest(ctx)
	if oldest.id == 0 {
		return err
	}
	p, err := w.Bucket.Choose(ctx, time.Time{})
	if err != nil {
		return err
	}
	if _, err := w.Bucket.Obey(ctx, p); err != nil {
		return err
	}
	return w.Bucket.Check(ctx, nil, p)
}
