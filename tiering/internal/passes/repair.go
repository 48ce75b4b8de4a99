package passes

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"chancery.example/chancery.git/services/kafka/remotelog"
	"chancery.example/chancery.git/tiering/internal/keeper"
	"chancery.example/chancery.git/tiering/internal/metashards"
	"chancery.example/chancery.git/tiering/internal/remotestate"
)

// Outcome is how the repair of one segment has ended.
type Outcome struct {
	// Done says what was done, unless Err is set. That is keeper.ErrNoReplica if some of the records are nowhere, and
	// keeper.ErrOnlyOlder if a table could go back to an older state.
	Done string
	Err  error
	// Partly means that a part of a placeholder was repaired.
	Partly bool
}

// Consent is what the operator allows a repair to lose. The zero value allows nothing.
type Consent struct {
	// Forget gives up what no replica and no object has. AcceptOlder lets a table go back to older objects.
	Forget, AcceptOlder bool
}

// Repair replaces missing or damaged segments of one partition by copies from replicas, or by other objects with their records. With
// consent, it gives up the rest together. It returns an outcome for each segment.
func (s *Scheduler) Repair(ctx context.Context, shard metashards.Shard, lost []remotestate.Entry, consent Consent) []Outcome {
	if len(lost) == 0 {
		return nil
	}
	j := Job{Partition: lost[0].Partition, Topic: lost[0].Topic, Shard: shard}
	// refusal is why nothing is given up. The replicas are asked first, so that one which returns meanwhile is not passed over.
	refusal := keeper.ErrNoReplica
	mayForget := consent != Consent{}
	if mayForget {
		refusal = s.NewPass(j, s.deps.View.Newest()).RequireAnswers(ctx, s.deps.Replicas.ReplicasOf(j.Partition))
	}
	outcomes, left := s.restore(ctx, j, lost, mayForget)
	if len(left) == 0 {
		return outcomes
	}
	err := s.InPlaceOfPass(ctx, j, func(p *keeper.Pass, lag *keeper.Lag) (err error) {
		if err := p.RequireOwnStore(ctx); err != nil {
			return err
		}
		p.AcceptsOlder = consent.AcceptOlder && refusal == nil
		left, err = p.AdoptSubstitutes(ctx, left)
		switch {
		case err != nil && (refusal == nil || !consent.AcceptOlder):
			return err
		case refusal != nil || len(left) == 0:
			return refusal
		case !consent.Forget:
			return keeper.ErrNoReplica
		}
		return p.Forget(ctx, left, lag)
	})
	stillLost := remotestate.SegmentsOf(left)
	for i, e := range lost {
		if errors.Is(outcomes[i].Err, keeper.ErrNoReplica) {
			outcomes[i] = outcomeOf(e, stillLost, err, consent)
		}
	}
	return outcomes
}

// restore copies segments from the replicas, and returns what none of them has. Passes may run between two segments.
func (s *Scheduler) restore(ctx context.Context, j Job, lost []remotestate.Entry, mayForget bool) (outcomes []Outcome, left []remotestate.Entry) {
	nodes := s.deps.Replicas.ReplicasOf(j.Partition)
	logs := s.deps.Replicas.LogsOf(ctx, j.Partition)
	var failure error
	for _, e := range lost {
		rest := []remotestate.Entry{e}
		err := keeper.ErrNoReplica
		// The log of a replica that has not answered is empty. Before anything is given up, that replica is asked again.
		mayHave := func(l remotestate.Log) bool { return l.LocalStart <= e.EndOffset && (l.End > 0 || mayForget) }
		switch {
		case !slices.ContainsFunc(logs, mayHave):
		case failure != nil: // This one would fail alike, and each attempt may leave an upload to delete.
			err = failure
		default:
			err = s.InPlaceOfPass(ctx, j, func(p *keeper.Pass, _ *keeper.Lag) (err error) {
				rest, err = p.Restore(ctx, e, nodes)
				return err
			})
		}
		switch {
		case errors.Is(err, keeper.ErrNoReplica):
			left = append(left, rest...)
		case errors.Is(err, keeper.ErrLeader) && !mayForget: // The leader may be waiting for an object that has been put back.
			left = append(left, e)
			failure = err
		default:
			failure = err
		}
		outcomes = append(outcomes, Outcome{Done: "restored from a replica", Err: err})
	}
	return outcomes, left
}

// outcomeOf returns the outcome for a segment that the replicas could not restore. err is why stillLost were not given up.
func outcomeOf(e remotestate.Entry, stillLost remotestate.Segments, err error, consent Consent) Outcome {
	var ranges []string
	unchanged := false
	for part := range stillLost.Within(e.StartOffset, e.EndOffset).All() {
		unchanged = unchanged || part.ID == e.ID
		if e.StartOffset <= part.StartOffset && part.EndOffset <= e.EndOffset {
			ranges = append(ranges, fmt.Sprintf("%d-%d", part.StartOffset, part.EndOffset))
		}
	}
	if len(ranges) == 0 && consent.AcceptOlder {
		return Outcome{Done: "adopted other objects; if those are older, deleted keys may be back, and later changes are lost"}
	}
	if len(ranges) == 0 {
		return Outcome{Done: "adopted other objects with its records"}
	}
	return Outcome{Done: "discarded offsets " + strings.Join(ranges, ", "), Err: err, Partly: !unchanged}
}

// RebuildIndex replaces a missing or damaged index object by the footers of its segments. It returns the placeholders for the ranges
// that the store lacks, which are missing segments from then on.
func (s *Scheduler) RebuildIndex(ctx context.Context, shard metashards.Shard, x *remotelog.Index) (missing []remotestate.Entry, err error) {
	j := Job{Partition: x.Object.Partition, Topic: x.Object.Topic, Shard: shard}
	err = s.InPlaceOfPass(ctx, j, func(p *keeper.Pass, _ *keeper.Lag) (err error) {
		missing, err = p.Rebuild(ctx, x)
		return err
	})
	return missing, err
}
