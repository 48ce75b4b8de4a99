package handler

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/gateway/internal/clientmetrics"
	"chancery.example/chancery.git/gateway/internal/fetch"
	"chancery.example/chancery.git/gateway/internal/inbound"
	"chancery.example/chancery.git/gateway/internal/namespace"
	"chancery.example/chancery.git/gateway/internal/produce"
	"chancery.example/chancery.git/gateway/internal/sharesession"
	"chancery.example/chancery.git/gateway/internal/wire"
	commonv1 "chancery.example/chancery.git/proto/common/v1"
	tieringv1 "chancery.example/chancery.git/proto/tiering/v1"
	"chancery.example/chancery.git/services/access/authorizer"
	"chancery.example/chancery.git/services/base/ratelimit"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/api"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/delegation"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/rpc/controllerclient"
	"chancery.example/chancery.git/services/rpc/reportrpc"
	"chancery.example/chancery.git/services/rpc/storagerpc"
)

// Request is what every handler takes.
type Request = inbound.Request

// ConnState is what Produce and Fetch keep for one connection. The zero value is ready to use.
type ConnState struct {
	Produces produce.Conn
	fetches  fetch.Conn
}

// Order says which requests of one connection may run at the same time.
type Order int8

const (
	// Alone requests start after all earlier ones on the connection have finished, and finish before the next starts. Clients rely
	// on a connection appearing sequential.
	Alone Order = iota
	// Produces run concurrently; their appends begin in the order of the requests.
	Produces
	// Fetches without a session run concurrently.
	Fetches
	// Watched is like Alone, but the connection is read meanwhile, so that the request stops waiting when its client disconnects.
	Watched
)

func watchedOrder(*Request) Order  { return Watched }
func producesOrder(*Request) Order { return Produces }

func fetchesOrder(r *Request) Order {
	if fetch.Independent(r) {
		return Fetches
	}
	return Alone
}

type handleFunc = func(h *Handlers, ctx context.Context, r *Request) (*wire.Message, error)

// API is an API with its handler.
type API struct {
	*api.Spec
	// Order is nil for an API that runs alone.
	Order func(r *Request) Order
	// EndsOnDrain marks long polls, which return early when the gateway shuts down.
	EndsOnDrain bool
	// Handle answers a request. A nil message without an error means that there is no response.
	Handle handleFunc
	// HandleBatch replaces Handle for an API that is Batched or keeps state for the connection. It executes the requests in order.
	HandleBatch func(h *Handlers, ctx context.Context, state *ConnState, rs []*Request, done inbound.Done)
	// Batched marks an API that gains from taking pipelined requests together.
	Batched bool

	managesTokens bool
}

// OrderOf returns the order of a request of this API.
func (a *API) OrderOf(r *Request) Order {
	if a.Order == nil {
		return Alone
	}
	return a.Order(r)
}

// Controller takes requests to the active controller. An error carries a Kafka error code where there is one.
type Controller interface {
	Handle(ctx context.Context, e *commonv1.Envelope) (*commonv1.EnvelopeReply, error)
}

// Coordinator takes requests to the instances that own coordinator shards.
type Coordinator interface {
	// Handle asks the owner of one shard.
	Handle(ctx context.Context, kind metadata.ShardKind, shard int32, e *commonv1.Envelope) (*commonv1.EnvelopeReply, error)
	// HandleAll asks every instance that owns a shard of the kind.
	HandleAll(ctx context.Context, kind metadata.ShardKind, e *commonv1.Envelope) ([]*commonv1.EnvelopeReply, error)
}

// Tiering takes reads to the tiering instances that own the partitions' remote segments; *tieringclient.Client is one.
type Tiering interface {
	Read(ctx context.Context, req *tieringv1.ReadRequest) (*storagerpc.TierRead, error)
	FindOffset(ctx context.Context, req *tieringv1.FindOffsetRequest) (*tieringv1.FindOffsetResponse, error)
}

// Config holds the settings that handlers use.
type Config struct {
	// FetchMaxBytes bounds one fetch response (fetch.max.bytes).
	FetchMaxBytes int32
	// MaxRequestPartitionSizeLimit bounds the partitions in one response to DescribeTopicPartitions.
	MaxRequestPartitionSizeLimit int32
	// RequestTimeout bounds requests to other services that carry no timeout of their own (request.timeout.ms).
	RequestTimeout time.Duration
	// MaxShareSessionsPerNode is group.share.max.share.sessions; a gateway stands for every node.
	MaxShareSessionsPerNode int
	// GatewayID is the id under which this gateway registers.
	GatewayID int32
}

// NewConfig takes the settings out of a configuration.
func NewConfig(node *configdef.Node) Config {
	return Config{
		FetchMaxBytes:                int32(configdef.FetchMaxBytes.Of(node)),
		MaxRequestPartitionSizeLimit: int32(configdef.MaxRequestPartitionSizeLimit.Of(node)),
		RequestTimeout:               configdef.RequestTimeoutMs.Duration(node),
		MaxShareSessionsPerNode:      configdef.GroupShareMaxShareSessions.Of(node),
	}
}

// Deps are the handlers' dependencies.
type Deps struct {
	inbound.Gateway
	Produce     *produce.Handler
	Fetch       *fetch.Handler
	Controller  Controller
	Coordinator Coordinator
	Tiering     Tiering
	Authorizer  *authorizer.OfCluster
	// Reports gathers reports; without it they are not served.
	Reports *reportrpc.Gatherer
	// ClientMetrics is nil if there is nowhere to send them.
	ClientMetrics *clientmetrics.Receiver
	// CheckStores validates changes to the TLS stores of listeners; nil accepts all.
	CheckStores func(kept, set map[string]string) error
	// RegistryURL returns where a client finds the schema registry, and CheckPromotion whether that has what a mirror needs. Both
	// may be nil.
	RegistryURL    func(*inbound.Conn) string
	CheckPromotion func(ctx context.Context, topic string) error
}

// Handlers answers requests. Its methods may be called from any goroutine.
type Handlers struct {
	config Config
	Deps
	apis        []API
	byKey       map[int16]*API
	schema      func() *namespace.Schema
	creating    topicCreation
	producerIDs *controllerclient.ProducerIDs
	reportSlots *ratelimit.Slots
	scanSlots   *ratelimit.Slots
	refusals    atomic.Int64
	refusalLog  ratelimit.Log

	shareSessions sharesession.Cache
}

// New creates the handlers of a gateway.
func New(config Config, deps Deps) *Handlers {
	h := &Handlers{config: config, Deps: deps, reportSlots: ratelimit.NewSlots(maxReports, maxReportsPerOwner)}
	h.scanSlots = ratelimit.NewSlots(maxScans, maxScansPerOwner)
	handlers := table()
	if deps.ClientMetrics == nil {
		delete(handlers, kmsg.GetTelemetrySubscriptions)
		delete(handlers, kmsg.PushTelemetry)
	}
	for spec := range api.On(api.Broker) {
		if a, ok := handlers[kmsg.Key(spec.Key)]; ok {
			a.Spec = spec
			a.managesTokens = delegation.NotAllowed(kmsg.RequestForKey(spec.Key), "") != nil
			h.apis = append(h.apis, a)
		}
	}
	h.producerIDs = controllerclient.NewProducerIDs(deps.Controller.Handle, config.RequestTimeout)
	h.creating.inFlight = map[string]chan struct{}{}
	h.creating.counts = map[tenant.Prefix]int{}
	h.byKey = make(map[int16]*API, len(h.apis))
	for i := range h.apis {
		h.byKey[h.apis[i].Key] = &h.apis[i]
	}
	h.schema = sync.OnceValue(h.loadSchema)
	return h
}

// API returns the row of an API key; nil if it is not served.
func (h *Handlers) API(key int16) *API { return h.byKey[key] }

// APIs are all rows, in the order of their keys.
func (h *Handlers) APIs() []API { return h.apis }

// envelope wraps a request for the service that answers it.
func (h *Handlers) envelope(r *Request, body []byte) *commonv1.Envelope {
	var groups []string
	if kmsg.Key(r.Key) == kmsg.ConsumerGroupHeartbeat { // Only for this does another service consult the ACLs.
		groups = slices.Collect(r.Conn.Groups.All())
	}
	return &commonv1.Envelope{
		Groups:         groups,
		ApiKey:         int32(r.Key),
		ApiVersion:     int32(r.Version),
		ClientId:       r.ClientID,
		Principal:      r.Conn.Principal,
		ClientHost:     r.Conn.Host,
		Listener:       r.Conn.Listener,
		Body:           body,
		MetadataOffset: h.Image().Offset(),
		Timed:          r.Trace != nil,
		Trusted:        r.Conn.Tenant == "" && h.authorizer().Trusts(r.Conn.Principal, r.Conn.Groups),
		AllowIfNoAcl:   h.authorizer().DefaultFor(h.Image().Tenants(), r.Conn.Principal, r.Conn.Groups),
	}
}
