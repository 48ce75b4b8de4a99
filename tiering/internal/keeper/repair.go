package keeper

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/tiering/internal/remotestate"
)

// ErrNoReplica means that no reachable replica has a remote segment's records on its disk.
var ErrNoReplica = errors.New("no reachable replica has these records")

// reconcileGaps moves the log start offset past a gap at the start of the log, and publishes the other gaps, which readers then skip.
func (p *Pass) reconcileGaps(ctx context.Context, lag *Lag) error {
	gaps := p.line.Gaps(p.view, &p.leader.log)
	if len(gaps) == 0 && p.remoteEnd() >= p.leader.remoteEnd {
		lag.LostOffsets, lag.LostBelow = 0, 0
		return nil
	}
	oldStart, logStart := p.leader.log.Start, int64(-1)
	if len(gaps) > 0 && gaps[0].Start == oldStart {
		logStart, gaps = gaps[0].End, gaps[1:]
	}
	// Sent even if nothing changes: the leader refuses a former owner of the shard, to whom its successor's copies look like a gap.
	if err := p.sendUpdate(ctx, logStart); err != nil {
		return err
	}
	if logStart >= 0 {
		p.Env.Logger.Warn("the first remote segments are lost; advanced the log start offset", "partition", p.name(), "from", oldStart, "to", logStart)
	}
	known := lag.LostOffsets
	lag.LostOffsets, lag.LostBelow = 0, 0
	for _, g := range gaps {
		lag.LostOffsets, lag.LostBelow = lag.LostOffsets+g.End-g.Start, g.End
	}
	if lag.LostOffsets > known {
		p.Env.Logger.Warn("remote segments are lost; consumers skip their offsets", "partition", p.name(), "gaps", fmt.Sprintf("%+v", gaps))
	}
	return p.reload(ctx)
}

// Restore replaces a missing or damaged remote segment with a new copy from the first of the nodes that still has its records.
// No other pass over the partition may be running.
func (p *Pass) Restore(ctx context.Context, e remotestate.Entry, nodes []Node) error {
	if err := p.load(ctx); err != nil {
		return err
	}
	failure := ErrNoReplica
	for _, node := range nodes {
		err := p.restoreFrom(ctx, &replica{pass: p, node: node, anyRole: true}, e)
		if err == nil {
			p.Env.Logger.Info("restored a remote segment from a replica", "partition", p.name(), "segment", e.ID)
			return p.discard(ctx, e)
		}
		if !errors.Is(err, ErrNoReplica) && errcode.Of(err) != errcode.CorruptMessage {
			failure = err
		}
	}
	return failure
}

// restoreFrom copies the local segments that overlap a remote one: replicas roll at different offsets.
func (p *Pass) restoreFrom(ctx context.Context, from *replica, e remotestate.Entry) error {
	first := max(e.StartOffset, p.leader.log.Start)
	describeCtx, cancel := context.WithTimeout(ctx, chunkTimeout)
	defer cancel()
	if from.describe(describeCtx, first) != nil || from.log.LocalStart > first {
		return ErrNoReplica
	}
	last := slices.IndexFunc(from.segments, func(s Local) bool { return s.EndOffset > e.EndOffset })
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

// Forget gives up a remote segment, so that readers continue after it. No other pass over the partition may be running.
func (p *Pass) Forget(ctx context.Context, e remotestate.Entry, lag *Lag) error {
	if err := p.discard(ctx, e); err != nil || !p.Config.RemoteStorageEnable {
		return err
	}
	if err := p.load(ctx); err != nil {
		return err
	}
	return p.reconcileGaps(ctx, lag)
}
