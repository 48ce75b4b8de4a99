package continuous

import (
	"context"
	"errors"

	"chancery.example/chancery.git/tiering/internal/checks/inspect"
	"chancery.example/chancery.git/tiering/internal/keeper"
	"chancery.example/chancery.git/tiering/internal/passes"
	"chancery.example/chancery.git/tiering/internal/remotestate"
)

// repairFindings repairs what the continuous check has found, and gives nothing up. It returns what it has repaired, and its first error.
func (s *Checker) repairFindings(ctx context.Context, j check, found []inspect.Finding) (done []inspect.Finding, failure error) {
	if err := s.repairs.Acquire(ctx, 1); err != nil {
		return nil, err
	}
	defer s.repairs.Release(1)
	if err := s.mayRepair(ctx, j); err != nil {
		return nil, err
	}
	defer func() { s.repaired.Add(int64(len(done))) }()
	var ofSegments []inspect.Finding
	var lost []remotestate.Entry
	for _, f := range found {
		if !f.Index {
			ofSegments = append(ofSegments, f)
			lost = append(lost, f.Entry)
			continue
		}
		// The next check follows at once, and finds the ranges that are missing.
		if _, err := s.deps.Passes.RebuildIndex(ctx, j.Shard, f.OfIndex); err != nil {
			if failure == nil {
				failure = err
			}
			continue
		}
		done = append(done, f)
	}
	for i, outcome := range s.deps.Passes.Repair(ctx, j.Shard, lost, passes.Consent{}) {
		switch f := ofSegments[i]; {
		case outcome.Err == nil, outcome.Partly:
			done = append(done, f)
		case f.Local || !errors.Is(outcome.Err, keeper.ErrNoReplica):
			if failure == nil {
				failure = outcome.Err
			}
		}
	}
	return done, failure
}

// mayRepair returns why a partition's faults are only reported, or nil.
func (s *Checker) mayRepair(ctx context.Context, j check) error {
	switch claimState, err := s.deps.Ownership.GuardOf(j.Shard).ClaimState(ctx); {
	case err != nil:
		return err
	case !claimState.MayCopy() || s.deps.View.Unconfirmed():
		return errors.New("this cluster does not own the store, and repairs nothing")
	case !s.deps.View.TopicConfig(s.deps.View.Newest(), j.Topic).RemoteStorageEnable:
		return errors.New("the topic is not tiered, so nothing is uploaded")
	}
	return nil
}
