package fsck

import (
	"context"
	"errors"
	"time"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/rpc/tieringclient"
	"chancery.example/chancery.git/tiering/internal/checks/inspect"
	"chancery.example/chancery.git/tiering/internal/keeper"
	"chancery.example/chancery.git/tiering/internal/metashards"
	"chancery.example/chancery.git/tiering/internal/objectstore"
	"chancery.example/chancery.git/tiering/internal/ownership"
	"chancery.example/chancery.git/tiering/internal/passes"
	"chancery.example/chancery.git/tiering/internal/remotestate"
)

// An orphan is an object in the store that the metadata does not know. It may be the rest of a failed upload, but also the only copy of
// some records, as after a restore of the metadata. So each is judged by the leader's log: it is adopted into the metadata, deleted or
// kept. Without the options Repair and ForgetOrphans, it is only reported.

// orphan handles a listed object that the metadata did not know. It first looks at both again, because an upload may have begun since the
// metadata was read, and a deletion may have ended since the listing.
func (c *check) orphan(ctx context.Context, o objectstore.Object) {
	p, _ := partitionOf(o)
	shard, here := c.shardOf(p)
	if !here {
		return
	}
	if known, err := c.isKnown(ctx, shard, o, p); err != nil || known {
		c.failed(err)
		return
	}
	if there, err := c.isListed(ctx, o, p); err != nil || !there {
		c.failed(err)
		return
	}
	d := tieringclient.Difference{Kind: "orphan", TopicID: p.TopicID.String(), Partition: p.Partition, Key: o.Key, Bytes: o.SizeBytes}
	if o.Segment != nil {
		d.Segment = o.Segment.ID.String()
	}
	if topic := c.deps.View.Newest().Topic(p.TopicID); topic != nil {
		d.Topic = topic.Name
	}
	c.failed(c.settle(ctx, passes.Job{Partition: p, Topic: d.Topic, Shard: shard}, o, &d))
	c.report.Differences = append(c.report.Differences, d)
}

func (c *check) isKnown(ctx context.Context, shard metashards.Shard, o objectstore.Object, p kafka.TopicIDPartition) (bool, error) {
	segments, err := shard.Segments(ctx, p)
	if err != nil {
		return false, err
	}
	if o.Index != nil {
		return segments.HasObject(o.Index.ID), nil
	}
	_, known, err := segments.Find(o.Segment.ID, o.Segment.BaseOffset, c.deps.Store.Indexes().Loader(ctx))
	return known, err
}

// isListed rechecks that an object exists: it may have been deleted since the listing, along with its metadata.
func (c *check) isListed(ctx context.Context, o objectstore.Object, p kafka.TopicIDPartition) (there bool, err error) {
	err = c.deps.Store.Manager().ListObjects(ctx, locationOf(o).scope(p), func(listed objectstore.Object) error {
		there = there || listed.Key == o.Key
		return nil
	})
	return there, err
}

// settle adopts or deletes an orphan, as far as the evidence and the options allow.
func (c *check) settle(ctx context.Context, j passes.Job, o objectstore.Object, d *tieringclient.Difference) error {
	decision, err := c.judge(ctx, j, o)
	if err != nil {
		return err
	}
	d.Detail = decision.Reason
	switch {
	case decision.Fate == remotestate.Adopt && (c.options.Repair || c.options.AcceptOlder):
		// A round of compaction must not end between the evidence and the record.
		err := c.deps.Passes.InPlaceOfPass(ctx, j, func(pass *keeper.Pass, _ *keeper.Lag) (err error) {
			pass.AcceptsOlder = c.options.AcceptOlder
			d.Repaired, err = pass.AdoptOrphan(ctx, o)
			return err
		})
		if d.Repaired {
			d.Detail += "; adopted"
		} else if err == nil {
			d.Detail += "; another object was adopted for them"
		}
		return err
	case decision.Fate == remotestate.Keep && c.options.ForgetOrphans:
		d.Detail += "; --forget-orphans discards it"
		return c.deleteOrphan(ctx, j.Shard, o, d)
	case decision.Fate == remotestate.Keep:
		d.Detail += "; it is kept"
	case decision.Fate == remotestate.Delete && c.options.Repair:
		return c.deleteOrphan(ctx, j.Shard, o, d)
	}
	return nil
}

// adoptReturned looks for objects that were put back after they had been given up. While recovery points keep their segments in the
// metadata, they are no orphans.
func (c *check) adoptReturned(ctx context.Context, p kafka.TopicIDPartition) error {
	image := c.deps.View.Newest()
	shard, here := c.shardOf(p)
	topic := image.Topic(p.TopicID)
	if !here || topic == nil || c.deps.Passes.Of(p).Lag.LostOffsets == 0 {
		return nil
	}
	j := passes.Job{Partition: p, Topic: topic.Name, Shard: shard}
	return c.deps.Passes.InPlaceOfPass(ctx, j, func(pass *keeper.Pass, _ *keeper.Lag) error {
		adopted, err := pass.AdoptReturned(ctx, func(m *objectstore.SegmentMetadata) bool {
			_, err := c.deps.Checks.Inspector().Verify(ctx, m, inspect.Whole)
			return err == nil
		})
		for _, e := range adopted {
			c.report.Differences = append(c.report.Differences, tieringclient.Difference{
				Kind: "orphan", Topic: topic.Name, TopicID: p.TopicID.String(), Partition: p.Partition, Segment: e.ID.String(),
				Bytes: int64(e.SizeBytes), Repaired: true, Detail: "it was given up, and is intact again; adopted",
			})
		}
		return err
	})
}

// judge finds the evidence about an orphan.
func (c *check) judge(ctx context.Context, j passes.Job, o objectstore.Object) (remotestate.OrphanDecision, error) {
	image := c.deps.View.Newest()
	pass := c.deps.Passes.NewPass(j, image)
	if image.Partition(j.Partition.TopicID, j.Partition.Partition) == nil || !pass.Config.RemoteStorageEnable {
		removed, err := j.Shard.Removed(ctx, j.Partition)
		return remotestate.JudgeUntieredOrphan(removed), err
	}
	if o.Index != nil {
		return remotestate.OrphanDecision{Fate: remotestate.Delete, Reason: "it is an index object that nothing refers to, and holds no records"}, nil
	}
	var err error
	pass.Node, err = c.deps.Replicas.LeaderOf(image, j.Partition)
	if err != nil {
		return remotestate.OrphanDecision{}, err
	}
	pass.AcceptsOlder = c.options.AcceptOlder
	decision, err := pass.JudgeOrphan(ctx, o)
	if decision.Fate == remotestate.Delete && c.unsound[j.Partition] {
		decision = remotestate.OrphanDecision{Reason: "it may hold the records of a segment that is missing or damaged"}
	}
	return decision, err
}

// deleteOrphan deletes an orphan, unless it is too young, a recovery point may need it, or this cluster does not own the store.
func (c *check) deleteOrphan(ctx context.Context, shard metashards.Shard, o objectstore.Object, d *tieringclient.Difference) error {
	if o.LastModified.After(c.oldBefore()) {
		return nil
	}
	// What the lost cluster copied after the restored point is an orphan here, but its later points may need it.
	p, _ := partitionOf(o)
	since := metadata.ClusterRestore(c.deps.View.Newest()).SinceMs
	if since > 0 && c.deps.Points.Need(ctx, d.Topic, p.TopicID, time.UnixMilli(since)) {
		d.Detail += "; it is kept while points from before the restore are"
		return nil
	}
	err := c.deps.Ownership.GuardOf(shard).MayDelete(ctx, o.Prefix)
	if errors.Is(err, ownership.ErrRefused) {
		d.Detail += "; " + err.Error()
		return nil
	}
	if err != nil {
		return err
	}
	if err := errors.Join(c.deps.Store.Manager().DeleteObjects(ctx, []string{o.Key})...); err != nil {
		return err
	}
	c.deps.Logger.Info("deleted an orphan", "key", o.Key, "reason", d.Detail)
	d.Repaired = true
	return nil
}

// staleUploads counts the incomplete uploads that are old enough, and aborts them in a repair. They belong to no shard, so all of
// this instance's must be allowed to delete.
func (c *check) staleUploads(ctx context.Context) (int, error) {
	before := c.oldBefore()
	stale, err := c.deps.Store.Manager().AbortStaleUploads(ctx, before, true)
	if err != nil || stale == 0 || !c.options.Repair || len(c.shards) == 0 {
		return stale, err
	}
	for _, shard := range c.shards {
		switch err := c.deps.Ownership.GuardOf(shard).MayDelete(ctx); {
		case errors.Is(err, ownership.ErrRefused):
			return stale, nil
		case err != nil:
			return stale, err
		}
	}
	c.deps.Logger.Info("aborting uploads that nobody has completed", "uploads", stale, "begun_before", before)
	return c.deps.Store.Manager().AbortStaleUploads(ctx, before, false)
}

// oldBefore returns the time of the store up to which an object or an upload is old enough to go.
func (c *check) oldBefore() time.Time {
	clock := c.deps.Clock
	if clock.InDoubt() {
		return time.Time{}
	}
	return c.began.Add(-c.options.OlderThan).Add(min(0, clock.Offset())) // This machine's clock dates the files of a directory.
}
