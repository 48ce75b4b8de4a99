package controllerd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"chancery.example/chancery.git/controllerd/internal/controller"
	"chancery.example/chancery.git/controllerd/internal/etcdlog"
	"chancery.example/chancery.git/controllerd/internal/feed"
	"chancery.example/chancery.git/controllerd/internal/kraftlog"
	"chancery.example/chancery.git/controllerd/internal/listener"
	"chancery.example/chancery.git/controllerd/internal/metalog"
	"chancery.example/chancery.git/controllerd/internal/rules"
	"chancery.example/chancery.git/controllerd/internal/server"
	"chancery.example/chancery.git/controllerd/internal/sessions"
	controllerv1 "chancery.example/chancery.git/proto/controller/v1"
	"chancery.example/chancery.git/services/access/authorizer"
	"chancery.example/chancery.git/services/base/lifecycle"
	"chancery.example/chancery.git/services/base/saturate"
	"chancery.example/chancery.git/services/base/vfs"
	"chancery.example/chancery.git/services/cluster/backup"
	"chancery.example/chancery.git/services/cluster/clustertime"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/services/quota/tenantusage"
	"chancery.example/chancery.git/services/rpc/controllerclient"
)

const (
	// quorumDir is the subdirectory of the metadata log directory that holds the quorum's files.
	quorumDir = "quorum"
	// quorumTimeout is how long startup waits for the other voters. Starting alone is not a failure: the controller serves as
	// soon as enough of them are up.
	quorumTimeout = 3 * time.Second
	// aloneTimeout bounds the start of a single voter. Only damaged files take longer.
	aloneTimeout   = time.Minute
	retryPause     = 50 * time.Millisecond
	attemptTimeout = 2 * time.Second
	joinPause      = 200 * time.Millisecond
	readyPoll      = 2 * time.Millisecond
)

// Server is a controller; it is a lifecycle.Service.
type Server struct {
	tenantLimits tenantusage.MetadataLimits

	// incarnation identifies this run of the controller in its registration.
	incarnation uuid.UUID

	config Config
	deps   Deps
	// service handles gRPC calls; it rejects them until the controller has started.
	service *server.Server
	log     metalog.Log
	feed    *feed.Feed
	// lock keeps other processes out of the directory of the metadata log while this one runs.
	lock *os.File
	// listener serves Kafka clients; nil if there is none.
	listener *listener.Listener
	// client reaches the active controller for the listener, and for processes that cannot.
	client *controllerclient.Client

	// candidate is set while this controller waits to be admitted to the quorum.
	candidate         atomic.Pointer[candidate]
	restore           restore
	unregisterMetrics func()
	stopping          chan struct{}
	cancel            context.CancelFunc
	running           sync.WaitGroup
	failed            chan error
	started           atomic.Bool
}

var _ lifecycle.Service = (*Server)(nil)

// New creates a controller and registers its gRPC service. Start makes it work.
func New(c Config, d Deps) (*Server, error) {
	if err := c.Validate(); err != nil {
		return nil, err
	}
	s := &Server{incarnation: uuid.Random(), config: c, deps: d, feed: feed.New(), stopping: make(chan struct{}), failed: make(chan error, 1)}
	s.tenantLimits.Logger = d.Logger
	s.restore.noticed = make(chan struct{})
	acks := feed.NewAcks()
	clock := d.Clock
	if clock == nil {
		clock = clustertime.NewClock()
	}
	host, _ := os.Hostname() // Without one, the id must do.
	s.service = &server.Server{
		Clocks: clustertime.Tally{Clock: clock, SingleProcess: c.SingleProcess}, Host: host,
		Feed: s.feed, Acks: acks, ExternalLog: len(c.EtcdEndpoints) > 0, Balancing: server.NewBalancing(),
		Follow: &feed.Server{
			Feed: s.feed, Acks: acks, InContact: s.inContact, EndOffset: s.endOffset, Stopping: s.stopping, SingleProcess: c.SingleProcess,
			OnRestore: s.noticeRestore,
		},
	}
	node := configdef.NewNode(c.Properties)
	settings := rules.Settings{
		Node: node, SessionTimeout: c.SessionTimeout, ControllerID: c.NodeID,
		SingleProcess: c.SingleProcess, DefaultListener: c.DefaultListener, Refused: s.tenantLimits.Refused,
	}
	var err, usersErr error
	settings.BootstrapUsers, usersErr = bootstrapUsers(node, c.Users)
	if usersErr != nil && !errors.Is(usersErr, errNoUsers) {
		return nil, usersErr
	}
	settings.Takeover, err = takeoverTopics(node, c.Dir)
	if err != nil {
		return nil, err
	}
	settings.Backup, err = backup.ReadImage(filepath.Join(c.Dir, backupFile))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	if d.Bucket != nil {
		settings.Point = new(backup.Point)
	}
	s.service.Controller = controller.New(controller.Options{
		ID: c.NodeID, Address: c.Address, Feed: s.feed, Acks: acks, Control: settings, Clock: d.Clock,
		// A new cluster begins with the contents of a backup, with a recovery point from the bucket, or empty. Only an empty one can fail
		// for lack of users.
		MayBootstrap: func(ctx context.Context) bool {
			err := usersErr
			if settings.Backup != nil {
				err = nil
			} else if settings.Point != nil {
				*settings.Point, err = d.Bucket.Point(ctx, s.service.Controller.ClusterID)
			}
			if err != nil && ctx.Err() == nil {
				s.fail(err)
			}
			return err == nil
		},
		TokenSweepInterval: configdef.DelegationTokenExpiryCheckIntervalMs.Duration(node),
		SnapshotBytes:      configdef.MetadataLogMaxRecordBytesBetweenSnapshots.Of(node),
		SnapshotInterval:   configdef.MetadataLogMaxSnapshotIntervalMs.Duration(node),
		BalanceInterval:    saturate.Duration(configdef.LeaderImbalanceCheckIntervalSeconds.Of(node), time.Second),
		UncleanInterval:    configdef.UncleanLeaderElectionIntervalMs.Duration(node),
		Logger:             d.Logger,
	})
	// The client knows only this controller's address, and is redirected from there to the active controller.
	s.client, err = controllerclient.New(controllerclient.Config{Targets: []string{c.Address}, Dialer: d.Dialer, Logger: d.Logger})
	if err != nil {
		return nil, err
	}
	controllerv1.RegisterControllerServer(d.Registrar, server.Forwarder{Server: s.service, Client: s.client})
	s.unregisterMetrics = d.Metrics.Register(s.collect)
	endpoints, err := listener.Endpoints(c.Properties)
	if err != nil {
		return nil, err
	}
	if len(endpoints) == 0 {
		return s, nil
	}
	acls, err := authorizer.NewOfController(c.Properties, d.Logger)
	if err != nil {
		return nil, err
	}
	s.listener, err = listener.New(listener.Config{
		NodeID: c.NodeID, Endpoints: endpoints, Properties: c.Properties, SnapshotDir: filepath.Join(c.Dir, kraftlog.DirName),
		Authorizer: acls, CaughtUp: s.IsRegistered, Handle: s.client.Handle, State: s.feed.State, Logger: d.Logger, Listen: d.Listen,
		Clock: d.Clock,
	})
	if err != nil {
		return nil, errors.Join(err, s.client.Close())
	}
	return s, nil
}

// IsRegistered reports whether the image has this run's registration, and so everything that was written before the start.
func (s *Server) IsRegistered() bool {
	return slices.ContainsFunc(s.feed.Image().Controllers(), func(c *metadata.Controller) bool { return c.IncarnationID == s.incarnation })
}

// Client reaches the active controller.
func (s *Server) Client() *controllerclient.Client { return s.client }

// inContact reports whether this controller's view of the log is live.
func (s *Server) inContact() bool { return s.started.Load() && s.log.InContact() }

// endOffset is only called once the feed is loaded, so the log is open.
func (s *Server) endOffset(ctx context.Context) (int64, error) { return s.log.EndOffset(ctx) }

// Start opens the metadata log and takes part in the quorum. It returns once the controller is serving; if that requires
// other controllers, it waits for them only briefly.
func (s *Server) Start(ctx context.Context) error {
	meta, err := loadMetaProperties(s.config.Dir, s.config.NodeID)
	if err != nil {
		return err
	}
	if s.deps.Bucket != nil && meta.clusterID == "" {
		s.config.ClusterID, err = s.deps.Bucket.ClusterID(ctx)
		if err != nil {
			return err
		}
	}
	if s.config.ClusterID != "" && meta.clusterID != "" && s.config.ClusterID != meta.clusterID {
		return fmt.Errorf("%s belongs to the cluster %s, but cluster.id is %s", s.config.Dir, meta.clusterID, s.config.ClusterID)
	}
	s.lock, err = vfs.Lock(filepath.Join(s.config.Dir, lockFile))
	if err != nil {
		return fmt.Errorf("metadata.log.dir: %w", err)
	}
	if _, err := os.Stat(s.restoredPath()); err == nil {
		s.noticeRestore()
	}
	joins := s.mustJoin(ctx, &meta)
	if !joins {
		s.log, err = s.openLog(meta, nil)
		if err != nil {
			return errors.Join(err, s.lock.Close())
		}
	}
	endpoints, err := s.listen(ctx)
	if err != nil {
		return errors.Join(err, lifecycle.Abort(ctx, s.closeLog))
	}
	runCtx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	s.cancel = cancel
	if joins {
		s.running.Go(func() { s.join(runCtx, meta, endpoints) })
	} else {
		s.serve(runCtx, meta, endpoints)
	}
	if err := s.awaitReady(ctx); err != nil {
		return errors.Join(err, lifecycle.Abort(ctx, s.Stop))
	}
	return nil
}

// serve runs the controller on the open log.
func (s *Server) serve(ctx context.Context, meta metaProperties, endpoints []metadata.Endpoint) {
	s.service.Log = s.log
	s.started.Store(true)
	s.running.Go(func() { s.run(ctx, meta, endpoints) })
	s.running.Go(func() { s.watch(ctx) })
}

// closeLog closes the log, if it is open, and unlocks the directory.
func (s *Server) closeLog(ctx context.Context) error {
	var err error
	if s.log != nil {
		err = s.log.Close(ctx)
	}
	return errors.Join(err, s.lock.Close())
}

// listen opens the client listener, if one is configured, and returns where clients reach it.
func (s *Server) listen(ctx context.Context) ([]metadata.Endpoint, error) {
	if s.listener == nil {
		return nil, nil
	}
	if err := s.listener.Start(ctx); err != nil {
		return nil, err
	}
	var endpoints []metadata.Endpoint
	for _, e := range s.listener.Endpoints {
		endpoints = append(endpoints, metadata.Endpoint{Name: e.Name, Host: e.Advertised.Host, Port: e.Advertised.Port, SecurityProtocol: int16(e.Protocol)})
	}
	return endpoints, nil
}

// openLog opens the metadata log; join lists the quorum's members if this controller is joining it.
func (s *Server) openLog(meta metaProperties, join []metalog.Member) (metalog.Log, error) {
	c := s.config
	if len(c.EtcdEndpoints) > 0 {
		return etcdlog.Connect(etcdlog.ExternalConfig{
			ID: c.NodeID, Endpoints: c.EtcdEndpoints, Prefix: c.EtcdPrefix, CompactionInterval: c.EtcdCompactionInterval,
			Username: c.EtcdUsername, Password: c.EtcdPassword, TLS: c.EtcdTLS, Logger: s.deps.Logger,
		})
	}
	token := cmp.Or(meta.clusterID, c.ClusterID)
	voters := c.Voters
	if token == "" {
		// Without an id the voters' addresses tell one new quorum from another.
		var list []string
		for _, v := range voters {
			list = append(list, fmt.Sprintf("%d@%s", v.ID, v.Address))
		}
		slices.Sort(list)
		token = "chancery:" + strings.Join(list, ",")
	}
	joinAddress := ""
	if len(c.JoinTargets) > 0 || join != nil {
		joinAddress = c.peerAddress()
		voters = nil
	}
	return etcdlog.Start(etcdlog.Config{
		ID: c.NodeID, Dir: filepath.Join(c.Dir, quorumDir), Token: token, ClusterID: meta.clusterID, Address: c.Address, DirectoryID: meta.directoryID,
		Voters: voters, Join: join, JoinAddress: joinAddress, ListenAddress: c.QuorumAddress, Identity: s.deps.Identity, ReserveBytes: c.ReserveBytes,
		Election: c.ElectionTimeout, UnsafeNoFsync: c.UnsafeNoFsync, WALSegmentBytes: c.WALSegmentBytes, Logger: s.deps.Logger,
	})
}

// run determines the cluster id, then serves until ctx is done.
func (s *Server) run(ctx context.Context, meta metaProperties, endpoints []metadata.Endpoint) {
	id, err := s.resolveClusterID(ctx, meta)
	if err != nil {
		if ctx.Err() == nil {
			s.fail(err)
		}
		return
	}
	c := s.service.Controller
	c.ClusterID = id
	c.Log = s.log
	if !s.service.ExternalLog {
		c.Corrupt = func(err error) { s.fail(etcdlog.Damaged(s.config.Dir, err)) }
	}
	reporter := &server.Reporter{
		ID: s.config.NodeID, Address: s.config.Address, Incarnation: s.incarnation, Listeners: endpoints,
		Server: s.service, Dialer: s.deps.Dialer, Logger: s.deps.Logger,
	}
	var parts sync.WaitGroup
	parts.Go(func() { c.Run(ctx) })
	parts.Go(func() { reporter.Run(ctx) })
	parts.Go(func() { s.service.HandOverWhenUnreached(ctx, sessions.SilenceLimit(c.Control.SessionTimeout)) })
	parts.Go(func() { s.kafkaLog().Run(ctx) })
	parts.Go(func() { s.service.RunBalancer(ctx) })
	parts.Go(func() { s.completeRestore(ctx) })
	parts.Wait()
}

// kafkaLog returns the copy of the metadata log that Kafka's tools read.
func (s *Server) kafkaLog() *kraftlog.Copy {
	c := s.service.Controller
	node := c.Control.Node
	return kraftlog.New(kraftlog.Config{
		Dir:          filepath.Join(s.config.Dir, kraftlog.DirName),
		SegmentBytes: int64(configdef.MetadataLogSegmentBytes.Of(node)), SegmentAge: configdef.MetadataLogSegmentMs.Duration(node),
		SnapshotBytes: c.SnapshotBytes, SnapshotInterval: c.SnapshotInterval,
		RetentionBytes: configdef.MetadataMaxRetentionBytes.Of(node), Retention: configdef.MetadataMaxRetentionMs.Duration(node),
		UnsafeNoFsync: s.config.UnsafeNoFsync, Logger: s.deps.Logger,
	}, s.feed)
}

// resolveClusterID determines the cluster's id, which on the very first start is the configured one or a new one, and
// persists it.
func (s *Server) resolveClusterID(ctx context.Context, meta metaProperties) (string, error) {
	if meta.clusterID != "" {
		return meta.clusterID, nil
	}
	proposed := s.config.ClusterID
	if proposed == "" {
		proposed = uuid.Random().String()
	}
	for {
		attempt, cancel := context.WithTimeout(ctx, attemptTimeout)
		id, err := s.log.ClusterID(attempt, proposed)
		cancel()
		if err == nil {
			if s.config.ClusterID != "" && id != s.config.ClusterID {
				return "", fmt.Errorf("the metadata log belongs to the cluster %s, but cluster.id is %s", id, s.config.ClusterID)
			}
			meta.clusterID = id
			return id, meta.store(s.config.Dir)
		}
		if err := lifecycle.Sleep(ctx, retryPause); err != nil {
			return "", err
		}
	}
}

// watch passes a fatal error of the metadata log on to Failed.
func (s *Server) watch(ctx context.Context) {
	select {
	case err := <-s.log.Failed():
		s.fail(err)
	case <-ctx.Done():
	}
}

func (s *Server) fail(err error) {
	select {
	case s.failed <- err:
	default:
	}
}

func (s *Server) awaitReady(ctx context.Context) error {
	needsOthers := len(s.config.Voters) > 1 || len(s.config.EtcdEndpoints) > 0 || len(s.config.JoinTargets) > 0
	limit := aloneTimeout
	if needsOthers {
		limit = quorumTimeout
	}
	maxWait := time.NewTimer(limit)
	defer maxWait.Stop()
	poll := time.NewTicker(readyPoll)
	defer poll.Stop()
	for s.Ready() != nil {
		select {
		case <-poll.C:
		case <-maxWait.C:
			if needsOthers {
				return nil
			}
			return fmt.Errorf("the metadata quorum in %s did not start; if its files are damaged, see docs/runbooks/controller-disk-lost.md: %w", s.config.Dir, s.Ready())
		case err := <-s.failed:
			return err
		case <-ctx.Done():
			return errors.Join(s.Ready(), ctx.Err())
		}
	}
	return nil
}

// Stop transfers leadership and stops the controller.
func (s *Server) Stop(ctx context.Context) error {
	s.unregisterMetrics()
	close(s.stopping)
	s.cancel()
	if s.listener != nil {
		s.listener.Stop()
	}
	err := s.client.Close()
	s.running.Wait()
	return errors.Join(err, s.closeLog(ctx))
}

// Failed reports a failure of the metadata log that the controller cannot recover from.
func (s *Server) Failed() <-chan error { return s.failed }

// Ready returns nil while the controller serves the metadata log and knows the active controller.
func (s *Server) Ready() error {
	if !s.inContact() {
		return s.whyNoContact()
	}
	state := s.feed.State()
	switch {
	case !state.Loaded || state.Holder.Epoch == 0:
		return errors.New("there is no active controller yet")
	case state.Holder.ID == s.config.NodeID && !s.service.Controller.IsActive():
		return errors.New("this controller is about to become active")
	case s.restore.pending.Load():
		return errors.New("completing a restore of the metadata")
	}
	return nil
}

// Warning reports problems that leave the controller ready: missing voters, a restore that was asked for and did not happen, and the
// problems of the listener for Kafka's tools.
func (s *Server) Warning() error {
	err := s.missingVoters()
	if image := s.feed.Image(); s.deps.Bucket != nil && s.Ready() == nil && len(image.Features()) > 0 && metadata.RestoreStage(image) == "" {
		err = errors.Join(err, errors.New("recovery.restore.nodes is set, but nothing is restored: that needs empty directories"))
	}
	if s.listener == nil {
		return err
	}
	return errors.Join(err, s.listener.Warning())
}

func (s *Server) whyNoContact() error {
	if c := s.candidate.Load(); c != nil {
		return c.waiting(s.config.Dir)
	}
	if !s.started.Load() {
		return errors.New("opening the metadata log")
	}
	if member, ok := s.log.(*etcdlog.Member); ok {
		return errors.Join(errors.New("no contact with a majority of the controllers, or with their leader"), member.Missing())
	}
	return fmt.Errorf("no contact with the etcd at %s (controller.etcd.endpoints)", strings.Join(s.config.EtcdEndpoints, ","))
}

// Active reports whether this controller is the one that decides.
func (s *Server) Active() bool { return s.service.Controller.IsActive() }

// Image returns the metadata that this controller knows to be durable.
func (s *Server) Image() metadata.Reader { return s.feed.Image() }

// ClusterID returns the id of the cluster, empty until it is known.
func (s *Server) ClusterID() string { return s.feed.Image().ClusterID() }
