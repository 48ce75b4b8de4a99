package keeper

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"chancery.example/chancery.git/services/kafka/remotelog"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/tiering/internal/objectstore"
	"chancery.example/chancery.git/tiering/internal/remoteindex"
	"chancery.example/chancery.git/tiering/internal/remotestate"
)

// This file ends a table's generations, and goes back to one after a restore. remotestate/generations.go explains them.

// reviewGeneration ends the generation once the one before it is gone, unless a round is to do that.
func (p *Pass) reviewGeneration(ctx context.Context) error {
	state := p.compaction()
	isUnderWay := state.GoalOffset > state.CleanOffset
	if p.Config.CompactsRemotely() && (isUnderWay || p.awaitsPurge()) {
		return nil
	}
	return p.endGenerationIfDue(ctx)
}

func (p *Pass) awaitsPurge() bool {
	return p.view.Segments.AwaitsPurge(&p.leader.log, p.Config, p.Env.Now().UnixMilli())
}

// endGenerationIfDue ends a generation without a round. That takes no request to the store.
func (p *Pass) endGenerationIfDue(ctx context.Context) error {
	all := p.view.Segments
	if len(all.WithRole(remotestate.Held)) == 0 || !all.MayEndGeneration(&p.leader.log) || p.isTimeInDoubt() {
		return nil
	}
	if claimState, err := p.Owner.ClaimState(ctx); err != nil || !claimState.Owns() {
		return err
	}
	state := p.compaction()
	if !p.awaitsPurge() {
		state = all.Settle(&p.leader.log, p.Env.Now().UnixMilli(), p.Config.DeleteRetentionMs)
	}
	return p.endGeneration(ctx, state)
}

// endGeneration records a state with a new generation, and then lets the held segments go. After a crash between the two they are still held.
func (p *Pass) endGeneration(ctx context.Context, state remotelog.CompactionState) error {
	state = p.view.Segments.AfterGeneration(state, p.Env.Now().UnixMilli())
	if err := p.recordCompaction(ctx, state); err != nil {
		return err
	}
	return p.releaseHeld(ctx, state.Generation.SinceMs)
}

// releaseHeld marks the held segments again, so that they wait for the recovery points that were cut until a time.
func (p *Pass) releaseHeld(ctx context.Context, markMs int64) error {
	for held := range slices.Chunk(p.view.Segments.WithRole(remotestate.Held), remotestate.MaxIndexSegments) {
		for i, e := range held {
			held[i] = remotestate.InRole(e, remotelog.DeleteStarted, remotestate.Ordinary, markMs)
		}
		if err := p.change(ctx, nil, held); err != nil {
			return err
		}
	}
	return nil
}

// lostAmong returns the first of some spans whose object is missing or damaged; nil if there is none.
func (p *Pass) lostAmong(ctx context.Context, spans []remotestate.Span) (*remotestate.Span, error) {
	for i, s := range spans {
		switch err := p.Env.Store.CheckFooter(ctx, SegmentMetadata(&s.Entry)); {
		case remoteindex.IsLost(err), errors.Is(err, objectstore.ErrArchived):
			return &spans[i], nil
		case err != nil:
			return nil, fmt.Errorf("check offsets %s of %s, which recovery points read: %w", offsetsOf(s.Segment), p.name(), err)
		}
	}
	return nil, nil
}

// awaitsReviewOfRestore reports whether the cluster has been restored since the partition's last pass.
func (p *Pass) awaitsReviewOfRestore() bool {
	state := p.compaction()
	return state.RoundMs != 0 && state.Generation.RestoreEpoch != p.RestoreEpoch
}

// reviewRestore lets a restored cluster read the segments that its recovery point keeps. The rewritten ones may be gone, and in a drill the
// original deletes them with its next round. It changes no object, so it need not own the store.
func (p *Pass) reviewRestore(ctx context.Context) error {
	if !p.awaitsReviewOfRestore() {
		return nil
	}
	all := p.view.Segments
	var standIns, rewritten []remotestate.Entry
	for _, e := range all.WithRole(remotestate.Rewritten) {
		spans := all.StandIns(remotestate.WholeSpan(e))
		lost, err := p.lostAmong(ctx, spans)
		if err != nil {
			return err
		}
		if lost != nil || len(spans) == 0 {
			continue
		}
		rewritten = append(rewritten, e)
		for _, s := range spans {
			standIns = append(standIns, s.Entry)
		}
		if len(standIns) >= remotestate.MaxIndexSegments {
			if err := p.takeBack(ctx, standIns, rewritten); err != nil {
				return err
			}
			standIns = nil
			rewritten = nil
		}
	}
	if err := p.takeBack(ctx, standIns, rewritten); err != nil {
		return err
	}
	state := p.compaction()
	state.Generation.RestoreEpoch = p.RestoreEpoch
	if state.Erasure != (remotelog.Erasure{}) { // Otherwise release 1.1 has written the state, and the restore may be long ago.
		state.Erasure.ReturnedMs = p.Env.Now().UnixMilli()
	}
	return p.recordCompaction(ctx, state)
}

// takeBack makes marked segments a part of the log again, and marks the living ones that they replace. The partition first counts as dirty
// from there on, because they have values that rounds have removed.
func (p *Pass) takeBack(ctx context.Context, marked, replaced []remotestate.Entry) error {
	if len(marked) == 0 {
		return nil
	}
	nowMs := p.Env.Now().UnixMilli()
	state := p.compaction()
	var entries []remotestate.Entry
	for _, e := range marked {
		state = remotestate.DirtiedAt(state, e.StartOffset)
		entries = append(entries, remotestate.InRole(e, remotelog.CopyFinished, remotestate.Ordinary, nowMs))
	}
	var dropped []uuid.UUID
	for _, e := range replaced {
		dropped = append(dropped, e.ID)
		entries = append(entries, remotestate.InRole(e, remotelog.DeleteStarted, remotestate.Ordinary, nowMs))
	}
	if err := p.recordCompaction(ctx, state); err != nil {
		return err
	}
	if err := p.change(ctx, dropped, entries); err != nil {
		return err
	}
	p.Env.Logger.Info("took back remote segments that compaction had replaced", "partition", p.name(), "segments", len(marked))
	return nil
}
