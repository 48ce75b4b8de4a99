// Package throttle charges connections for their usage and computes how long they must wait.
//
// A Manager has one limiter for each quota and group of clients. A connection has an Account, which binds it to its limiters
// until its client id or the metadata changes, so that requests look nothing up. The package must never touch a socket or a
// request.
package throttle

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	controllerv1 "chancery.example/chancery.git/proto/controller/v1"
	"chancery.example/chancery.git/services/base/lifecycle"
	"chancery.example/chancery.git/services/base/ratelimit"
	"chancery.example/chancery.git/services/base/saturate"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/quota/clientquota"
	"chancery.example/chancery.git/services/quota/quotashare"
	"chancery.example/chancery.git/services/quota/tenantusage"
)

const (
	sampleInterval = time.Second
	// maxLimiters is the number beyond which a limiter is dropped with its last connection, debt and all.
	maxLimiters  = 100_000
	logPerSecond = 10
)

// Resource is something that connections use.
type Resource int

// The resources.
const (
	// Produced and Fetched are in bytes, RequestTime is in nanoseconds.
	Produced Resource = iota
	Fetched
	RequestTime
	// Mutations are counted by the controller; the gateway only enforces its throttle time.
	Mutations
	// Requests, and ColdRead in bytes from the remote tier, are limited only for tenants.
	Requests
	ColdRead
	resources
)

// clientQuotas are Kafka's quota keys, by Resource.
var clientQuotas = [...]string{
	Produced: clientquota.ProducerByteRate, Fetched: clientquota.ConsumerByteRate,
	RequestTime: clientquota.RequestPercentage, Mutations: clientquota.ControllerMutationRate,
}

// unit is how much of a resource a quota of 1 allows per second.
func (r Resource) unit() float64 {
	if r == RequestTime {
		return float64(time.Second / 100)
	}
	return 1
}

// Identity is who sends a request.
type Identity struct {
	User, ClientID string
	Tenant         tenant.Prefix
}

// Key identifies a limit, at every gateway.
type Key struct {
	Quota string
	Group metadata.QuotaEntity
	// Tenant is the name of the tenant whose own limit this is; Group is then empty.
	Tenant string
	// Prefix is the tenant of the clients, if any.
	Prefix tenant.Prefix
	// Cluster makes it one limit over all gateways.
	Cluster bool
}

// clients describes who shares the limit. It must differ for different keys of one quota.
func (k Key) clients() string { return k.describe(k.Group) }

func (k Key) describe(e metadata.QuotaEntity) string {
	if k.Tenant != "" {
		return "tenant=" + k.Tenant
	}
	return clientquota.Describe(e)
}

// Limit is a rate that a group of connections shares.
type Limit struct {
	Key
	Resource Resource
	// PerSecond is positive, in the quota's unit.
	PerSecond float64
	// Entity is where the limit is configured.
	Entity metadata.QuotaEntity
}

// Allocator exchanges the usage of cluster-wide limits for shares; controllerclient.Client.ReportQuotas is one.
type Allocator func(context.Context, *controllerv1.ReportQuotasRequest) (*controllerv1.ReportQuotasResponse, error)

// Deps are the dependencies of a Manager.
type Deps struct {
	Image     func() metadata.Reader
	Allocator Allocator
	Usage     *tenantusage.Meter
	Now       func() time.Time
	Logger    *slog.Logger
}

// Manager holds the limiters of a gateway. It is safe for concurrent use.
type Manager struct {
	// pacedAdded wakes the reporter, which rests while it has no reason to report.
	pacedAdded chan struct{}

	deps      Deps
	gatewayID int32
	node      *configdef.Node
	// window is quota.window.size.seconds; span is all windows but one.
	window, span time.Duration
	history      history
	waiting      atomic.Int64
	// reportFailures counts failed reports.
	reportFailures atomic.Int64

	// mu is taken before a limiter's.
	mu       sync.Mutex
	limiters map[Key]*limiter
	// paced are the limiters of cluster-wide limits.
	paced map[*limiter]struct{}
	// grants is the allocator's last answer; unallocated means that a report has brought no grants since.
	grants      map[uint64]*controllerv1.QuotaGrant
	grantedAt   time.Time
	unallocated bool
	logs        ratelimit.Bucket
}

// New creates a Manager.
func New(gatewayID int32, node *configdef.Node, deps Deps) *Manager {
	seconds := int64(configdef.QuotaWindowSizeSeconds.Of(node))
	m := &Manager{
		deps: deps, gatewayID: gatewayID, node: node,
		window: saturate.Duration(seconds, time.Second), span: saturate.Duration(seconds*max(1, int64(configdef.QuotaWindowNum.Of(node))-1), time.Second),
		history:  history{clients: map[Identity]*usage{}, began: deps.Now(), sampledAt: deps.Now()},
		limiters: map[Key]*limiter{}, paced: map[*limiter]struct{}{}, logs: ratelimit.Bucket{Burst: time.Second},
		pacedAdded: make(chan struct{}, 1),
	}
	m.logs.SetRate(deps.Now(), logPerSecond)
	return m
}

// Run samples usage and reports to the allocator until ctx is done.
func (m *Manager) Run(ctx context.Context) {
	var reporting sync.WaitGroup
	defer reporting.Wait()
	reporting.Go(func() {
		for m.awaitReports(ctx) && lifecycle.Sleep(ctx, quotashare.ReportInterval) == nil {
			m.report(ctx)
		}
	})
	for lifecycle.Tick(ctx, sampleInterval) == nil {
		m.sample(m.deps.Now())
	}
}

// awaitReports waits until there is a reason to report, and returns false if ctx is done first.
func (m *Manager) awaitReports(ctx context.Context) bool {
	for {
		m.mu.Lock()
		paced := len(m.paced) > 0
		m.mu.Unlock()
		if paced || m.expectsMoves() {
			return true
		}
		select {
		case <-m.pacedAdded:
		case <-time.After(lifecycle.UntilTick(time.Now(), sampleInterval)): // The first tenant may have been created.
		case <-ctx.Done():
			return false
		}
	}
}

func (m *Manager) clusterScope(image metadata.Reader) bool {
	return configdef.QuotaScope.Of(metadata.Configs(image, m.node)) == "cluster"
}

// limitsOf returns all limits that apply to a client.
func (m *Manager) limitsOf(image metadata.Reader, who Identity, nearlyFullRate int64) (limits []Limit) {
	for i, key := range clientQuotas {
		if match, ok := clientquota.Resolve(image.ClientQuota, key, who.User, who.ClientID); ok {
			limits = append(limits, Limit{
				Key:      Key{Quota: key, Group: match.Group, Prefix: who.Tenant, Cluster: m.clusterScope(image) || Resource(i) == Mutations},
				Resource: Resource(i), PerSecond: match.Value, Entity: match.Entity,
			})
		}
	}
	return append(limits, tenantLimits(image.Tenants().Get(who.Tenant), nearlyFullRate)...)
}

// attach adds a connection to a limit.
func (m *Manager) attach(now time.Time, limit Limit) *flow {
	m.mu.Lock()
	defer m.mu.Unlock()
	l := m.limiters[limit.Key]
	if l == nil {
		l = newLimiter(now, limit, m.span)
		m.limiters[limit.Key] = l
		if l.pace != nil {
			m.paced[l] = struct{}{}
			lifecycle.Wake(m.pacedAdded)
			m.applyGrant(l, m.liveGateways())
		}
	}
	l.connections.Add(1)
	return &flow{limiter: l}
}

func (m *Manager) detach(f *flow) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if f.connections.Add(-1) == 0 && len(m.limiters) > maxLimiters {
		m.drop(f.limiter)
	}
}

func (m *Manager) drop(l *limiter) {
	delete(m.limiters, l.key)
	delete(m.paced, l)
}

// sample updates the rates, logs who was throttled, and drops unused limiters.
func (m *Manager) sample(now time.Time) {
	m.history.sample(now)
	var throttled []*limiter
	m.mu.Lock()
	for _, l := range m.limiters {
		switch logDue, expired := l.sample(now, m.span); {
		case logDue && m.logs.Delay(now) == 0:
			m.logs.Take(now, 1)
			l.loggedAt, throttled = now, append(throttled, l)
		case expired:
			m.drop(l)
		}
	}
	m.mu.Unlock()
	for _, l := range throttled {
		s := l.status(m.gatewayID, "")
		m.deps.Logger.Warn("throttling clients", "quota", s.Quota, "clients", s.Clients, "set_on", s.Entity, "scope", s.Scope,
			"limit", s.Limit, "rate", max(s.Rate, s.ClusterRate), "throttle_ms", s.ThrottleMs)
	}
}
