package gateway

import (
	"time"

	"chancery.example/chancery.git/gateway/internal/handler"
	"chancery.example/chancery.git/gateway/internal/server"
	"chancery.example/chancery.git/services/access/listener"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/configdef"
)

// Config is the settings of a gateway.
type Config struct {
	// NodeID is the gateway's id among the gateways.
	NodeID int32
	// Properties are the static settings, by Kafka's names; missing ones have their defaults.
	Properties map[string]string
	// Version is the product's version, which the gateway registers with.
	Version string
	// Container means that the process runs in a container, whose loopback address nobody else can reach.
	Container bool
}

const (
	// defaultQueuedBytes bounds the requests in memory where queued.max.request.bytes does not; unsent responses have
	// the same bound.
	defaultQueuedBytes = 512 << 20
	// queuedBytesPerSession gives 16,384 fetch sessions by default.
	queuedBytesPerSession = 32 << 10
	// maxInFlight bounds the requests of one connection that run concurrently.
	maxInFlight = 256
)

// settings is a validated Config.
type settings struct {
	node *configdef.Node
	// listeners has the endpoint that each listener names. endpoints has those, and then the ports that stand for storage nodes.
	listeners, endpoints []listener.Endpoint
	hostPrefixes         map[string]metadata.HostPrefix
	server               server.Config
	handler              handler.Config
	sessions             int
	sessionEviction      time.Duration
}

func newSettings(c Config) (*settings, error) {
	node := configdef.NewNodeOf(configdef.Gateway, c.Properties)
	s := &settings{node: node, handler: handler.NewConfig(node)}
	s.sessions = configdef.MaxIncrementalFetchSessionCacheSlots.Of(node)
	s.sessionEviction = configdef.MinIncrementalFetchSessionEvictionMs.Duration(node)
	queued := configdef.QueuedMaxRequestBytes.Of(node)
	if queued <= 0 {
		queued = max(defaultQueuedBytes, int64(configdef.SocketRequestMaxBytes.Of(node)))
	}
	if !configdef.MaxIncrementalFetchSessionCacheSlots.IsSet(node) {
		// Kafka's default is for one broker, but a gateway has a consumer's sessions with all nodes.
		s.sessions = max(s.sessions, int(queued/queuedBytesPerSession))
	}
	s.server = server.Config{
		GatewayID:       c.NodeID,
		MaxRequestBytes: int32(configdef.SocketRequestMaxBytes.Of(node)),
		MaxQueuedBytes:  queued,
		MaxInFlight:     maxInFlight,
		IdleTimeout:     configdef.ConnectionsMaxIdleMs.Duration(node),
		ShutdownDelay:   configdef.ShutdownDelayMs.Duration(node),
		MaxAge:          configdef.ConnectionMaxAgeMs.Duration(node),
	}
	return s, s.readEndpoints()
}
