package points

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"chancery.example/chancery.git/services/lib/metadata"
	"chancery.example/chancery.git/tiering/internal/objectstore"
)

// watchIntervals is after how many intervals the marks of purges are read again.
const watchIntervals = 10

// Watch takes the first steps of a restore from time to time, to find what would stop one. It is safe for concurrent use.
type Watch struct {
	*Env
	obstacle atomic.Pointer[string]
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
	pause := func() time.Duration { return min(watchIntervals*min(w.interval(), time.Hour), w.sweepInterval()) }
	for sleep(ctx, pause) == nil {
		if metadata.RestoreStage(w.Metadata.Image()).IsPending() {
			continue
		}
		_, err := w.Bucket.marks(ctx)
		if err == nil && (w.Obstacle() != "" || time.Since(checkedAt) >= w.sweepInterval()) {
			checkedAt = time.Now()
			err = w.checkNewest(ctx)
		}
		switch {
		case err == nil:
			w.obstacle.Store(nil)
		case ctx.Err() != nil, errors.Is(err, objectstore.ErrTransient), errors.Is(err, objectstore.ErrThrottled):
		// An outage says nothing about the objects, and is reported as such.
		default:
			if w.Obstacle() == "" {
				w.Logger.Warn("the newest recovery point cannot be restored", "reason", err)
			}
			w.obstacle.Store(new(err.Error()))
		}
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
