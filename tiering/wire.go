package tiering

import (
	"context"
	"time"

	controllerv1 "chancery.example/chancery.git/proto/controller/v1"
	"chancery.example/chancery.git/services/cluster/clustersettings"
	"chancery.example/chancery.git/services/cluster/statemachine"
	"chancery.example/chancery.git/services/cluster/statemachine/shards"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/uuid"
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
	"chancery.example/chancery.git/tiering/internal/remotestate"
	"chancery.example/chancery.git/tiering/internal/replicas"
	"chancery.example/chancery.git/tiering/internal/settings"
	"chancery.example/chancery.git/tiering/internal/status"
)

// standIns replace calls to other services in tests. The zero value replaces nothing.
type standIns struct {
	openLog      func(shards.Spec) statemachine.Log
	recordMarker func(context.Context, clustersettings.StoreMarker) error
}

// wire creates the parts, each from those before it.
func wire(config Config, deps Deps, instead standIns) *Server {
	s := &Server{deps: deps, settings: settings.New(config)}
	s.limits = settings.NewLimits(s.settings)
	s.view = clusterview.New(deps.Metadata, deps.Controller, s.settings.Node)
	s.replicas = replicas.NewFinder(s.view, deps.Nodes)
	s.store = openstore.NewHolder(openstore.Deps{
		Settings: s.settings, Limits: s.limits, View: s.view, Reread: deps.Reread, Metrics: deps.Metrics, Logger: deps.Logger,
	})
	s.shards = metashards.New(metashards.Deps{
		Settings: s.settings, View: s.view,
		Clock: deps.Clock, Logger: deps.Logger,
		Nodes: deps.Nodes, OpenLog: instead.openLog,
	})
	recordMarker := s.recordMarker
	if instead.recordMarker != nil {
		recordMarker = instead.recordMarker
	}
	s.ownership = ownership.NewTracker(ownership.TrackerDeps{
		Settings: s.settings, View: s.view, Store: s.store, Shards: s.shards,
		Logger:       deps.Logger,
		RecordMarker: recordMarker,
	})
	s.relay = relay.NewService(relay.ServiceDeps{
		Settings: s.settings, View: s.view, Store: s.store, Ownership: s.ownership,
		LoadIn: deps.LoadIn, Clock: deps.Clock, Metrics: deps.Metrics, Logger: deps.Logger,
	})
	s.points = points.NewService(points.ServiceDeps{
		Settings: s.settings, View: s.view, Replicas: s.replicas, Store: s.store, Shards: s.shards, Ownership: s.ownership,
		Controller: deps.Controller, Coordinators: deps.Coordinators, Peers: deps.Peers, Clock: deps.Clock, Logger: deps.Logger,
	})
	s.passes = passes.New(s.depsOfPasses())
	s.checks = continuous.New(continuous.Deps{
		Settings: s.settings, Limits: s.limits, View: s.view, Replicas: s.replicas, Store: s.store, Shards: s.shards,
		Ownership: s.ownership, Points: s.points, Passes: s.passes,
		Clock: deps.Clock, Logger: deps.Logger,
	})
	s.compactor = compactor.New(compactor.Deps{
		Settings: s.settings, View: s.view, Ownership: s.ownership, Passes: s.passes, Checks: s.checks,
		Clock: deps.Clock, Logger: deps.Logger,
	})
	s.reads = reads.New(reads.Deps{
		Settings: s.settings, Limits: s.limits, View: s.view, Replicas: s.replicas, Store: s.store, Shards: s.shards,
		Ownership: s.ownership, Passes: s.passes, Checks: s.checks,
		Peers: deps.Peers,
	})
	s.fsck = fsck.New(s.depsOfFsck())
	config.Endpoints = s.announced(config.Endpoints)
	s.member = config.Member(deps.Controller, controllerv1.ServiceKind_SERVICE_KIND_TIERING, s.view.Applied, deps.Logger)
	s.status = status.New(status.Deps{
		Settings: s.settings, Limits: s.limits, View: s.view, Store: s.store, Shards: s.shards, Ownership: s.ownership,
		Relay: s.relay, Points: s.points, Passes: s.passes, Checks: s.checks, Compactor: s.compactor, Reads: s.reads, Member: s.member,
		CrossZone: deps.CrossZone, CPU: deps.CPU,
	})
	s.takeover = takeover.New(takeover.Deps{
		Settings: s.settings, View: s.view, Store: s.store, Shards: s.shards, Ownership: s.ownership, Points: s.points,
		Passes: s.passes, Checks: s.checks, Status: s.status,
		Clock: deps.Clock, Logger: deps.Logger,
	})
	return s
}

func (s *Server) depsOfPasses() passes.Deps {
	var needed func(context.Context, string, uuid.UUID, time.Time) bool
	if s.settings.KeepsPoints() {
		needed = s.points.Need
	}
	return passes.Deps{
		Settings: s.settings, Limits: s.limits, View: s.view, Replicas: s.replicas, Store: s.store, Shards: s.shards,
		Ownership: s.ownership,
		Peers:     s.deps.Peers, Usage: s.deps.Usage, Clock: s.deps.Clock, Logger: s.deps.Logger,
		Needed: needed, Packed: s.points.Packed, KeptByPoints: s.points.Keeps,
		OnPartitions: s.followPartitions, OnLeader: s.learnLeader, OnCompaction: s.noteCompaction,
	}
}

func (s *Server) depsOfFsck() fsck.Deps {
	return fsck.Deps{
		View: s.view, Replicas: s.replicas, Store: s.store, Shards: s.shards, Ownership: s.ownership, Relay: s.relay,
		Points: s.points, Passes: s.passes, Checks: s.checks,
		Clock: s.deps.Clock, Logger: s.deps.Logger,
	}
}

// followPartitions, learnLeader and noteCompaction pass what the scheduler finds on to the parts that come after it.
func (s *Server) followPartitions(managed []passes.Job) {
	s.checks.Follow(managed)
	s.compactor.Follow(managed)
	s.reads.Follow(managed)
}

func (s *Server) noteCompaction(j passes.Job, found report.RemoteCompaction) {
	s.compactor.NotePass(j, found)
}

func (s *Server) learnLeader(p kafka.TopicIDPartition, log remotestate.Log, leaderEpoch int32) {
	s.reads.Learn(p, log, leaderEpoch)
}

func (s *Server) recordMarker(ctx context.Context, m clustersettings.StoreMarker) error {
	return s.view.AskController(ctx, m.Request())
}
