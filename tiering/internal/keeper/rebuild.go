package keeper

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"golang.org/x/sync/errgroup"

	"chancery.example/chancery.git/services/kafka/remotelog"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/tiering/internal/objectstore"
	"chancery.example/chancery.git/tiering/internal/remoteindex"
	"chancery.example/chancery.git/tiering/internal/remotestate"
)

// footersAtOnce is how many segments of a lost index object are read at a time.
const footersAtOnce = 16

// ErrIncomplete means that an index object is lost, and that some of its segments are missing or damaged too.
var ErrIncomplete = errors.New("the store lacks some of the segments that the lost index object listed")

// rebuildLost rebuilds the indexes whose loss a read or an earlier pass has met.
func (p *Pass) rebuildLost(ctx context.Context) error {
	var failed []error
	for _, x := range p.view.Segments.Indexes() {
		if x.State != remotelog.CopyFinished || !p.Env.Indexes.NeedsRebuild(x.Object.ID) {
			continue
		}
		if _, err := remotestate.EntriesOf(x, p.loader(ctx)); !remoteindex.IsLost(err) {
			continue // Somebody has put it back.
		}
		err := p.rebuild(ctx, x, nil, false)
		if errors.Is(err, ErrIncomplete) {
			p.Env.Indexes.PauseRebuild(x.Object.ID)
		}
		failed = append(failed, err)
	}
	return errors.Join(failed...)
}

// unlessLostIndex drops an error that lasts until a repair. The pauses after failed passes would hold up the copies.
func unlessLostIndex(err error) error {
	if failed, ok := errors.AsType[*remotestate.IndexError](err); ok && remoteindex.IsLost(failed) {
		return nil
	}
	return err
}

func (p *Pass) unreadableIndex() *remotestate.IndexError {
	for _, x := range p.view.Segments.Indexes() {
		if err := p.Env.Indexes.Failure(x.Object.ID); err != nil && x.State == remotelog.CopyFinished {
			return &remotestate.IndexError{Index: x, Err: err}
		}
	}
	return nil
}

// Rebuild replaces a lost index by the segments that the store has in its range, and copies from the nodes what those lack. If that
// leaves gaps, it fails with ErrIncomplete unless it may give their offsets up. No other pass over the partition may be running.
func (p *Pass) Rebuild(ctx context.Context, x *remotelog.Index, nodes []Node, mayForget bool) error {
	if err := p.load(ctx); err != nil {
		return err
	}
	// Retention may have divided the index meanwhile, or a pass may have rebuilt it.
	for _, now := range p.view.Segments.Indexes() {
		if now.Object.ID == x.Object.ID && now.State == remotelog.CopyFinished {
			return p.rebuild(ctx, now, nodes, mayForget)
		}
	}
	return nil
}

func (p *Pass) rebuild(ctx context.Context, x *remotelog.Index, nodes []Node, mayForget bool) error {
	segments, whole, err := Recover(ctx, p.Env.Store, p.view.Segments, x, p.leader.log.Start, p.loader(ctx))
	if err == nil && !whole {
		err = p.fillGaps(ctx, x, segments, nodes, mayForget)
	}
	if err != nil && (!mayForget || !errors.Is(err, ErrIncomplete)) {
		return fmt.Errorf("rebuild the index of offsets %d-%d of %s: %w", x.StartOffset, x.EndOffset, p.name(), err)
	}
	if err := p.unindex(ctx, x, segments); err != nil {
		return err
	}
	p.Env.Logger.Warn("rebuilt a missing or damaged index object from its segments", "partition", p.name(),
		"key", p.Env.Store.IndexKey(&x.Object), "segments", len(segments), "lost_segments", max(0, x.Len()-len(segments)))
	if whole || !mayForget || !p.Config.RemoteStorageEnable {
		return nil
	}
	if err := p.load(ctx); err != nil {
		return err
	}
	return p.startAfterGap(ctx, x.StartOffset, min(x.EndOffset+1, p.lowestOnDisks(ctx, nodes)))
}

// lowestOnDisks returns the first offset that the leader or one of some nodes has locally.
func (p *Pass) lowestOnDisks(ctx context.Context, nodes []Node) int64 {
	lowest := p.leader.log.LocalStart
	for _, l := range DescribeAll(ctx, nodes, p.MetadataOffset, p.Partition) {
		if l.End > 0 { // It has answered.
			lowest = min(lowest, l.LocalStart)
		}
	}
	return lowest
}

// fillGaps copies from the nodes what a lost index's remaining segments lack below the leader's local log. Later passes copy the rest.
// If no node has some of it, the error is ErrIncomplete, and the other offsets are copied only with partly.
func (p *Pass) fillGaps(ctx context.Context, x *remotelog.Index, remaining []remotestate.Entry, nodes []Node, partly bool) (incomplete error) {
	standing, err := p.Owner.Standing(ctx)
	if err != nil {
		return err
	}
	log := p.leader.log
	log.Start = max(log.Start, x.StartOffset)
	log.LocalStart = min(log.LocalStart, x.EndOffset+1)
	inHistory := log.Shares(&remotelog.Segment{StartOffset: x.StartOffset, EndOffset: x.EndOffset, LeaderEpochs: x.LeaderEpochs})
	if !inHistory || !standing.MayCopy() || !p.Config.RemoteStorageEnable || p.Config.RemoteLogCopyDisable {
		return ErrIncomplete
	}
	// The shard's log has what an earlier attempt has copied.
	known := slices.AppendSeq(slices.Clone(remaining), p.view.Segments.InState(remotelog.CopyFinished))
	line := remotestate.LineageOf(remotestate.SegmentsOf(known), &log)
	onDisks := p.lowestOnDisks(ctx, nodes)
	for _, gap := range line.Lacks(&log) {
		if gap.Start < onDisks {
			incomplete = ErrIncomplete
		}
		if gap.End <= onDisks || incomplete != nil && !partly {
			continue
		}
		err := p.copyFromAny(ctx, nodes, max(gap.Start, onDisks), gap.End-1)
		if errors.Is(err, ErrNoReplica) {
			incomplete = ErrIncomplete
		} else if err != nil {
			return err
		}
	}
	return incomplete
}

// Recover returns the segments of an index without its object, from the footers of those that the store has. all are the partition's
// segments. whole means that the result has every offset of the index from one on. It changes nothing.
func Recover(ctx context.Context, store objectstore.Manager, all remotestate.Segments, x *remotelog.Index, from int64, load remotestate.Loader,
) (segments []remotestate.Entry, whole bool, _ error) {
	others, err := otherSegments(all, x, load)
	if err != nil {
		return nil, false, err
	}
	var objects []objectstore.Object
	err = store.ListIndexed(ctx, &x.Object, func(o objectstore.Object) error {
		if s := o.Segment; s != nil && !others[s.ID] && x.StartOffset <= s.BaseOffset && s.BaseOffset <= x.EndOffset {
			objects = append(objects, o)
		}
		return nil
	})
	if err != nil {
		return nil, false, err
	}
	found := make([]remotestate.Entry, len(objects))
	readers, ctx := errgroup.WithContext(ctx)
	readers.SetLimit(footersAtOnce)
	for i, o := range objects {
		readers.Go(func() error {
			m, _, err := store.Describe(ctx, o)
			if err == nil {
				s := RecordOf(x.Object.Topic, m, o.LastModified.UnixMilli())
				found[i] = remotestate.Entry{Segment: s, State: s.State, EventTimestampMs: s.EventTimestampMs, CustomMetadata: s.CustomMetadata}
			}
			if remoteindex.IsLost(err) {
				return nil
			}
			return err
		})
	}
	if err := readers.Wait(); err != nil {
		return nil, false, err
	}
	segments, whole = remotestate.ChainOf(x, slices.DeleteFunc(found, func(e remotestate.Entry) bool { return e.Segment == nil }), from)
	return segments, whole, nil
}

// otherSegments returns the ids of the segments that may have offsets of an index, and are not its own. A partition that was tiered
// twice has two segments for the same offsets, of which only one is to be deleted.
//
// Two lost indexes cannot be told apart. The living one then chooses first, and the marked one gets what is left.
func otherSegments(all remotestate.Segments, x *remotelog.Index, load remotestate.Loader) (map[uuid.UUID]bool, error) {
	ids := map[uuid.UUID]bool{}
	for e := range all.All() {
		ids[e.ID] = true
	}
	for _, other := range all.Indexes() {
		if other.ID == x.ID || other.EndOffset < x.StartOffset || other.StartOffset > x.EndOffset {
			continue
		}
		entries, err := remotestate.EntriesOf(other, load)
		choosesFirst := other.State == remotelog.CopyFinished && x.State != remotelog.CopyFinished
		if err != nil && (choosesFirst || !remoteindex.IsLost(err)) {
			return nil, err
		}
		for _, e := range entries {
			ids[e.ID] = true
		}
	}
	return ids, nil
}
