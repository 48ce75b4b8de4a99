package tiering

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"chancery.example/chancery.git/services/kafka/internaltopic"
	"chancery.example/chancery.git/services/kafka/recovery"
	"chancery.example/chancery.git/services/lib/clients/tieringclient"
	"chancery.example/chancery.git/services/lib/lifecycle"
	"chancery.example/chancery.git/services/lib/metadata"
	"chancery.example/chancery.git/tiering/internal/owner"
)

const (
	// claimsAtOnce is how many shards' claims are read or written at a time.
	claimsAtOnce = 16
	// lastRenewalTimeout bounds the renewal before a stop, when the storage nodes may be gone already.
	lastRenewalTimeout = 2 * time.Second
)

// guardOf returns the guard of a loaded shard.
func (s *Server) guardOf(o ownedShard) *owner.Guard {
	s.guardsMu.Lock()
	defer s.guardsMu.Unlock()
	if s.guards[o] == nil {
		maps.DeleteFunc(s.guards, func(old ownedShard, _ *owner.Guard) bool { return old.Context().Err() != nil })
		s.guards[o] = owner.New(owner.Config{
			Claims: s.claims, Shard: o, Number: o.Number, Epoch: o.Epoch, Interval: s.settings.interval, Logger: s.deps.Logger,
			RestoreEpoch: metadata.RestoreEpoch(s.image.Load()),
			Moves:        s.moves(),
			Unconfirmed:  s.unconfirmed,
			UseStore:     s.useStore,
		})
	}
	return s.guards[o]
}

// notOwner returns, by shard, why this cluster does not own the store.
func (s *Server) notOwner() map[int32]string {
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

// whyNotOwner is one of those reasons; empty if there is none.
func (s *Server) whyNotOwner() string {
	if problems := s.notOwner(); len(problems) > 0 {
		return slices.Min(slices.Collect(maps.Values(problems)))
	}
	return ""
}

// eachGuard calls a method of the guards of all loaded shards, and returns the first error.
func (s *Server) eachGuard(ctx context.Context, call func(*owner.Guard, context.Context) error) error {
	var calls errgroup.Group
	calls.SetLimit(claimsAtOnce)
	for _, o := range s.serving() {
		calls.Go(func() error { return call(s.guardOf(o), ctx) })
	}
	return calls.Wait()
}

// tendClaims keeps the claims of all shards fresh, even of empty ones, which a copy of the cluster could otherwise take. It rests
// while the cluster does not use the store.
func (s *Server) tendClaims(ctx context.Context) {
	for failing := false; lifecycle.Tick(ctx, s.settings.interval) == nil; {
		if !s.usesStore() {
			continue
		}
		err := errors.Join(s.takeOverConfirmed(ctx), s.eachGuard(ctx, (*owner.Guard).Tend))
		if err != nil && !failing && ctx.Err() == nil {
			s.deps.Logger.Warn("cannot renew the claim to the object store; a shard that is loaded meanwhile deletes nothing there", "error", err)
		}
		failing = err != nil
	}
}

func (s *Server) usesStore() bool {
	image := s.image.Load()
	tiered := func(name string) bool { return s.topicConfig(image, name).RemoteStorageEnable }
	if s.keepsPoints() || metadata.RestoreStage(image) != "" || slices.ContainsFunc(image.ConfigResources(metadata.ResourceTopic), tiered) {
		return true
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.tasks) > 0
}

// takeOverConfirmed takes over the shards that have made no claim since a restore which the operator has confirmed.
func (s *Server) takeOverConfirmed(ctx context.Context) error {
	image := s.image.Load()
	if metadata.RestoreStage(image) != recovery.Confirmed {
		return nil
	}
	for _, o := range s.serving() {
		claim, err := o.Claim(ctx)
		if err == nil && claim.ShardEpoch < metadata.RestoreEpoch(image) {
			err = s.takeOverShard(ctx, o)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// renewBeforeStop lets the store show that this cluster has outlived its snapshots.
func (s *Server) renewBeforeStop(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, lastRenewalTimeout)
	defer cancel()
	if err := s.eachGuard(ctx, (*owner.Guard).Renew); err != nil {
		s.deps.Logger.Info("stopping without a last renewal of the claim to the object store", "error", err)
	}
}

// previewTakeOver says what a take-over would delete, and changes nothing.
func (s *Server) previewTakeOver(ctx context.Context) (*tieringclient.TakeOverReport, error) {
	if !s.opened.Load() {
		return nil, errors.New("this instance has no object store, or is starting or stopping")
	}
	if s.unconfirmed() {
		return nil, errors.New("this cluster was restored from a recovery point; run 'chancery recovery confirm'")
	}
	report := &tieringclient.TakeOverReport{ShardsInAll: shardCount(s.image.Load())}
	report.Expiring = slices.DeleteFunc(s.Status(), func(p tieringclient.PartitionStatus) bool { return p.ExpiredSegments == 0 })
	if first, here := s.serving()[0]; here {
		report.Points = s.warnOfPoints(ctx, first)
	}
	return report, nil
}

// warnOfPoints says what a take-over of the first shard does to the owner's recovery points; it is empty if there are none.
func (s *Server) warnOfPoints(ctx context.Context, first ownedShard) string {
	if standing, err := s.guardOf(first).Standing(ctx); err == nil && standing.Owns() {
		return ""
	}
	cuts, err := s.pointsBucket().Cuts(ctx)
	if err != nil {
		return "the former owner may have recovery points, which a take-over puts at risk, but they cannot be listed: " + err.Error()
	}
	if len(cuts) == 0 {
		return ""
	}
	newest := cuts[len(cuts)-1].UTC()
	found := fmt.Sprintf("the store has the former owner's recovery points up to %s (%d in all)", newest.Format(time.RFC3339), len(cuts))
	if !s.keepsPoints() {
		return found + "; this cluster has recovery.points.enable=false, and deletes remote segments even if those points need them"
	}
	retention := s.configs().Duration("recovery.points.retention.ms")
	expired, _ := slices.BinarySearchFunc(cuts, s.deps.Clock.Now().Add(-retention), time.Time.Compare)
	return fmt.Sprintf("%s; after a take-over they expire by this cluster's recovery.points.retention.ms, %d of them at once", found, expired)
}

// TakeOver makes this cluster the owner of the objects of this instance's shards.
func (s *Server) TakeOver(ctx context.Context) (*tieringclient.TakeOverReport, error) {
	report, err := s.previewTakeOver(ctx)
	if err != nil {
		return nil, err
	}
	if err := s.adoptStore(ctx); err != nil {
		return nil, err
	}
	for number, o := range s.serving() {
		if err := s.takeOverShard(ctx, o); err != nil {
			return nil, fmt.Errorf("take over shard %d of %s: %w", number, internaltopic.RemoteLogMetadata, err)
		}
		report.Shards++
	}
	s.checkAllNow() // The store may be another one, and what was only reported can now be repaired.
	s.deps.Logger.Warn("took over the object store on request", "shards", report.Shards)
	return report, nil
}

func (s *Server) takeOverShard(ctx context.Context, o ownedShard) error {
	guard := s.guardOf(o)
	standing, err := guard.Standing(ctx)
	if err == nil && !standing.Owns() {
		err = s.releaseUnwanted(ctx, o)
	}
	if err != nil {
		return err
	}
	return guard.TakeOver(ctx)
}

// releaseUnwanted turns the segments that passes would remove into orphans, which are kept. What a cluster has deleted while it did
// not own the store, as in a drill, the owner may have gone on using.
func (s *Server) releaseUnwanted(ctx context.Context, o ownedShard) error {
	views, err := o.list(ctx)
	if err != nil {
		return err
	}
	image := s.image.Load()
	for _, v := range views {
		p := s.newPass(job{partition: v.Partition, topic: v.Topic, shard: o}, image)
		if v.Deleting || !unwanted(image, p) {
			continue
		}
		if err := p.Release(ctx, "the metadata had no such tiered partition when the store was taken over"); err != nil {
			return err
		}
	}
	return nil
}
