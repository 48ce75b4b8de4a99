// Package tiering is the service that manages closed segments in the object store.
//
// It owns the shards of __remote_log_metadata that the controller assigns to this instance, and copies, expires, deletes and reads
// the remote segments of the partitions that hash to them. It also runs the relay. It must never be needed for a write, nor act on
// a partition of another instance's shard, except to move bytes that the owner has named (peers.go).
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

	"golang.org/x/sync/semaphore"
	"google.golang.org/grpc"

	controllerv1 "chancery.example/chancery.git/proto/controller/v1"
	reportv1 "chancery.example/chancery.git/proto/report/v1"
	tieringv1 "chancery.example/chancery.git/proto/tiering/v1"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/recordbatch"
	"chancery.example/chancery.git/services/kafka/remotelog"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/services/lib/clients/controllerclient"
	"chancery.example/chancery.git/services/lib/fairqueue"
	"chancery.example/chancery.git/services/lib/lifecycle"
	"chancery.example/chancery.git/services/lib/metadata"
	"chancery.example/chancery.git/services/lib/statemachine/shards"
	"chancery.example/chancery.git/services/lib/storagerpc"
	"chancery.example/chancery.git/tiering/internal/keeper"
	"chancery.example/chancery.git/tiering/internal/objectstore"
	"chancery.example/chancery.git/tiering/internal/objectstore/coldread"
	"chancery.example/chancery.git/tiering/internal/owner"
	"chancery.example/chancery.git/tiering/internal/relay"
	"chancery.example/chancery.git/tiering/internal/remoteindex"
	"chancery.example/chancery.git/tiering/internal/remotestate"
)

// Server is one instance. It is a lifecycle.Service.
type Server struct {
	config   Config
	settings settings
	deps     Deps
	member   *controllerclient.Member
	codecs   *recordbatch.Codecs
	slots    chan struct{}
	// store, reader and indexes are created by Start if remote.log.storage.system.enable is set.
	store             objectstore.Manager
	reader            *coldread.Reader
	indexes           *remoteindex.Cache
	env               *keeper.Env
	reads             reads
	borrowed          borrowed
	unregisterMetrics func()

	// relay and closeRelay are set by Start if the instance relays.
	relay      atomic.Pointer[relay.Relay]
	closeRelay func()

	// points is set by Start if recovery points are on.
	points atomic.Pointer[recoveryPoints]

	// image is the newest image that has been published here; it may be ahead of Deps.Metadata.Image.
	image     atomic.Pointer[metadata.Image]
	deletions metadata.Deletions

	shards *shardSet

	// location is set with store.
	location string
	traffic  trafficHistory

	// claims is set with store.
	claims   owner.Claims
	guardsMu sync.Mutex
	guards   map[ownedShard]*owner.Guard

	recognition recognition
	rounds      rounds

	mu       sync.Mutex
	tasks    map[kafka.TopicIDPartition]*task
	turns    map[string]turn
	passTime fairqueue.Ledger
	// running counts the passes in progress.
	running int

	// opened is set while store and reader may be used.
	opened atomic.Bool
	// missed is set once tiered topics without a store have been reported.
	missed atomic.Bool

	// kick makes the loop that starts passes look for those that are due, and slotFreed makes it start the next one.
	kick, slotFreed chan struct{}

	cancel context.CancelFunc
	loops  sync.WaitGroup
}

var _ lifecycle.Service = (*Server)(nil)

const (
	// handOverTimeout bounds how long Stop waits for the controller to reassign the shards.
	handOverTimeout = 5 * time.Second
	// loadSlots is how many shards load at a time.
	loadSlots = 8
)

// New creates an instance; Register makes it reachable, Start makes it a member.
func New(config Config, deps Deps) (*Server, error) {
	if config.NodeID < 0 {
		return nil, fmt.Errorf("node.id is %d, expected 0 or more", config.NodeID)
	}
	s := &Server{
		config: config, settings: newSettings(config), deps: deps, codecs: recordbatch.NewCodecs(), slots: make(chan struct{}, loadSlots),
		tasks: map[kafka.TopicIDPartition]*task{}, turns: map[string]turn{}, guards: map[ownedShard]*owner.Guard{},
		kick: make(chan struct{}, 1), slotFreed: make(chan struct{}, 1), rounds: newRounds(),
	}
	s.recognition = recognition{record: s.recordMarker, turn: semaphore.NewWeighted(1)}
	s.image.Store(deps.Metadata.Image())
	s.shards = shards.New(shards.Config[remotestate.Command, remotelog.Record, remotestate.Reply]{
		NodeID: config.NodeID, Kind: metadata.RemoteLogShard, Image: s.image.Load, Build: s.newShard,
	})
	if s.settings.enabled {
		if _, err := s.settings.store(config, config.ClusterID); err != nil {
			return nil, err
		}
		s.env = &keeper.Env{
			BrokerID: config.NodeID, Copying: s.settings.limits.copying,
			ShortOfRoom: func(topic string) bool { return deps.Usage.Of(tenant.PrefixOf(topic)).IsHalfFull(tenant.RemoteBytes) },
			Now:         deps.Clock.Now, TimeInDoubt: deps.Clock.InDoubt, NewID: uuid.Random, MaxCustom: s.settings.maxCustom, Logger: deps.Logger,
		}
	}
	config.Endpoints = s.announced()
	s.member = config.Member(deps.Controller, controllerv1.ServiceKind_SERVICE_KIND_TIERING, deps.Metadata.Image, deps.Logger)
	return s, nil
}

// Register registers the service on a gRPC server or a local channel.
func (s *Server) Register(r grpc.ServiceRegistrar) {
	reportv1.RegisterReportsServer(r, s.reports())
	storagerpc.RegisterTiering(r, service{s: s})
	tieringv1.RegisterPeersServer(r, peers{s: s})
	storagerpc.RegisterRelay(r, relayService{s})
}

// Start begins to register, and to manage the shards that the controller gives to this instance.
func (s *Server) Start(ctx context.Context) error {
	if s.settings.enabled {
		if err := s.open(ctx); err != nil {
			return err
		}
	}
	s.unregisterMetrics = s.deps.Metrics.Register(s.collect)
	loopCtx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	s.cancel = cancel
	if s.settings.enabled {
		s.deps.Metadata.Subscribe(metadata.PublisherFunc(s.publish))
		s.startPoints(loopCtx)
		s.loops.Go(func() { s.ensureTopic(loopCtx) })
		s.loops.Go(func() { s.schedule(loopCtx) })
		s.loops.Go(func() { s.runRounds(loopCtx) })
		s.loops.Go(func() { s.sweep(loopCtx) })
		s.loops.Go(func() { s.watchMarker(loopCtx) })
		s.loops.Go(func() { s.tendClaims(loopCtx) })
		s.loops.Go(func() { s.tendLogs(loopCtx) })
		s.loops.Go(func() { s.borrowed.expire(loopCtx, s.reader.Forget) })
		s.loops.Go(func() { s.store.Watch(loopCtx) })
		s.loops.Go(func() { s.traffic.record(loopCtx, s.store.Traffic) })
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

func (s *Server) closeStore() error {
	if s.store == nil {
		return nil
	}
	s.opened.Store(false)
	if s.closeRelay != nil {
		s.closeRelay()
	}
	return errors.Join(s.reader.Close(), s.store.Close())
}

// Stop lets the controller give the shards to other instances, cancels running work, and deregisters.
func (s *Server) Stop(ctx context.Context) error {
	s.renewBeforeStop(ctx)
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

// StoreUnavailable returns why the object store cannot be used, or nil.
func (s *Server) StoreUnavailable() error {
	if err := s.wrongStore(); err != nil {
		return err
	}
	if s.opened.Load() {
		return s.store.Unavailable()
	}
	return nil
}

// Failed is nil: an instance continues trying to be a member.
func (s *Server) Failed() <-chan error { return nil }

// Ready returns nil while the instance is a member and has loaded the metadata.
func (s *Server) Ready() error { return errors.Join(s.deps.Metadata.Ready(), s.member.Ready()) }
