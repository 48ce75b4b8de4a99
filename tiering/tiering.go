// Package tiering is the service that manages closed segments in the object store.
//
// It owns the shards of __remote_log_metadata that the controller assigns to this instance, and copies, expires, deletes and reads
// the remote segments of the partitions that hash to them. It also runs the relay. It must never be needed for a write, nor act on
// a partition of another instance's shard, except to move bytes that the owner has named.
//
// Each step is first written to the shard's log, where storage nodes fence a former owner. Whatever a former owner still does in
// the store is found by its successor as an unfinished copy, or by fsck.
package tiering

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"

	reportv1 "chancery.example/chancery.git/proto/report/v1"
	tieringv1 "chancery.example/chancery.git/proto/tiering/v1"
	"chancery.example/chancery.git/services/base/lifecycle"
	"chancery.example/chancery.git/services/base/telemetry"
	"chancery.example/chancery.git/services/cluster/clustertime"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/cluster/processload"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/quota/tenantusage"
	"chancery.example/chancery.git/services/rpc/controllerclient"
	"chancery.example/chancery.git/services/rpc/coordinatorclient"
	"chancery.example/chancery.git/services/rpc/crosszone"
	"chancery.example/chancery.git/services/rpc/storagerpc"
	"chancery.example/chancery.git/services/rpc/tieringclient"
	"chancery.example/chancery.git/tiering/internal/checks/continuous"
	"chancery.example/chancery.git/tiering/internal/checks/fsck"
	"chancery.example/chancery.git/tiering/internal/clusterview"
	"chancery.example/chancery.git/tiering/internal/compactor"
	"chancery.example/chancery.git/tiering/internal/metashards"
	"chancery.example/chancery.git/tiering/internal/openstore"
	"chancery.example/chancery.git/tiering/internal/ownership"
	"chancery.example/chancery.git/tiering/internal/ownership/takeover"
	"chancery.example/chancery.git/tiering/internal/passes"
	"chancery.example/chancery.git/tiering/internal/points"
	"chancery.example/chancery.git/tiering/internal/reads"
	"chancery.example/chancery.git/tiering/internal/relay"
	"chancery.example/chancery.git/tiering/internal/replicas"
	"chancery.example/chancery.git/tiering/internal/settings"
	"chancery.example/chancery.git/tiering/internal/status"
)

// Config identifies this instance and holds its settings.
type Config = controllerclient.Instance

// Metadata is the instance's view of the metadata log; *metadata.Follower implements it.
type Metadata = clusterview.Metadata

// Deps are the dependencies of the instance.
type Deps struct {
	Metadata   Metadata
	Controller *controllerclient.Client
	// Nodes returns the storage nodes by id.
	Nodes func(id int32) (storage.Node, error)
	// Coordinators take part in the cuts of recovery points.
	Coordinators *coordinatorclient.Client
	// Peers reaches the other instances.
	Peers *tieringclient.Client
	// CrossZone has the process's bytes between zones, for the report.
	CrossZone *crosszone.Meter
	// CPU is nil if the process also runs a gateway, which reports it.
	CPU *processload.Meter
	// LoadIn makes another zone load a relay object; without it the instance does not relay.
	LoadIn func(ctx context.Context, zone string, object storage.RelayObject) error
	// Reread returns the present value of a setting that refers to a file; nil keeps the store's keys as they were at the start.
	Reread func(key string) string
	// Usage has the tenants' limits and what they use; nil has none.
	Usage   *tenantusage.Meter
	Metrics *telemetry.Metrics
	Logger  *slog.Logger
	// Clock has the cluster's time; nil means the system's.
	Clock *clustertime.Clock
}

// Server is one instance. It is a lifecycle.Service, and only wires its parts. Each of them uses only those above it.
type Server struct {
	deps Deps

	settings  *settings.Settings
	limits    *settings.Limits
	view      *clusterview.View
	replicas  *replicas.Finder
	store     *openstore.Holder
	shards    *metashards.Set
	ownership *ownership.Tracker
	relay     *relay.Service
	points    *points.Service
	passes    *passes.Scheduler
	checks    *continuous.Checker
	compactor *compactor.Service
	reads     *reads.Service
	fsck      *fsck.Fsck
	member    *controllerclient.Member
	status    *status.Reporter
	takeover  *takeover.Service

	// missed is set once tiered topics without a store have been reported.
	missed atomic.Bool

	unregisterMetrics func()
	cancel            context.CancelFunc
	loops             sync.WaitGroup
}

var _ lifecycle.Service = (*Server)(nil)

// handOverTimeout bounds how long Stop waits for the controller to reassign the shards.
const handOverTimeout = 5 * time.Second

// New creates an instance; Register makes it reachable, Start makes it a member.
func New(config Config, deps Deps) (*Server, error) {
	if config.NodeID < 0 {
		return nil, fmt.Errorf("node.id is %d, expected 0 or more", config.NodeID)
	}
	s := wire(config, deps, standIns{})
	if s.settings.Enabled {
		if _, err := s.settings.Store(config.ClusterID); err != nil {
			return nil, err
		}
	}
	return s, nil
}

// Register registers the service on a gRPC server or a local channel.
func (s *Server) Register(r grpc.ServiceRegistrar) {
	reportv1.RegisterReportsServer(r, s.status.Reports())
	storagerpc.RegisterTiering(r, s.reads)
	tieringv1.RegisterPeersServer(r, peers{s: s})
	storagerpc.RegisterRelay(r, s.relay)
}

// Start begins to register, and to manage the shards that the controller gives to this instance.
func (s *Server) Start(ctx context.Context) error {
	if s.settings.Enabled {
		if err := s.open(ctx); err != nil {
			return err
		}
	}
	s.unregisterMetrics = s.deps.Metrics.Register(s.status.Collect)
	loopCtx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	s.cancel = cancel
	if s.settings.Enabled {
		s.deps.Metadata.Subscribe(metadata.PublisherFunc(s.publish))
		s.points.Start(loopCtx, &s.loops)
		s.loops.Go(func() { s.shards.EnsureTopic(loopCtx) })
		s.loops.Go(func() { s.passes.Run(loopCtx) })
		s.loops.Go(func() { s.checks.Run(loopCtx) })
		s.loops.Go(func() { s.compactor.Run(loopCtx) })
		s.loops.Go(func() { s.fsck.Sweep(loopCtx) })
		s.loops.Go(func() { s.ownership.WatchMarker(loopCtx, s.takeover.UsesStore) })
		s.loops.Go(func() { s.takeover.TendClaims(loopCtx) })
		s.loops.Go(func() { s.shards.TendLogs(loopCtx) })
		s.loops.Go(func() { s.reads.ExpireBorrowed(loopCtx) })
		s.loops.Go(func() { s.store.Manager().Watch(loopCtx) })
		s.loops.Go(func() { s.status.RecordTraffic(loopCtx) })
	} else {
		s.deps.Metadata.Subscribe(metadata.PublisherFunc(s.reportMissingStore))
	}
	if err := s.member.Start(ctx); err != nil {
		cancel()
		s.loops.Wait()
		s.unregisterMetrics()
		return errors.Join(err, s.closeStore())
	}
	return nil
}

func (s *Server) open(ctx context.Context) error {
	store, err := s.store.Open(ctx, s.shards.HasSegments)
	if err != nil {
		return err
	}
	s.use(store)
	return nil
}

// use hands a store to the parts.
func (s *Server) use(store *openstore.Store) {
	s.store.Hold(store)
	if s.relay.Relays() {
		s.relay.Open()
	}
}

func (s *Server) closeStore() error {
	if !s.store.IsOpen() {
		return nil
	}
	s.relay.Close()
	return s.store.Close()
}

// Stop lets the controller give the shards to other instances, cancels running work, and deregisters.
func (s *Server) Stop(ctx context.Context) error {
	s.takeover.RenewBeforeStop(ctx)
	leaveCtx, cancel := context.WithTimeout(ctx, handOverTimeout)
	if s.member.Leave(leaveCtx) == nil {
		s.shards.AwaitEmpty(leaveCtx)
	}
	cancel()
	s.shards.Drain(ctx)
	s.cancel()
	s.loops.Wait()
	err := s.member.Stop(ctx)
	s.unregisterMetrics()
	return errors.Join(err, s.closeStore())
}

// Failed is nil: an instance continues trying to be a member.
func (s *Server) Failed() <-chan error { return nil }

// Ready returns nil while the instance is a member and has loaded the metadata.
func (s *Server) Ready() error { return errors.Join(s.deps.Metadata.Ready(), s.member.Ready()) }

// StoreUnavailable returns why the object store cannot be used, or nil.
func (s *Server) StoreUnavailable() error { return s.ownership.StoreUnavailable() }

// AwaitsStore reports whether it is not known yet if the object store can be used.
func (s *Server) AwaitsStore() bool { return s.settings.Enabled && s.ownership.AwaitsStore() }

// RemoteSizes lists the bytes of each partition that count towards its tenant's limit, and returns the shards that it has covered.
func (s *Server) RemoteSizes(add func(topic string, bytes int64)) (shards []int32) {
	return s.status.RemoteSizes(add)
}
