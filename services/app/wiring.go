package app

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strings"
	"time"

	"chancery.example/chancery.git/controllerd"
	"chancery.example/chancery.git/coordinatord"
	"chancery.example/chancery.git/gateway"
	controllerv1 "chancery.example/chancery.git/proto/controller/v1"
	"chancery.example/chancery.git/services/access/adminport"
	"chancery.example/chancery.git/services/access/audit"
	"chancery.example/chancery.git/services/access/listener"
	"chancery.example/chancery.git/services/access/mtls"
	"chancery.example/chancery.git/services/base/fdbudget"
	"chancery.example/chancery.git/services/base/lifecycle"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/cluster/processload"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/rpc/controllerclient"
	"chancery.example/chancery.git/services/rpc/coordinatorclient"
	"chancery.example/chancery.git/services/rpc/crosszone"
	"chancery.example/chancery.git/services/rpc/flows"
	"chancery.example/chancery.git/services/rpc/instances"
	"chancery.example/chancery.git/services/rpc/peerwatch"
	"chancery.example/chancery.git/services/rpc/reportrpc"
	"chancery.example/chancery.git/services/rpc/storageclient"
	"chancery.example/chancery.git/services/rpc/storagerpc"
	"chancery.example/chancery.git/services/rpc/tieringclient"
	"chancery.example/chancery.git/services/rpc/transport"
	"chancery.example/chancery.git/storaged"
	"chancery.example/chancery.git/tiering"
)

// buildAdmin creates the HTTP port for operators, where one is wanted.
func buildAdmin(p *parts) (lifecycle.Service, error) {
	addresses := configdef.AdminListeners.Of(p.node)
	if len(addresses) == 0 {
		return nil, nil
	}
	if _, _, err := net.SplitHostPort(addresses[0]); err != nil {
		return nil, fmt.Errorf("admin.listeners=%s: expected host:port, such as %s", addresses[0], adminAddress)
	}
	proxies, err := listener.AllProxies(p.settings.Map())
	if err != nil {
		return nil, err
	}
	p.admin = adminport.New(adminport.Config{
		Address: addresses[0], Ready: p.ready, Warning: p.warning, Metrics: p.metrics, Identity: p.identity, Logger: p.logger,
		AwaitsStore: func() bool { return p.tiering != nil && p.tiering.AwaitsStore() },
		HideNames:   hasAuthorizer(p.node), HasACLs: p.mayHaveACLs,
		Wrap:  func(l net.Listener) net.Listener { return proxies.Optional(p.fds.Listener(l, fdbudget.Admin)) },
		Audit: audit.New(p.node, p.logger),
	})
	p.admin.Handle("GET /readyz/replicas", adminport.Probe, p.readyzReplicas)
	p.admin.Handle("GET "+report.FilesPath, adminport.Operate, func(w http.ResponseWriter, _ *http.Request) {
		_ = json.NewEncoder(w).Encode(p.settings.Sums) // The caller has gone.
	})
	return p.admin, nil
}

// buildCPUMeter measures how idle the process is.
func buildCPUMeter(p *parts) (lifecycle.Service, error) {
	meter := processload.NewMeter()
	p.metrics.Register(meter.Collect)
	if !p.inOneProcess() {
		p.ownCPU = meter
	}
	return &task{run: meter.Run}, nil
}

// buildServers creates the gRPC servers of a process whose services others dial. Services of one process need none.
func buildServers(p *parts) (lifecycle.Service, error) {
	if p.inOneProcess() {
		return nil, nil
	}
	var err error
	p.grpcAddress, err = dialable(p.node)
	if err != nil {
		return nil, err
	}
	options := p.options
	if p.target != Storaged {
		options.WindowBytes = 0 // Only a storage node bounds the sum of what its callers send.
	}
	servers := lifecycle.NewGroup(p.logger)
	for _, address := range configdef.GRPCListeners.Of(p.node) {
		s, err := transport.NewServer(address, options, p.logger)
		if err != nil {
			return nil, err
		}
		p.registrars = append(p.registrars, s)
		servers.Add(address, s)
	}
	return servers, nil
}

// connectControllers creates the client of the controllers.
func (p *parts) connectControllers() error {
	targets := []string{transport.LocalAddress(localController)}
	if !p.inOneProcess() {
		var err error
		targets, err = bootstrapControllers(p.node)
		if err != nil {
			return err
		}
	}
	var err error
	p.controllers, err = controllerclient.New(controllerclient.Config{Targets: targets, Dialer: p.dialer.To(mtls.Controller), Logger: p.logger})
	return err
}

// buildMetadata creates the client of the controllers and the follower of their metadata log.
func buildMetadata(p *parts) (lifecycle.Service, error) {
	if err := p.connectControllers(); err != nil {
		return nil, err
	}
	p.warnings = append(p.warnings, p.controllers.Unavailable)
	p.follower = metadata.NewFollower(metadata.Config{
		Kind:        p.memberKind(),
		ID:          p.id,
		ClusterID:   configdef.ClusterID.Of(p.node),
		Source:      p.controllers,
		Logger:      p.logger,
		MemberEpoch: p.memberEpoch,
	})
	p.follower.Subscribe(metadata.PublisherFunc(func(context.Context, *metadata.Delta, *metadata.Image) {
		p.controllers.SetActive(p.follower.ActiveController().Address)
	}))
	group := lifecycle.NewGroup(p.logger)
	group.Add("controller client", closer(p.controllers.Close))
	if !p.inOneProcess() {
		group.Add("links to the controllers", &task{run: p.controllers.Watch})
	}
	group.Add("follower", followed{p.follower, p.controllers})
	return group, nil
}

// memberKind is what a process follows the metadata as. A process that runs everything counts as its storage node, since
// controllers wait for the acknowledgements of storage nodes.
func (p *parts) memberKind() controllerv1.ServiceKind {
	if p.inOneProcess() {
		return memberKinds[mtls.Storage]
	}
	return memberKinds[mtls.Role(p.target)]
}

// memberEpoch is the broker epoch of this process's storage node; -1 without one, or while it is not registered.
func (p *parts) memberEpoch() int64 {
	if p.storage == nil {
		return -1
	}
	return p.storage.BrokerEpoch()
}

// buildClients creates the clients of storage nodes, coordinators and tiering instances, and keeps them up to date with the metadata.
func buildClients(p *parts) (lifecycle.Service, error) {
	self := metadata.Member{Kind: metadata.ServiceKind(p.memberKind()), ID: p.id}
	zone := configdef.BrokerRack.Of(p.node)
	p.crossZone = crosszone.New(crosszone.Config{Self: self, Zone: zone, Image: p.image, Usage: p.usage})
	p.metrics.Register(p.crossZone.Collect)
	rule := flows.RuleOf(p.node)
	p.nodes = storageclient.New(storageclient.Config{
		Self:      self,
		CrossZone: p.crossZone,
		Image:     p.image,
		Connect: func(id int32, address string) (storageclient.RemoteNode, error) {
			client, err := storagerpc.NewClient(address, storagerpc.ClientConfig{
				Dialer: p.dialer.To(mtls.Storage).Instance(id), Identity: p.identity, Descriptors: p.fds, Logger: p.logger,
				Flows: rule,
			})
			if node := p.joint.nodeAt(id, address); node != nil && err == nil {
				return storagerpc.Direct{Client: client, Node: node}, nil
			}
			return client, err
		},
	})
	p.coordinators = coordinatorclient.New(instances.Config{Image: p.image, Await: p.follower.Await, Dialer: p.dialer.To(mtls.Coordinator)})
	p.reports = reportrpc.NewClient(p.dialer)
	p.tiers = tieringclient.New(tieringclient.Config{
		Config: instances.Config{Image: p.image, Await: p.follower.Await, Dialer: p.dialer.To(mtls.Tiering), Flows: rule},
		Self:   self, Zone: zone, CrossZone: p.crossZone,
	})
	p.relay = tieringclient.NewRelay(instances.Config{Image: p.image, Dialer: p.dialer.To(mtls.Tiering), Flows: rule}, self, zone)
	p.follower.Subscribe(metadata.PublisherFunc(func(_ context.Context, delta *metadata.Delta, image *metadata.Image) {
		p.crossZone.Update(delta)
		p.nodes.Update(image)
		p.coordinators.Update(image)
		p.tiers.Update(image)
		p.reports.Update(image)
		p.relay.Update(image)
	}))
	return closer(func() error {
		return errors.Join(p.relay.Close(), p.reports.Close(), p.tiers.Close(), p.coordinators.Close(), p.nodes.Close())
	}), nil
}

// image is the newest metadata image.
func (p *parts) image() metadata.Reader { return p.follower.Image() }

// buildController creates a controller.
func buildController(p *parts) (lifecycle.Service, error) {
	c, err := controllerConfig(p)
	if err != nil {
		return nil, err
	}
	server, err := controllerd.New(c, controllerd.Deps{
		Clock:     p.clock,
		Registrar: p.registrar(localController), Dialer: p.dialer.To(mtls.Controller), Identity: p.identity,
		Listen: p.fds.ListenFunc(fdbudget.Client), Metrics: p.metrics, Logger: p.logger, Bucket: restoreSource(p),
	})
	if err != nil {
		return nil, err
	}
	if p.admin != nil {
		server.OfferRoutes(p.admin)
	}
	p.controller = server
	p.warnings = append(p.warnings, server.Warning)
	if !p.inOneProcess() {
		p.showReachability(peerwatch.New(peerwatch.Config{Self: metadata.Member{Kind: metadata.Voter, ID: p.id}, Image: server.Image}))
	}
	return server, nil
}

// storageSettings returns the settings that a storage node shows as its own. It leaves out a metadata.log.dir that the user has not set,
// which is only the default of a controller in the same process. If one process runs all services, it adds two settings that hold there
// without being set: advertised.listeners, and the controller.quorum.voters of the only controller.
func storageSettings(p *parts) map[string]string {
	out := p.settings.Map()
	if w := p.settings.Where("metadata.log.dir"); w == dataFlag || w == allDefault {
		delete(out, "metadata.log.dir")
	}
	if !p.inOneProcess() {
		return out
	}
	listeners := out["listeners"]
	if _, ok := out["advertised.listeners"]; !ok {
		out["advertised.listeners"] = listeners
	}
	if _, ok := out["controller.quorum.voters"]; !ok {
		first, _, _ := strings.Cut(listeners, ",")
		_, address, _ := strings.Cut(first, "://")
		out["controller.quorum.voters"] = fmt.Sprintf("%d@%s", p.id, address)
	}
	return out
}

// buildStorage creates a storage node. Others in this process call it directly.
func buildStorage(p *parts) (lifecycle.Service, error) {
	endpoint := p.endpoint(localStorage)
	var err error
	p.storage, err = storaged.New(storaged.Config{
		NodeID:     p.id,
		ClusterID:  configdef.ClusterID.Of(p.node),
		LogDirs:    configdef.LogDirs.Of(p.node),
		Rack:       configdef.BrokerRack.Of(p.node),
		Endpoints:  []metadata.Endpoint{endpoint},
		Properties: storageSettings(p),
	}, storaged.Deps{
		Clock:        p.clock,
		Disk:         p.disk,
		Metadata:     p.follower,
		Tiering:      p.tiers,
		Relay:        p.storageRelay(),
		Controller:   p.controllers,
		ReportLoad:   p.controllers.ReportLoad,
		Nodes:        p.nodes.Node,
		RoundTrip:    p.roundTripToNode,
		Coordinators: p.coordinators,
		Metrics:      p.metrics,
		Descriptors:  p.fds,
		CrossZone:    p.crossZone,
		Usage:        p.usage,
		CPU:          p.ownCPU,
		LogLevel:     p.logLevel,
		Logger:       p.logger,
	})
	if err != nil {
		return nil, err
	}
	p.usage.Measure(tenant.ProducerIDs, p.storage.CountProducers)
	p.storage.RegisterReports(p.registrar(localStorage))
	p.warnings = append(p.warnings, p.storage.Full, p.storage.DiskTrouble)
	p.nodes.AddLocal(p.id, p.storage.Node())
	if p.inOneProcess() {
		return p.storage, nil
	}
	address := transport.JoinAddress(endpoint.Host, endpoint.Port)
	p.joint.offer(addressedNode{p.storage.Node(), p.id, address})
	served := servedStorage{Server: p.storage, identity: p.identity}
	served.streams = storagerpc.Register(p.registrar(localStorage), p.storage.Node(), storagerpc.ServerConfig{
		Buffers: p.buffers, AppendBytes: configdef.GRPCAppendMemoryBytes.Of(p.node), Logger: p.logger,
	})
	if configdef.FetchFilePassingEnable.Of(p.node) {
		served.filesAddress = address
	}
	return served, nil
}

// servedStorage is a storage node together with the gRPC streams over which other processes reach it.
type servedStorage struct {
	*storaged.Server
	streams *storagerpc.Server
	// filesAddress is empty if the node passes no files.
	filesAddress string
	identity     *mtls.Identity
}

// Start starts the node.
func (s servedStorage) Start(ctx context.Context) error {
	err := s.Server.Start(ctx)
	if err == nil && s.filesAddress != "" {
		s.streams.PassFiles(s.filesAddress, s.identity)
	}
	return err
}

// Stop stops the node first and closes the streams afterwards, so that the requests which the node has accepted still get their answers.
func (s servedStorage) Stop(ctx context.Context) error {
	defer s.streams.Close()
	return s.Server.Stop(ctx)
}

func (p *parts) instance(local string) controllerclient.Instance {
	return controllerclient.Instance{
		NodeID: p.id, ClusterID: configdef.ClusterID.Of(p.node), Rack: configdef.BrokerRack.Of(p.node), Version: p.version,
		Endpoints: []metadata.Endpoint{p.endpoint(local)}, Properties: p.settings.Map(),
	}
}

func buildCoordinator(p *parts) (lifecycle.Service, error) {
	c, err := coordinatord.New(p.instance(localCoordinator), coordinatord.Deps{
		Clock:        p.clock,
		Leaders:      p.reports,
		CrossZone:    p.crossZone,
		Usage:        p.usage,
		Metadata:     p.follower,
		Nodes:        p.nodes.Node,
		Coordinators: p.coordinators,
		Controller:   p.controllers,
		Metrics:      p.metrics,
		Logger:       p.logger,
	})
	if err != nil {
		return nil, err
	}
	p.coordinator = c
	c.Register(p.registrar(localCoordinator))
	if p.inOneProcess() {
		p.coordinators.AddLocal(p.id, p.local.Channel(localCoordinator))
	}
	return c, nil
}

func buildTiering(p *parts) (lifecycle.Service, error) {
	t, err := tiering.New(p.instance(localTiering), tiering.Deps{
		Clock:    p.clock,
		Metadata: p.follower, Controller: p.controllers, Nodes: p.nodes.Node, Usage: p.usage, Metrics: p.metrics, Logger: p.logger,
		Peers: p.tiers, Coordinators: p.coordinators, LoadIn: p.relay.Load, CrossZone: p.crossZone, CPU: p.ownCPU, Reread: p.settings.Reread,
	})
	if err != nil {
		return nil, err
	}
	p.tiering = t
	p.usage.MeasureRemote(t.RemoteSizes)
	t.Register(p.registrar(localTiering))
	if p.admin != nil && configdef.RemoteLogStorageSystemEnable.Of(p.node) {
		t.Offer(p.admin)
	}
	if p.inOneProcess() {
		p.tiers.AddLocal(p.id, p.local.Channel(localTiering))
	}
	return t, nil
}

// endpoint is how a member registers the address that other services dial.
func (p *parts) endpoint(local string) metadata.Endpoint {
	host, port, _ := transport.SplitAddress(p.address(local)) // dialable has checked it.
	return metadata.Endpoint{Name: metadata.GRPCEndpoint, Host: host, Port: port}
}

func buildGateway(p *parts) (lifecycle.Service, error) {
	var peers gateway.Peers
	if p.peers != nil {
		peers = p.peers
	}
	g, err := gateway.New(gateway.Config{NodeID: p.id, Properties: p.settings.Map(), Version: p.version, Container: p.container}, gateway.Deps{
		Now:         p.clock.Now,
		WrongClocks: p.clock.Disagreements,
		Peers:       peers,
		CrossZone:   p.crossZone,
		Image:       p.image,
		Await:       p.follower.Await,
		Storage:     p.nodes.Node,
		Controller:  p.controllers,
		Allocator:   p.controllers.ReportQuotas,
		Usage:       p.usage,
		Coordinator: p.coordinators,
		Reports:     p.reports,
		Tiering:     p.tiers,
		Relay:       p.gatewayRelay(),
		NewMember: func(c controllerclient.MemberConfig) gateway.Member {
			return controllerclient.NewMember(p.controllers, c)
		},
		NewConsole: p.newConsole,
		Listen:     p.fds.ListenFunc(fdbudget.Client), MaxSockets: p.fds.Available(fdbudget.Client),
		Buffers: p.buffers,
		Metrics: p.metrics,
		Logger:  p.logger,
	})
	if err != nil {
		return nil, err
	}
	if p.admin != nil {
		g.Offer(p.admin)
	}
	p.gateway = g
	p.warnings = append(p.warnings, g.Warning)
	if p.inOneProcess() {
		return lateGateway{g, p}, nil
	}
	return g, nil
}

// lateGateway opens its ports when the services behind it serve, because tests often wait only for the port.
type lateGateway struct {
	*gateway.Gateway
	p *parts
}

// backendPatience is the longest that a lateGateway waits. It then opens its ports anyway, so that clients and the console can say what is
// wrong with a process that is not ready.
const backendPatience = 15 * time.Second

// Start waits, and starts the gateway.
func (g lateGateway) Start(ctx context.Context) error {
	for began := time.Now(); !g.backendsServe() && time.Since(began) < backendPatience; {
		if err := lifecycle.Sleep(ctx, readyInterval); err != nil {
			return err
		}
	}
	return g.Gateway.Start(ctx)
}

func (g lateGateway) backendsServe() bool {
	return g.p.storage.Ready() == nil && g.p.coordinator.ServesAll(g.p.follower.Image())
}
