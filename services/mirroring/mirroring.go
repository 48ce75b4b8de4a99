// Package mirroring is the service that copies topics from other clusters, with their offsets, and ends such mirrors.
//
// It owns the connections to the links' sources, and their credentials. It must never keep state: its position is the end of the
// local log, and everything else is in the metadata.
package mirroring

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"

	"google.golang.org/grpc"

	controllerv1 "chancery.example/chancery.git/proto/controller/v1"
	reportv1 "chancery.example/chancery.git/proto/report/v1"
	"chancery.example/chancery.git/services/base/lifecycle"
	"chancery.example/chancery.git/services/base/telemetry"
	"chancery.example/chancery.git/services/cluster/clustertime"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/mirroring/internal/copier"
	"chancery.example/chancery.git/services/mirroring/internal/local"
	"chancery.example/chancery.git/services/mirroring/internal/schemas"
	"chancery.example/chancery.git/services/mirroring/internal/syncer"
	"chancery.example/chancery.git/services/quota/tenantusage"
	"chancery.example/chancery.git/services/rpc/controllerclient"
	"chancery.example/chancery.git/services/rpc/crosszone"
	"chancery.example/chancery.git/services/rpc/reportrpc"
)

// Config identifies this instance and holds its settings.
type Config = controllerclient.Instance

// Deps are the dependencies of the instance.
type Deps struct {
	Metadata     local.Metadata
	Controller   *controllerclient.Client
	Coordinators local.Coordinators
	// Nodes returns the storage nodes by id.
	Nodes   func(id int32) (storage.Node, error)
	Tiering local.Tiering
	// CrossZone has the process's bytes between zones, for the report.
	CrossZone *crosszone.Meter
	// Usage has the tenants' limits and what they use; nil has none.
	Usage   *tenantusage.Meter
	Metrics *telemetry.Metrics
	Logger  *slog.Logger
	// Clock has the cluster's time; nil means the system's.
	Clock *clustertime.Clock
}

// part is one of the instance's jobs.
type part interface {
	// Run works until the context ends.
	Run(ctx context.Context)
	// Provide adds the part's reports, and Collect its metrics.
	Provide(sources *reportrpc.Sources)
	Collect(to *telemetry.Scrape)
}

// Server is one instance. It is a lifecycle.Service.
type Server struct {
	deps   Deps
	member *controllerclient.Member
	parts  []part
	node   *configdef.Node
	// stopParts is set by Start.
	stopParts func()
}

var _ lifecycle.Service = (*Server)(nil)

// New creates an instance; Register makes it reachable, Start makes it a member.
func New(config Config, deps Deps) (*Server, error) {
	if config.NodeID < 0 {
		return nil, fmt.Errorf("node.id is %d, expected 0 or more", config.NodeID)
	}
	cluster := &local.Cluster{
		ID: config.NodeID, Node: configdef.NewNodeOf(configdef.Mirroring, config.Properties), Metadata: deps.Metadata, Controller: deps.Controller,
		Coordinators: deps.Coordinators, Nodes: deps.Nodes, Tiering: deps.Tiering, Usage: deps.Usage, Clock: deps.Clock, Logger: deps.Logger,
	}
	s := &Server{deps: deps, node: cluster.Node}
	s.parts = append(s.parts, syncer.New(cluster), copier.New(cluster))
	s.member = config.Member(deps.Controller, controllerv1.ServiceKind_SERVICE_KIND_MIRRORING, deps.Metadata.Image, deps.Logger)
	return s, nil
}

// Register registers the service on a gRPC server or a local channel.
func (s *Server) Register(r grpc.ServiceRegistrar) {
	sources := new(reportrpc.Sources)
	s.deps.CrossZone.Provide(sources)
	schemas.Provide(sources, configdef.MirroringCredentialsDir.Of(s.node))
	for _, p := range s.parts {
		p.Provide(sources)
	}
	reportv1.RegisterReportsServer(r, sources)
}

// Start begins to register. The instance takes its share of the work once the controller has unfenced it.
func (s *Server) Start(ctx context.Context) error {
	if err := s.member.Start(ctx); err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	var running sync.WaitGroup
	for _, p := range s.parts {
		running.Go(func() {
			defer s.deps.Metrics.Register(p.Collect)()
			p.Run(ctx)
		})
	}
	s.stopParts = func() {
		cancel()
		running.Wait()
	}
	return nil
}

// Stop ends the work and deregisters, upon which the other instances take it over.
func (s *Server) Stop(ctx context.Context) error {
	s.stopParts()
	return s.member.Stop(ctx)
}

// Failed is nil: an instance continues trying to be a member.
func (s *Server) Failed() <-chan error { return nil }

// Ready returns nil while the instance is a member and has loaded the metadata. A source that is away does not change that.
func (s *Server) Ready() error {
	return errors.Join(s.deps.Metadata.Ready(), s.member.Ready())
}
