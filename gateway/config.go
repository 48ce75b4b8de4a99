package gateway

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"chancery.example/chancery.git/gateway/internal/handler"
	"chancery.example/chancery.git/gateway/internal/inbound"
	"chancery.example/chancery.git/gateway/internal/server"
	"chancery.example/chancery.git/services/kafka/api"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/lib/listener"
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
	node            *configdef.Node
	endpoints       []listener.Endpoint
	server          server.Config
	handler         handler.Config
	sessions        int
	sessionEviction time.Duration
}

func newSettings(c Config) (*settings, error) {
	node := configdef.NewNodeOf(configdef.Gateway, c.Properties)
	s := &settings{node: node, handler: handler.NewConfig(node)}
	s.sessions = node.Int("max.incremental.fetch.session.cache.slots")
	s.sessionEviction = node.Duration("min.incremental.fetch.session.eviction.ms")
	queued := node.Long("queued.max.request.bytes")
	if queued <= 0 {
		queued = max(defaultQueuedBytes, node.Long("socket.request.max.bytes"))
	}
	if !node.IsSet("max.incremental.fetch.session.cache.slots") {
		// Kafka's default is for one broker, but a gateway has a consumer's sessions with all nodes.
		s.sessions = max(s.sessions, int(queued/queuedBytesPerSession))
	}
	s.server = server.Config{
		MaxRequestBytes: int32(node.Int("socket.request.max.bytes")),
		MaxQueuedBytes:  queued,
		MaxInFlight:     maxInFlight,
		IdleTimeout:     node.Duration("connections.max.idle.ms"),
		ShutdownDelay:   node.Duration("shutdown.delay.ms"),
		MaxAge:          node.Duration("connection.max.age.ms"),
	}
	return s, s.readEndpoints()
}

// readEndpoints reads the listeners, and adds to the first one a port for each entry of node.ports.
func (s *settings) readEndpoints() (err error) {
	if s.endpoints, err = listener.Endpoints(s.node, api.Broker); err != nil {
		return err
	}
	if len(s.endpoints) == 0 {
		return errors.New("listeners: there is no listener for clients; expected one such as PLAINTEXT://:9092")
	}
	s.server.EndpointNodes = slices.Repeat([]int32{inbound.UnknownNode}, len(s.endpoints))
	for _, text := range s.node.List("node.ports") {
		id, port, ok := strings.Cut(text, ":")
		n, err1 := strconv.ParseInt(id, 10, 32)
		p, err2 := strconv.ParseUint(port, 10, 16)
		if !ok || err1 != nil || err2 != nil || n < 0 {
			return fmt.Errorf("node.ports: %q is not node.id:port, such as 1:9192", text)
		}
		e := s.endpoints[0]
		e.Bind.Port, e.Advertised.Port = uint16(p), uint16(p)
		s.endpoints, s.server.EndpointNodes = append(s.endpoints, e), append(s.server.EndpointNodes, int32(n))
	}
	return nil
}
