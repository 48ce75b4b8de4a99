package keeper

import (
	"context"
	"time"

	"chancery.example/chancery.git/services/base/saturate"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/remotelog"
	"chancery.example/chancery.git/tiering/internal/remotestate"
)

// Patience is how much longer than its configs say a deleted key may take to leave the store.
type Patience struct {
	// Points is how long recovery points keep an object that is marked for deletion.
	Points time.Duration
	// Grace covers the intervals of the checks on the way.
	Grace time.Duration
}

func (p *Pass) compaction() remotelog.CompactionState { return p.view.Segments.Compaction() }

// recordCompaction writes the partition's compaction state to the shard and reloads the view, unless the state is unchanged.
func (p *Pass) recordCompaction(ctx context.Context, state remotelog.CompactionState) error {
	if state == p.compaction() {
		return nil
	}
	if err := p.Metadata.Write(ctx, &remotelog.Compaction{Topic: p.Topic, Partition: p.Partition, CompactionState: state}); err != nil {
		return err
	}
	return p.reload(ctx)
}

// reviewCompaction keeps the compaction state in the shard up to date. A compacted partition gets its first state here, which must be on
// record before its first segment is copied. If the leader lacks records that earlier rounds have relied on, as after an unclean election, the
// progress of those rounds is forgotten, so the next round starts from the beginning.
func (p *Pass) reviewCompaction(ctx context.Context) error {
	state := p.compaction()
	isNew := state.RoundMs == 0
	if isNew && (!p.Config.CompactsRemotely() || p.Mirror.Restoring() != nil) {
		return nil
	}
	if claimState, err := p.Owner.ClaimState(ctx); err != nil || !claimState.MayCopy() {
		return err
	}
	if isNew {
		state.RoundMs = p.Env.Now().UnixMilli()
		state.Generation.RestoreEpoch = p.RestoreEpoch
	}
	if !p.leader.log.Has(state.Reliance) {
		p.Env.Logger.Warn("the log has gone on without records that compaction has relied on, so their keys may lack older values",
			"partition", p.name(), "relied_on_offsets_below", state.Reliance.Offset)
		state = remotelog.CompactionState{
			RoundMs: state.RoundMs, LocallyCleanedOffset: state.LocallyCleanedOffset, PurgedOffset: min(state.PurgedOffset, p.line.End),
			KeptVersions: state.KeptVersions, Generation: state.Generation, Erasure: remotelog.Erasure{ReturnedMs: p.Env.Now().UnixMilli()},
		}
	}
	state.LocallyCleanedOffset = p.locallyCleanedOffset(ctx, isNew)
	return p.recordCompaction(ctx, state)
}

// whyNoRoundMayRun returns the reason for which the partition must not be compacted now, whatever its backlog; empty if there is none.
func (p *Pass) whyNoRoundMayRun(ctx context.Context) (report.CompactionWait, error) {
	claimState, err := p.Owner.ClaimState(ctx)
	switch {
	case err != nil:
		return "", err
	case p.Mirror.Restoring() != nil, p.Config.RemoteLogCopyDisable:
		return report.WaitsForRestore, nil
	case !claimState.Owns(), p.compaction().RoundMs == 0:
		return report.WaitsForOwnership, nil
	case p.IndexSegments == 0: // The cluster's restore is not confirmed.
		return report.WaitsForRestore, nil
	case p.isTimeInDoubt():
		return report.WaitsForClock, nil
	case p.awaitsFirstUpload():
		return report.WaitsForFirstUpload, nil
	}
	return "", nil
}

// backlog measures what is left to compact below an offset. obstacle is the reason to report for not compacting beyond that offset.
func (p *Pass) backlog(ctx context.Context, below int64, obstacle report.CompactionWait) (remotestate.Backlog, error) {
	b, err := remotestate.BacklogOf(p.view.Segments, &p.line, &p.leader.log, p.Config, p.Env.Now().UnixMilli(), below, obstacle, p.loader(ctx))
	b.NeedsRoom = p.Env.NearLimit != nil && p.Env.NearLimit(p.Topic)
	return b, err
}

// surveyCompaction updates lag.Compaction. It goes by the leader alone, whereas Round.Begin asks all replicas and the store. So a round that is
// reported as due here may still have to wait.
func (p *Pass) surveyCompaction(ctx context.Context, lag *Lag) {
	lag.Compaction = report.RemoteCompaction{}
	if !p.Config.CompactsRemotely() {
		return
	}
	state := p.compaction()
	out := &lag.Compaction
	out.Enabled = true
	out.CleanOffset = state.CleanOffset
	out.KeylessRecords = state.KeylessRecords
	out.KeptVersions = state.KeptVersions
	if state.Settling.Ms > 0 || state.Generation.SinceMs > 0 {
		out.LastRoundMs = state.RoundMs
	}
	b, loadErr := p.backlog(ctx, p.leader.log.LocalStart, report.WaitsForLocalRetention)
	out.DirtyBytes = b.DirtyBytes
	out.WaitsFor = b.WaitsFor()
	patience := p.Env.Patience()
	overdueMs, forDeletions := b.Overdue(saturate.Add(p.Config.FileDeleteDelayMs, patience.Points.Milliseconds()))
	out.OverdueMs = max(0, overdueMs-patience.Grace.Milliseconds())
	switch hindrance, err := p.whyNoRoundMayRun(ctx); {
	case err != nil:
		out.WaitsFor = report.WaitsForRetry
		out.Detail = oneLine(err)
	case hindrance != "":
		out.WaitsFor = hindrance
	case loadErr != nil:
		out.WaitsFor = report.WaitsForRepair
		out.Detail = oneLine(loadErr)
	case out.OverdueMs > 0 && forDeletions && !b.IsDue():
		out.WaitsFor = report.WaitsForDeletions
	}
	if out.WaitsFor == report.WaitsForDeletions {
		out.Detail = lag.DeleteFailure
	}
	out.Erasure = p.surveyErasure(&lag.erasure, out.WaitsFor)
}

// refusalOf returns why an object from a listing must not become a part of the log; empty if it may.
func (p *Pass) refusalOf(startOffset int64, stamp remotelog.Stamp) string {
	return remotestate.RefusalOf(startOffset, stamp, &p.leader.log, p.compaction().PurgedOffset)
}
