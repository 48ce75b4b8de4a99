package points

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strconv"
	"sync"
	"time"

	"chancery.example/chancery.git/tiering/internal/objectstore/blob"
)

// oldest returns the oldest point; 0 for none.
func (b Bucket) oldest(ctx context.Context) (ID, error) {
	objects, err := b.list(ctx, pointsFolder)
	if len(objects) == 0 {
		return 0, err
	}
	id, _ := parseName(objects[0].Key)
	return id, nil
}

// sweep deletes the points that have expired, and then the packs that only those have needed.
func (w *Writer) sweep(ctx context.Context) error {
	if time.Now().Before(w.sweepDue) {
		return nil
	}
	if err := w.owner.MayDelete(ctx); err != nil {
		return err
	}
	points, err := w.Bucket.list(ctx, pointsFolder)
	if err != nil {
		return err
	}
	keepFrom := min(w.last.ID, ID(time.Now().Add(-w.retention()).UnixMilli()))
	image, keptFor := w.Metadata.Image(), ""
	for id, state := range image.Mirrors().Topics() {
		if r, t := state.Restoring(), image.Topic(id); r != nil && t != nil && ID(r.Point) < keepFrom {
			keepFrom, keptFor = ID(r.Point), t.Name
		}
	}
	if keptFor != "" {
		w.Logger.Warn("expired recovery points are kept until a restore ends, or its topic is deleted", "topic", keptFor, "from", keepFrom.Time())
	}
	expired, needed, oldest, err := w.Bucket.sort(ctx, points, keepFrom)
	if err != nil || oldest == nil {
		return err
	}
	packs, err := w.Bucket.list(ctx, packsFolder)
	if err != nil {
		return err
	}
	w.missing = map[string]bool{}
	for p := range w.last.pieces {
		needed[p.Key], w.missing[p.Key] = true, true
	}
	var unneeded []string
	for _, o := range packs {
		delete(w.missing, o.Key)
		if id, _ := parseName(o.Key); id > 0 && id < oldest.ID && !needed[o.Key] {
			unneeded = append(unneeded, o.Key)
		}
	}
	if len(w.missing) > 0 {
		w.Logger.Error("objects of the recovery points are missing; the next point copies their records again",
			"objects", len(w.missing), "first", w.Bucket.root()+slices.Min(slices.Collect(maps.Keys(w.missing))))
	}
	w.Logger.Debug("deleting recovery points that have expired", "points", len(expired), "packs", len(unneeded), "before", keepFrom.Time())
	if err := w.Bucket.delete(ctx, expired); err != nil {
		return err
	}
	w.mu.Lock()
	w.oldest, w.keptFor = oldest.Time, keptFor
	w.mu.Unlock()
	w.sweepDue = time.Now().Add(w.sweepInterval())
	return w.Bucket.delete(ctx, unneeded)
}

// sort returns the keys of the points before an id, and the oldest of the others. A point needs only its own packs and what its parent
// needs, so all older packs that the others need are named by those whose parents go.
func (b Bucket) sort(ctx context.Context, points []blob.Info, keepFrom ID) (expired []string, needed map[string]bool, oldest *Point, _ error) {
	needed = map[string]bool{}
	kept := map[string]bool{}
	for _, o := range points {
		id, parent := parseName(o.Key)
		if id > 0 && id < keepFrom {
			expired = append(expired, o.Key)
		}
		if id < keepFrom {
			continue
		}
		if !kept[parent] {
			p, err := b.load(ctx, o)
			if isDamage(err) {
				continue // Nobody can restore it, and its children are read in its place.
			} else if err != nil {
				return nil, nil, nil, err
			}
			for piece := range p.pieces {
				needed[piece.Key] = true
			}
			oldest = cmp.Or(oldest, p)
		}
		kept[strconv.FormatInt(int64(id), 10)] = true
	}
	return expired, needed, oldest, nil
}

// Horizon tells every instance which remote segments the points may need. It is safe for concurrent use.
type Horizon struct {
	*Env
	mu       sync.Mutex
	before   time.Time
	lookedAt time.Time
}

// Needs reports whether a point may have been cut before a time, at which a segment was given up. In doubt it has.
func (h *Horizon) Needs(ctx context.Context, givenUp time.Time) bool {
	// The interval allows for the clocks of other instances.
	if givenUp = givenUp.Add(h.interval()); time.Since(givenUp) < h.retention() {
		return true
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if !givenUp.Before(h.before) && time.Since(h.lookedAt) > h.sweepInterval()/4 {
		h.lookedAt = time.Now()
		if oldest, err := h.Bucket.oldest(ctx); err == nil {
			h.before = cmp.Or(oldest.Time(), h.lookedAt.Add(-h.retention()))
		}
	}
	return !givenUp.Before(h.before)
}
