package points

import (
	"context"
	"errors"

	"chancery.example/chancery.git/services/extensions/recovery"
	"chancery.example/chancery.git/tiering/internal/objectstore"
)

// chain is a writer's place in the succession of points, each of which goes on from its parent and copies only what is new. It is not
// safe for concurrent use.
//
// A long copy stores checkpoints: manifests of the work so far, which cannot be restored. Such work is in copied, and goes into the next
// point or nowhere. That upholds the rule at Point.Parent, by which a sweep knows which objects are needed.
type chain struct {
	bucket Bucket
	// last is the parent of the next point. It is empty before the first one.
	last *Point
	// copied has the logs to go on from. It is last, or the checkpoint of an attempt since.
	copied *Point
	// indexed is the newest point or checkpoint in the store, whose index the next one extends.
	indexed *Point
	// newestCut is the highest id that has been used.
	newestCut ID
	shift     Shift
}

// openChain goes on from the newest point in the store, which may be empty, and from what an earlier writer has copied since.
// The epoch and the restore are those in the cluster's metadata.
func openChain(ctx context.Context, b Bucket, newest *Point, restoreEpoch int32, restore recovery.Cluster) (*chain, error) {
	c := &chain{bucket: b, shift: newest.Shift}
	c.moveTo(newest)
	if newest.RestoreEpoch != restoreEpoch {
		restored, err := b.restoredPoint(ctx, restore)
		if err != nil {
			return nil, err
		}
		c.moveTo(afterRestore(newest, restored, restoreEpoch))
	}
	checkpoint, err := b.checkpoint(ctx, c.last)
	if err != nil {
		return nil, err
	}
	if checkpoint != nil {
		c.copied = checkpoint
		c.indexed = checkpoint
	}
	c.newestCut = max(newest.ID, c.copied.ID)
	return c, nil
}

// restoredPoint returns the point from which this cluster was restored, so that the next point can reuse its pieces. It returns an empty
// point, which has everything copied anew, if the restore was partial or that point can no longer be read.
func (b Bucket) restoredPoint(ctx context.Context, restore recovery.Cluster) (*Point, error) {
	if restore.Point == 0 || restore.Partial {
		return new(Point), nil
	}
	p, err := b.point(ctx, ID(restore.Point))
	if err == nil {
		_, err = b.Obey(ctx, p) // A purge has erased the pieces of its topics.
	}
	if isDamage(err) || errors.Is(err, objectstore.ErrArchived) {
		return new(Point), nil
	}
	return p, err
}

func (c *chain) moveTo(p *Point) {
	c.last = p
	c.copied = p
	c.indexed = p
}

// nextID returns the id for a cut. Ids grow even if the clock goes back. If they get more than maxDrift ahead of the time, the chain's
// shift records by how much, so that points still expire by their true age.
func (c *chain) nextID(now ID) ID {
	c.newestCut = max(now+ID(c.shift.Ms), c.newestCut+1)
	if c.shift.cutOf(c.newestCut)-now > maxDrift {
		c.shift = Shift{From: c.newestCut, Ms: int64(c.newestCut - now)}
	}
	return c.newestCut
}

// putIndex stores the topics of a point or a checkpoint: as changes to the last index, or, if a snapshot is due, as changes to an empty
// point.
func (c *chain) putIndex(ctx context.Context, p *Point, u upkeep) error {
	if c.indexed.index.needsSnapshot(u.oldBefore, u.missing) {
		return c.bucket.putIndex(ctx, new(Point), p)
	}
	return c.bucket.putIndex(ctx, c.indexed, p)
}

// save stores a checkpoint, from which another writer can go on.
func (c *chain) save(ctx context.Context, checkpoint *Point, u upkeep) error {
	c.copied = checkpoint
	if err := c.putIndex(ctx, checkpoint, u); err != nil {
		return err
	}
	c.indexed = checkpoint
	return c.bucket.putCheckpoint(ctx, checkpoint)
}

// commit stores a point's manifest. After a failure the store may have it all the same. The next point is then its sibling, and
// both are kept.
func (c *chain) commit(ctx context.Context, p *Point) error {
	p.Shift = c.shift
	if err := c.bucket.putPoint(ctx, p); err != nil {
		return err
	}
	c.moveTo(p)
	return nil
}
