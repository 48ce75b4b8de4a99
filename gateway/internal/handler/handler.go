package handler

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"google.golang.org/grpc/mem"

	"chancery.example/chancery.git/gateway/internal/clientmetrics"
	"chancery.example/chancery.git/gateway/internal/fetchsession"
	"chancery.example/chancery.git/gateway/internal/memory"
	"chancery.example/chancery.git/gateway/internal/namespace"
	"chancery.example/chancery.git/gateway/internal/routing"
	"chancery.example/chancery.git/gateway/internal/sharesession"
	"chancery.example/chancery.git/gateway/internal/throttle"
	"chancery.example/chancery.git/gateway/internal/trace"
	"chancery.example/chancery.git/gateway/internal/wire"
	commonv1 "chancery.example/chancery.git/proto/common/v1"
	tieringv1 "chancery.example/chancery.git/proto/tiering/v1"
	"chancery.example/chancery.git/services/kafka/api"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/delegation"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/lib/authorizer"
	"chancery.example/chancery.git/services/lib/clients/controllerclient"
	"chancery.example/chancery.git/services/lib/crosszone"
	"chancery.example/chancery.git/services/lib/metadata"
	"chancery.example/chancery.git/services/lib/pacer"
	"chancery.example/chancery.git/services/lib/ratelimit"
	"chancery.example/chancery.git/services/lib/reportrpc"
	"chancery.example/chancery.git/services/lib/storage"
	"chancery.example/chancery.git/services/lib/storagerpc"
	"chancery.example/chancery.git/services/lib/tenantusage"
)

// UnknownNode is the node of a connection whose client has not said which node it means.
const UnknownNode int32 = -1

// Conn is the state of a client connection. Only requests that run alone on the connection may change it.
type Conn struct {
	// Local means that the console has opened it.
	Local bool
	// Listener is the name of the listener that the client came in on.
	Listener string
	// Host is the client's address as Kafka shows it: "/127.0.0.1".
	Host string
	// SourcePort is the client's port; 0 behind the PROXY protocol.
	SourcePort uint16
	// Principal is who the client is: "User:alice".
	Principal string
	// Tenant is the prefix of the client's tenant, empty for none. The name in Principal begins with it.
	Tenant tenant.Prefix
	// TenantHost, if set, is advertised for every node, so that the client's next connection selects the same tenant.
	TenantHost string
	// Tally is the tenant's usage; nil without a tenant.
	Tally *tenantusage.Tally
	// TokenRequests means that the client may manage delegation tokens: it has authenticated, and not with a token.
	TokenRequests bool
	// NodeID is the node that the client thinks it is connected to, from ApiVersions (KIP-1242) or the port; otherwise UnknownNode.
	NodeID          int32
	SoftwareName    string
	SoftwareVersion string
	// Rotation is updated for every request, so only those that run alone may read it.
	Rotation routing.Rotation
	// Memory limits the size of fetch responses.
	Memory *memory.Account
	// Gone reports whether the connection has been closed by either side. It costs a system call.
	Gone func() bool

	keysByAddress bool
	lastTopic     string
	produces      produceOrder
	relayed       relayQueue
	shares        sharesession.Conn
	telemetry     clientmetrics.Conn
	coldReads     coldReads
	sentAway      sentAway
}

// Request is one request of a client.
type Request struct {
	Key           int16
	Version       int16
	CorrelationID int32
	// ClientID is nil when the header had null.
	ClientID *string
	Conn     *Conn
	// Index is the position in the batch.
	Index int
	// Access builds the ACL checks that only a handler can make; it is nil without an authorizer.
	Access *authorizer.Access
	// Arrived is when the frame was complete.
	Arrived time.Time
	// SizeBytes is the size of header and body.
	SizeBytes int
	// Body is the request without its header. It may be retained, except for Produce, where it is a slice of Frame.
	Body []byte
	// Frame and BodyAt are set for Produce: the buffer of the batch, valid until the request is answered, and where the
	// body begins in it.
	Frame  mem.Buffer
	BodyAt int
	// Waited is the part of the time that the request spent waiting for others: for data, acknowledgements, a rebalance.
	// Handlers add to it; it does not count as request time.
	Waited time.Duration
	// Quota is the account that the request is charged to; nil before the login.
	Quota *throttle.Account
	// OverQuota means that a quota does not let the request write or read records. The server or the handler may set it.
	OverQuota bool
	// Trace notes the calls to other services; nil if tracing is off.
	Trace *trace.Trace
	// Memory is charged for the work on the request's batch; see budget.go.
	Memory *memory.Work
	// Response and Err are the outcome. Both are nil if there is no response; an error closes the connection.
	Response *wire.Message
	Err      error
	// Farewell, if set, is why the connection is closed once Response has been sent.
	Farewell error

	// ctx ends the waits for memory.
	ctx context.Context
	// admittedBody is the body as the client sent it, once there is the memory to decode it.
	admittedBody []byte
	// builtBytes is what the entries of the response take so far.
	builtBytes int64
	// edits are applied to the response, last first.
	edits []func(*wire.Message) error
	// timed means that the request counts towards request_percentage.
	timed bool
}

// clientID is the client id as a string; null becomes empty.
func (r *Request) clientID() string {
	if r.ClientID == nil {
		return ""
	}
	return *r.ClientID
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

func watchedOrder(*Request) Order { return Watched }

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
	// HandleBatch replaces Handle for an API that gains from taking pipelined requests together. It executes them in order.
	HandleBatch func(h *Handlers, ctx context.Context, rs []*Request, done Done)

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
	// Node is the gateway's configuration, which also supplies the defaults for topics and groups.
	Node *configdef.Node
	// AutoCreateTopics lets Metadata create topics that are asked for (auto.create.topics.enable).
	AutoCreateTopics bool
	// FetchMaxBytes bounds one fetch response (fetch.max.bytes).
	FetchMaxBytes int32
	// MaxRequestPartitionSizeLimit bounds the partitions in one response to DescribeTopicPartitions.
	MaxRequestPartitionSizeLimit int32
	// RequestTimeout bounds requests to other services that carry no timeout of their own (request.timeout.ms).
	RequestTimeout time.Duration
	// MaxShareSessionsPerNode is group.share.max.share.sessions; a gateway stands for every node.
	MaxShareSessionsPerNode int
	// RelayTimeout is relay.timeout.ms.
	RelayTimeout time.Duration
	// GatewayID is the id under which this gateway registers.
	GatewayID int32
	// Zone is broker.rack, and FetchInZone fetch.in.zone.enable.
	Zone        string
	FetchInZone bool
}

// NewConfig takes the settings out of a configuration.
func NewConfig(node *configdef.Node) Config {
	return Config{
		Node:                         node,
		AutoCreateTopics:             node.Bool("auto.create.topics.enable"),
		FetchMaxBytes:                int32(node.Int("fetch.max.bytes")),
		MaxRequestPartitionSizeLimit: int32(node.Int("max.request.partition.size.limit")),
		RequestTimeout:               node.Duration("request.timeout.ms"),
		RelayTimeout:                 node.Duration("relay.timeout.ms"),
		MaxShareSessionsPerNode:      node.Int("group.share.max.share.sessions"),
		Zone:                         node.String("broker.rack"),
		FetchInZone:                  node.Bool("fetch.in.zone.enable"),
	}
}

// Deps are the handlers' dependencies.
type Deps struct {
	// Image is the newest metadata image that is known here.
	Image func() metadata.Reader
	// Await waits until the image is at least at an offset.
	Await func(ctx context.Context, offset int64) error
	// Storage finds the storage node of an id.
	Storage     func(nodeID int32) (storage.Node, error)
	Controller  Controller
	Coordinator Coordinator
	Tiering     Tiering
	// Relay is nil if the gateway has no zone.
	Relay Relay
	// Authorizer is nil if authorization is off.
	Authorizer *authorizer.Authorizer
	// Reports gathers reports; without it they are not served.
	Reports *reportrpc.Gatherer
	// ClientMetrics is nil if there is nowhere to send them.
	ClientMetrics *clientmetrics.Receiver
	// CrossZone counts the records for consumers in other zones; it may be nil.
	CrossZone *crosszone.Meter
	// Pacer lets reads from the remote tier yield to producers.
	Pacer *pacer.Pacer
	// Addresses gives each node the address of a gateway.
	Addresses *routing.Addresses
	Sessions  *fetchsession.Cache
	// CheckStores validates changes to the TLS stores of listeners; nil accepts all.
	CheckStores func(kept, set map[string]string) error
	// Messages are the buffers of responses.
	Messages *wire.Pool
	Now      func() time.Time
	Logger   *slog.Logger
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
	produces    producePool
	relaying    relaying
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
			a.Spec, a.managesTokens = spec, delegation.NotAllowed(kmsg.RequestForKey(spec.Key), "") != nil
			h.apis = append(h.apis, a)
		}
	}
	h.producerIDs = controllerclient.NewProducerIDs(deps.Controller.Handle, config.RequestTimeout)
	h.creating.inFlight, h.creating.counts = map[string]chan struct{}{}, map[tenant.Prefix]int{}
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
	return &commonv1.Envelope{
		ApiKey:         int32(r.Key),
		ApiVersion:     int32(r.Version),
		ClientId:       r.ClientID,
		Principal:      r.Conn.Principal,
		ClientHost:     r.Conn.Host,
		Listener:       r.Conn.Listener,
		Body:           body,
		MetadataOffset: h.Image().Offset(),
		Timed:          r.Trace != nil,
		Trusted:        r.Conn.Tenant == "" && h.Authorizer.Trusts(r.Conn.Principal),
		AllowIfNoAcl:   h.Authorizer.DefaultFor(h.Image().Tenants(), r.Conn.Principal),
	}
}
