package identity

import (
	"context"
	"maps"
	"slices"

	"golang.org/x/sync/errgroup"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/tiering/internal/metashards"
	"chancery.example/chancery.git/tiering/internal/ownership"
)

// claimsAtOnce is how many shards' claims are read or written at a time.
const claimsAtOnce = 16

// GuardOf returns the guard of a loaded shard.
func (s *Identity) GuardOf(o metashards.Shard) *ownership.Guard {
	s.guardsMu.Lock()
	defer s.guardsMu.Unlock()
	if s.guards[o] == nil {
		maps.DeleteFunc(s.guards, func(old metashards.Shard, _ *ownership.Guard) bool { return old.Context().Err() != nil })
		s.guards[o] = ownership.NewGuard(ownership.GuardConfig{
			Claims: s.Claims, Shard: o, Number: o.Number, Epoch: o.Epoch, Interval: s.Settings.Interval, Logger: s.Deps.Logger,
			RestoreEpoch: metadata.RestoreEpoch(s.Image()),
			Moves:        s.Moves(),
			Unconfirmed:  s.Unconfirmed,
			UseStore:     s.UseStore,
		})
	}
	return s.guards[o]
}

// NotOwner returns, by shard, why this cluster does not own the store.
func (s *Identity) NotOwner() map[int32]string {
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
func (s *Identity) WhyNotOwner() string {
	if problems := s.NotOwner(); len(problems) > 0 {
		return slices.Min(slices.Collect(maps.Values(problems)))
	}
	return ""
}

// EachGuard calls a method of the guards of all loaded shards, and returns the first error.
func (s *Identity) EachGuard(ctx context.Context, call func(*ownership.Guard, context.Context) error) error {
	var calls errgroup.Group
	calls.SetLimit(claimsAtOnce)
	for _, o := range s.Shards.Serving() {
		calls.Go(func() error { return call(s.GuardOf(o), ctx) })
	}
	return calls.Wait()
}

// BlockedShards counts the shards that delete nothing because the store takes no claim.
func (s *Identity) BlockedShards() (n int) {
	s.guardsMu.Lock()
	defer s.guardsMu.Unlock()
	for o, guard := range s.guards {
		if guard.IsBlocked() && o.Context().Err() == nil {
			n++
		}
	}
	return n
}
