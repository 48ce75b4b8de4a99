package keeper

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/remotelog"
	"chancery.example/chancery.git/tiering/internal/objectstore"
	"chancery.example/chancery.git/tiering/internal/remotestate"
)

// ErrNoReplica means that no reachable replica has a remote segment's records on its disk.
var ErrNoReplica = errors.New("no reachable replica has these records")

// reconcileGaps publishes the gaps that a search of the store has left, which readers then skip. It never moves the log start offset:
// an object that turns up later can still be adopted.
func (p *Pass) reconcileGaps(ctx context.Context, lag *Lag) error {
	gaps := p.line.Gaps(p.view, &p.leader.log)
	if len(gaps) > 0 || p.remoteEnd() < p.leader.remoteEnd {
		// Sent even if nothing changes: the leader refuses a former owner of the shard, to whom its successor's copies look like a gap.
		if err := p.sendUpdate(ctx, -1); err != nil {
			return err
		}
	}
	lost := extentOf(gaps)
	if lost.offsets > lag.LostOffsets {
		p.Env.Logger.Warn("neither the metadata nor the store has these offsets; consumers skip them",
			"partition", p.name(), "gaps", fmt.Sprintf("%+v", gaps))
	}
	lag.LostOffsets, lag.LostBelow = lost.offsets, lost.below
	return nil
}

// Restore replaces a missing or damaged remote segment with a new copy from the first of the nodes that still has its records.
// No other pass over the partition may be running.
func (p *Pass) Restore(ctx context.Context, e remotestate.Entry, nodes []Node) error {
	switch standing, err := p.Owner.Standing(ctx); {
	case err != nil:
		return err
	case !standing.MayCopy():
		return fmt.Errorf("this cluster does not own the store: %s", standing.Problem())
	}
	if err := p.load(ctx); err != nil {
		return err
	}
	now, found, err := p.view.Segments.Find(e.ID, e.StartOffset, p.loader(ctx))
	if err != nil || !found || now.State != remotelog.CopyFinished {
		return err // Without an error, it has expired meanwhile, or another repair has come first.
	}
	if err := p.copyFromAny(ctx, nodes, max(e.StartOffset, p.leader.log.Start), e.EndOffset); err != nil {
		return err
	}
	return p.giveUp(ctx, e, "it was copied again from a replica")
}

// copyFromAny copies some offsets from the first of the nodes that has them all.
func (p *Pass) copyFromAny(ctx context.Context, nodes []Node, first, lastOffset int64) error {
	failure := ErrNoReplica
	for _, node := range nodes {
		err := p.restoreFrom(ctx, &replica{pass: p, node: node, anyRole: true}, first, lastOffset)
		if err == nil {
			return nil
		}
		if !errors.Is(err, ErrNoReplica) && errcode.Of(err) != errcode.CorruptMessage {
			failure = err
		}
	}
	return failure
}

// restoreFrom copies the local segments that overlap some offsets: replicas roll at different offsets.
func (p *Pass) restoreFrom(ctx context.Context, from *replica, first, lastOffset int64) error {
	describeCtx, cancel := context.WithTimeout(ctx, chunkTimeout)
	defer cancel()
	if from.describe(describeCtx, first) != nil || from.log.LocalStart > first {
		return ErrNoReplica
	}
	last := slices.IndexFunc(from.segments, func(s Local) bool { return s.EndOffset > lastOffset })
	if last < 0 {
		return ErrNoReplica
	}
	if last == len(from.segments)-1 || from.segments[last].EndOffset > p.leader.lastStable {
		return errors.New("a replica has the records in a segment that is still active or has open transactions; try again after it has rolled")
	}
	for _, s := range from.segments[:last+1] {
		if err := p.Env.Copying.Wait(ctx, s.SizeBytes); err != nil {
			return err
		}
		if err := p.copySegment(ctx, from, s); err != nil {
			return err
		}
	}
	return nil
}

// Forget gives up a remote segment on request, so that readers continue after it. If the log begins with it, and no other object
// holds its offsets, the log start offset moves past it. No other pass over the partition may be running.
func (p *Pass) Forget(ctx context.Context, e remotestate.Entry, lag *Lag) error {
	if err := p.giveUp(ctx, e, "fsck was told to forget it"); err != nil || !p.Config.RemoteStorageEnable {
		return err
	}
	if err := p.load(ctx); err != nil {
		return err
	}
	if err := p.adoptLost(ctx, lag); err != nil {
		return err
	}
	if err := p.startAfterGap(ctx, e.StartOffset, e.EndOffset+1); err != nil {
		return err
	}
	return p.reconcileGaps(ctx, lag)
}

// startAfterGap moves the log start offset past the discarded offsets from first to below end, if the log begins with them.
func (p *Pass) startAfterGap(ctx context.Context, first, end int64) error {
	start, gaps := p.leader.log.Start, p.line.Gaps(p.view, &p.leader.log)
	if len(gaps) == 0 || gaps[0].Start != start || first > start || end <= start {
		return nil
	}
	if err := p.updateLeader(ctx, min(gaps[0].End, end)); err != nil {
		return err
	}
	p.Env.Logger.Warn("advanced the log start offset past a segment that was discarded",
		"partition", p.name(), "from", start, "to", p.leader.log.Start)
	return p.reload(ctx)
}

// RequireAnswers returns an error if one of the replicas does not answer. Nothing may be given up then, because it may have the records.
func (p *Pass) RequireAnswers(ctx context.Context, nodes []Node) error {
	ctx, cancel := context.WithTimeout(ctx, logsTimeout)
	defer cancel()
	for _, node := range nodes {
		r := replica{pass: p, node: node, anyRole: true}
		if err := r.describe(ctx, beyondAll); err != nil {
			return fmt.Errorf("node %d may have the records, so start it, or move its replica of %s away: %w", node.ID, p.name(), err)
		}
	}
	return nil
}

// AdoptReturned takes back the segments that were given up and are not deleted yet, if they fill a gap and their objects are intact
// again. It returns them. No other pass over the partition may be running.
func (p *Pass) AdoptReturned(ctx context.Context, isIntact func(*objectstore.SegmentMetadata) bool) (adopted []remotestate.Entry, _ error) {
	if err := p.load(ctx); err != nil {
		return nil, err
	}
	for e := range p.view.Segments.InState(remotelog.DeleteStarted) {
		m := SegmentMetadata(&e)
		if m.Custom == nil || p.line.JudgeOrphan(e.Segment, &p.leader.log).Fate != remotestate.Adopt || !isIntact(m) {
			continue
		}
		// A mark cannot be taken back. After a crash between the two records, the object is an orphan that a pass adopts.
		if err := p.update(ctx, e.ID, remotelog.DeleteFinished, nil); err != nil {
			return adopted, err
		}
		if err := p.Adopt(ctx, RecordOf(p.Topic, m, p.Env.Now().UnixMilli())); err != nil {
			return adopted, err
		}
		adopted = append(adopted, e)
	}
	return adopted, nil
}

// giveUp removes a missing or damaged segment, without a grace period.
func (p *Pass) giveUp(ctx context.Context, e remotestate.Entry, reason string) error {
	if err := p.takeOut(ctx, e); err != nil {
		return err
	}
	if err := p.update(ctx, e.ID, remotelog.DeleteStarted, nil); err != nil {
		return err
	}
	p.Env.Logger.Warn("discarded a missing or damaged remote segment",
		"partition", p.name(), "segment", e.ID.String(), "offsets", offsetsOf(e.Segment), "reason", reason)
	p.Env.Forget(SegmentMetadata(&e))            // Its failed reads are no longer reported, even while the object stays.
	e.EventTimestampMs = p.Env.Now().UnixMilli() // The points are asked about the time of the mark, and e still has that of the copy.
	return p.deleteOrPostpone(ctx, []remotestate.Entry{e}, nil)
}
