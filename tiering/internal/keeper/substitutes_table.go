package keeper

import (
	"context"
	"errors"
	"slices"

	"chancery.example/chancery.git/services/kafka/remotelog"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/tiering/internal/objectstore"
	"chancery.example/chancery.git/tiering/internal/remoteindex"
	"chancery.example/chancery.git/tiering/internal/remotestate"
)

// A table's lost segment has more substitutes than others: the objects from which rounds have made it. The shard may still have those as
// marked segments, and a backup of the bucket has them as orphans. They are taken without asking if they give the same table. Otherwise
// they are an older state, which only the operator can accept.

// ErrOnlyOlder means that the store has some of a table's lost records only in an older state.
var ErrOnlyOlder = errors.New("the store has these rows only in older objects, so keys that were deleted since may return with them, " +
	"and later changes are lost; 'chancery tiering fsck --accept-older' serves them, and --forget-orphans discards them")

// replacedBefore returns the intact marked segments that have offsets of some lost ones.
func (p *Pass) replacedBefore(ctx context.Context, lost []remotestate.Entry) (found []remotestate.Found, _ error) {
	state := p.compaction()
	if state.RoundMs == 0 {
		return nil, nil
	}
	missing := remotestate.SegmentsOf(slices.Clone(lost))
	for e := range p.view.Segments.InState(remotelog.DeleteStarted) {
		if e.CustomMetadata == nil || remotestate.IsGivenUp(e) || !missing.Overlaps(e.StartOffset, e.EndOffset+1) {
			continue
		}
		stamp, isIntact, err := p.stampOf(ctx, e)
		if err != nil {
			return nil, err
		}
		// Any other may be of a first upload that was discarded, which must never be joined with the one that has followed it.
		wasInLog := remotestate.RoleOf(e) == remotestate.Held || max(e.StartOffset, stamp.CleanOffset) >= state.LocallyCleanedOffset
		if isIntact && wasInLog {
			e.State = remotelog.CopyFinished
			found = append(found, remotestate.Found{Entry: e, Stamp: stamp, IsMarked: true})
		}
	}
	return found, nil
}

// stampOf reads a segment's stamp. isIntact is false if its object is missing, damaged or archived.
func (p *Pass) stampOf(ctx context.Context, e remotestate.Entry) (_ remotelog.Stamp, isIntact bool, _ error) {
	x, err := p.Env.Store.FetchIndexes(ctx, SegmentMetadata(&e))
	if remoteindex.IsLost(err) || errors.Is(err, objectstore.ErrArchived) {
		return remotelog.Stamp{}, false, nil
	}
	if err != nil {
		return remotelog.Stamp{}, false, err
	}
	return x.Stamp, true, nil
}

// search is one search for the substitutes of a partition's lost segments.
type search struct {
	pass  *Pass
	found []remotestate.Found
	// stamps has those of the living segments that have been read.
	stamps map[uuid.UUID]remotelog.Stamp
	// hasOlder is set once a segment has stayed lost although the store has some of its offsets.
	hasOlder bool
}

// exactChain returns segments that have all offsets of a lost one, and give the same table; nil if there are none.
func (s *search) exactChain(ctx context.Context, lost remotestate.Entry) ([]remotestate.Found, error) {
	p := s.pass
	log := &p.leader.log
	state := p.compaction()
	ofHistory := slices.DeleteFunc(slices.Clone(s.found), func(f remotestate.Found) bool { return !log.Has(f.Stamp.Reliance) })
	marked := slices.DeleteFunc(slices.Clone(ofHistory), func(f remotestate.Found) bool { return !f.IsMarked })
	for _, candidates := range [][]remotestate.Found{marked, ofHistory} {
		chain, gaps := remotestate.CoverWithNewest(lost.Segment, candidates, log)
		if len(chain) == 0 || len(gaps) > 0 {
			continue
		}
		if !remotestate.MayRevive(chain, state.PurgedOffset, state, log) {
			return chain, nil
		}
		purgedBehind, err := s.purgedBehind(ctx, lost)
		if err != nil || !remotestate.MayRevive(chain, purgedBehind, state, log) {
			return chain, err
		}
	}
	return nil, nil
}

// purgedBehind returns the offset from which the log behind a segment still has all its tombstones, going by the stamps.
func (s *search) purgedBehind(ctx context.Context, e remotestate.Entry) (int64, error) {
	p := s.pass
	state := p.compaction()
	var later []remotestate.Found
	for span, err := range p.line.Spans(e.EndOffset+1, p.loader(ctx)) {
		if err != nil {
			return 0, err
		}
		if span.First >= state.PurgedOffset {
			break
		}
		if _, isRead := s.stamps[span.ID]; !isRead {
			stamp, isIntact, err := p.stampOf(ctx, span.Entry)
			if err != nil || !isIntact {
				return state.PurgedOffset, err
			}
			s.stamps[span.ID] = stamp
		}
		later = append(later, remotestate.Found{Entry: span.Entry, Stamp: s.stamps[span.ID]})
	}
	return remotestate.PurgedBelow(later, state), nil
}

// substituteOlder replaces a table's segment by whatever the store has of its offsets, if the operator has accepted that. Otherwise it returns it.
func (s *search) substituteOlder(ctx context.Context, e remotestate.Entry) ([]remotestate.Entry, error) {
	p := s.pass
	unchanged := []remotestate.Entry{e}
	chain, _ := remotestate.CoverWithNewest(e.Segment, s.found, &p.leader.log)
	if len(chain) == 0 || p.compaction().RoundMs == 0 {
		return unchanged, nil
	}
	if !p.AcceptsOlder {
		s.hasOlder = true
		return unchanged, nil
	}
	if err := p.noteReturnedKeys(ctx); err != nil {
		return unchanged, err
	}
	return p.substitute(ctx, e, chain, "fsck was told to accept older objects")
}
