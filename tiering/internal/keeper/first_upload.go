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

// The replicas of a log that storage nodes have compacted differ: one may still have a value, and another may have dropped its
// tombstone. A piece of the first before a piece of the second would bring the key back. So all that lies below the locally cleaned
// offset is uploaded from one replica, nothing counts as remote until that is done, and Confirm lets a replica delete it only at once.
//
// That replica is not on record, because its disk may be replaced. It is whichever has exactly the segments that the store has.

// sourcePatience is how long the first upload waits for a silent replica before it begins again with the leader.
const sourcePatience = 10 * time.Minute

// describeReplicas asks all replicas for their segments behind an offset. silent is one that has not answered, if there is any.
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

// locallyCleanedOffset returns the offset to record. It is the high watermark from when the nodes stopped compacting, and not the
// highest cleaned offset: a replica that has copied a compacted log lacks the aborts of removed records, also behind that.
func (p *Pass) locallyCleanedOffset(ctx context.Context, isNew bool) int64 {
	log := &p.leader.log
	offset := p.compaction().LocallyCleanedOffset
	switch {
	case !isNew && p.line.End >= offset:
		return offset
	case log.LocalStart > log.Start: // The store has the only copy of the beginning, whichever replica that was from.
		return 0
	case !isNew && offset <= log.End && p.leader.cleanedOffset <= offset:
		return offset
	}
	replicas, silent := p.describeReplicas(ctx, beyondAll)
	mayDiffer := silent != nil || slices.ContainsFunc(replicas, func(r *replica) bool { return r.cleanedOffset > log.Start })
	if !mayDiffer || slices.ContainsFunc(replicas, p.lacksBeginning) {
		return 0
	}
	return p.leader.highWatermark
}

func (p *Pass) lacksBeginning(r *replica) bool { return r.log.LocalStart > p.leader.log.Start }

// awaitsFirstUpload reports whether the leader's log would still continue the store's below the locally cleaned offset. A new follower
// skips to the leader's segment that has the remote end, so that must begin behind that offset too.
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
	if !p.awaitsFirstUpload() {
		return &p.leader, nil
	}
	from := &p.leader
	if p.line.End < p.compaction().LocallyCleanedOffset {
		var err error
		from, err = p.sourceOfFirstUpload(ctx)
		if from == nil || err != nil {
			return nil, err
		}
	}
	// An idle log would never close the segment that has the offset.
	if n := len(from.segments); n > 0 && from.segments[n-1].BaseOffset < p.compaction().LocallyCleanedOffset {
		return from, from.roll(ctx, p.line.End)
	}
	return from, nil
}

// sourceOfFirstUpload returns the replica that the remote segments are from. If there is none, it discards them.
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
		return &p.leader, nil // The remote segments cannot be done without.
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

// has reports whether the replica has segments with the offsets and sizes of some remote ones.
func (l *replica) has(spans []remotestate.Span) bool {
	own := map[Local]bool{}
	for _, s := range l.segments {
		own[Local{BaseOffset: s.BaseOffset, EndOffset: s.EndOffset, SizeBytes: s.SizeBytes}] = true
	}
	return !slices.ContainsFunc(spans, func(s remotestate.Span) bool {
		return !own[Local{BaseOffset: s.StartOffset, EndOffset: s.EndOffset + 1, SizeBytes: int64(s.SizeBytes)}]
	})
}

// discardFirstUpload marks segments that no replica can continue. All that have answered still have these offsets on their disks.
func (p *Pass) discardFirstUpload(ctx context.Context, uploaded []remotestate.Span) error {
	p.Env.Logger.Info("uploading a compacted log again, because no replica has the segments that were uploaded so far",
		"partition", p.name(), "segments", len(uploaded))
	for _, s := range slices.Backward(uploaded) {
		if err := p.takeOut(ctx, s.Entry); err != nil {
			return err
		}
		if err := p.update(ctx, s.ID, remotelog.DeleteStarted, nil); err != nil {
			return err
		}
	}
	p.unfinished = true
	return p.reload(ctx)
}

// mayRepairFrom returns ErrNoReplica if a replica's segment could bring a deleted key back.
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
