package points

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	tieringv1 "chancery.example/chancery.git/proto/tiering/v1"
	"chancery.example/chancery.git/services/base/lifecycle"
	"chancery.example/chancery.git/services/base/saturate"
	"chancery.example/chancery.git/services/cluster/clustertime"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/recovery"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/services/rpc/controllerclient"
	"chancery.example/chancery.git/services/rpc/coordinatorclient"
	"chancery.example/chancery.git/services/rpc/tieringclient"
	"chancery.example/chancery.git/tiering/internal/clusterview"
	"chancery.example/chancery.git/tiering/internal/metashards"
	"chancery.example/chancery.git/tiering/internal/objectstore"
	"chancery.example/chancery.git/tiering/internal/openstore"
	"chancery.example/chancery.git/tiering/internal/ownership"
	"chancery.example/chancery.git/tiering/internal/replicas"
	"chancery.example/chancery.git/tiering/internal/settings"
)

// ServiceDeps are what a Service uses.
type ServiceDeps struct {
	Settings     *settings.Settings
	View         *clusterview.View
	Replicas     *replicas.Finder
	Store        *openstore.Holder
	Shards       *metashards.Set
	Ownership    *ownership.Tracker
	Controller   *controllerclient.Client
	Coordinators *coordinatorclient.Client
	Peers        *tieringclient.Client
	Clock        *clustertime.Clock
	Logger       *slog.Logger
}

// Service runs an instance's part in recovery points. It must never run a writer without the first shard. It is safe for concurrent use.
type Service struct {
	deps ServiceDeps

	// points is set by Start if recovery points are on.
	points atomic.Pointer[recoveryPoints]
	packs  packsView
}

// NewService returns a service that does nothing until Start.
func NewService(deps ServiceDeps) *Service { return &Service{deps: deps} }

// recoveryPoints is this instance's part in recovery points. It exists only while they are on, or the cluster is being restored.
type recoveryPoints struct {
	env      *Env
	horizon  Horizon
	previews Previews
	watch    Watch
	restorer *Restorer
	// life ends when the instance stops.
	life context.Context
	// writer is set while this instance has the first shard.
	writer atomic.Pointer[Writer]
}

// Bucket returns where the recovery points are.
func (s *Service) Bucket() Bucket {
	store := s.deps.Store.Current()
	return Bucket{Store: store.Manager.Objects(objectstore.ForPoints), Prefix: store.Prefix, ClusterID: store.ClusterID}
}

// Start begins the loops, if points are on or the cluster is being restored.
func (s *Service) Start(ctx context.Context, loops *sync.WaitGroup) {
	if !s.deps.Settings.KeepsPoints() && metadata.RestoreStage(s.deps.View.Applied()) != recovery.Filling {
		return
	}
	env := &Env{
		ID: s.deps.Settings.NodeID, Node: s.deps.Settings.Node, Segments: s.deps.Store.Manager(), Bucket: s.Bucket(),
		Metadata: s.deps.View.Follower(), Controller: s.deps.Controller, Coordinators: s.deps.Coordinators, Peers: s.deps.Peers,
		Nodes: s.deps.Replicas.Node, Clock: s.deps.Clock, Logger: s.deps.Logger,
	}
	p := &recoveryPoints{
		env: env, horizon: Horizon{Env: env}, previews: Previews{Env: env}, watch: Watch{Env: env}, restorer: NewRestorer(env), life: ctx,
	}
	loops.Go(func() {
		p.restorer.Run(ctx)
		p.previews.Wait()
	})
	if s.deps.Settings.KeepsPoints() {
		s.points.Store(p)
		loops.Go(func() { s.writePoints(ctx, p, loops) })
	}
}

// writePoints runs a writer whenever this instance has the first shard.
func (s *Service) writePoints(ctx context.Context, p *recoveryPoints, loops *sync.WaitGroup) {
	for lifecycle.Sleep(ctx, min(configdef.RecoveryPointsIntervalMs.Duration(s.deps.View.Configs())/10, time.Second)) == nil {
		if o := s.deps.Shards.Find(0); o != nil && o.Shard.Serving() {
			guard := s.deps.Ownership.GuardOf(metashards.Shard{Owned: o})
			w := NewWriter(p.env, guard, guard)
			loops.Go(func() { p.watch.Run(o.Context()) })
			p.writer.Store(w)
			w.Run(o.Context())
			p.writer.Store(nil)
		}
	}
}

// Need reports whether a recovery point may need a remote segment that was given up at a time.
func (s *Service) Need(ctx context.Context, topic string, id uuid.UUID, givenUp time.Time) bool {
	p := s.points.Load()
	return p != nil && !metadata.IsPurged(s.deps.View.Newest(), topic, id) && p.horizon.Needs(ctx, givenUp)
}

// Keeps returns for how long Need holds, unless a point is kept beyond the retention.
func (s *Service) Keeps() time.Duration {
	p := s.points.Load()
	if p == nil {
		return 0
	}
	return saturate.Add(p.env.retention(), p.env.interval()+2*p.env.sweepInterval())
}

// Pack is part of the Peers service.
func (s *Service) Pack(ctx context.Context, req *tieringv1.PackRequest) (*tieringv1.PackResponse, error) {
	p := s.points.Load()
	if p == nil {
		return nil, errcode.UnsupportedVersion.Errorf("this instance has recovery.points.enable=false, or is starting")
	}
	if err := s.deps.View.Await(ctx, req.GetMetadataOffset()); err != nil {
		return nil, err
	}
	if err := s.deps.Ownership.RecognizeStore(ctx); err != nil {
		return nil, err
	}
	return p.env.PackForWriter(ctx, req)
}

// Writer returns the writer of points, or nil unless this instance runs it.
func (s *Service) Writer() *Writer {
	if p := s.points.Load(); p != nil {
		return p.writer.Load()
	}
	return nil
}

// Suspect has the newest point checked early.
func (s *Service) Suspect() {
	if p := s.points.Load(); p != nil {
		p.watch.Suspect()
	}
}

// Discard deletes all recovery points, and returns when that was.
func (s *Service) Discard(ctx context.Context) (time.Time, error) {
	first, here := s.deps.Shards.Serving()[0]
	writer := s.Writer()
	if !here || writer == nil {
		return time.Time{}, errors.New("another instance has begun to write the recovery points; try again")
	}
	// The next owner of the shard would go on from the points that are being deleted.
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stop := context.AfterFunc(first.Context(), cancel)
	defer stop()
	return writer.Discard(ctx)
}

// NoteDiscard takes the time at which another instance has done so, if there is one.
func (s *Service) NoteDiscard(ctx context.Context, text string) error {
	p := s.points.Load()
	if p == nil || text == "" {
		return nil
	}
	at, err := time.Parse(time.RFC3339Nano, text)
	if err != nil {
		return fmt.Errorf("%s is not a time in the format of RFC 3339", tieringclient.DiscardedAtParameter)
	}
	return p.horizon.NoteDiscard(ctx, at)
}
