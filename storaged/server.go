package storaged

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"

	reportv1 "chancery.example/chancery.git/proto/report/v1"
	"chancery.example/chancery.git/services/base/lifecycle"
	"chancery.example/chancery.git/services/base/vfs"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/extensions/heartbeat"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/nodepool"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/services/rpc/reportrpc"
	"chancery.example/chancery.git/services/rpc/sharestateclient"
	"chancery.example/chancery.git/storaged/internal/activity"
	"chancery.example/chancery.git/storaged/internal/backlog"
	"chancery.example/chancery.git/storaged/internal/diskusage"
	"chancery.example/chancery.git/storaged/internal/logdir"
	"chancery.example/chancery.git/storaged/internal/node"
	"chancery.example/chancery.git/storaged/internal/registration"
	"chancery.example/chancery.git/storaged/internal/replicaset"
	"chancery.example/chancery.git/storaged/internal/resolver"
	"chancery.example/chancery.git/storaged/internal/share"
)

// Server is a storage node.
type Server struct {
	config Config
	deps   Deps
	static *configdef.Node
	epoch  atomic.Int64
	failed chan error
	// inSyncAt is when InSync last found every replica in its ISR.
	inSyncAt atomic.Pointer[time.Time]

	replicas  *replicaset.Set
	node      *node.Node
	activity  *activity.Monitor
	backlogs  *backlog.Server
	diskUsage *diskusage.Meter
	resolver  *resolver.Resolver

	// The following are made by Start.
	dirs              *logdir.Set
	member            *registration.Member
	unregisterMetrics func()
}

var _ lifecycle.Service = (*Server)(nil)

// New validates the config and returns a storage node that is not started yet.
func New(c Config, d Deps) (*Server, error) {
	if err := c.check(); err != nil {
		return nil, fmt.Errorf("storage node: %w", err)
	}
	static := configdef.NewNodeOf(configdef.Storaged, c.Properties)
	if err := static.Check(); err != nil {
		return nil, fmt.Errorf("storage node: %w", err)
	}
	if d.Disk == nil {
		d.Disk = vfs.OS{}
	}
	s := &Server{config: c, deps: d, static: static, failed: make(chan error, 1)}
	s.epoch.Store(-1)
	s.diskUsage = diskusage.New(d.Descriptors.FS(d.Disk), func(p tenant.Prefix, bytes int64) { d.Usage.Of(p).Add(tenant.LocalBytes, bytes) })
	s.config.Endpoints = metadata.Announce(c.Endpoints, metadata.SharesTopics)
	s.config.Endpoints = metadata.Announce(s.config.Endpoints, metadata.InPool(s.pool()))
	if d.Relay != nil {
		s.config.Endpoints = metadata.Announce(s.config.Endpoints, metadata.Relays)
		s.resolver = &resolver.Resolver{
			Relay: d.Relay, Zone: c.Rack, Timeout: configdef.RelayTimeoutMs.Duration(static),
			Image: func() metadata.Reader { return d.Metadata.Image() }, Logger: d.Logger,
		}
	}
	s.replicas = replicaset.New(replicaset.Options{
		ID: c.NodeID, Static: static, Epoch: s.epoch.Load, Nodes: d.Nodes, Controller: d.Controller, Coordinators: d.Coordinators,
		Heartbeat: func() { s.member.Heartbeat() }, Fatal: s.fail, FS: s.diskUsage.FS(), Usage: d.Usage, Logger: d.Logger,
		Tiering: d.Tiering, Resolver: s.resolver, Charge: s.diskUsage.Charge, Clock: d.Clock,
	})
	s.node = node.New(s.replicas, node.Options{
		ID: c.NodeID, Static: static, Resolver: s.resolver, LogLevel: d.LogLevel, Logger: d.Logger,
		Share: share.Services{
			States:  sharestateclient.NewWriter(func() metadata.Reader { return d.Metadata.Image() }, d.Coordinators),
			Tiering: d.Tiering, Controller: d.Controller, Nodes: d.Nodes,
		},
	})
	if d.RoundTrip == nil {
		d.RoundTrip = func(int32) time.Duration { return 0 }
	}
	s.activity = activity.New(c.NodeID, s.replicas, d.RoundTrip)
	s.backlogs = backlog.New(s.replicas, d.Tiering)
	if d.ReportLoad != nil {
		s.activity.ReportLoads(d.ReportLoad)
	}
	s.replicas.OnApplied(func() { s.member.Nudge() })
	return s, nil
}

// Node is the data path of this node. It may be handed out before Start, and refuses everything until then.
func (s *Server) Node() storage.Node { return s.node }

// RegisterReports adds the node's part of the reports to a gRPC server or a local channel.
func (s *Server) RegisterReports(r grpc.ServiceRegistrar) {
	sources := s.activity.Sources()
	reportrpc.Provide(sources, report.Queue, s.node.Shares().Queue)
	reportrpc.Provide(sources, report.InstanceLoads, func(context.Context, report.Query) report.Result[report.InstanceLoad] {
		row := s.activity.InstanceLoad()
		row.CPU = s.deps.CPU.Recent()
		return report.Result[report.InstanceLoad]{Rows: []report.InstanceLoad{row}}
	})
	s.deps.CrossZone.Provide(sources)
	reportv1.RegisterReportsServer(r, sources)
	reportv1.RegisterBacklogsServer(r, s.backlogs)
}

// CountProducers lists how many producers each tenant has in the partitions that this node leads.
func (s *Server) CountProducers(add func(topic string, n int64)) { s.replicas.CountProducers(add) }

// BrokerEpoch is the node's epoch; -1 while it is not registered.
func (s *Server) BrokerEpoch() int64 { return s.epoch.Load() }

// Start opens the log directories and starts registering and following the metadata. Replicas open once the metadata lists
// them; Ready reports when the node serves.
func (s *Server) Start(ctx context.Context) error {
	hung := logdir.FindHung(s.deps.Disk, s.config.LogDirs, configdef.LogDirIOTimeoutMs.Duration(s.static))
	dirs, err := logdir.Open(s.config.LogDirs, s.config.NodeID, s.config.ClusterID, s.deps.Logger, hung...)
	if err != nil {
		return fmt.Errorf("storage node %d: %w", s.config.NodeID, err)
	}
	s.dirs = dirs
	s.member = registration.New(s.membership(), s.deps.Controller)
	s.replicas.ScheduleOnDisks(dirs.Online(), diskusage.Interval, s.diskUsage.Measure)
	s.replicas.Start(dirs)
	s.unregisterMetrics = s.deps.Metrics.Register(s.collect)
	s.deps.Metadata.Subscribe(s.replicas)
	s.member.Start(ctx)
	return nil
}

func (s *Server) pool() nodepool.Name { return nodepool.Of(configdef.NodePool.Of(s.static)) }

func (s *Server) membership() registration.Config {
	return registration.Config{
		NodeID:      s.config.NodeID,
		ClusterID:   s.clusterID,
		Incarnation: heartbeat.Incarnation(uuid.Random(), s.dirs.LockID()),
		Endpoints:   s.config.Endpoints,
		Rack:        s.config.Rack,
		LogDirs: func() []uuid.UUID {
			var ids []uuid.UUID
			for _, d := range s.dirs.Online() {
				ids = append(ids, d.ID())
			}
			return ids
		},
		OfflineDirs:   s.dirs.Offline,
		Cordoned:      s.replicas.Cordoned,
		FullDirs:      s.replicas.FullDirs,
		Disks:         s.replicas.Disks,
		Logs:          s.replicas.LogReports,
		ReadyNotices:  s.replicas.ReadyNotices,
		PreviousEpoch: s.dirs.PreviousEpoch(),
		Applied:       s.node.AppliedOffset,
		Registered: func(epoch int64) {
			s.epoch.Store(epoch)
			// Opening the logs may take long, and heartbeats must continue meanwhile.
			go func() {
				s.replicas.Registered()
				s.deps.Metadata.Acknowledge()
			}()
		},
		Holder: func() []metadata.Endpoint {
			if b := s.deps.Metadata.Image().Broker(s.config.NodeID); b != nil {
				return b.Endpoints
			}
			return nil
		},
		TurnTimeout: configdef.ShutdownTimeoutMs.Duration(s.static) / 2,
		Fatal:       s.fail,
		Interval:    configdef.BrokerHeartbeatIntervalMs.Duration(s.static),
		Logger:      s.deps.Logger,
	}
}

// clusterID is the cluster's id as far as it is known: a new node without one learns it from the metadata log.
func (s *Server) clusterID() string {
	if id := s.dirs.ClusterID(); id != "" {
		return id
	}
	return s.deps.Metadata.Image().ClusterID()
}

// fail tells the process that the node cannot continue.
func (s *Server) fail(err error) {
	select {
	case s.failed <- err:
	default: // one failure is enough
	}
}

// Stop performs a controlled shutdown, closes the logs and writes the clean shutdown marker.
func (s *Server) Stop(ctx context.Context) error {
	if configdef.ControlledShutdownEnable.Of(s.static) {
		s.handOver(ctx)
	}
	s.member.Stop()
	opened := s.replicas.Recovered()
	s.node.Shares().Close()
	s.replicas.Stop()
	mark := s.dirs.MarkAsFound
	if opened {
		mark = s.dirs.MarkClean
	}
	s.unregisterMetrics()
	return errors.Join(mark(s.epoch.Load()), s.dirs.Close())
}

// handOver waits for the controller to move leadership away. It leaves a quarter of the time for closing the logs, since a
// process that exits before that has to recover them at its next start.
func (s *Server) handOver(ctx context.Context) {
	if deadline, ok := ctx.Deadline(); ok {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, time.Until(deadline)/4*3)
		defer cancel()
	}
	s.replicas.PrepareToLeave(ctx)
	if err := s.member.Leave(ctx); err != nil {
		s.deps.Logger.Warn("controlled shutdown did not complete; stopping anyway", "error", err)
	}
}

// Failed delivers a fatal error: all log directories are offline, or the controller belongs to another cluster.
func (s *Server) Failed() <-chan error { return s.failed }

// Ready is nil while the node is registered, unfenced, and its replicas have their roles.
func (s *Server) Ready() error {
	if !s.replicas.Running() {
		return errors.New("the storage node is not running")
	}
	if err := cmp.Or(s.member.Ready(), s.replicas.Ready()); err != nil {
		return err
	}
	// The heartbeat response arrives before the image that unfences the node and returns its partitions to it.
	if b := s.replicas.Applied().Broker(s.config.NodeID); b == nil || b.Fenced {
		return errors.New("the node has not applied the metadata that unfences it yet")
	}
	return nil
}
