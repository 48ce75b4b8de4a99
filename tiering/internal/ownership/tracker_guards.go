package ownership

import (
	"context"
	"maps"
	"slices"

	"golang.org/x/sync/errgroup"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/tiering/internal/metashards"
)

// claimsAtOnce is how many shards' claims are read or written at a time.
const claimsAtOnce = 16

// GuardOf returns the guard of a loaded shard.
func (s *Tracker) GuardOf(o metashards.Shard) *Guard {
	s.guardsMu.Lock()
	defer s.guardsMu.Unlock()
	if s.guards[o] == nil {
		maps.DeleteFunc(s.guards, func(old metashards.Shard, _ *Guard) bool { return old.Context().Err() != nil })
		s.guards[o] = NewGuard(GuardConfig{
			Claims: s.Claims(), Shard: o, Number: o.Number, Epoch: o.Epoch, Interval: s.deps.Settings.Interval, Logger: s.deps.Logger,
			RestoreEpoch: metadata.RestoreEpoch(s.deps.View.Newest()),
			Moves:        s.deps.View.Moves(),
			Unconfirmed:  s.deps.View.Unconfirmed,
			UseStore:     s.UseStore,
		})
	}
	return s.guards[o]
}

// NotOwner returns, by shard, why this cluster does not own the store.
func (s *Tracker) NotOwner() map[int32]string {
	s.guardsMu.Lock()
	defer s.guardsMu.Unlock()
	problems := map[int32]string{}
	for o, guard := range s.guards {
		if problem := guard.Problem(); problem != "" && o.Context().Err() == nil {
			problems[o.Number] = problem
		}
	}
	return problems
}

// WhyNotOwner is one of those reasons; empty if there is none.
func (s *Tracker) WhyNotOwner() string {
	if problems := s.NotOwner(); len(problems) > 0 {
		return slices.Min(slices.Collect(maps.Values(problems)))
	}
	return ""
}

// EachGuard calls a method of the guards of all loaded shards, and returns the first error.
func (s *Tracker) EachGuard(ctx context.Context, call func(*Guard, context.Context) error) error {
	var calls errgroup.Group
	calls.SetLimit(claimsAtOnce)
	for _, o := range s.deps.Shards.Serving() {
		calls.Go(func() error { return call(s.GuardOf(o), ctx) })
	}
	return calls.Wait()
}

// BlockedShards counts the shards that delete nothing because the store takes no claim.
func (s *Tracker) BlockedShards() (n int) {
	s.guardsMu.Lock()
	defer s.guardsMu.Unlock()
	for o, guard := range s.guards {
		if guard.IsBlocked() && o.Context().Err() == nil {
			n++
		}
	}
	return n
}
