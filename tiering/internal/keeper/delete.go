package keeper

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"chancery.example/chancery.git/services/base/saturate"
	"chancery.example/chancery.git/services/base/workers"
	"chancery.example/chancery.git/services/kafka/remotelog"
	"chancery.example/chancery.git/tiering/internal/objectstore"
	"chancery.example/chancery.git/tiering/internal/ownership"
	"chancery.example/chancery.git/tiering/internal/remotestate"
)

// maxDelete is how many segments are deleted at a time: S3's limit for one request.
const maxDelete = 1000

// headsAtOnce is how many HEAD requests a purge sends at a time to verify that deleted objects are gone.
const headsAtOnce = 16

// maxUnfinishedGrace bounds file.delete.delay.ms for copies that were never finished: too many of them stop further copies.
const maxUnfinishedGrace = 10 * time.Minute

// abandon starts deleting the leftovers of unfinished copies. Passes over a partition run sequentially, and a previous
// owner of the shard can no longer finish a copy, so any copy that is merely started is abandoned. A previous owner that
// was paused may still be uploading, so the object is deleted with those of expired segments, after file.delete.delay.ms.
func (p *Pass) abandon(ctx context.Context) error {
	for _, x := range p.view.Segments.Indexes() {
		if x.State != remotelog.CopyStarted {
			continue
		}
		if err := p.markIndex(ctx, x); err != nil {
			return err
		}
	}
	found := false
	for e := range p.view.Segments.InState(remotelog.CopyStarted) {
		if err := p.update(ctx, e.ID, remotelog.DeleteStarted, nil); err != nil {
			return err
		}
		found = true
		p.Env.Logger.Info("marked an unfinished copy for deletion", "partition", p.name(), "segment", e.ID.String())
	}
	if !found {
		return nil
	}
	return p.reload(ctx)
}

// deleteStarted deletes the segments marked for deletion, once readers have had file.delete.delay.ms to finish.
func (p *Pass) deleteStarted(ctx context.Context, lag *Lag) error {
	lag.CountRemote(p.view)
	now := p.Env.Now()
	hurry := p.Env.ShortOfRoom != nil && p.Env.ShortOfRoom(p.Topic)
	isDue := func(wasStored bool, markedMs int64) bool {
		grace := saturate.Millis(p.Config.FileDeleteDelayMs)
		if !wasStored {
			grace = min(grace, maxUnfinishedGrace)
		} else if hurry {
			grace = 0
		}
		return now.Sub(time.UnixMilli(markedMs)) >= grace
	}
	var due []remotestate.Entry
	for e := range p.view.Segments.InState(remotelog.DeleteStarted) {
		if isDue(e.CustomMetadata != nil, e.EventTimestampMs) {
			due = append(due, e)
		}
	}
	var indexes []*remotelog.Index
	for _, x := range p.view.Segments.Indexes() {
		paused := x.DeleteRefused && now.Sub(time.UnixMilli(x.EventTimestampMs)) < refusedPause
		if x.State == remotelog.DeleteStarted && !paused && isDue(x.Object.WasStored(), x.EventTimestampMs) {
			indexes = append(indexes, x)
		}
	}
	err := p.deleteOrPostpone(ctx, due, indexes)
	lag.noteDeletion(err)
	return err
}

// deleteOrPostpone deletes marked segments and indexes if the store is this cluster's, and no recovery point needs them. The others
// stay marked for a later pass.
func (p *Pass) deleteOrPostpone(ctx context.Context, due []remotestate.Entry, indexes []*remotelog.Index) error {
	// Only a finished copy has custom metadata, and no recovery point needs an upload that was never finished.
	isNeeded := func(markedMs int64) bool {
		return p.Env.Needed != nil && p.Env.Needed(ctx, p.Topic, p.Partition.TopicID, time.UnixMilli(markedMs))
	}
	due = slices.DeleteFunc(due, func(e remotestate.Entry) bool {
		switch {
		case remotestate.RoleOf(e) == remotestate.Held:
			return true
		case p.DropsGenerations && p.view.Segments.IsDroppable(e):
			return false
		}
		return e.CustomMetadata != nil && isNeeded(e.EventTimestampMs)
	})
	indexes = slices.DeleteFunc(indexes, func(x *remotelog.Index) bool { return x.Object.WasStored() && isNeeded(x.EventTimestampMs) })
	if len(due)+len(indexes) == 0 {
		return nil
	}
	switch err := p.Owner.MayDelete(ctx); {
	case errors.Is(err, ownership.ErrRefused):
		return nil
	case err != nil:
		p.Env.Metrics.Of(p.Topic).DeleteErrors.Add(int64(len(due)))
		return err
	}
	segmentErr := p.deleteNow(ctx, due)
	return errors.Join(segmentErr, p.deleteIndexes(ctx, indexes))
}

// deleteNow deletes segments from the store and then records the deletion. Those that cannot be deleted, or not within one
// turn, are left for the next pass.
func (p *Pass) deleteNow(ctx context.Context, due []remotestate.Entry) error {
	var failed []error
	batches := slices.Collect(slices.Chunk(due, maxDelete))
	// In a fixed order, segments that the store refuses to delete could use up every turn.
	rand.Shuffle(len(batches), func(i, j int) { batches[i], batches[j] = batches[j], batches[i] })
	turnIsOver := p.beginTurn()
	for done, batch := range batches {
		if done > 0 && turnIsOver() {
			p.unfinished = p.unfinished || len(failed) == 0
			break
		}
		for i, err := range p.deleteObjects(ctx, batch) {
			if err != nil {
				failed = append(failed, err)
				continue
			}
			if err := p.update(ctx, batch[i].ID, remotelog.DeleteFinished, nil); err != nil {
				return errors.Join(append(failed, err)...)
			}
		}
	}
	return errors.Join(failed...)
}

// deleteObjects deletes the objects of segments, and returns an error or nil for each.
func (p *Pass) deleteObjects(ctx context.Context, batch []remotestate.Entry) []error {
	list := make([]*objectstore.SegmentMetadata, len(batch))
	for i := range batch {
		list[i] = SegmentMetadata(&batch[i])
	}
	p.Env.Forget(list...)
	p.Env.Metrics.Of(p.Topic).Deletes.Add(int64(len(batch)))
	errs := p.deleteSegments(ctx, list)
	if p.Purged {
		workers.Each(len(list), headsAtOnce, func(i int) {
			if errs[i] == nil {
				errs[i] = p.checkGone(ctx, list[i])
			}
		})
	}
	for i, err := range errs {
		if err != nil {
			p.Env.Metrics.Of(p.Topic).DeleteErrors.Add(1)
			errs[i] = fmt.Errorf("delete segment %s of %s: %w", list[i].ID, p.name(), err)
		}
	}
	return errs
}

// checkGone verifies with a HEAD request that a deleted segment's object is gone. If the object still exists, the error is a refusal
// (objectstore.ErrRejected), so that whoever waits for the purge is told instead of waiting on.
func (p *Pass) checkGone(ctx context.Context, s *objectstore.SegmentMetadata) error {
	key, err := p.Env.Store.ObjectKey(s)
	if err != nil {
		return nil //nolint:nilerr // The metadata names no object, as for a copy that was never finished.
	}
	switch _, err := p.segmentObjects().Head(ctx, key); {
	case errors.Is(err, objectstore.ErrNotFound):
		return nil
	case err != nil:
		return err
	}
	return &objectstore.Error{Kind: objectstore.ErrRejected, Op: "delete", Key: key, Err: errors.New("the store has agreed, but still has the records")}
}

// Remove deletes all remote data of a partition that was deleted or is no longer tiered. If interrupted, it resumes where it left off.
// Whatever it could not delete is reported in lag.
func (p *Pass) Remove(ctx context.Context, lag *Lag, reason string) error {
	*lag = Lag{}
	p.removing = true
	err := p.remove(ctx, reason)
	lag.noteDeletion(err)
	if p.reload(ctx) == nil {
		lag.CountRemote(p.view)
	}
	if p.unfinished {
		lag.UnmarkedSegments = lag.RemoteSegments
		lag.UnmarkedBytes = lag.RemoteBytes
	}
	if err != nil {
		lag.Failure = oneLine(err)
	}
	return err
}

func (p *Pass) remove(ctx context.Context, reason string) error {
	// A cluster that is not the owner marks nothing either: its metadata may be older than the topic.
	claimState, err := p.Owner.ClaimState(ctx)
	if err != nil || !claimState.Owns() {
		return err
	}
	p.view, err = p.Metadata.View(ctx, p.Partition)
	if err != nil || p.view == nil {
		return err
	}
	// The compaction state is cleared first, because it can become outdated before the segments are gone: the storage nodes may compact
	// the untiered topic, and tiering may then be switched on again.
	if !p.view.Deleting {
		if err := p.recordCompaction(ctx, remotelog.CompactionState{}); err != nil {
			return err
		}
	}
	if err := p.releaseHeld(ctx, p.Env.Now().UnixMilli()); err != nil {
		return err
	}
	begin := remotelog.PartitionMarked
	if p.view.Deleting {
		begin = p.view.Delete + 1
	}
	// marks says whether the partition as a whole is marked for deletion, after which it can copy nothing until all its segments are gone.
	// Recovery points (Env.Needed) may keep the segments for long, and a topic whose tiering was only switched off may be tiered again
	// meanwhile. In that case only the segments are marked.
	marks := p.Deleted || p.view.Deleting || p.Env.Needed == nil
	for state := begin; marks && state <= remotelog.PartitionStarted; state++ {
		if err := p.mark(ctx, state); err != nil {
			return err
		}
	}
	if !p.view.Deleting && (marks || p.view.Segments.Total(remotelog.CopyFinished).Segments > 0) {
		p.Env.Logger.Info("marked all remote segments of a partition for deletion", "partition", p.name(), "reason", reason)
	}
	turnIsOver := p.beginTurn()
	for _, x := range p.view.Segments.Indexes() {
		if x.State == remotelog.DeleteStarted {
			continue
		}
		if err := p.markIndex(ctx, x); err != nil {
			return err
		}
		if turnIsOver() {
			p.unfinished = true
			return nil
		}
	}
	for e := range p.view.Segments.All() {
		if e.State == remotelog.DeleteStarted {
			continue
		}
		if err := p.update(ctx, e.ID, remotelog.DeleteStarted, nil); err != nil {
			return err
		}
		if turnIsOver() {
			p.unfinished = true
			return nil
		}
	}
	if err := p.reload(ctx); err != nil {
		return err
	}
	all := p.view.Segments
	if err := p.deleteOrPostpone(ctx, slices.Collect(all.All()), slices.Clone(all.Indexes())); err != nil {
		return err
	}
	if err := p.reload(ctx); err != nil || !p.view.Segments.IsEmpty() {
		return err
	}
	p.Env.Logger.Info("deleted all remote segments of a partition", "partition", p.name(), "topic_id", p.Partition.TopicID,
		"segments", all.Len(), "reason", reason)
	return p.mark(ctx, remotelog.PartitionFinished)
}

func (p *Pass) mark(ctx context.Context, state remotelog.DeleteState) error {
	return p.Metadata.Write(ctx, &remotelog.PartitionDelete{
		Topic: p.Topic, Partition: p.Partition, BrokerID: p.Env.BrokerID, EventTimestampMs: p.Env.Now().UnixMilli(), State: state,
	})
}
