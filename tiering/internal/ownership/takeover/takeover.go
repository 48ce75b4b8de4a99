// Package takeover renews the claims to the store, and carries out the operator's take-over and unblock.
// It must never take a store over unless the operator has asked for that, or has confirmed a restore.
package takeover

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"chancery.example/chancery.git/services/base/lifecycle"
	"chancery.example/chancery.git/services/cluster/clustertime"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/recovery"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/internaltopic"
	"chancery.example/chancery.git/services/rpc/tieringclient"
	"chancery.example/chancery.git/tiering/internal/checks/continuous"
	"chancery.example/chancery.git/tiering/internal/clusterview"
	"chancery.example/chancery.git/tiering/internal/metashards"
	"chancery.example/chancery.git/tiering/internal/openstore"
	"chancery.example/chancery.git/tiering/internal/ownership"
	"chancery.example/chancery.git/tiering/internal/passes"
	"chancery.example/chancery.git/tiering/internal/points"
	"chancery.example/chancery.git/tiering/internal/settings"
	"chancery.example/chancery.git/tiering/internal/status"
)

// Each shard keeps renewing a claim in the store, by which a cluster notices that another one with the same id, such as its original,
// uses the same objects. A cluster that does not own the store neither copies nor deletes. A take-over makes it the owner, by writing
// much higher claims.

// Deps are what a Service uses.
type Deps struct {
	Settings  *settings.Settings
	View      *clusterview.View
	Store     *openstore.Holder
	Shards    *metashards.Set
	Ownership *ownership.Tracker
	Points    *points.Service
	Passes    *passes.Scheduler
	Checks    *continuous.Checker
	Status    *status.Reporter
	Clock     *clustertime.Clock
	Logger    *slog.Logger
}

// Service has no state of its own.
type Service struct {
	deps Deps
}

// New returns the service of an instance.
func New(deps Deps) *Service { return &Service{deps: deps} }

// lastRenewalTimeout bounds the renewal before a stop, when the storage nodes may be gone already.
const lastRenewalTimeout = 2 * time.Second

// TendClaims keeps the claims of all shards fresh, even of empty ones, which a copy of the cluster could otherwise take. It rests
// while the cluster does not use the store.
func (s *Service) TendClaims(ctx context.Context) {
	for failing := false; lifecycle.Tick(ctx, s.deps.Settings.Interval) == nil; {
		if !s.UsesStore() {
			continue
		}
		err := errors.Join(s.takeOverConfirmed(ctx), s.deps.Ownership.EachGuard(ctx, (*ownership.Guard).Tend))
		if err != nil && !failing && ctx.Err() == nil {
			s.deps.Logger.Warn("cannot renew the claim to the object store; a shard that is loaded meanwhile deletes nothing there", "error", err)
		}
		failing = err != nil
	}
}

// UsesStore reports whether the cluster has anything to keep in the store.
func (s *Service) UsesStore() bool {
	image := s.deps.View.Newest()
	tiered := func(name string) bool { return s.deps.View.TopicConfig(image, name).RemoteStorageEnable }
	if s.deps.Settings.KeepsPoints() || metadata.RestoreStage(image) != "" {
		return true
	}
	return slices.ContainsFunc(image.ConfigResources(metadata.ResourceTopic), tiered) || s.deps.Passes.Len() > 0
}

// takeOverConfirmed takes over the shards that have made no claim since a restore which the operator has confirmed.
func (s *Service) takeOverConfirmed(ctx context.Context) error {
	image := s.deps.View.Newest()
	if metadata.RestoreStage(image) != recovery.Confirmed {
		return nil
	}
	for _, o := range s.deps.Shards.Serving() {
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

// RenewBeforeStop lets the store show that this cluster has outlived its snapshots.
func (s *Service) RenewBeforeStop(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, lastRenewalTimeout)
	defer cancel()
	if err := s.deps.Ownership.EachGuard(ctx, (*ownership.Guard).Renew); err != nil {
		s.deps.Logger.Info("stopping without a last renewal of the claim to the object store", "error", err)
	}
}

// PreviewTakeOver says what a take-over would delete, and changes nothing.
func (s *Service) PreviewTakeOver(ctx context.Context) (*tieringclient.TakeOverReport, error) {
	if !s.deps.Store.IsOpen() {
		return nil, errors.New("this instance has no object store, or is starting or stopping")
	}
	if s.deps.View.Unconfirmed() {
		return nil, errors.New("this cluster was restored from a recovery point; run 'chancery recovery confirm'")
	}
	report := &tieringclient.TakeOverReport{ShardsInAll: metashards.Count(s.deps.View.Newest())}
	report.Expiring = slices.DeleteFunc(s.deps.Status.Partitions(), func(p tieringclient.PartitionStatus) bool { return p.ExpiredSegments == 0 })
	if first, here := s.deps.Shards.Serving()[0]; here {
		report.Points = s.warnOfPoints(ctx, first)
	}
	return report, nil
}

// warnOfPoints says what a take-over of the first shard does to the owner's recovery points; it is empty if there are none.
func (s *Service) warnOfPoints(ctx context.Context, first metashards.Shard) string {
	if claimState, err := s.deps.Ownership.GuardOf(first).ClaimState(ctx); err == nil && claimState.Owns() {
		return ""
	}
	cuts, err := s.deps.Points.Bucket().Cuts(ctx)
	if err != nil {
		return "the former owner may have recovery points, which a take-over puts at risk, but they cannot be listed: " + err.Error()
	}
	if len(cuts) == 0 {
		return ""
	}
	newest := cuts[len(cuts)-1].UTC()
	found := fmt.Sprintf("the store has the former owner's recovery points up to %s (%d in all)", newest.Format(time.RFC3339), len(cuts))
	if !s.deps.Settings.KeepsPoints() {
		return found + "; this cluster has recovery.points.enable=false, and deletes remote segments even if those points need them"
	}
	retention := configdef.RecoveryPointsRetentionMs.Duration(s.deps.View.Configs())
	expired, _ := slices.BinarySearchFunc(cuts, s.deps.Clock.Now().Add(-retention), time.Time.Compare)
	return fmt.Sprintf("%s; after a take-over they expire by this cluster's recovery.points.retention.ms, %d of them at once", found, expired)
}

// TakeOver makes this cluster the owner of the objects of this instance's shards.
func (s *Service) TakeOver(ctx context.Context) (*tieringclient.TakeOverReport, error) {
	report, err := s.PreviewTakeOver(ctx)
	if err != nil {
		return nil, err
	}
	if err := s.deps.Ownership.AdoptStore(ctx); err != nil {
		return nil, err
	}
	for number, o := range s.deps.Shards.Serving() {
		if err := s.takeOverShard(ctx, o); err != nil {
			return nil, fmt.Errorf("take over shard %d of %s: %w", number, internaltopic.RemoteLogMetadata, err)
		}
		report.Shards++
	}
	s.deps.Checks.CheckAllNow() // The store may be another one, and what was only reported can now be repaired.
	s.deps.Logger.Warn("took over the object store on request", "shards", report.Shards)
	return report, nil
}

func (s *Service) takeOverShard(ctx context.Context, o metashards.Shard) error {
	guard := s.deps.Ownership.GuardOf(o)
	claimState, err := guard.ClaimState(ctx)
	if err == nil && !claimState.Owns() {
		err = s.releaseUnwanted(ctx, o)
	}
	if err != nil {
		return err
	}
	return guard.TakeOver(ctx)
}

// releaseUnwanted turns the segments that passes would remove into orphans, which are kept. What a cluster has deleted while it did
// not own the store, as in a drill, the owner may have gone on using.
func (s *Service) releaseUnwanted(ctx context.Context, o metashards.Shard) error {
	views, err := o.List(ctx)
	if err != nil {
		return err
	}
	image := s.deps.View.Newest()
	for _, v := range views {
		p := s.deps.Passes.NewPass(passes.Job{Partition: v.Partition, Topic: v.Topic, Shard: o}, image)
		if v.Deleting || !passes.IsUnwanted(image, p) {
			continue
		}
		if err := p.Release(ctx, "the metadata had no such tiered partition when the store was taken over"); err != nil {
			return err
		}
	}
	return nil
}
