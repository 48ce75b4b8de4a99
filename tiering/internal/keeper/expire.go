package keeper

import (
	"context"
	"fmt"

	"chancery.example/chancery.git/services/kafka/remotelog"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/tiering/internal/remotestate"
)

// limits returns the retention that applies now.
func (p *Pass) limits() remotestate.Limits {
	limits := remotestate.Limits{Ms: -1, Bytes: -1}
	if p.Config.CleanupDelete {
		limits = remotestate.Limits{Ms: p.Config.RetentionMs, Bytes: p.Config.RetentionBytes}
	}
	if p.isTimeInDoubt() {
		limits.Ms = -1
	}
	return limits
}

// retentionApplies reports whether segments may expire. The retention of a cluster that is not the owner, or whose restore is not
// confirmed, may be that of an old backup.
func (p *Pass) retentionApplies(claimState remotestate.ClaimState) bool {
	return claimState.Owns() && !p.RetentionWaits
}

// expired returns the segments that retention removes, and the limits that it has applied. If an index object cannot be read, it returns an
// error together with the expired segments that it has found without that object.
func (p *Pass) expired(ctx context.Context) (remotestate.Expired, remotestate.Limits, error) {
	localBytes := int64(0)
	for _, s := range p.leader.segments {
		if s.EndOffset > p.line.End {
			localBytes += remotestate.BytesOf(p.line.End, s.EndOffset-1, s.BaseOffset, s.EndOffset-1, s.SizeBytes)
		}
	}
	limits := p.limits()
	gone, err := remotestate.Expire(&p.line, &p.leader.log, limits, localBytes, p.Env.Now().UnixMilli(), p.loader(ctx))
	if err != nil {
		err = fmt.Errorf("apply retention to %s: %w", p.name(), err)
	}
	return gone, limits, err
}

// expire advances the log start offset and then marks the expired segments for deletion. If its turn ends before all are marked, the rest is
// already below the log start offset, and the next pass marks it.
func (p *Pass) expire(ctx context.Context, lag *Lag) error {
	gone, limits, loadErr := p.expired(ctx)
	claimState, err := p.Owner.ClaimState(ctx)
	applies := err == nil && p.retentionApplies(claimState)
	lag.CountRemote(p.view)
	lag.noteExpired(gone.Total(), applies)
	if !applies {
		return err
	}
	oldStart := p.leader.log.Start
	if gone.LogStart > p.leader.log.Start {
		if err := p.updateLeader(ctx, gone.LogStart); err != nil {
			return err
		}
		if p.leader.log.Start < gone.LogStart {
			return fmt.Errorf("%w of %s has not moved its start from %d to %d", ErrLeader, p.name(), p.leader.log.Start, gone.LogStart)
		}
	}
	reasonOf := func(endOffset int64) string {
		if endOffset < oldStart {
			return fmt.Sprintf("the log starts at %d", oldStart)
		}
		return fmt.Sprintf("retention.ms=%d, retention.bytes=%d", limits.Ms, limits.Bytes)
	}
	if err := p.markExpired(ctx, gone, lag, reasonOf); err != nil {
		return err
	}
	return loadErr
}

// markExpired marks expired segments and indexes for deletion. An index that has expired in part is split into a marked range and a living
// range of the same index object. No new object is uploaded, so retention also works in a full bucket.
func (p *Pass) markExpired(ctx context.Context, gone remotestate.Expired, lag *Lag, reasonOf func(endOffset int64) string) error {
	count := func(segments, bytes int64) {
		lag.UnmarkedSegments -= segments
		lag.UnmarkedBytes -= bytes
		p.Env.Metrics.Of(p.Topic).Expired.Add(segments)
	}
	turnIsOver := p.beginTurn()
	for _, split := range gone.Splits {
		x := split.Gone
		parts := []*remotelog.Index{p.inState(*x, remotelog.DeleteStarted)}
		if split.Rest != nil {
			parts = append(parts, p.inState(*split.Rest, remotelog.CopyFinished))
		}
		if err := p.change(ctx, []uuid.UUID{x.ID}, nil, parts...); err != nil {
			return err
		}
		count(int64(x.Len()), x.SizeBytes)
		p.Env.Logger.Info("remote segment has expired", "partition", p.name(), "index", x.Object.ID.String(), "segments", x.Len(),
			"offsets", fmt.Sprintf("%d-%d", x.StartOffset, x.EndOffset), "reason", reasonOf(x.EndOffset))
		if turnIsOver() {
			p.unfinished = true
			return nil
		}
	}
	for _, e := range gone.Segments {
		if err := p.update(ctx, e.ID, remotelog.DeleteStarted, nil); err != nil {
			return err
		}
		count(1, int64(e.SizeBytes))
		p.Env.Logger.Info("remote segment has expired",
			"partition", p.name(), "segment", e.ID.String(), "offsets", offsetsOf(e.Segment), "reason", reasonOf(e.EndOffset))
		if turnIsOver() {
			p.unfinished = true
			break
		}
	}
	if len(gone.Segments) == 0 {
		return nil
	}
	return p.reload(ctx)
}
