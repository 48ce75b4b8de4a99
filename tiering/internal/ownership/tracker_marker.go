package ownership

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"chancery.example/chancery.git/services/base/lifecycle"
	"chancery.example/chancery.git/services/base/saturate"
	"chancery.example/chancery.git/services/cluster/clustersettings"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/tiering/internal/objectstore"
	"chancery.example/chancery.git/tiering/internal/ownership/marker"
	"chancery.example/chancery.git/tiering/internal/remotestate"
)

// Settings cannot tell whether two instances use the same store: one directory name, for example, may be a different disk on each host. So the
// first instance that writes leaves a marker object in its store, and the controller records the marker's id. An instance whose store lacks
// that marker writes nothing and reports the store as unavailable, and the controller moves its work.

const (
	// markerTick is how often the metadata is checked for a new marker.
	markerTick = time.Second
	// headStart is how long the other instances leave the first marker to the oldest one, whose file is the likeliest to be right.
	headStart = 3 * markerTick
	// recheckIntervals is how often the marker is looked for again, in remote.log.manager.task.interval.ms.
	recheckIntervals = 10
)

func (s *Tracker) recorded() clustersettings.StoreMarker {
	return clustersettings.StoreMarkerOf(s.deps.View.Applied())
}

// RecognizeStore returns nil unless the store is the wrong one, or does not answer. It writes nothing.
func (s *Tracker) RecognizeStore(ctx context.Context) error {
	if known := s.known(); !known.MustSearch(s.recorded().ID, time.Now()) {
		return known.Problem
	}
	return s.inTurn(ctx, func() error { return s.searchStore(ctx) })
}

// searchStore finds out whether this instance's store is the cluster's, unless the last result is still valid. It looks for the recorded
// marker, or for the cluster's objects if no marker is recorded. The caller holds the turn.
func (s *Tracker) searchStore(ctx context.Context) error {
	m := s.recorded()
	if known := s.known(); !known.MustSearch(m.ID, time.Now()) {
		return known.Problem
	}
	find := s.findMarker
	if m.ID == "" {
		find = s.findObjects
	}
	result, err := find(ctx, m)
	if objectstore.IsRefusal(err) {
		result = marker.Search{State: marker.Untold}
	} else if err != nil {
		return err
	}
	if result.State == marker.Wrong && s.WrongStore() == nil {
		s.deps.Logger.Error("this instance writes nothing into its object store, and leaves its work to the others",
			"reason", result.Problem, "runbook", "store-away")
	}
	s.note(m.ID, result)
	return s.WrongStore()
}

func (s *Tracker) findMarker(ctx context.Context, m clustersettings.StoreMarker) (marker.Search, error) {
	for _, prefix := range slices.Compact([]string{s.deps.Store.Prefix(), m.Prefix}) {
		switch found, err := s.Claims().HasMarker(ctx, prefix, m.ID); {
		case err != nil:
			return marker.Search{}, err
		case found && prefix == s.deps.Store.Prefix():
			return marker.Search{State: marker.Found}, nil
		case found:
			return marker.Search{State: marker.FoundElsewhere}, nil
		}
	}
	switch own, err := s.hasOwnClaims(ctx, m); {
	case own:
		return marker.Search{State: marker.Unmarked}, nil
	case err != nil: // The store has said that it lacks the marker, and only evidence outweighs that.
		s.deps.Logger.Debug("the claims in the object store do not stand in for its marker", "error", err)
	}
	return marker.Search{State: marker.Wrong, Problem: fmt.Errorf("%w: it lacks the object %s", ErrWrongStore, s.Claims().MarkerKey(m.Prefix, m.ID))}, nil
}

// hasOwnClaims reports whether a store without the marker has recent claims of this cluster, from since the last take-over. The store is then
// the right one, and has only lost its marker, as to a lifecycle rule, which takes the oldest object first. A store that the cluster has left
// has only older claims, and a drill finds newer ones than it knows.
func (s *Tracker) hasOwnClaims(ctx context.Context, m clustersettings.StoreMarker) (bool, error) {
	if s.deps.View.Unconfirmed() {
		return false, nil
	}
	if used, err := s.Claims().HasObjects(ctx, nil); err == nil && !used { // This spares the requests for each shard.
		return false, nil
	}
	// A take-over goes shard by shard, so the store that it has left may still have the last claims of some.
	if m.Replaces != "" && m.Replaces != m.ID {
		if former, err := s.Claims().HasMarker(ctx, s.deps.Store.Prefix(), m.Replaces); err != nil || former {
			return false, err
		}
	}
	var vouched atomic.Bool
	err := s.EachGuard(ctx, func(g *Guard, ctx context.Context) error {
		vouches, err := g.Vouches(ctx)
		vouched.CompareAndSwap(false, vouches)
		return err
	})
	return err == nil && vouched.Load(), err
}

// findObjects judges the store of a cluster that has no marker since an upgrade or a restore. The state is Unknown if this instance's shards
// know of no object.
func (s *Tracker) findObjects(ctx context.Context, _ clustersettings.StoreMarker) (marker.Search, error) {
	used, _ := s.deps.Shards.HasSegments(ctx) // A shard that is loading asks again before it writes, and markFirst waits for it.
	var prefixes []string
	for _, o := range s.deps.Shards.Serving() {
		claim, claimErr := o.Claim(ctx)
		former, prefixErr := s.GuardOf(o).FormerPrefixes(ctx)
		if err := errors.Join(claimErr, prefixErr); err != nil {
			return marker.Search{}, err
		}
		used = used || remotestate.IsRenewed(claim)
		prefixes = append(prefixes, former...)
	}
	if !used {
		return marker.Search{State: marker.Unknown}, nil
	}
	found, err := s.Claims().HasObjects(ctx, prefixes)
	if err != nil {
		return marker.Search{}, err
	}
	if found {
		return marker.Search{State: marker.Found}, nil
	}
	return marker.Search{State: marker.Wrong, Problem: fmt.Errorf("%w: it has none of the objects that the cluster has written", ErrWrongStore)}, nil
}

// UseStore is RecognizeStore for an instance that is about to write. It marks the store if the cluster has no marker.
func (s *Tracker) UseStore(ctx context.Context) error {
	return s.inTurn(ctx, func() error {
		if err := s.markFirst(ctx); err != nil {
			return err
		}
		if err := s.searchStore(ctx); err != nil {
			return err
		}
		return s.rewriteMarker(ctx)
	})
}

// markFirst writes the cluster's first marker, if none is recorded and nothing speaks against this store. That happens only at the first
// write, so the operator can change an unused store freely.
func (s *Tracker) markFirst(ctx context.Context) error {
	if s.recorded().ID != "" || !s.known().IsMarkDue(time.Now()) {
		return nil
	}
	s.awaitFirstMarker(ctx)
	if err := s.searchStore(ctx); err != nil || s.recorded().ID != "" {
		return err
	}
	if !s.known().MayMarkFirst() {
		return nil
	}
	err := s.mark(ctx, "")
	if err != nil && !objectstore.IsRefusal(err) {
		return err
	}
	s.become(s.known().TriedToMark(time.Now(), s.deps.Settings.Interval))
	return nil
}

// awaitFirstMarker gives the oldest instance its head start, and this one's shards the time to load.
func (s *Tracker) awaitFirstMarker(ctx context.Context) {
	const poll = 20 * time.Millisecond
	ctx, cancel := context.WithTimeout(ctx, headStart)
	defer cancel()
	for !s.waited && s.recorded().ID == "" && (!s.isOldest() || s.deps.Shards.IsLoading()) {
		s.waited = lifecycle.Sleep(ctx, poll) != nil
	}
}

func (s *Tracker) isOldest() bool {
	image := s.deps.View.Applied()
	self := image.Service(metadata.Tiering, s.deps.Settings.NodeID)
	isOlder := func(other *metadata.Service) bool { return !other.Fenced && other.Epoch < self.Epoch }
	return self != nil && !slices.ContainsFunc(image.Services(metadata.Tiering), isOlder)
}

// mark writes a marker before it is recorded, so that the cluster's store always has the recorded one.
func (s *Tracker) mark(ctx context.Context, replaces string) error {
	image := s.deps.View.Applied()
	self := image.Service(metadata.Tiering, s.deps.Settings.NodeID)
	if self == nil {
		return errors.New("this instance cannot mark the object store before it is registered")
	}
	m := clustersettings.StoreMarker{
		ID: self.IncarnationID.String(), Prefix: s.deps.Store.Prefix(), Replaces: replaces, RestoreEpoch: metadata.RestoreEpoch(image),
	}
	if err := s.Claims().PutMarker(ctx, m.ID); err != nil {
		return err
	}
	if err := s.deps.RecordMarker(ctx, m); err != nil {
		return fmt.Errorf("record the object store's marker: %w", err)
	}
	if s.recorded().ID == m.ID {
		s.note(m.ID, marker.Search{State: marker.Found})
	} else if err := s.Claims().DeleteMarker(ctx, m.ID); err != nil {
		s.deps.Logger.Debug("an unused marker stays in the object store", "error", err)
	}
	return nil
}

// rewriteMarker writes the recorded marker under the current prefix, if the store is the right one but lacks it there. Either the marker has
// been deleted, or it is only under a former prefix, which the operator may then empty.
func (s *Tracker) rewriteMarker(ctx context.Context) error {
	known := s.known()
	if !known.LacksMarker() {
		return nil
	}
	err := s.Claims().PutMarker(ctx, known.ID)
	if err != nil && !objectstore.IsRefusal(err) {
		return err
	}
	if err == nil && known.State == marker.Unmarked {
		s.deps.Logger.Warn("wrote the object store's marker again; check that no lifecycle rule expires the cluster's objects",
			"key", s.Claims().MarkerKey(s.deps.Store.Prefix(), known.ID), "runbook", "remote-lost")
	}
	s.note(known.ID, marker.Search{State: marker.Found})
	return nil
}

// AdoptStore makes this instance's store the cluster's, by replacing the marker. It refuses while another instance can still use the store
// that has the recorded marker.
func (s *Tracker) AdoptStore(ctx context.Context) error {
	return s.inTurn(ctx, func() error {
		s.become(s.known().Doubted())
		err := s.searchStore(ctx)
		if !errors.Is(err, ErrWrongStore) {
			return err
		}
		lacking := s.known().ID
		if id, found := s.otherWithStore(lacking); found {
			return fmt.Errorf("%w, and tiering instance %d has not reported the same; give all instances one store, restart them, and try again", err, id)
		}
		if err := s.mark(ctx, lacking); err != nil {
			return err
		}
		return s.searchStore(ctx)
	})
}

// otherWithStore finds a running instance that can use the cluster's store. One that has just marked it may not have reported that yet.
func (s *Tracker) otherWithStore(markerID string) (int32, bool) {
	image := s.deps.View.Applied()
	for _, other := range image.Services(metadata.Tiering) {
		hasStore := !lacksStore(image, other) || other.IncarnationID.String() == markerID
		if hasStore && !other.Fenced && other.ID != s.deps.Settings.NodeID {
			return other.ID, true
		}
	}
	return 0, false
}

// lacksStore reports whether an instance has said that it cannot use the store.
func lacksStore(image *metadata.Image, instance *metadata.Service) bool {
	path := metadata.Path{Caller: metadata.Member{Kind: metadata.Tiering, ID: instance.ID}, Callee: metadata.Member{Kind: metadata.ObjectStore}}
	return image.Reachability().States[path] == metadata.PathDown
}

// WatchMarker finds a wrong store before any work does, keeps the marker in the right one, and lets the oldest instance use its head start.
func (s *Tracker) WatchMarker(ctx context.Context, usesStore func() bool) {
	for {
		pause := markerTick
		if err := s.tendMarker(ctx, usesStore); err != nil && !errors.Is(err, ErrWrongStore) {
			s.deps.Logger.Debug("cannot tell yet whether the object store is the cluster's", "error", err)
			pause = marker.Retry
		}
		if lifecycle.Tick(ctx, pause) != nil {
			return
		}
	}
}

func (s *Tracker) tendMarker(ctx context.Context, usesStore func() bool) error {
	if s.recorded().ID != "" {
		return s.inTurn(ctx, func() error { return s.keepMarker(ctx, usesStore) })
	}
	if s.WrongStore() != nil {
		return s.RecognizeStore(ctx)
	}
	if s.relayed.Load() {
		return s.UseStore(ctx)
	}
	if !s.isOldest() || !usesStore() {
		return nil
	}
	return s.EachGuard(ctx, func(g *Guard, ctx context.Context) error {
		_, err := g.ClaimState(ctx) // The first claim marks the store. A copy of a cluster makes none.
		return err
	})
}

// keepMarker looks for the marker again from time to time, and writes it again if it has gone. A recheck never turns a known store into a
// wrong one: replicas must be able to refill an emptied store while they still have the records.
func (s *Tracker) keepMarker(ctx context.Context, usesStore func() bool) error {
	if err := s.searchStore(ctx); err != nil {
		return err
	}
	if known, m := s.known(), s.recorded(); known.ID == m.ID && known.IsRecheckDue(time.Now(), s.recheckPause()) {
		result, err := s.findMarker(ctx, m)
		// A cluster that only relays has no claims to go by, and nothing lasting to lose. This instance has seen the marker here.
		if result.State == marker.Wrong && s.relayed.Load() && !usesStore() {
			result = marker.Search{State: marker.Unmarked}
		}
		s.become(known.Rechecked(result, time.Now()))
		if err != nil {
			return err
		}
	}
	if s.known().State != marker.Unmarked { // A drill with a prefix of its own is FoundElsewhere, and writes nothing.
		return nil
	}
	return s.rewriteMarker(ctx)
}

// recheckPause returns the time between two looks for the marker. It is short while some instance reports that it lacks the store, because the
// cause may be a deleted marker. That instance gets no shards, so it has no claims by which to recognize the store, and depends on another
// instance to write the marker again.
func (s *Tracker) recheckPause() time.Duration {
	image := s.deps.View.Newest()
	for _, other := range image.Services(metadata.Tiering) {
		if !other.Fenced && lacksStore(image, other) {
			return marker.Retry
		}
	}
	return saturate.Mul(s.deps.Settings.Interval, recheckIntervals)
}
