package keeper

import (
	"context"
	"errors"
	"slices"

	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/remotelog"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/tiering/internal/objectstore/segmentobject"
	"chancery.example/chancery.git/tiering/internal/remoteindex"
	"chancery.example/chancery.git/tiering/internal/remotestate"
)

// placeholderOf returns the placeholder for a whole index. Its key lies among those of the index's segments.
func placeholderOf(x *remotelog.Index) *remotelog.Segment {
	custom := segmentobject.Custom{TailBytes: segmentobject.FooterBytes, Layout: segmentobject.Layout(x.Object.Layout), Prefix: x.Object.SegmentPrefix}
	return remotestate.PlaceholderOf(x, custom.Encode())
}

// overlapping returns the living segments, other than placeholders, that may share offsets with an entry. It skips lost index objects.
func (p *Pass) overlapping(ctx context.Context, with remotestate.Entry) (others []remotestate.Entry, _ error) {
	if err := p.reload(ctx); err != nil {
		return nil, err
	}
	for e, err := range p.view.Segments.Within(with.StartOffset, with.EndOffset).Walk(p.loader(ctx)) {
		switch {
		case remoteindex.IsLost(err):
		case err != nil:
			return nil, err
		case e.State == remotelog.CopyFinished && !remotestate.IsPlaceholder(e.SizeBytes):
			others = append(others, e)
		}
	}
	return others, nil
}

// isReplaced reports whether a placeholder is no longer in the shard. fsck and the continuous check may both set out to repair the same
// placeholder. If the first has repaired only a part, and has left smaller placeholders, the second gets an error.
func (p *Pass) isReplaced(ctx context.Context, placeholder remotestate.Entry) (replaced bool, failure error) {
	for e, err := range p.view.Segments.Within(placeholder.StartOffset, placeholder.EndOffset).Walk(p.loader(ctx)) {
		switch {
		case err != nil:
			failure = err
		case e.State != remotelog.CopyFinished, !remotestate.IsPlaceholder(e.SizeBytes):
		case e.ID == placeholder.ID:
			return false, nil
		case e.StartOffset >= placeholder.StartOffset && e.EndOffset <= placeholder.EndOffset:
			failure = errors.New("another repair has just replaced a part of these offsets; try again")
		}
	}
	return failure == nil, failure
}

// shrink removes from a placeholder the offsets that recorded segments or the given orphans hold, and returns the placeholders that are left.
// The orphans that it uses are adopted in the same record. For example, a placeholder for offsets 0-299 and an orphan with 100-199 become a
// segment between two placeholders, for 0-99 and 200-299.
func (p *Pass) shrink(ctx context.Context, e remotestate.Entry, orphans []remotestate.Entry) ([]remotestate.Entry, error) {
	unchanged := []remotestate.Entry{e}
	recorded, err := p.overlapping(ctx, e)
	if err != nil {
		return unchanged, err
	}
	switch replaced, err := p.isReplaced(ctx, e); {
	case err != nil:
		return unchanged, err
	case replaced:
		return nil, nil
	}
	orphans = without(orphans, recorded) // An orphan that reaches into two placeholders may have been adopted for the other.
	chain, _ := remotestate.Cover(e.Segment, p.leader.log.Start, slices.Concat(recorded, orphans))
	if len(chain) == 0 {
		return unchanged, nil
	}
	if err := p.unindexSegment(ctx, e); err != nil {
		return unchanged, err
	}
	rest := remotestate.Remainder(e.Segment, p.leader.log.Start, chain, p.Env.NewID)
	if err := p.change(ctx, []uuid.UUID{e.ID}, append(without(chain, recorded), rest...)); err != nil {
		return unchanged, err
	}
	p.Env.Forget(SegmentMetadata(&e))
	p.Env.Logger.Info("the store has segments of a missing range again", "partition", p.name(), "offsets", offsetsOf(e.Segment),
		"segments", len(chain), "missing_ranges", len(rest))
	return rest, nil
}

// without returns the entries that are not among some others.
func without(entries, others []remotestate.Entry) []remotestate.Entry {
	ids := make(map[uuid.UUID]bool, len(others))
	for _, e := range others {
		ids[e.ID] = true
	}
	return slices.DeleteFunc(slices.Clone(entries), func(e remotestate.Entry) bool { return ids[e.ID] })
}

// restoreRange copies whatever the nodes have of a placeholder, and returns what is left of it.
func (p *Pass) restoreRange(ctx context.Context, e remotestate.Entry, nodes []Node) ([]remotestate.Entry, error) {
	if replaced, err := p.isReplaced(ctx, e); err != nil || replaced {
		return nil, err
	}
	failure := ErrNoReplica
	for _, node := range nodes {
		if err := p.copyLacking(ctx, &replica{pass: p, node: node, anyRole: true}, e); err != nil && !errors.Is(err, ErrNoReplica) {
			failure = err
		}
	}
	rest, err := p.shrink(ctx, e, nil)
	if err != nil || len(rest) == 0 {
		return rest, err
	}
	return rest, failure
}

// copyLacking copies a replica's intact segments with offsets that only a placeholder has.
func (p *Pass) copyLacking(ctx context.Context, from *replica, e remotestate.Entry) error {
	recorded, err := p.overlapping(ctx, e)
	if err != nil {
		return err
	}
	// Behind a divergence, the replicas have other records at these offsets.
	shared := *e.Segment
	shared.EndOffset = min(e.EndOffset, remotestate.AncestryOf(p.leader.log.Epochs).SharedUntil(e.LeaderEpochs))
	_, lacking := remotestate.Cover(&shared, p.leader.log.Start, recorded)
	if len(lacking) == 0 {
		return nil
	}
	describeCtx, cancel := context.WithTimeout(ctx, chunkTimeout)
	defer cancel()
	if err := from.describe(describeCtx, lacking[0].Start); err != nil {
		return ErrNoReplica
	}
	for i, s := range from.segments {
		if !slices.ContainsFunc(lacking, func(g remotestate.Gap) bool { return max(g.Start, s.BaseOffset) < min(g.End, s.EndOffset) }) {
			continue
		}
		if i == len(from.segments)-1 || s.EndOffset > p.leader.lastStable {
			return errStillActive
		}
		if err := p.mayRepairFrom(ctx, from, s); err != nil {
			return err
		}
		if err := p.Env.Copying.Wait(ctx, s.SizeBytes); err != nil {
			return err
		}
		if err := p.copySegment(ctx, from, s); err != nil && errcode.Of(err) != errcode.CorruptMessage {
			return err
		}
	}
	return nil
}
