package checks

import (
	"cmp"
	"context"
	"errors"

	"chancery.example/chancery.git/tiering/internal/inspect"
	"chancery.example/chancery.git/tiering/internal/keeper"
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
	for _, f := range found {
		var err error
		if f.Index {
			err = s.Passes.RebuildIndex(ctx, j.Shard, f.OfIndex, false)
		} else {
			_, err = s.Passes.Repair(ctx, j.Shard, f.Entry, false)
		}
		switch {
		case err == nil:
			done = append(done, f)
			s.repaired.Add(1)
		case errors.Is(err, keeper.ErrNoReplica), errors.Is(err, keeper.ErrIncomplete):
			failure = cmp.Or(failure, err)
		default: // The others would fail alike, and each attempt may leave an upload to delete.
			return done, cmp.Or(failure, err)
		}
	}
	return done, failure
}

// mayRepair returns why a partition's faults are only reported, or nil.
func (s *Checker) mayRepair(ctx context.Context, j check) error {
	switch standing, err := s.Identity.GuardOf(j.Shard).Standing(ctx); {
	case err != nil:
		return err
	case !standing.MayCopy() || s.Unconfirmed():
		return errors.New("this cluster does not own the store, and repairs nothing")
	case !s.TopicConfig(s.Image(), j.Topic).RemoteStorageEnable:
		return errors.New("the topic is not tiered, so nothing is uploaded")
	}
	return nil
}
