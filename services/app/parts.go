package app

import (
	"context"
	"errors"
	"log/slog"
	"runtime"
	"strconv"
	"sync/atomic"

	"google.golang.org/grpc"

	"chancery.example/chancery.git/controllerd"
	"chancery.example/chancery.git/coordinatord"
	"chancery.example/chancery.git/gateway"
	"chancery.example/chancery.git/services/access/adminport"
	"chancery.example/chancery.git/services/access/mtls"
	"chancery.example/chancery.git/services/base/fdbudget"
	"chancery.example/chancery.git/services/base/lifecycle"
	"chancery.example/chancery.git/services/base/telemetry"
	"chancery.example/chancery.git/services/base/vfs"
	"chancery.example/chancery.git/services/cluster/clustertime"
	"chancery.example/chancery.git/services/cluster/config"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/cluster/processload"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/quota/tenantusage"
	"chancery.example/chancery.git/services/rpc/controllerclient"
	"chancery.example/chancery.git/services/rpc/coordinatorclient"
	"chancery.example/chancery.git/services/rpc/crosszone"
	"chancery.example/chancery.git/services/rpc/peerwatch"
	"chancery.example/chancery.git/services/rpc/reportrpc"
	"chancery.example/chancery.git/services/rpc/storageclient"
	"chancery.example/chancery.git/services/rpc/tieringclient"
	"chancery.example/chancery.git/services/rpc/transport"
	"chancery.example/chancery.git/storaged"
	"chancery.example/chancery.git/tiering"
)

// The names of the channels inside a process.
const (
	localController  = "controllerd"
	localStorage     = "storaged"
	localCoordinator = "coordinatord"
	localTiering     = "tiering"
	localMirroring   = "mirroring"
)

// parts is what the components of one process hand to each other. A component may use what those that it needs have put
// here; the table of components says which these are.
type parts struct {
	target    Target
	version   string
	users     string
	container bool
	settings  *config.Settings
	node      *configdef.Node
	id        int32
	logger    *slog.Logger
	logLevel  *slog.LevelVar
	disk      vfs.FS
	joint     *joint
	ready     func() error
	// warnings report problems that leave the process ready. Components add to them while they are built.
	warnings []func() error
	// unreachable is what is wrong with the advertised listeners.
	unreachable atomic.Pointer[error]
	metrics     *telemetry.Metrics
	clock       *clustertime.Clock
	buffers     *transport.Buffers
	fds         *fdbudget.Budget
	local       *transport.Local
	dialer      *transport.Dialer
	options     transport.Options
	identity    *mtls.Identity

	// ownCPU is nil if the services share one process.
	ownCPU *processload.Meter
	admin  *adminport.Server
	// routedHost is this process's address on the way to the controllers, once it is known. Only the declarer uses it.
	routedHost string
	// grpcAddress is where other services reach this process; registrars are the servers behind it.
	grpcAddress  string
	registrars   []grpc.ServiceRegistrar
	controllers  *controllerclient.Client
	follower     *metadata.Follower
	nodes        *storageclient.Nodes
	coordinators *coordinatorclient.Client
	tiers        *tieringclient.Client
	relay        *tieringclient.Relay
	reports      *reportrpc.Client
	usage        *tenantusage.Meter
	crossZone    *crosszone.Meter
	peers        *peerwatch.Watcher
	controller   *controllerd.Server
	storage      *storaged.Server
	coordinator  *coordinatord.Server
	tiering      *tiering.Server
	gateway      *gateway.Gateway
}

func newParts(o Options, ready func() error) (*parts, error) {
	metrics, err := telemetry.NewMetrics()
	if err != nil {
		return nil, err
	}
	identity, err := loadIdentity(o)
	if err != nil {
		return nil, err
	}
	node := o.Settings.Node()
	buffers := transport.NewBuffers()
	p := &parts{
		target:    o.Target,
		version:   o.Version,
		users:     o.Users,
		container: o.Container,
		settings:  o.Settings,
		node:      node,
		id:        int32(configdef.NodeID.Of(node)),
		logger:    o.Logger,
		logLevel:  o.LogLevel,
		disk:      o.Disk,
		joint:     o.joint,
		ready:     ready,
		identity:  identity,
		metrics:   metrics,
		clock:     clustertime.NewClock(),
		buffers:   buffers,
		local:     transport.NewLocal(buffers),
		options:   transport.Options{Buffers: buffers, Identity: identity, Authorize: authorize, MaxRequestBytes: configdef.SocketRequestMaxBytes.Of(node)},
	}
	descriptors := fdbudget.ProcessLimit()
	if o.joint != nil {
		descriptors /= JoinedShares
		p.warnings = append(p.warnings, o.joint.warning)
	}
	p.fds = fdbudget.New(descriptors, o.Logger)
	p.options.Descriptors = p.fds
	p.options.WindowBytes = int32(configdef.GRPCWindowBytes.Of(node))
	p.options.Self = &transport.Self{Role: mtls.Role(o.Target), ID: p.id, Cluster: p.clusterID, IsSibling: p.isOtherController}
	metrics.Register(p.fds.Collect)
	metrics.Register(func(to *telemetry.Scrape) {
		to.Gauge("chancery_build_info", "Always 1; the labels describe the process.", 1,
			"role", string(o.Target), "node_id", strconv.Itoa(int(p.id)), "version", o.Version, "go_version", runtime.Version())
		if configdef.ServicesOf(string(o.Target)).Has(configdef.Storaged | configdef.Gateway) {
			to.Gauge("chancery_pool_info", "Always 1; the label is the pool of a storage node or a gateway.", 1, "pool", configdef.NodePool.Of(node))
		}
	})
	p.dialer = transport.NewDialer(p.options, p.local)
	return p, nil
}

// inOneProcess reports whether the services of this process are the whole cluster, and so reach each other without a network.
func (p *parts) inOneProcess() bool { return p.target == All }

// address is where others reach a service of this process.
func (p *parts) address(local string) string {
	if p.inOneProcess() {
		return transport.LocalAddress(local)
	}
	return p.grpcAddress
}

// registrar is where a service registers what it offers to others.
func (p *parts) registrar(local string) grpc.ServiceRegistrar {
	if p.inOneProcess() {
		return p.local.Channel(local)
	}
	return registrars(p.registrars)
}

// registrars registers on each of several servers.
type registrars []grpc.ServiceRegistrar

// RegisterService makes registrars a grpc.ServiceRegistrar.
func (rs registrars) RegisterService(desc *grpc.ServiceDesc, impl any) {
	for _, r := range rs {
		r.RegisterService(desc, impl)
	}
}

// closer is a part that works as soon as it is created and only has to be closed.
type closer func() error

var _ lifecycle.Service = closer(nil)

// Start does nothing.
func (closer) Start(context.Context) error { return nil }

// Stop closes.
func (c closer) Stop(context.Context) error { return c() }

// Failed is nil.
func (closer) Failed() <-chan error { return nil }

// Ready is nil.
func (closer) Ready() error { return nil }

// task is a part that runs a function from its start to its stop.
type task struct {
	closer
	run func(context.Context)
}

// Start runs the function in the background.
func (t *task) Start(ctx context.Context) error {
	stop := background(context.WithoutCancel(ctx), t.run)
	t.closer = func() error {
		stop()
		return nil
	}
	return nil
}

// followed is the metadata follower; it has started when the cluster's metadata is here, so that services begin with it.
type followed struct {
	*metadata.Follower
	controllers *controllerclient.Client
}

// Ready adds which controllers were tried, and how they failed.
func (f followed) Ready() error {
	if err := f.Follower.Ready(); err != nil {
		return errors.Join(err, f.controllers.Unavailable())
	}
	return nil
}

// Start waits for a controller as long as the context lives.
func (f followed) Start(ctx context.Context) error {
	if err := f.Follower.Start(ctx); err != nil {
		return err
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer background(ctx, func(ctx context.Context) {
		select {
		case err := <-f.Failed():
			cancel(err)
		case <-ctx.Done():
		}
	})()
	if f.AwaitReady(ctx) != nil {
		return errors.Join(context.Cause(ctx), lifecycle.Abort(ctx, f.Stop))
	}
	return nil
}
