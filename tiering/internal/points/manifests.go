package points

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/services/lib/backup"
	"chancery.example/chancery.git/tiering/internal/objectstore"
	"chancery.example/chancery.git/tiering/internal/objectstore/blob"
)

func (b Bucket) putPoint(ctx context.Context, p *Point) error {
	return b.put(ctx, fmt.Sprintf("%s%013d.%d", pointsFolder, p.ID, p.Parent), backup.Compress(p))
}

func (b Bucket) load(ctx context.Context, o blob.Info) (*Point, error) {
	p := new(Point)
	if err := b.decode(ctx, o, p); err != nil {
		return nil, fmt.Errorf("read a recovery point: %w", err)
	}
	return p, nil
}

// point reads the point of an id.
func (b Bucket) point(ctx context.Context, id ID) (*Point, error) {
	objects, err := b.list(ctx, fmt.Sprintf("%s%013d.", pointsFolder, id))
	if err == nil && len(objects) == 0 {
		err = fmt.Errorf("the recovery point that was cut at %s is no longer kept: %w", stamp(id.Time()), objectstore.ErrNotFound)
	}
	if err != nil {
		return nil, err
	}
	return b.load(ctx, objects[0])
}

// newest returns the newest readable point that was complete at a time, or nil. The zero time sets no bound. skipped is the error of
// the newest point in between whose manifest is damaged, or missing although a later one names it as its parent.
func (b Bucket) newest(ctx context.Context, at time.Time) (_ *Point, skipped, _ error) {
	objects, err := b.list(ctx, pointsFolder)
	var parent ID
	for _, o := range slices.Backward(objects) {
		id, itsParent := parseName(o.Key)
		if parent > id && !parent.Time().After(at) {
			skipped = cmp.Or(skipped, fmt.Errorf("the recovery point that was cut at %s is %w", stamp(parent.Time()), objectstore.ErrNotFound))
		}
		if parent, _ = parseName(itsParent); !at.IsZero() && id.Time().After(at) {
			continue
		}
		switch p, err := b.load(ctx, o); {
		case isDamage(err):
			skipped = cmp.Or(skipped, err)
		case err != nil || at.IsZero() || !p.Time.After(at) || p.ID.Time().Equal(at): // Some reports name a point by its cut.
			return p, skipped, err
		}
	}
	return nil, skipped, err
}

// Choose returns the point to restore for a time: the newest one, or the newest atomic one if that loses at most two intervals more.
func (b Bucket) Choose(ctx context.Context, at time.Time) (*Point, error) {
	p, skipped, err := b.newest(ctx, at)
	switch {
	case err != nil:
		return nil, err
	case skipped != nil && p != nil:
		return nil, fmt.Errorf("%w; %s", skipped, newChecker(b, nil, false).newestWhole(ctx, uuid.Zero, at))
	case skipped != nil:
		return nil, skipped
	case p == nil:
		oldest, err := b.oldest(ctx)
		if oldest == 0 {
			return nil, cmp.Or(err, fmt.Errorf("the store has no recovery point of cluster %s", b.ClusterID))
		}
		return nil, fmt.Errorf("no recovery point is as old as %s; the oldest was cut at %s", stamp(at), stamp(oldest.Time()))
	case p.Doubt != "" && int64(p.ID-p.Atomic) <= 2*p.IntervalMs:
		if atomic, err := b.point(ctx, p.Atomic); !isDamage(err) {
			return atomic, err
		}
	}
	return p, nil
}
