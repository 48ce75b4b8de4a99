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
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"

	controllerv1 "chancery.example/chancery.git/proto/controller/v1"
	reportv1 "chancery.example/chancery.git/proto/report/v1"
	tieringv1 "chancery.example/chancery.git/proto/tiering/v1"
	"chancery.example/chancery.git/services/base/lifecycle"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/rpc/controllerclient"
	"chancery.example/chancery.git/services/rpc/storagerpc"
	"chancery.example/chancery.git/tiering/internal/checks/continuous"
	"chancery.example/chancery.git/tiering/internal/checks/fsck"
	"chancery.example/chancery.git/tiering/internal/identity"
	"chancery.example/chancery.git/tiering/internal/instance"
	"chancery.example/chancery.git/tiering/internal/metashards"
	"chancery.example/chancery.git/tiering/internal/objectstore"
	"chancery.example/chancery.git/tiering/internal/objectstore/stores"
	"chancery.example/chancery.git/tiering/internal/ownership/takeover"
	"chancery.example/chancery.git/tiering/internal/passes"
	"chancery.example/chancery.git/tiering/internal/pointkeeping"
	"chancery.example/chancery.git/tiering/internal/reads"
	"chancery.example/chancery.git/tiering/internal/relay"
	"chancery.example/chancery.git/tiering/internal/status"
)

// What an instance is given.
type (
	// Config identifies this instance and holds its settings.
	Config = instance.Config
	// Deps are the dependencies of the instance.
	Deps = instance.Deps
)

// Server is one instance. It is a lifecycle.Service, and only wires its parts. Each of them uses only those above it.
type Server struct {
	*instance.Instance
	shards    *metashards.Set
	identity  *identity.Identity
	relay     *relay.Service
	passes    *passes.Scheduler
	points    *pointkeeping.Points
	checks    *continuous.Checker
	reads     *reads.Service
	fsck      *fsck.Fsck
	status    *status.Reporter
	ownership *takeover.Ownership

	member *controllerclient.Member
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
	s := wire(instance.New(config, deps))
	s.SetImage(deps.Metadata.Image())
	if s.Settings.Enabled {
		if _, err := s.Settings.Store(config, config.ClusterID); err != nil {
			return nil, err
		}
	}
	config.Endpoints = s.announced()
	s.member = config.Member(deps.Controller, controllerv1.ServiceKind_SERVICE_KIND_TIERING, deps.Metadata.Image, deps.Logger)
	s.status.Member = s.member
	return s, nil
}

func wire(in *instance.Instance) *Server {
	s := &Server{Instance: in, shards: metashards.New(in)}
	s.identity = identity.New(in, s.shards)
	s.relay = &relay.Service{Instance: in, Identity: s.identity}
	s.passes = passes.New(in, s.shards, s.identity)
	s.points = &pointkeeping.Points{Instance: in, Shards: s.shards, Identity: s.identity, Passes: s.passes}
	s.checks = continuous.New(s.passes, s.points)
	s.reads = &reads.Service{Instance: in, Shards: s.shards, Identity: s.identity, Passes: s.passes, Checks: s.checks}
	s.fsck = &fsck.Fsck{
		Instance: in, Shards: s.shards, Identity: s.identity, Passes: s.passes, Checks: s.checks, Points: s.points, Relay: s.relay,
	}
	s.status = &status.Reporter{
		Instance: in, Shards: s.shards, Identity: s.identity, Passes: s.passes, Checks: s.checks, Points: s.points, Relay: s.relay, Reads: s.reads,
	}
	s.ownership = &takeover.Ownership{
		Instance: in, Shards: s.shards, Identity: s.identity, Passes: s.passes, Checks: s.checks, Points: s.points, Status: s.status,
	}

	s.shards.OnServing = s.passes.Wake
	s.passes.OnLeader = s.reads.Learn
	s.passes.OnPartitions = func(managed []passes.Job) {
		s.checks.Follow(managed)
		s.reads.Follow(managed)
	}
	return s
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
	if s.Settings.Enabled {
		if err := s.open(ctx); err != nil {
			return err
		}
	}
	s.unregisterMetrics = s.Deps.Metrics.Register(s.status.Collect)
	loopCtx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	s.cancel = cancel
	if s.Settings.Enabled {
		s.Deps.Metadata.Subscribe(metadata.PublisherFunc(s.publish))
		s.points.Start(loopCtx, &s.loops)
		s.loops.Go(func() { s.shards.EnsureTopic(loopCtx) })
		s.loops.Go(func() { s.passes.Run(loopCtx) })
		s.loops.Go(func() { s.checks.Run(loopCtx) })
		s.loops.Go(func() { s.fsck.Sweep(loopCtx) })
		s.loops.Go(func() { s.identity.WatchMarker(loopCtx, s.ownership.UsesStore) })
		s.loops.Go(func() { s.ownership.TendClaims(loopCtx) })
		s.loops.Go(func() { s.shards.TendLogs(loopCtx) })
		s.loops.Go(func() { s.reads.ExpireBorrowed(loopCtx) })
		s.loops.Go(func() { s.Store.Watch(loopCtx) })
		s.loops.Go(func() { s.status.RecordTraffic(loopCtx) })
	} else {
		s.Deps.Metadata.Subscribe(metadata.PublisherFunc(s.reportMissingStore))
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
	store, config, err := s.OpenStore(ctx, s.shards.HasSegments)
	if err != nil {
		return err
	}
	return s.use(store, config)
}

// use hands a store to the parts.
func (s *Server) use(store objectstore.Manager, config *stores.Config) error {
	if err := s.SetStore(store, config); err != nil {
		return err
	}
	s.passes.Env.Store = s.identity.OwnStore()
	s.passes.Env.Forget = s.Reader.Forget
	s.passes.Env.Indexes = s.Indexes
	if s.relay.Relays() {
		s.relay.Open(config)
	}
	s.SetOpen(true)
	return nil
}

func (s *Server) closeStore() error {
	if s.Store == nil {
		return nil
	}
	s.SetOpen(false)
	s.relay.Close()
	return errors.Join(s.Reader.Close(), s.Store.Close())
}

// Stop lets the controller give the shards to other instances, cancels running work, and deregisters.
func (s *Server) Stop(ctx context.Context) error {
	s.ownership.RenewBeforeStop(ctx)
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
func (s *Server) Ready() error { return errors.Join(s.Deps.Metadata.Ready(), s.member.Ready()) }

// StoreUnavailable returns why the object store cannot be used, or nil.
func (s *Server) StoreUnavailable() error { return s.identity.StoreUnavailable() }

// RemoteSizes lists the bytes of each partition that count towards its tenant's limit.
func (s *Server) RemoteSizes(add func(topic string, bytes int64)) { s.status.RemoteSizes(add) }
