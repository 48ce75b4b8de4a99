package server

import (
	"context"
	"log/slog"
	"time"

	"google.golang.org/grpc/mem"

	"chancery.example/chancery.git/gateway/internal/handler"
	"chancery.example/chancery.git/gateway/internal/load"
	"chancery.example/chancery.git/gateway/internal/throttle"
	"chancery.example/chancery.git/gateway/internal/topicusage"
	"chancery.example/chancery.git/gateway/internal/trace"
	"chancery.example/chancery.git/services/access/listener"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/quota/fairqueue"
)

// Config is the settings of a server.
type Config struct {
	GatewayID int32
	// Ports has an entry for each endpoint of the listeners.
	Ports []Port
	// MaxRequestBytes bounds one request (socket.request.max.bytes).
	MaxRequestBytes int32
	// MaxQueuedBytes bounds the bytes of all requests that have been read and not answered (queued.max.request.bytes).
	MaxQueuedBytes int64
	// MaxConnections returns how many connections the gateway can have.
	MaxConnections func() int
	// MaxInFlight bounds the requests of one connection that run concurrently.
	MaxInFlight int
	// IdleTimeout closes connections without traffic (connections.max.idle.ms); 0 or less means never.
	IdleTimeout time.Duration
	// MaxAge is the age at which connections are closed while they spread (connection.max.age.ms); 0 or less means never.
	MaxAge time.Duration
	// ShutdownDelay is how long Stop keeps serving (shutdown.delay.ms).
	ShutdownDelay time.Duration
}

// Deps are the dependencies of a server.
type Deps struct {
	Listeners *listener.Server
	Handlers  *handler.Handlers
	Quotas    *throttle.Manager
	Load      *load.Monitor
	// TopicUsage gets its ticks from the server; it may be nil.
	TopicUsage *topicusage.Tracker
	// AskGateways returns the load of the gateways that answer, by id.
	AskGateways func(context.Context) map[int32]report.Gateway
	// Tracer is nil if tracing is off.
	Tracer *trace.Tracer
	// CPU divides the processors among tenants.
	CPU *fairqueue.CPU
	// Buffers lends the buffers of produce requests.
	Buffers mem.BufferPool
	Now     func() time.Time
	Logger  *slog.Logger
}
