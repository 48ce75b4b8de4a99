package keeper

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"

	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/remotelog"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/tiering/internal/objectstore"
	"chancery.example/chancery.git/tiering/internal/remotestate"
)

// ErrOvertaken ends a round whose plan does not hold any more. The next one may begin at once.
var ErrOvertaken = errors.New("the partition's segments or configs have changed during the round")

// link identifies a span by its segment and its last offset. A round keeps the links of its spans, to notice if they change.
type link struct {
	id   uuid.UUID
	last int64
}

// Replacement is the outcome of filtering some consecutive spans.
type Replacement struct {
	Sources []remotestate.Span
	// StartOffset is that of the new segment, which ends with the last source's span.
	StartOffset int64
	// Data is nil if the only source stays as it is. Its indexes lack the stamp.
	Data      *objectstore.SegmentData
	SizeBytes int64
	// CleanOffset is the offset up to which the round has mapped keys. PurgedBelow is the offset after the last tombstone or marker that was
	// dropped from the sources.
	CleanOffset, PurgedBelow int64
}

// resume begins each step of a round after the first. It reloads the partition, and returns ErrOvertaken if the round's plan no longer holds:
// the configs, the compaction state or the leader's history have changed, or the spans are no longer the planned ones, as after a repair.
// Spans that retention has removed from the log's start do no harm.
func (r *Round) resume(ctx context.Context) error {
	p := r.pass
	if err := p.load(ctx); err != nil {
		return err
	}
	r.state.Erasure = p.compaction().Erasure // Passes move that on, and the plan does not depend on it.
	hindrance, err := p.whyNoRoundMayRun(ctx)
	if err != nil {
		return err
	}
	keepsMore := p.Config.DeleteRetentionMs > r.Config.DeleteRetentionMs || p.Config.MinCompactionLagMs > r.Config.MinCompactionLagMs
	if hindrance != "" || !p.Config.CompactsRemotely() || keepsMore || p.compaction() != r.state || !p.leader.log.Has(r.state.Reliance) {
		return ErrOvertaken
	}
	r.chain = slices.DeleteFunc(r.chain, func(l link) bool { return l.last < p.leader.log.Start })
	rest := r.chain
	for s, err := range p.line.Spans(p.leader.log.Start, p.loader(ctx)) {
		if len(rest) == 0 {
			break
		}
		if err != nil {
			return err
		}
		if rest[0] != (link{s.ID, s.Last}) {
			return ErrOvertaken
		}
		rest = rest[1:]
	}
	if len(rest) > 0 {
		return ErrOvertaken
	}
	return nil
}

// HasExpired reports whether the log starts behind one of the round's spans.
func (r *Round) HasExpired(ctx context.Context, s remotestate.Span) (hasExpired bool, _ error) {
	err := r.step(ctx, func() error {
		err := r.resume(ctx)
		hasExpired = s.Last < r.pass.leader.log.Start
		return err
	})
	return hasExpired, err
}

// Replace uploads a filtered segment, and then swaps it for its sources with one record. The same record marks the strays in that range:
// duplicates that no reader uses, and what an unclean election has left behind. They would keep the values that the round has removed, so they
// are marked even if the source stays as it is.
func (r *Round) Replace(ctx context.Context, with *Replacement) error {
	return r.step(ctx, func() error { return r.replace(ctx, with) })
}

func (r *Round) replace(ctx context.Context, with *Replacement) error {
	p := r.pass
	last := with.Sources[len(with.Sources)-1].Last
	if err := r.unindexRange(ctx, with.Sources[0].First, last); err != nil {
		return err
	}
	if err := r.resume(ctx); err != nil || last < p.leader.log.Start {
		return err
	}
	var replaced, added []remotestate.Entry
	for _, e := range p.line.StraysIn(with.Sources[0].First, last) {
		replaced = append(replaced, remotestate.InRole(e, remotelog.DeleteStarted, remotestate.Ordinary, 0))
	}
	if with.Data != nil {
		sources, err := r.markSources(ctx, with)
		if err != nil {
			return err
		}
		result, err := r.storeReplacement(ctx, with)
		if err != nil {
			return err
		}
		replaced = append(replaced, sources...)
		added = append(added, result)
		r.relink(with.Sources[0].First, link{result.ID, last})
	}
	if len(replaced) == 0 {
		return nil
	}
	for _, e := range replaced {
		e.EventTimestampMs = p.Env.Now().UnixMilli()
		if remotestate.RoleOf(e) == remotestate.Held { // The last step of the purge limit must not wait for it, whatever the clock says.
			e.EventTimestampMs = max(e.EventTimestampMs, r.state.Generation.SinceMs+1, r.state.Settling.Ms+1)
		}
		added = append(added, e)
	}
	if err := p.change(ctx, r.livingAmong(replaced), added); err != nil {
		return err
	}
	r.lag.CountRemote(p.view)
	p.Env.Logger.Info("compaction has replaced remote segments", "partition", p.name(), "offsets", fmt.Sprintf("%d-%d", with.StartOffset, last),
		"segments", len(replaced), "bytes", with.SizeBytes)
	return nil
}

// markSources returns the living sources of a replacement as they are to be marked, without the times of their marks. A source is held,
// unless recovery points read other segments in its place, whose objects the store has just shown. If one of those is lost, it is
// returned too, as an ordinary mark, so that later points read the source.
func (r *Round) markSources(ctx context.Context, with *Replacement) (marked []remotestate.Entry, _ error) {
	p := r.pass
	for e := range p.view.Segments.Within(with.StartOffset, with.Sources[len(with.Sources)-1].Last).InState(remotelog.CopyFinished) {
		if !slices.ContainsFunc(with.Sources, func(s remotestate.Span) bool { return s.ID == e.ID }) {
			continue
		}
		if !p.DropsGenerations {
			marked = append(marked, remotestate.InRole(e, remotelog.DeleteStarted, remotestate.Ordinary, 0))
			continue
		}
		standIns := p.view.Segments.StandIns(remotestate.WholeSpan(e))
		lost, err := p.lostAmong(ctx, standIns)
		role := remotestate.Held
		switch {
		case err != nil:
			return nil, err
		case lost != nil:
			marked = append(marked, remotestate.InRole(lost.Entry, remotelog.DeleteStarted, remotestate.Ordinary, 0))
		case len(standIns) > 0:
			role = remotestate.Needless
		}
		marked = append(marked, remotestate.InRole(e, remotelog.DeleteStarted, role, 0))
	}
	return marked, nil
}

// livingAmong returns the ids of those of some segments that the shard has as living ones.
func (r *Round) livingAmong(entries []remotestate.Entry) (ids []uuid.UUID) {
	for _, e := range entries {
		for recorded := range r.pass.view.Segments.Within(e.StartOffset, e.StartOffset).InState(remotelog.CopyFinished) {
			if recorded.ID == e.ID {
				ids = append(ids, e.ID)
			}
		}
	}
	return ids
}

// relink replaces the links for the offsets from first to l.last by l, so that resume expects the round's own new segment there.
func (r *Round) relink(first int64, l link) {
	from := slices.IndexFunc(r.chain, func(old link) bool { return old.last >= first })
	to := slices.IndexFunc(r.chain, func(old link) bool { return old.last == l.last })
	r.chain = slices.Replace(r.chain, from, to+1, l)
}

// unindexRange takes the segments with the offsets from first to last back into the shard's log, where compacted segments stay.
//
// They are never indexed again, because a lost index object is rebuilt from a listing, in which only the stamp tells a current object from an
// outdated one. A segment that rounds leave unchanged keeps its old stamp, so it would look outdated.
func (r *Round) unindexRange(ctx context.Context, first, last int64) error {
	p := r.pass
	if err := p.reload(ctx); err != nil {
		return err
	}
	for _, x := range p.view.Segments.Within(first, last).Indexes() {
		if x.State != remotelog.CopyFinished {
			continue
		}
		segments, err := remotestate.EntriesOf(x, p.loader(ctx))
		if err != nil {
			return err
		}
		if err := p.unindex(ctx, x, segments); err != nil {
			return err
		}
	}
	return nil
}

// storeReplacement uploads the new segment, and returns the entry that finishes its copy.
func (r *Round) storeReplacement(ctx context.Context, with *Replacement) (remotestate.Entry, error) {
	p := r.pass
	segment, err := r.describeReplacement(with)
	if err != nil {
		return remotestate.Entry{}, err
	}
	// The purged offset is recorded before the upload, because the object may be adopted as soon as it exists.
	r.state.PurgedOffset = max(r.state.PurgedOffset, with.PurgedBelow)
	if err := p.recordCompaction(ctx, r.state); err != nil {
		return remotestate.Entry{}, err
	}
	// The start of the copy is recorded as a Change. A Segment record would make the shard lower the clean offset to this segment.
	e := remotestate.EntryOf(segment)
	e.EventTimestampMs = p.Env.Now().UnixMilli()
	if err := p.change(ctx, nil, []remotestate.Entry{e}); err != nil {
		return e, err
	}
	data := *with.Data
	data.Indexes.Stamp = remotelog.Stamp{CleanOffset: with.CleanOffset, Reliance: r.state.Reliance}
	data.Indexes.LeaderEpochs = slices.DeleteFunc(slices.Clone(p.leader.log.Epochs), func(e kafka.EpochStart) bool { return e.StartOffset > segment.EndOffset })
	custom, err := p.Env.Store.CopyLogSegmentData(ctx, SegmentMetadata(&e), &data)
	if err == nil {
		err = p.checkCustom(custom)
	}
	if err != nil {
		return e, copyError(err, p.discard(ctx, segment, err))
	}
	finished := *segment
	finished.State = remotelog.CopyFinished
	finished.CustomMetadata = custom
	e = remotestate.EntryOf(&finished)
	e.EventTimestampMs = p.Env.Now().UnixMilli()
	return e, nil
}

// describeReplacement returns the first record of the new segment. It has the times of its newest source, by which it expires.
func (r *Round) describeReplacement(with *Replacement) (*remotelog.Segment, error) {
	p := r.pass
	s := &remotelog.Segment{
		Topic: p.Topic, Partition: p.Partition, ID: p.Env.NewID(), BrokerID: int32(remotestate.Rewritten), State: remotelog.CopyStarted,
		StartOffset: with.StartOffset, EndOffset: with.Sources[len(with.Sources)-1].Last, MaxTimestampMs: -1,
		SizeBytes: int32(with.SizeBytes), TxnIndexEmpty: len(with.Data.Indexes.Transaction) == 0,
	}
	for _, source := range with.Sources {
		s.MaxTimestampMs = max(s.MaxTimestampMs, source.MaxTimestampMs)
		s.EventTimestampMs = max(s.EventTimestampMs, source.Segment.EventTimestampMs)
	}
	s.LeaderEpochs = p.leader.log.EpochsOfCompacted(s.StartOffset, s.EndOffset)
	failed := 0
	for e := range p.view.Segments.InState(remotelog.DeleteStarted) {
		if e.CustomMetadata == nil {
			failed++
		}
	}
	switch {
	case failed >= maxFailedCopies:
		return nil, fmt.Errorf("the leftovers of %d failed copies must be deleted first", failed)
	case with.SizeBytes > math.MaxInt32:
		return nil, fmt.Errorf("offsets %s would have %d bytes, which is too much for a segment", offsetsOf(s), with.SizeBytes)
	case !p.leader.log.Holds(s):
		return nil, fmt.Errorf("%w has no epochs for offsets %s", ErrLeader, offsetsOf(s))
	}
	return s, nil
}
