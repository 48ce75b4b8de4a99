// Package gateway is the service that speaks Kafka's protocol with clients.
//
// It owns the connections of clients and the state of their fetch sessions, and nothing that outlives the process. It
// must never keep a copy of what storage nodes, controllers or coordinators own, except for the metadata image that it follows, and
// the newest records, which their node confirms for each fetch.
//
// A gateway accepts connections before it registers, so that no client is sent to a closed port. It registers as stopping
// while its clients go elsewhere, and unregisters when it has closed their connections.
package gateway

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"net"
	"net/http"
	"os"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/mem"

	"chancery.example/chancery.git/gateway/internal/fetch"
	"chancery.example/chancery.git/gateway/internal/fetchsession"
	"chancery.example/chancery.git/gateway/internal/handler"
	"chancery.example/chancery.git/gateway/internal/inbound"
	"chancery.example/chancery.git/gateway/internal/load"
	"chancery.example/chancery.git/gateway/internal/memory"
	"chancery.example/chancery.git/gateway/internal/produce"
	"chancery.example/chancery.git/gateway/internal/registry"
	"chancery.example/chancery.git/gateway/internal/reports"
	"chancery.example/chancery.git/gateway/internal/routing"
	"chancery.example/chancery.git/gateway/internal/server"
	"chancery.example/chancery.git/gateway/internal/throttle"
	"chancery.example/chancery.git/gateway/internal/topicusage"
	"chancery.example/chancery.git/gateway/internal/wire"
	controllerv1 "chancery.example/chancery.git/proto/controller/v1"
	"chancery.example/chancery.git/services/access/adminport"
	"chancery.example/chancery.git/services/access/audit"
	"chancery.example/chancery.git/services/access/authorizer"
	"chancery.example/chancery.git/services/access/listener"
	"chancery.example/chancery.git/services/access/mtls"
	"chancery.example/chancery.git/services/base/lifecycle"
	"chancery.example/chancery.git/services/base/telemetry"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/cluster/processload"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/quota/fairqueue"
	"chancery.example/chancery.git/services/quota/pacer"
	"chancery.example/chancery.git/services/quota/tenantusage"
	"chancery.example/chancery.git/services/rpc/controllerclient"
	"chancery.example/chancery.git/services/rpc/crosszone"
	"chancery.example/chancery.git/services/rpc/reportrpc"
)

// The services that the gateway's handlers call.
type (
	// Controller takes requests to the active controller; *controllerclient.Client is one.
	Controller = handler.Controller
	// Coordinator takes requests to the owners of coordinator shards; *coordinatorclient.Client is one.
	Coordinator = handler.Coordinator
	// Tiering reads what is in the remote tier only; *tieringclient.Client is one.
	Tiering = handler.Tiering
	// Relay takes records to other zones through the object store; *tieringclient.Relay is one.
	Relay = produce.Relay
)

// Member is the gateway's registration; *controllerclient.Member is one.
type Member interface {
	lifecycle.Service
	AnnounceStop()
}

// Deps are the dependencies of a gateway.
type Deps struct {
	// Image is the newest metadata image that is known here, and Await waits until it is at least at an offset: those of a
	// *metadata.Follower.
	Image func() metadata.Reader
	Await func(ctx context.Context, offset int64) error
	// Storage finds storage nodes; Node of a *storageclient.Nodes.
	Storage     func(nodeID int32) (storage.Node, error)
	Controller  Controller
	Coordinator Coordinator
	Tiering     Tiering
	// Relay is nil if the gateway has no zone.
	Relay Relay
	// Peers is nil if all services run in this process.
	Peers Peers
	// Reports reaches the other services for their parts of reports.
	Reports *reportrpc.Client
	// Allocator is needed for limits over all gateways.
	Allocator throttle.Allocator
	// CrossZone counts the process's bytes between zones; nil without a zone.
	CrossZone *crosszone.Meter
	// Usage counts the tenants' connections and traffic, and knows their stored bytes. It may be nil.
	Usage *tenantusage.Meter
	// NewMember creates the gateway's registration, normally with controllerclient.NewMember. Nil leaves it unregistered.
	NewMember func(controllerclient.MemberConfig) Member
	// NewConsole creates the web console. Nil leaves the gateway without one.
	NewConsole func(ConsoleHost) (Console, error)
	// Buffers lends the buffers of produce requests; a *transport.Buffers is one.
	Buffers mem.BufferPool
	// Metrics registers the gateway's metrics; it may be nil.
	Metrics *telemetry.Metrics
	Logger  *slog.Logger
	// Listen opens sockets; nil means TCP.
	Listen func(address string) (net.Listener, error)
	// MaxSockets is how many connections Listen admits; 0 means any number.
	MaxSockets int
	// Now is the clock; nil means the system's.
	Now func() time.Time
	// WrongClocks, if set, returns the clocks that disagree with the cluster.
	WrongClocks func() []report.Disagreement
}

// Gateway is the service.
type Gateway struct {
	config   Config
	settings *settings
	deps     Deps
	// own has this gateway's listeners by name.
	own       map[string]metadata.Listener
	addresses *routing.Addresses
	sessions  *fetchsession.Cache
	pacer     *pacer.Pacer
	turns     *fairqueue.Set
	listeners *listener.Server
	server    *server.Server
	console   Console
	registry  *registry.Registry
	scrapes   *reports.Scrapes
	member    Member
	// started is set once Start has opened all ports and set member.
	started atomic.Bool
	acls    *authorizer.OfCluster
	quotas  *throttle.Manager
	exports exports
	load    *load.Monitor

	handlers    *handler.Handlers
	reports     *reportrpc.Gatherer
	stopReports func()
	// withdrawn is set by watchLinks, which stopWatching ends.
	withdrawn    atomic.Pointer[error]
	stopWatching func()
	stopping     atomic.Bool
}

var _ lifecycle.Service = (*Gateway)(nil)

// New checks the settings and creates a gateway.
func New(config Config, deps Deps) (*Gateway, error) {
	s, err := newSettings(config)
	if err != nil {
		return nil, err
	}
	if deps.Now == nil {
		deps.Now = time.Now
	}
	g := &Gateway{config: config, settings: s, deps: deps, own: make(map[string]metadata.Listener), sessions: fetchsession.NewCache(s.sessions, s.sessionEviction), pacer: pacer.New(s.node, deps.Now)}
	g.sessions.Usage = deps.Usage
	if deps.Usage != nil {
		deps.Usage.Measure(tenant.FetchSessions, func(add func(string, int64)) { g.sessions.InUse(deps.Now(), add) })
	}
	g.sessions.TenantBytes = memory.TenantBytes(s.server.MaxQueuedBytes) / 2
	g.turns = fairqueue.New(func() *tenant.Set { return deps.Image().Tenants() })
	g.acls, err = authorizer.NewOfCluster(config.Properties, deps.Logger)
	if err != nil {
		return nil, err
	}
	g.listeners, err = listener.New(
		listener.Config{Node: s.node, NodeID: config.NodeID, Endpoints: s.endpoints, TenantListeners: configdef.TenantListenerNames.Of(s.node), HostPrefixes: s.hostPrefixes},
		listener.Deps{Image: deps.Image, Logger: deps.Logger, Now: deps.Now, Listen: deps.Listen, LoginCPU: g.turns.CPU.Logins})
	if err != nil {
		return nil, err
	}
	g.exports, err = newExports(config.NodeID, s.node, deps)
	if err != nil {
		return nil, err
	}
	s.handler.GatewayID = config.NodeID
	g.addresses = routing.NewAddresses(g.own, g.pool())
	g.reports = &reportrpc.Gatherer{Client: deps.Reports, GatewayID: config.NodeID, Image: deps.Image, Await: deps.Await, Node: s.node, Usage: deps.Usage}
	g.reports.Controller = deps.Controller
	g.reports.WrongClocks = deps.WrongClocks
	g.reports.Listeners = g.ListenerSetups
	if deps.Peers != nil {
		g.reports.Reaches = deps.Peers.Reaches
	}
	g.load = load.New(config.NodeID)
	shared := inbound.Gateway{
		Node: s.node, Image: deps.Image, Await: deps.Await, Storage: deps.Storage, Pacer: g.pacer, Load: g.load, Addresses: g.addresses,
		Messages: new(wire.MessageCache), Now: deps.Now, Logger: deps.Logger, Audit: audit.New(s.node, deps.Logger), Turns: g.turns,
		TopicUsage: topicusage.New(deps.Image, deps.Now),
	}
	g.quotas = throttle.New(config.NodeID, s.node, throttle.Deps{Image: deps.Image, Allocator: deps.Allocator, Usage: deps.Usage, Now: deps.Now, Logger: deps.Logger})
	g.scrapes = reports.NewScrapes(g.reports, g.quotas, g.acls, shared.Audit)
	g.registry, err = g.newRegistry(shared)
	if err != nil {
		return nil, err
	}
	g.reports.Schemas = g.registry
	g.console, err = g.newConsole()
	if err != nil {
		return nil, err
	}
	producer := produce.New(shared, deps.Relay)
	producer.Schemas = g.registry
	g.handlers = handler.New(s.handler, handler.Deps{
		Gateway: shared, Controller: deps.Controller, Coordinator: deps.Coordinator, Tiering: deps.Tiering,
		Produce: producer, Fetch: fetch.New(shared, config.NodeID, g.sessions, deps.Tiering, deps.CrossZone),
		Authorizer: g.acls, Reports: g.reports, CheckStores: g.listeners.CheckConfigs, ClientMetrics: g.exports.clientMetrics,
		RegistryURL: g.registryURLFor, CheckPromotion: g.registry.CheckPromotion,
	})
	s.server.MaxConnections = g.maxConnections
	g.server = server.New(s.server, server.Deps{
		Tracer: g.exports.tracer, Quotas: g.quotas, CPU: g.turns.CPU, Load: g.load, Listeners: g.listeners, Handlers: g.handlers,
		AskGateways: g.askGateways, TopicUsage: shared.TopicUsage, Buffers: deps.Buffers, Now: deps.Now, Logger: deps.Logger,
	})
	g.load.Watch(load.Deps{Server: g.server, Image: deps.Image, Process: processload.Read})
	g.load.Provide(&g.reports.Own)
	deps.CrossZone.Provide(&g.reports.Own)
	g.server.Traffic().Provide(&g.reports.Own, config.NodeID)
	reportrpc.Provide(&g.reports.Own, report.UnsupportedClients, g.server.UnsupportedClients)
	reportrpc.Provide(&g.reports.Own, report.ExposedProducers, g.server.ExposedProducers)
	reportrpc.Provide(&g.reports.Own, report.PinnedConnections, g.server.PinnedConnections)
	reportrpc.Provide(&g.reports.Own, report.TopicUsages, shared.TopicUsage.Report)
	reportrpc.Provide(&g.reports.Own, report.Throttles, g.quotas.Throttles)
	reportrpc.Provide(&g.reports.Own, report.QuotaHistory, g.quotas.History)
	reportrpc.Provide(&g.reports.Own, report.TenantListeners, g.tenantListeners)
	reportrpc.Provide(&g.reports.Own, report.FilePasswords, g.filePasswords)
	reportrpc.Provide(&g.reports.Own, report.SharedAddresses, g.sharedAddresses)
	return g, nil
}

// maxConnections is the gateway's max.connections, or less if the process has too few file descriptors for that.
func (g *Gateway) maxConnections() int {
	n := configdef.MaxConnections.Of(metadata.Configs(g.deps.Image(), g.settings.node))
	return min(cmp.Or(n, math.MaxInt32), cmp.Or(g.deps.MaxSockets, math.MaxInt32))
}

// askGateways asks all gateways for their load.
func (g *Gateway) askGateways(ctx context.Context) map[int32]report.Gateway {
	answers := map[int32]report.Gateway{}
	for _, row := range reportrpc.Gather(ctx, g.reports, mtls.Gateway, report.Gateways, report.HistoryQuery{}).Rows {
		answers[row.ID] = row
	}
	return answers
}

// Offer adds the gateway's routes to an admin port.
func (g *Gateway) Offer(admin *adminport.Server) {
	reports.Routes{From: g.reports, Quotas: g.quotas, ChangeTenant: g.handlers.ChangeOwnResource}.Offer(admin)
	admin.Handle(reports.LagRoute, adminport.Observe, reports.ServeLag(g.reports))
	admin.Handle("POST "+report.SpreadPath, adminport.Operate, func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprintf(w, "closing %d connections within %s\n", g.server.Spread(), report.SpreadTime)
	})
	admin.Handle("GET /console", adminport.Probe, redirectTo("console", "console.listeners", g.ConsoleURLs))
	admin.Handle("GET /schema-registry", adminport.Probe, redirectTo("schema registry", "schema.registry.listeners", g.RegistryURLs))
}

// Start opens the listeners and then registers the gateway. Ready reports when the registration has been accepted.
func (g *Gateway) Start(ctx context.Context) error {
	bound, err := g.listeners.Listen()
	if err != nil {
		return err
	}
	if g.config.Properties["super.users"] != "" && g.acls.In(g.deps.Image()) == nil {
		g.deps.Logger.Warn("super.users is set but authorizer.class.name is not: every client may do everything")
	}
	g.deps.Metrics.Register(g.collect)
	g.exports.start()
	endpoints := g.advertise(bound)
	g.server.Serve()
	if err := errors.Join(g.registry.Start(), g.console.Start()); err != nil {
		return errors.Join(err, g.Stop(ctx))
	}
	if g.deps.NewMember == nil {
		g.started.Store(true)
		return nil
	}
	host, _ := os.Hostname() // Without one, people see the gateway's id.
	g.member = g.deps.NewMember(controllerclient.MemberConfig{
		Kind: controllerv1.ServiceKind_SERVICE_KIND_GATEWAY, ID: g.config.NodeID, ClusterID: g.deps.Image().ClusterID(),
		Rack: configdef.BrokerRack.Of(g.settings.node), Endpoints: endpoints, Version: g.config.Version, Host: host,
		HeartbeatInterval: configdef.BrokerHeartbeatIntervalMs.Duration(g.settings.node),
		AppliedOffset:     func() int64 { return g.deps.Image().Offset() }, Logger: g.deps.Logger,
	})
	if err := g.member.Start(ctx); err != nil {
		g.member = nil
		return errors.Join(err, g.Stop(ctx))
	}
	g.stopReports = g.reports.Start()
	g.stopWatching = g.startWatching(ctx)
	g.started.Store(true)
	return nil
}

// Stop keeps serving while clients move away, finishes the requests in flight, closes all connections, and unregisters. If the
// process is killed meanwhile, the controller fences it like any other, which ends its consumers' record locks.
func (g *Gateway) Stop(ctx context.Context) error {
	defer g.exports.stop()
	defer g.registry.Stop(ctx)
	defer g.console.Stop(ctx)
	g.stopping.Store(true)
	if g.member == nil {
		return g.server.Stop(ctx)
	}
	defer g.stopReports()
	g.stopWatching()
	g.member.AnnounceStop()
	if !configdef.ShutdownDelayMs.IsSet(g.settings.node) && g.awaitStopping(ctx) {
		g.server.HandOver(ctx)
	}
	err := g.server.Stop(ctx)
	return errors.Join(err, g.member.Stop(ctx))
}

// announceTimeout is how long a gateway waits to see itself as stopping.
const announceTimeout = 3 * time.Second

// awaitStopping waits for an image in which this gateway is stopping. Until then Metadata would send clients back here. It returns false if
// that takes too long, or if there are no clients to move.
func (g *Gateway) awaitStopping(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, announceTimeout)
	defer cancel()
	for g.server.HasClientsToMove() {
		img := g.deps.Image()
		if self := img.Service(metadata.Gateway, g.config.NodeID); self == nil || self.Stopping() {
			return true
		}
		if g.deps.Await(ctx, img.Offset()+1) != nil {
			break
		}
	}
	return false
}

// Failed reports a broken listener.
func (g *Gateway) Failed() <-chan error { return g.listeners.Failed() }

// Warning reports certificates and OAuth keys that cannot be renewed.
func (g *Gateway) Warning() error { return g.listeners.Warning() }

// Ready is nil while the gateway is registered, has metadata and the keys to check OAuth tokens, and has neither withdrawn nor begun to stop.
func (g *Gateway) Ready() error {
	if g.stopping.Load() {
		return adminport.ErrStopping
	}
	if g.deps.Image().Offset() < 0 {
		return errors.New("no metadata yet")
	}
	if !g.started.Load() {
		return errors.New("starting")
	}
	if err := errors.Join(g.listeners.Ready(), g.withdrawal()); err != nil || g.member == nil {
		return err
	}
	return g.member.Ready()
}
