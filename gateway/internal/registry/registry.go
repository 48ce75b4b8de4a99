// Package registry serves the schema registry over HTTP, and validates produced records against it.
//
// It owns the HTTP listeners and a copy of each tenant's topic _schemas that is in use. The rules are in services/schema/registry.
// It must never keep anything that is not in that topic, or write to it without the condition that it has read all before.
package registry

import (
	"context"
	"fmt"
	"net/http"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"chancery.example/chancery.git/gateway/internal/inbound"
	"chancery.example/chancery.git/gateway/internal/throttle"
	commonv1 "chancery.example/chancery.git/proto/common/v1"
	"chancery.example/chancery.git/services/access/authorizer"
	"chancery.example/chancery.git/services/access/listener"
	"chancery.example/chancery.git/services/base/ratelimit"
	"chancery.example/chancery.git/services/base/telemetry"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/recordbatch"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/quota/tenantusage"
)

const (
	// requestTimeout outlasts the election of a new leader.
	requestTimeout = 20 * time.Second
	idleTimeout    = 2 * time.Minute
	stopGrace      = 5 * time.Second
	maxHeaderBytes = 64 << 10
	// Requests with a body or a list run in slots, which bounds their memory. An owner is a tenant, or else a principal.
	maxRequests         = 64
	maxRequestsPerOwner = 16
)

// Deps are the dependencies of a Registry.
type Deps struct {
	inbound.Gateway
	Listeners  []*listener.Local
	Controller interface {
		Handle(context.Context, *commonv1.Envelope) (*commonv1.EnvelopeReply, error)
	}
	Coordinator interface {
		Handle(context.Context, metadata.ShardKind, int32, *commonv1.Envelope) (*commonv1.EnvelopeReply, error)
	}
	// Authorizer is nil if authorization is off, and Usage may be nil.
	Authorizer *authorizer.OfCluster
	Quotas     *throttle.Manager
	Usage      *tenantusage.Meter
	Version    string
	// Container means that the process runs in a container, whose loopback address nobody else can reach.
	Container bool
	// TenantMetrics serves /metrics at the addresses of listeners for tenants.
	TenantMetrics func(*listener.Local, listener.Origin, http.ResponseWriter, *http.Request)
}

// Registry is a gateway's schema registry. Without schema.registry.listeners it only validates records.
type Registry struct {
	deps   Deps
	sites  []*site
	codecs *recordbatch.Codecs
	logins *listener.HTTPLogins
	// Parsing cannot be interrupted, so tenants take turns at it.
	requestSlots, parseSlots *ratelimit.Slots

	// ctx ends with Stop.
	ctx     context.Context
	cancel  func()
	running sync.WaitGroup
	http    listener.FrontEnd

	mu   sync.Mutex
	logs map[tenant.Prefix]*log

	// responses counts by the first digit of the status.
	responses                               [6]atomic.Int64
	changes, checkedRecords, refusedBatches atomic.Int64
}

// New checks the settings.
func New(deps Deps) (r *Registry, err error) {
	parsers := max(2, runtime.GOMAXPROCS(0)/2)
	r = &Registry{
		deps: deps, codecs: recordbatch.NewCodecs(), logs: map[tenant.Prefix]*log{},
		requestSlots: ratelimit.NewSlots(maxRequests, maxRequestsPerOwner), logins: listener.NewHTTPLogins(),
		parseSlots: ratelimit.NewSlots(parsers, parsers/2), http: listener.FrontEnd{Name: "schema registry"},
	}
	r.ctx, r.cancel = context.WithCancel(context.Background())
	if deps.Usage != nil {
		deps.Usage.Measure(tenant.Schemas, func(add func(string, int64)) { r.sizes(func(p string, versions, _ int64) { add(p, versions) }) })
		deps.Usage.Measure(tenant.SchemaBytes, func(add func(string, int64)) { r.sizes(func(p string, _, bytes int64) { add(p, bytes) }) })
	}
	r.sites, err = readSites(deps.Node, deps.Listeners, deps.Container)
	return r, err
}

// On reports whether the gateway serves the API.
func (r *Registry) On() bool { return len(r.sites) > 0 }

// Start listens and serves.
func (r *Registry) Start() error {
	for _, at := range r.sites {
		if warning := at.warning(); warning != "" && r.deps.Container {
			r.deps.Logger.Warn(warning, "address", at.address)
		}
		server := &http.Server{
			Handler: r.handler(at), MaxHeaderBytes: maxHeaderBytes, ReadTimeout: requestTimeout, WriteTimeout: 3 * requestTimeout,
			IdleTimeout: idleTimeout,
		}
		if err := r.http.Serve(at.kafka, at.scheme, at.address, at.auto, server); err != nil {
			return fmt.Errorf("schema.registry.listeners: %w", err)
		}
	}
	return nil
}

// URLs returns where the registry listens, after Start.
func (r *Registry) URLs() []string { return r.http.URLs() }

// Stop gives the requests in flight a moment, and then aborts them.
func (r *Registry) Stop(ctx context.Context) {
	r.http.Stop(ctx, stopGrace)
	r.mu.Lock()
	r.cancel()
	r.mu.Unlock()
	r.running.Wait()
}

func (r *Registry) sizes(each func(prefix string, versions, bytes int64)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for p, l := range r.logs {
		each(string(p), l.versions.Load(), l.bytes.Load())
	}
}

// Collect reports the metrics.
func (r *Registry) Collect(to *telemetry.Scrape) {
	for _, class := range []int{2, 4, 5} {
		to.Counter("chancery_gateway_schema_requests_total", "Requests to the schema registry, by the class of their HTTP status.",
			r.responses[class].Load(), "status", fmt.Sprint(class, "xx"))
	}
	var versions, bytes int64
	r.sizes(func(_ string, v, b int64) {
		versions += v
		bytes += b
	})
	to.Gauge("chancery_gateway_schema_versions", "Versions of subjects in memory, of all tenants.", versions)
	to.Gauge("chancery_gateway_schema_bytes", "Their size, as max.schema.bytes counts it.", bytes)
	to.Counter("chancery_gateway_schema_changes_total", "Changes that this gateway has written to a registry.", r.changes.Load())
	to.Counter("chancery_gateway_schema_checked_records_total", "Produced records that were checked against a registry.", r.checkedRecords.Load())
	to.Counter("chancery_gateway_schema_refused_batches_total", "Produced batches that schema validation has refused.", r.refusedBatches.Load())
}
