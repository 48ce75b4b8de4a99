package listener

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"chancery.example/chancery.git/services/access/tlsconfig"
	"chancery.example/chancery.git/services/base/lifecycle"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/delegation"
	"chancery.example/chancery.git/services/kafka/principal"
)

// acceptBackoff is the pause after a failed accept, most likely for lack of file descriptors.
const acceptBackoff = 100 * time.Millisecond

// Config is the settings of a Server.
type Config struct {
	Node      *configdef.Node
	NodeID    int32
	Endpoints []Endpoint
	// TenantListeners serve tenants only; the other listeners refuse them.
	TenantListeners []string
	// HostPrefixes has, by listener name, the prefix of the server names that stand for storage nodes.
	HostPrefixes map[string]metadata.HostPrefix
}

// Deps are the dependencies of a Server.
type Deps struct {
	// Image supplies SCRAM users, delegation tokens and dynamic configs.
	Image  func() metadata.Reader
	Logger *slog.Logger
	// Now is the clock for sessions and credentials.
	Now func() time.Time
	// Listen opens a socket; nil means TCP.
	Listen func(address string) (net.Listener, error)
	// LoginCPU may be nil.
	LoginCPU LoginCPU
}

// Handler is a service's side of one connection.
type Handler interface {
	// APIVersions answers an ApiVersions request that precedes a SASL login. Both frames exclude the length prefix.
	APIVersions(frame []byte) ([]byte, error)
	// Serve handles requests; it is called only if the client authenticates. The connection is closed when it returns.
	Serve()
}

// Server runs the listeners of one service.
type Server struct {
	config      Config
	deps        Deps
	listeners   map[string]*listener
	sockets     []net.Listener
	connections *connections
	accounts    *accounts
	buffers     tlsBuffers
	largeLogins chan struct{}
	logins      loginQueue
	reloading   sync.Mutex

	newHandler func(*Conn) Handler
	// dialing keeps Local.Dial from starting a handler while Close waits for them.
	dialing sync.RWMutex

	limitsMu      sync.Mutex
	limits        *limits
	delayedCloses atomic.Int64

	// ctx is done after StopAccepting.
	ctx     context.Context
	cancel  context.CancelFunc
	running sync.WaitGroup
	failed  chan error
}

// New checks the listeners' settings and loads their certificates.
func New(config Config, deps Deps) (s *Server, err error) {
	if deps.Listen == nil {
		deps.Listen = func(address string) (net.Listener, error) { return net.Listen("tcp", address) }
	}
	s = &Server{
		config: config, deps: deps, listeners: map[string]*listener{},
		accounts:    &accounts{image: deps.Image, secret: delegation.SecretOf(config.Node), derived: map[tokenKey]derivation{}},
		largeLogins: make(chan struct{}, maxLargeLogins), failed: make(chan error, 1), logins: newLoginQueue(),
	}
	s.connections = newConnections(config.Node)
	s.limits = new(limits)
	for _, e := range config.Endpoints {
		if s.listeners[e.Name] != nil {
			continue
		}
		s.listeners[e.Name], err = newListener(config.Node, e, config.HostPrefixes[e.Name], s.accounts)
		if err != nil {
			return nil, fmt.Errorf("listeners: listener %s: %w", e.Name, err)
		}
		if t := s.listeners[e.Name].tls; t != nil {
			t.store.Load().LogSkipped(deps.Logger.With("listener", e.Name))
		}
	}
	if err := s.reserveForTenants(config.TenantListeners); err != nil {
		return nil, err
	}
	if err := s.readLimits(s.limits); err != nil {
		return nil, err
	}
	s.ctx, s.cancel = context.WithCancel(context.Background())
	return s, nil
}

// Listen opens the sockets and returns the endpoints with complete advertised addresses. Connections queue up until Serve.
func (s *Server) Listen() ([]Endpoint, error) {
	endpoints := slices.Clone(s.config.Endpoints)
	for i, e := range endpoints {
		socket, err := s.deps.Listen(e.Bind.String())
		if err == nil {
			s.sockets = append(s.sockets, socket)
			err = endpoints[i].completeAdvertised(socket.Addr())
		}
		if err != nil {
			s.StopAccepting()
			return nil, fmt.Errorf("listener %s: %w", e.Name, err)
		}
	}
	return endpoints, nil
}

// Serve starts accepting. newHandler is called before the client is known; it must be cheap and hold nothing that needs releasing.
func (s *Server) Serve(newHandler func(*Conn) Handler) {
	s.newHandler = newHandler
	s.Reload()
	for _, l := range s.listeners {
		if l.oauth != nil {
			s.running.Go(func() { l.oauth.Run(s.ctx, s.deps.Logger) })
		}
	}
	for i := range s.sockets {
		s.running.Go(func() { s.accept(i, newHandler) })
	}
	secured := slices.ContainsFunc(s.config.Endpoints, func(e Endpoint) bool { return e.Protocol != Plaintext })
	if secured || len(s.config.TenantListeners) > 0 {
		s.running.Go(s.reviewAdmissions)
	}
	if secured {
		s.running.Go(func() {
			for lifecycle.Tick(s.ctx, tlsconfig.PollInterval) == nil {
				s.Reload()
				s.accounts.prune()
			}
		})
	}
}

// Failed reports a socket that was closed unexpectedly.
func (s *Server) Failed() <-chan error { return s.failed }

// Stats returns the live counters by listener name.
func (s *Server) Stats() map[string]*Stats {
	stats := make(map[string]*Stats, len(s.listeners))
	for name, l := range s.listeners {
		stats[name] = &l.stats
	}
	return stats
}

// StopAccepting closes the sockets and aborts logins in progress. Established connections continue.
func (s *Server) StopAccepting() {
	s.cancel()
	s.dialing.Lock()
	s.connections.stop()
	s.dialing.Unlock()
	for _, socket := range s.sockets {
		_ = socket.Close()
	}
}

// Close stops accepting, closes all connections and waits for their handlers.
func (s *Server) Close() {
	s.StopAccepting()
	for _, c := range s.connections.stop() {
		c.Close()
	}
	s.running.Wait()
}

func (s *Server) accept(endpoint int, newHandler func(*Conn) Handler) {
	l := s.listeners[s.config.Endpoints[endpoint].Name]
	for {
		switch socket, err := s.sockets[endpoint].Accept(); {
		case err == nil:
			peer, _ := netip.ParseAddrPort(socket.RemoteAddr().String())
			c := &Conn{
				Listener: l.name, Endpoint: endpoint, Address: peer.Addr().Unmap().WithZone(""), Principal: principal.Anonymous,
				Stream: socket, Socket: socket, server: s, listener: l,
			}
			s.start(c, newHandler)
		case s.ctx.Err() != nil:
			return
		case errors.Is(err, net.ErrClosed):
			select {
			case s.failed <- fmt.Errorf("listener %s was closed", l.name):
			default:
			}
			return
		default:
			s.deps.Logger.Warn("cannot accept a connection", "listener", l.name, "error", err)
			_ = lifecycle.Sleep(s.ctx, acceptBackoff) // On stop, the next Accept fails.
		}
	}
}

// start checks a new connection against the limits, and starts the goroutine that authenticates and serves it. It runs on the accept
// loop. It blocks only for the connection limits; it never waits for the client.
func (s *Server) start(c *Conn, newHandler func(*Conn) Handler) {
	l := c.listener
	l.stats.Accepted.Add(1)
	proxied := l.proxies.contain(c.Address)
	if !s.awaitRoom(c) {
		c.Close()
		return
	}
	// Behind a proxy, the limits of the client's address are checked later, once the PROXY header has told that address.
	if !proxied {
		if delay, ok := s.admit(c); !ok {
			s.running.Go(func() { s.closeAfter(c, delay) })
			return
		}
	}
	l.setBuffers(c.Socket)
	h := newHandler(c)
	serve := func() {
		defer c.Close()
		if err := c.enter(); err != nil {
			l.stats.Refused.Add(1)
			c.logRefusal("connection refused", err)
			return
		}
		h.Serve()
	}
	if !proxied && l.tls == nil && l.mechanisms == nil {
		s.running.Go(serve)
		return
	}
	s.running.Go(func() {
		if c.runLogin(c.Socket, &l.stats.FailedAuthentications, func(in *login) error { return in.establish(proxied, h) }) != nil {
			c.Close()
			return
		}
		// A new goroutine, so that an idle connection does not keep the large stack of the handshake.
		s.running.Go(serve)
	})
}

func (l *listener) setBuffers(socket net.Conn) {
	tcp, ok := socket.(interface {
		SetReadBuffer(int) error
		SetWriteBuffer(int) error
	})
	// The system may grant less than requested, which is no reason to drop the connection.
	if ok && l.sendBufferBytes > 0 {
		_ = tcp.SetWriteBuffer(l.sendBufferBytes)
	}
	if ok && l.receiveBufferBytes > 0 {
		_ = tcp.SetReadBuffer(l.receiveBufferBytes)
	}
}
