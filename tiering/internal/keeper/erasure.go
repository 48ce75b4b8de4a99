package keeper

import (
	"cmp"
	"context"
	"path"
	"slices"
	"time"

	"chancery.example/chancery.git/services/base/saturate"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/remotelog"
	"chancery.example/chancery.git/tiering/internal/objectstore"
	"chancery.example/chancery.git/tiering/internal/objectstore/blob"
	"chancery.example/chancery.git/tiering/internal/remotestate"
)

// This file gathers the evidence that a table's deleted keys are gone. remotestate/erasure.go explains the steps.

// Packed is what the packs of recovery points may still have of a partition: any record that was on a disk at or after BeforeMs, and the
// offsets from FromOffset on. The zero value rules nothing out.
type Packed struct{ BeforeMs, FromOffset int64 }

// erasureWatch is what the passes over a table remember about its erasure. Losing it only delays a proof.
type erasureWatch struct {
	// seen is where the log ended at the last pass.
	seen remotelog.ErasureStep
	// obstacle is what the last look into the store has found, at lookedAt.
	obstacle report.CompactionWait
	lookedAt time.Time
}

// reviewErasure notes where the log ends, and moves the earlier steps on. askedMs is a time before the leader has described its log.
func (p *Pass) reviewErasure(ctx context.Context, lag *Lag, askedMs int64) error {
	if !p.Config.CompactsRemotely() || p.compaction().RoundMs == 0 || p.isTimeInDoubt() {
		return nil
	}
	if claimState, err := p.Owner.ClaimState(ctx); err != nil || !claimState.MayCopy() {
		return err
	}
	seen := remotelog.ErasureStep{Offset: p.leader.log.End, Ms: askedMs}
	e := remotestate.NoteEnd(p.compaction().Erasure, seen, lag.erasure.seen, p.stepSpacingMs())
	lag.erasure.seen = seen
	e.FreeOffset = max(e.FreeOffset, p.expiredEverywhere(ctx, &e))
	e = p.view.Segments.AdvanceErasure(e, &p.line, &p.leader.log, p.Env.Now().UnixMilli())
	if steps := p.provenSteps(ctx, &e, &lag.erasure); steps > 0 {
		e = remotestate.Prove(e, steps)
	}
	state := p.compaction()
	state.Erasure = e
	return p.recordCompaction(ctx, state)
}

// stepSpacingMs spreads the steps over the time that an erasure normally takes.
func (p *Pass) stepSpacingMs() int64 {
	localMs, _ := p.Config.LocalRetention()
	sumMs := saturate.Mul(p.Env.Patience().Points.Milliseconds(), 3)
	for _, ms := range []int64{localMs, p.Config.DeleteRetentionMs, saturate.Mul(p.Config.MaxCompactionLagMs, 4)} {
		if ms > 0 && saturate.Millis(ms) != saturate.Forever {
			sumMs = saturate.Add(sumMs, ms)
		}
	}
	return sumMs / (remotelog.ErasureSteps - 1)
}

// expiredEverywhere returns an offset below which retention has left no record on a disk or in a living segment, as when a whole log has
// expired before any round. It asks the replicas only if a step waits for that, and otherwise returns 0.
func (p *Pass) expiredEverywhere(ctx context.Context, e *remotelog.Erasure) int64 {
	offset := p.leader.log.Start
	waits := func(step remotelog.ErasureStep) bool { return e.FreeOffset < step.Offset && step.Offset <= offset }
	if !slices.ContainsFunc(remotestate.PendingSteps(e), waits) || p.view.Segments.Overlaps(0, offset) {
		return 0
	}
	replicas, silent := p.describeReplicas(ctx, 0)
	if silent != nil {
		return 0
	}
	for _, r := range replicas {
		for _, s := range r.segments {
			offset = min(offset, s.BaseOffset)
		}
	}
	return offset
}

// provenSteps returns how many of the pending steps have got through. The store is asked only once the metadata has no objection.
func (p *Pass) provenSteps(ctx context.Context, e *remotelog.Erasure, watch *erasureWatch) int {
	steps := leading(remotestate.PendingSteps(e), func(step remotelog.ErasureStep) bool { return p.waitOfStep(e, step) == "" })
	now := p.Env.Now()
	if len(steps) == 0 || watch.obstacle != "" && now.Sub(watch.lookedAt) < p.Env.Patience().Grace/2 {
		return 0
	}
	watch.lookedAt = now
	steps, watch.obstacle = p.checkInStore(ctx, steps)
	return len(steps)
}

// leading returns the steps before the first one that fails a test.
func leading(steps []remotelog.ErasureStep, passes func(remotelog.ErasureStep) bool) []remotelog.ErasureStep {
	if failing := slices.IndexFunc(steps, func(step remotelog.ErasureStep) bool { return !passes(step) }); failing >= 0 {
		return steps[:failing]
	}
	return steps
}

// waitOfStep returns what a step waits for as far as the metadata tells; empty for nothing. It is WaitsForRound for all that a round must do.
func (p *Pass) waitOfStep(e *remotelog.Erasure, step remotelog.ErasureStep) report.CompactionWait {
	switch {
	case step.RemoteMs == 0 && p.leader.log.LocalStart < step.Offset:
		return report.WaitsForLocalRetention
	case step.Offset > e.FreeOffset:
		return report.WaitsForRound
	case step.CompactedMs == 0:
		return report.WaitsForLeftBehind
	case !p.view.Segments.HasLeftStore(step):
		return report.WaitsForDeletions
	case p.Env.Now().UnixMilli()-step.RemoteMs < max(p.Config.FileDeleteDelayMs, p.RelayKeepsMs):
		return report.WaitsForCopies
	}
	return ""
}

// checkInStore returns those of some steps whose keys are in no pack, no orphan and no former version. If there are none, it says why.
func (p *Pass) checkInStore(ctx context.Context, steps []remotelog.ErasureStep) ([]remotelog.ErasureStep, report.CompactionWait) {
	failed := func(err error) report.CompactionWait {
		p.Env.Logger.Warn("cannot find out whether deleted keys have left the store", "partition", p.name(), "error", err)
		return report.WaitsForRetry
	}
	packed, err := p.Env.Packed(ctx, p.Partition)
	if err != nil {
		return nil, failed(err)
	}
	steps = leading(steps, func(step remotelog.ErasureStep) bool {
		return step.RemoteMs < packed.BeforeMs && step.Offset <= packed.FromOffset
	})
	if len(steps) == 0 {
		return nil, report.WaitsForPoints
	}
	switch orphans, err := p.listUnrecorded(ctx); {
	case err != nil:
		return nil, failed(err)
	case len(orphans) > 0:
		return nil, report.WaitsForOrphan
	case p.compaction().KeptVersions != "":
		return nil, report.WaitsForVersions
	}
	switch former, err := p.formerSegments(ctx); {
	case objectstore.IsRefusal(err), len(former) > 0:
		return nil, report.WaitsForVersions
	case err != nil:
		return nil, failed(err)
	}
	return steps, ""
}

// formerSegments lists what a versioned bucket has kept of the partition's deleted segments.
func (p *Pass) formerSegments(ctx context.Context) ([]blob.Version, error) {
	segment := &objectstore.SegmentMetadata{Topic: p.Topic, TopicID: p.Partition.TopicID, Partition: p.Partition.Partition}
	isLiving := false
	for e := range p.view.Segments.InState(remotelog.CopyFinished) {
		segment = SegmentMetadata(&e)
		isLiving = true
	}
	key, err := p.Env.Store.ObjectKey(segment)
	if err != nil {
		return nil, err
	}
	existing := ""
	if isLiving {
		existing = key
	}
	former, err := objectstore.FormerVersions(ctx, p.segmentObjects(), path.Dir(key)+"/", existing)
	return slices.DeleteFunc(former, func(v blob.Version) bool { return path.Ext(v.Key) != path.Ext(key) }), err
}

// surveyErasure returns what to report of the erasure. ofCompaction is what compaction waits for.
func (p *Pass) surveyErasure(watch *erasureWatch, ofCompaction report.CompactionWait) report.Erasure {
	e := p.view.Segments.AdvanceErasure(p.compaction().Erasure, &p.line, &p.leader.log, p.Env.Now().UnixMilli())
	out := report.Erasure{BeforeMs: e.Proven.Ms, ReturnedMs: e.ReturnedMs, Partitions: p.Partitions}
	pending := remotestate.PendingSteps(&e)
	switch {
	case len(pending) > 0:
		out.WaitsFor = cmp.Or(p.waitOfStep(&e, pending[0]), watch.obstacle, report.WaitsForDeletions)
	case p.leader.log.End != e.Proven.Offset: // No pass could note a step, for the same reason for which no round can run.
		out.WaitsFor = report.WaitsForRound
	case watch.seen.Offset == e.Proven.Offset:
		out.BeforeMs = max(out.BeforeMs, watch.seen.Ms)
	}
	if out.WaitsFor == report.WaitsForRound {
		out.WaitsFor = cmp.Or(ofCompaction, report.WaitsForDirtyRatio)
	}
	return out
}

// noteReturnedKeys records that records are about to be given up, among which may be tombstones.
func (p *Pass) noteReturnedKeys(ctx context.Context) error {
	state := p.compaction()
	if state.RoundMs == 0 {
		return nil
	}
	state.Erasure.ReturnedMs = p.Env.Now().UnixMilli()
	return p.recordCompaction(ctx, state)
}
