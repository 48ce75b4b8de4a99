package keeper

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/remotelog"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/tiering/internal/objectstore"
	"chancery.example/chancery.git/tiering/internal/remotestate"
)

// ErrNoReplica means that no reachable replica has a remote segment's records on its disk.
var ErrNoReplica = errors.New("no reachable replica has these records")

var errStillActive = errors.New("a replica has the records in a segment that is still active or has open transactions; try again after it has rolled")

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
	lag.LostOffsets = lost.offsets
	lag.LostBelow = lost.below
	return nil
}

// Restore replaces a missing or damaged remote segment with a new copy from the first of the nodes that still has its records.
// With ErrNoReplica it returns what is still lost: the segment, or parts of a placeholder. No other pass over the partition may be running.
func (p *Pass) Restore(ctx context.Context, e remotestate.Entry, nodes []Node) (left []remotestate.Entry, _ error) {
	if err := p.RequireOwnStore(ctx); err != nil {
		return nil, err
	}
	if err := p.load(ctx); err != nil {
		return nil, err
	}
	if remotestate.IsPlaceholder(e.SizeBytes) {
		return p.restoreRange(ctx, e, nodes)
	}
	now, found, err := p.view.Segments.Find(e.ID, e.StartOffset, p.loader(ctx))
	if err != nil || !found || now.State != remotelog.CopyFinished {
		return nil, err // Without an error, it has expired meanwhile, or another repair has come first.
	}
	lost := []remotestate.Entry{e}
	first := max(e.StartOffset, p.leader.log.Start)
	leftBehind, _ := p.line.FindLeftBehind(p.view.Segments, &p.leader.log, p.firstUncutEpoch())
	diverges := leftBehind.FirstIn(e.Segment)
	if diverges <= min(first, e.EndOffset) { // The replicas have other records at these offsets.
		return lost, ErrNoReplica
	}
	if err := p.copyFromAny(ctx, nodes, first, diverges-1); err != nil {
		return lost, err
	}
	return nil, p.giveUp(ctx, lost, "it was copied again from a replica")
}

// RequireOwnStore returns an error unless the cluster may repair segments.
func (p *Pass) RequireOwnStore(ctx context.Context) error {
	claimState, err := p.Owner.ClaimState(ctx)
	if err == nil && !claimState.MayCopy() {
		return fmt.Errorf("this cluster does not own the store: %s", claimState.Problem())
	}
	return err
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
		return errStillActive
	}
	if err := p.mayRepairFrom(ctx, from, from.segments[0]); err != nil {
		return err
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

// Forget gives up remote segments on request, so that readers continue after them. If the log begins with them, and no other object
// holds their offsets, the log start offset moves past them. No other pass over the partition may be running.
func (p *Pass) Forget(ctx context.Context, lost []remotestate.Entry, lag *Lag) error {
	if err := p.load(ctx); err != nil {
		return err
	}
	lost = slices.Collect(remotestate.SegmentsOf(slices.Clone(lost)).All())
	if err := p.noteReturnedKeys(ctx); err != nil {
		return err
	}
	if err := p.giveUp(ctx, lost, "fsck was told to forget it"); err != nil || !p.Config.RemoteStorageEnable {
		return err
	}
	if err := p.load(ctx); err != nil {
		return err
	}
	if err := p.adoptLost(ctx, lag); err != nil {
		return err
	}
	if err := p.startAfter(ctx, lost); err != nil {
		return err
	}
	return p.reconcileGaps(ctx, lag)
}

// startAfter moves the log start offset past the discarded segments, which are sorted, as far as the log begins with them.
func (p *Pass) startAfter(ctx context.Context, discarded []remotestate.Entry) error {
	start := p.leader.log.Start
	end := start
	for _, e := range discarded {
		if e.StartOffset <= end {
			end = max(end, e.EndOffset+1)
		}
	}
	gaps := p.line.Gaps(p.view, &p.leader.log)
	if len(gaps) == 0 || gaps[0].Start != start || end == start {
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
		// A segment cannot go back from DeleteStarted, so its deletion is recorded as finished, and it is then adopted anew. After a crash
		// between the two records, the object is an orphan that a pass adopts.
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

// giveUp marks missing or damaged segments, which must be sorted, and deletes them without waiting for file.delete.delay.ms. Each iteration
// takes one index back into the shard's log and gives up all lost segments that are then in the log. So each index object is rewritten once,
// however many of its segments are lost.
func (p *Pass) giveUp(ctx context.Context, lost []remotestate.Entry, reason string) error {
	var deleteErr error
	for len(lost) > 0 {
		if err := p.unindexSegment(ctx, lost[0]); err != nil {
			return err
		}
		logged := slices.Collect(p.view.Segments.InState(remotelog.CopyFinished))
		elsewhere := without(lost, logged)
		marked, err := p.markLost(ctx, without(lost, elsewhere), reason)
		if err != nil {
			return err
		}
		err = p.deleteOrPostpone(ctx, marked, nil)
		if deleteErr == nil {
			deleteErr = err
		}
		lost = without(elsewhere, lost[:1]) // If lost[0] is not in the shard's log even now, it has expired.
		if len(lost) > 0 {
			p.indexAgain(ctx)
		}
	}
	return deleteErr
}

// markLost starts deleting segments of the shard's log, and returns them in their new state.
func (p *Pass) markLost(ctx context.Context, lost []remotestate.Entry, reason string) (marked []remotestate.Entry, _ error) {
	for _, e := range lost {
		e.State = remotelog.DeleteStarted
		e = remotestate.GivenUp(e)
		e.EventTimestampMs = p.Env.Now().UnixMilli() // The points are asked about the time of the mark.
		marked = append(marked, e)
	}
	size := remotestate.MaxIndexSegments
	if p.IndexSegments == 0 {
		size = 1 // Until the controller has enabled index objects, a record can mark only one segment.
	}
	for batch := range slices.Chunk(marked, size) {
		if err := p.writeMarks(ctx, batch); err != nil {
			return nil, err
		}
		for _, e := range batch {
			p.Env.Logger.Warn("discarded a missing or damaged remote segment",
				"partition", p.name(), "segment", e.ID.String(), "offsets", offsetsOf(e.Segment), "reason", reason)
			p.Env.Forget(SegmentMetadata(&e)) // Its failed reads are no longer reported, even while the object stays.
		}
	}
	return marked, p.reload(ctx)
}

func (p *Pass) writeMarks(ctx context.Context, marked []remotestate.Entry) error {
	if len(marked) == 1 {
		return p.writeGivenUp(ctx, marked[0])
	}
	ids := make([]uuid.UUID, len(marked))
	for i, e := range marked {
		ids[i] = e.ID
	}
	return p.change(ctx, ids, marked)
}
