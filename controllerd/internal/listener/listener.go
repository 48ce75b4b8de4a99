package listener

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"io"
	"log/slog"
	"net"
	"time"

	"chancery.example/chancery.git/controllerd/internal/feed"
	commonv1 "chancery.example/chancery.git/proto/common/v1"
	"chancery.example/chancery.git/services/access/audit"
	"chancery.example/chancery.git/services/access/authorizer"
	"chancery.example/chancery.git/services/access/listener"
	"chancery.example/chancery.git/services/base/ratelimit"
	"chancery.example/chancery.git/services/base/telemetry"
	"chancery.example/chancery.git/services/cluster/clustertime"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/api"
	"chancery.example/chancery.git/services/kafka/configdef"
)

const (
	// writeTimeout is how long a client may take to read a response.
	writeTimeout = 30 * time.Second
	// bufferBytes is how much is read from a connection at once; larger frames are read into a separate buffer.
	bufferBytes = 16 << 10
)

// Config describes the listener.
type Config struct {
	// NodeID is the controller's id.
	NodeID    int32
	Endpoints []listener.Endpoint
	// Properties are this controller's static configs, which DescribeConfigs returns.
	Properties map[string]string
	// SnapshotDir has the copy of the metadata log, whose snapshots FetchSnapshot returns.
	SnapshotDir string

	// Handle forwards a request to the active controller.
	Handle func(ctx context.Context, e *commonv1.Envelope) (*commonv1.EnvelopeReply, error)
	// Authorizer decides about each request. CaughtUp reports whether State has the ACLs from before this start.
	Authorizer *authorizer.OfCluster
	CaughtUp   func() bool
	// State returns the committed state, as this controller knows it.
	State  func() feed.State
	Logger *slog.Logger
	// Listen opens the sockets; nil means plain TCP sockets.
	Listen func(address string) (net.Listener, error)
	// Clock has the cluster's time; nil means the system's.
	Clock *clustertime.Clock
}

// Listener serves clients between Start and Stop.
type Listener struct {
	Config
	apis   map[int16]*route
	server *listener.Server
	audit  *audit.Log
	cancel context.CancelFunc

	frames, work *ratelimit.Budget
	refusals     ratelimit.Log

	maxRequestBytes int
	idleTimeout     time.Duration
}

// Collect reports the listener's metrics.
func (l *Listener) Collect(to *telemetry.Scrape) { l.server.CollectCertificates(to) }

// Endpoints returns the controller listeners that the properties configure, if any.
func Endpoints(properties map[string]string) ([]listener.Endpoint, error) {
	return listener.Endpoints(configdef.NewNode(properties), api.Controller)
}

// New checks the settings and creates a listener.
func New(c Config) (*Listener, error) {
	node := configdef.NewNode(c.Properties)
	server, err := listener.New(listener.Config{Node: node, NodeID: c.NodeID, Endpoints: c.Endpoints},
		listener.Deps{Image: func() metadata.Reader { return c.State().Image }, Logger: c.Logger, Now: c.Clock.Now, Listen: c.Listen})
	if err != nil {
		return nil, err
	}
	l := &Listener{
		Config: c, apis: map[int16]*route{}, server: server, audit: audit.New(node, c.Logger), cancel: func() {},
		frames: ratelimit.NewBudget(budgetBytes), work: ratelimit.NewBudget(budgetBytes),
		maxRequestBytes: configdef.SocketRequestMaxBytes.Of(node), idleTimeout: configdef.ConnectionsMaxIdleMs.Duration(node),
	}
	for _, r := range table() {
		l.apis[r.Key] = &r
	}
	return l, nil
}

// Start opens the sockets, completes the advertised addresses in Endpoints, and serves.
func (l *Listener) Start(ctx context.Context) (err error) {
	l.Endpoints, err = l.server.Listen()
	if err != nil {
		return err
	}
	ctx, l.cancel = context.WithCancel(context.WithoutCancel(ctx))
	l.server.Serve(func(c *listener.Conn) listener.Handler { return conn{c, l, ctx} })
	return nil
}

// Warning reports certificates and OAuth keys that do not load. The quorum must not depend on them.
func (l *Listener) Warning() error { return errors.Join(l.server.Ready(), l.server.Warning()) }

// Stop closes all connections.
func (l *Listener) Stop() {
	l.cancel()
	l.server.Close()
}

// conn handles the requests of one connection, one at a time.
type conn struct {
	*listener.Conn
	l   *Listener
	ctx context.Context
}

func (c conn) client() client {
	host := "/" + c.Address.String()
	return client{host: host, listener: c.Listener, principal: c.Principal, groups: c.Groups, tokenRequests: c.TokenRequests}
}

func (c conn) APIVersions(frame []byte) ([]byte, error) {
	return c.l.respond(c.ctx, c.client(), frame)
}

func (c conn) Serve() {
	r := bufio.NewReaderSize(c.Stream, bufferBytes)
	var err error
	for err == nil {
		err = c.serveRequest(r)
	}
	if !errors.Is(err, io.EOF) && c.ctx.Err() == nil {
		c.l.Logger.Info("closing a connection", "listener", c.Listener, "client", c.Address, "reason", err)
	}
}

func (c conn) serveRequest(r *bufio.Reader) error {
	var idleDeadline time.Time
	if c.l.idleTimeout > 0 {
		idleDeadline = time.Now().Add(c.l.idleTimeout)
	}
	if err := c.Socket.SetDeadline(idleDeadline); err != nil {
		return err
	}
	var held lease
	defer c.l.release(&held)
	if err := c.chargeFrame(r, &held); err != nil {
		return err
	}
	frame, err := listener.ReadFrame(r, minHeaderBytes, c.l.maxRequestBytes)
	if err != nil {
		return err
	}
	switch reauthenticate, err := c.Admit(int16(binary.BigEndian.Uint16(frame))); {
	case err != nil:
		return err
	case reauthenticate:
		return c.Reauthenticate(frame, r)
	}
	response, err := c.l.respondWithin(c.ctx, c.client(), frame, &held)
	if err != nil {
		return err
	}
	if err := c.Socket.SetWriteDeadline(time.Now().Add(writeTimeout)); err != nil {
		return err
	}
	return c.WriteFrame(response)
}
