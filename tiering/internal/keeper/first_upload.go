package keeper

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"chancery.example/chancery.git/services/kafka/remotelog"
	"chancery.example/chancery.git/tiering/internal/remotestate"
)

// This file handles the first upload of a log that the storage nodes have compacted before it was tiered.
//
// Each replica has compacted its own log, so the replicas differ. Say a key has a value at offset 10 and a tombstone at offset 90. Replica A
// still has both, and replica B has dropped both. A log made of A's offsets 0-49 and B's offsets 50-99 would have the value without the
// tombstone, and the deleted key would be back.
//
// The locally cleaned offset is the offset below which the replicas may differ. Three rules keep their logs apart below it: all segments are
// uploaded from one replica, none counts as remote until that upload is complete, and Confirm lets a replica delete its local segments only
// all at once.
//
// The shard does not record which replica is the source, because a node keeps its id when its disk is replaced. The source is whichever
// replica has segments with exactly the offsets and sizes of those uploaded so far.

// sourcePatience is how long the first upload waits for a silent replica before it begins again with the leader.
const sourcePatience = 10 * time.Minute

// rollPause keeps a replica that hangs from costing each pass a timeout.
const rollPause = time.Minute

// describeReplicas asks all replicas in parallel for their logs, and for their segments that end after from. silent is the error of a replica
// that has not answered; nil if all have.
func (p *Pass) describeReplicas(ctx context.Context, from int64) (answered []*replica, silent error) {
	ctx, cancel := context.WithTimeout(ctx, logsTimeout)
	defer cancel()
	all := make([]*replica, len(p.Replicas))
	errs := make([]error, len(p.Replicas))
	var calls sync.WaitGroup
	for i, id := range p.Replicas {
		calls.Go(func() {
			node, err := p.Env.Nodes(id)
			all[i] = &replica{pass: p, node: Node{ID: id, Tier: node}, anyRole: true}
			if err == nil {
				err = all[i].describe(ctx, from)
			}
			errs[i] = err
		})
	}
	calls.Wait()
	for i, err := range errs {
		if err != nil {
			silent = fmt.Errorf("node %d: %w", p.Replicas[i], err)
		} else {
			answered = append(answered, all[i])
		}
	}
	return answered, silent
}

// locallyCleanedOffset returns the offset below which the replicas may differ, or 0 if no first upload from one replica is needed or possible.
// isNew says that the partition has no compaction state yet.
//
// The offset is the high watermark from when the nodes stopped compacting. The highest offset that a cleaner has reached would be too low: a
// replica that has copied a compacted log lacks the aborts of removed records, even if their markers lie beyond that offset.
func (p *Pass) locallyCleanedOffset(ctx context.Context, isNew bool) int64 {
	log := &p.leader.log
	offset := p.compaction().LocallyCleanedOffset
	switch {
	case !isNew && p.line.End >= offset: // The store has everything below the recorded offset.
		return offset
	case log.LocalStart > log.Start: // The store has the only copy of the beginning, whichever replica that was from.
		return 0
	case !isNew && offset <= log.End && p.leader.cleanedOffset <= offset: // The recorded offset still fits the leader's log.
		return offset
	}
	replicas, silent := p.describeReplicas(ctx, beyondAll)
	mayDiffer := silent != nil || slices.ContainsFunc(replicas, func(r *replica) bool { return r.cleanedOffset > log.Start })
	if !mayDiffer || slices.ContainsFunc(replicas, p.lacksBeginning) {
		return 0
	}
	return p.leader.highWatermark
}

// lacksBeginning reports whether a replica's disk lacks the first offsets of the log.
func (p *Pass) lacksBeginning(r *replica) bool { return r.log.LocalStart > p.leader.log.Start }

// awaitsFirstUpload reports whether the first upload is incomplete. It is complete when the leader's local segment that continues the remote
// part begins at or after the locally cleaned offset. Uploading up to that offset is not enough, because a new follower starts to fetch at the
// beginning of that segment.
//
// For example, the locally cleaned offset is 100, offsets 0-109 were uploaded from another replica, and the leader has a segment with offsets
// 80-149. A new follower would take the leader's offsets from 80 on, behind the other replica's 0-79.
func (p *Pass) awaitsFirstUpload() bool {
	continues := p.leader.log.LocalStart
	for _, s := range p.leader.segments {
		if s.BaseOffset <= p.line.End {
			continues = max(continues, s.BaseOffset)
		}
	}
	return continues < p.compaction().LocallyCleanedOffset
}

// sourceOfCopies returns the replica to copy from now; nil for none.
func (p *Pass) sourceOfCopies(ctx context.Context) (*replica, error) {
	if p.awaitsFirstUpload() && p.line.End < p.compaction().LocallyCleanedOffset {
		return p.sourceOfFirstUpload(ctx)
	}
	return &p.leader, nil
}

// rollLocallyCleaned has each replica close the segment with its last locally cleaned offset. All those offsets leave a disk together, so a
// replica keeps the whole table until that segment is closed, and remote up to its end. With few writes that would take segment.ms.
//
// The leader rolls last. If a follower's segment ends at 105 and the leader's at 103, the follower would wait for the leader's next one.
func (p *Pass) rollLocallyCleaned(ctx context.Context, lag *Lag) error {
	state := p.compaction()
	offset := state.LocallyCleanedOffset
	if offset <= max(state.CleanOffset, p.leader.log.Start) || offset == lag.rolledBehind {
		return nil
	}
	end, allHaveRolled := p.rollFollowers(ctx, offset, lag)
	if n := len(p.leader.segments); n > 0 && p.leader.segments[n-1].BaseOffset < end {
		return p.leader.roll(ctx, p.line.End)
	}
	if allHaveRolled && !p.awaitsFirstUpload() {
		lag.rolledBehind = offset
	}
	return nil
}

// rollFollowers has the followers close their segments with the last offset below one. It returns where the longest of those ends.
func (p *Pass) rollFollowers(ctx context.Context, offset int64, lag *Lag) (end int64, allHaveRolled bool) {
	end = offset
	if p.Env.Now().Before(lag.rollPauseEnd) {
		return end, false
	}
	replicas, silent := p.describeReplicas(ctx, offset-1)
	allHaveRolled = silent == nil
	if silent != nil {
		lag.rollPauseEnd = p.Env.Now().Add(rollPause)
	}
	ctx, cancel := context.WithTimeout(ctx, logsTimeout)
	defer cancel()
	for _, r := range replicas {
		if r.node.ID == p.Node.ID || r.log.LocalStart >= offset {
			continue
		}
		if len(r.segments) == 1 && r.log.End >= offset {
			_ = r.roll(ctx, offset-1) // Its segments show whether it has.
		}
		if len(r.segments) > 1 {
			end = max(end, r.segments[0].EndOffset)
		} else {
			allHaveRolled = false
		}
	}
	return end, allHaveRolled
}

// sourceOfFirstUpload returns the replica from which the first upload goes on: the one whose segments match those uploaded so far, or the
// leader if there are none yet. It returns nil while it waits for a silent replica. If no replica matches, it discards the uploaded segments
// and returns nil, and the next pass begins again.
func (p *Pass) sourceOfFirstUpload(ctx context.Context) (*replica, error) {
	uploaded, err := p.firstUpload(ctx)
	if err != nil || len(uploaded) == 0 {
		return &p.leader, err
	}
	if err := p.leader.describe(ctx, p.leader.log.Start); err != nil || p.leader.has(uploaded) {
		return &p.leader, err
	}
	replicas, silent := p.describeReplicas(ctx, p.leader.log.Start)
	if i := slices.IndexFunc(replicas, func(r *replica) bool { return r.has(uploaded) }); i >= 0 {
		return replicas[i], nil
	}
	lastCopy := time.UnixMilli(uploaded[len(uploaded)-1].EventTimestampMs)
	if silent != nil && p.Env.Now().Sub(lastCopy) < sourcePatience {
		return nil, nil
	}
	if p.lacksBeginning(&p.leader) || slices.ContainsFunc(replicas, p.lacksBeginning) {
		return &p.leader, nil // A replica has deleted its own copy of the beginning, so the uploaded segments must stay.
	}
	return nil, p.discardFirstUpload(ctx, uploaded)
}

// firstUpload returns the spans that begin below the locally cleaned offset.
func (p *Pass) firstUpload(ctx context.Context) (spans []remotestate.Span, _ error) {
	for s, err := range p.line.Spans(p.leader.log.Start, p.loader(ctx)) {
		if err != nil || s.First >= p.compaction().LocallyCleanedOffset {
			return spans, err
		}
		spans = append(spans, s)
	}
	return spans, nil
}

// has reports whether the replica has a local segment with exactly the offsets and the size of each span's remote segment.
func (l *replica) has(spans []remotestate.Span) bool {
	own := map[Local]bool{}
	for _, s := range l.segments {
		own[Local{BaseOffset: s.BaseOffset, EndOffset: s.EndOffset, SizeBytes: s.SizeBytes}] = true
	}
	return !slices.ContainsFunc(spans, func(s remotestate.Span) bool {
		return !own[Local{BaseOffset: s.StartOffset, EndOffset: s.EndOffset + 1, SizeBytes: int64(s.SizeBytes)}]
	})
}

// discardFirstUpload marks the segments of a first upload that no replica can continue. No record is lost, because the caller has checked that
// every replica that answers still has these offsets on its disk.
func (p *Pass) discardFirstUpload(ctx context.Context, uploaded []remotestate.Span) error {
	p.Env.Logger.Info("uploading a compacted log again, because no replica has the segments that were uploaded so far",
		"partition", p.name(), "segments", len(uploaded))
	for _, s := range slices.Backward(uploaded) {
		if err := p.unindexSegment(ctx, s.Entry); err != nil {
			return err
		}
		if err := p.update(ctx, s.ID, remotelog.DeleteStarted, nil); err != nil {
			return err
		}
	}
	p.unfinished = true
	return p.reload(ctx)
}

// mayRepairFrom returns ErrNoReplica if uploading a replica's segment could bring a deleted key back. That is so if rounds have dropped
// tombstones beyond the segment's start, or if the segment begins below the locally cleaned offset and the replica is not the source of the
// first upload.
func (p *Pass) mayRepairFrom(ctx context.Context, from *replica, s Local) error {
	state := p.compaction()
	first := max(s.BaseOffset, p.leader.log.Start)
	if first < state.PurgedOffset { // The replica was not assigned when those tombstones were dropped.
		return ErrNoReplica
	}
	if first >= state.LocallyCleanedOffset {
		return nil
	}
	uploaded, err := p.firstUpload(ctx)
	if err != nil {
		return err
	}
	whole := &replica{pass: p, node: from.node, anyRole: true}
	if whole.describe(ctx, p.leader.log.Start) != nil || !whole.has(uploaded) {
		return ErrNoReplica
	}
	return nil
}
