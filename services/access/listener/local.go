package listener

import (
	"context"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"slices"
	"strings"
	"time"

	saslclient "github.com/twmb/franz-go/pkg/sasl"

	"chancery.example/chancery.git/services/base/certchain"
	"chancery.example/chancery.git/services/base/lifecycle"
	"chancery.example/chancery.git/services/kafka/principal"
	"chancery.example/chancery.git/services/kafka/sasl"
	"chancery.example/chancery.git/services/kafka/scram"
)

// Local is a listener as seen by a front end in the same process, which authenticates its users once and then opens connections
// on their behalf. The listener's accounts, tenants and connection limits apply to them.
type Local struct {
	server   *Server
	listener *listener
	endpoint int
}

// Origin is where a front end's user connects from, and the host name that they used.
type Origin struct {
	Address    netip.Addr
	ServerName string
}

// Login is a successful authentication.
type Login struct {
	Principal, Mechanism string
	Groups               principal.Groups
	// Expires is when the credential expires; zero for never.
	Expires time.Time
	// Fingerprint changes when the account's password does, or the claim from which groups are read.
	Fingerprint uint64
}

// ErrAuthentication is all that a user learns about a failed login. The cause is logged.
var ErrAuthentication = errors.New("authentication failed")

// Locals returns the listeners in the order of their settings.
func (s *Server) Locals() []*Local {
	var locals []*Local
	for i, e := range s.config.Endpoints {
		if !slices.ContainsFunc(locals, func(l *Local) bool { return l.Name() == e.Name }) {
			locals = append(locals, &Local{s, s.listeners[e.Name], i})
		}
	}
	return locals
}

// Name returns the listener's name.
func (l *Local) Name() string { return l.listener.name }

// ForTenants reports whether the listener is in tenant.listener.names.
func (l *Local) ForTenants() bool { return l.listener.forTenants }

// Mechanisms returns the names of the SASL mechanisms.
func (l *Local) Mechanisms() []string {
	var names []string
	for _, m := range l.listener.mechanisms {
		names = append(names, m.Name)
	}
	return names
}

// HasPlainPassword reports whether the listener's settings have a password of a user.
func (l *Local) HasPlainPassword(user string) bool {
	_, has := l.listener.plainPasswords[user]
	return has
}

// TLS returns the configuration for one handshake, or nil if the listener has no TLS.
func (l *Local) TLS() *tls.Config {
	if l.listener.tls == nil {
		return nil
	}
	return l.listener.tls.config()
}

// Protocol returns the listener's security protocol.
func (l *Local) Protocol() Protocol { return l.server.config.Endpoints[l.endpoint].Protocol }

// Chain returns the listener's certificate and its issuers in DER, with the root if its trust store has that. It is nil without TLS.
func (l *Local) Chain() [][]byte {
	if l.listener.tls == nil {
		return nil
	}
	store := l.listener.tls.store.Load()
	return certchain.Complete(store.Certificate().Certificate, store.Roots())
}

// PrincipalOf maps a verified client certificate to its principal.
func (l *Local) PrincipalOf(c *x509.Certificate) (string, error) {
	return l.listener.tls.principalOf(c)
}

func (l *Local) conn(o Origin, user string) *Conn {
	c := &Conn{Listener: l.Name(), Endpoint: l.endpoint, Address: o.Address, Principal: user, server: l.server, listener: l.listener}
	if l.listener.tls != nil {
		c.localServerName = o.ServerName
	}
	return c
}

// Authenticate tries each of the clients whose mechanism is enabled, until one succeeds.
func (l *Local) Authenticate(ctx context.Context, o Origin, clients ...saslclient.Mechanism) (Login, error) {
	c := l.conn(o, principal.Anonymous)
	began := l.server.deps.Now()
	var causes []string
	for _, m := range c.mechanisms() {
		i := slices.IndexFunc(clients, func(client saslclient.Mechanism) bool { return client.Name() == m.Name })
		if i < 0 {
			continue
		}
		id, err := converse(ctx, clients[i], m.Begin(), began)
		if err == nil {
			err = l.conn(o, id.Principal).chooseTenant()
		}
		if err == nil {
			l.listener.stats.Authentications.Add(1)
			return Login{id.Principal, m.Name, id.Groups, id.Expires, l.fingerprint(id.Principal, m.Name)}, nil
		}
		causes = append(causes, m.Name+": "+err.Error())
	}
	l.listener.stats.FailedAuthentications.Add(1)
	c.logRefusal("authentication failed", strings.Join(causes, "; "))
	// The delay includes the time spent hashing, which differs between known and unknown users.
	_ = lifecycle.Sleep(ctx, l.listener.failureDelay-l.server.deps.Now().Sub(began))
	return Login{}, ErrAuthentication
}

// converse runs a SASL exchange between a client and a server in this process, until the server accepts or refuses.
func converse(ctx context.Context, client saslclient.Mechanism, server sasl.Exchange, now time.Time) (*sasl.Identity, error) {
	session, message, err := client.Authenticate(ctx, "")
	for err == nil {
		var id *sasl.Identity
		message, id, err = server(message, now)
		if err != nil || id != nil {
			return id, err
		}
		_, message, err = session.Challenge(message)
	}
	return nil, err
}

// fingerprint returns Login.Fingerprint: a digest of the user's stored key or password, or for OAuth of the name of the groups claim.
func (l *Local) fingerprint(user, mechanism string) uint64 {
	_, name, _ := strings.Cut(user, ":")
	var secret []byte
	if m, ok := scram.Named(mechanism); ok {
		if c := l.server.deps.Image().ScramCredential(name, int8(m)); c != nil {
			secret = c.StoredKey
		}
	} else if mechanism == "PLAIN" {
		secret = []byte(l.listener.plainPasswords[name])
	} else {
		secret = []byte(l.listener.groupsClaim)
	}
	digest := sha256.Sum256(secret)
	return binary.BigEndian.Uint64(digest[:])
}

// Current reports whether a login's mechanism is still enabled, and its account still has the same password.
func (l *Local) Current(login Login) bool {
	return slices.Contains(l.Mechanisms(), login.Mechanism) && login.Fingerprint == l.fingerprint(login.Principal, login.Mechanism)
}

// Tenant returns the name of a user's tenant, if there is one, or an error if the listener refuses the user.
func (l *Local) Tenant(o Origin, user string) (string, error) {
	c := l.conn(o, user)
	err := c.enter()
	if t := l.server.deps.Image().Tenants().Get(c.Tenant); t != nil {
		return t.Name, err
	}
	return "", err
}

// Dial opens a connection for a principal that the caller has authenticated. It must not be called before Serve.
func (l *Local) Dial(o Origin, user string, groups principal.Groups) (net.Conn, error) {
	s := l.server
	c := l.conn(o, user)
	c.Groups = groups
	c.TokenRequests = true // No token can sign in to the console, which only looks up the ids of a user's tokens.
	if err := c.enter(); err != nil {
		return nil, err
	}
	near, far := net.Pipe()
	c.Stream = localSocket{far}
	c.Socket = localSocket{far}
	s.dialing.RLock()
	defer s.dialing.RUnlock()
	l.listener.stats.Accepted.Add(1)
	if s.connections.add(c, s.currentLimits()) != nil {
		return nil, fmt.Errorf("listener %s is stopping or has reached max.connections", l.Name())
	}
	if _, ok := s.admit(c); !ok {
		return nil, fmt.Errorf("%s has reached max.connections.per.ip or connection_creation_rate", o.Address)
	}
	s.running.Go(func() {
		defer c.Close()
		s.newHandler(c).Serve()
	})
	return localSocket{near}, nil
}

// IsLocal reports whether the connection is from Local.Dial.
func (c *Conn) IsLocal() bool {
	_, local := c.Socket.(localSocket)
	return local
}

// localSocket makes a net.Pipe behave like a socket: clients retry after net.ErrClosed, and an empty write does not wait for a reader.
type localSocket struct{ net.Conn }

func (p localSocket) Read(b []byte) (int, error) { return asSocket(p.Conn.Read(b)) }

func (p localSocket) Write(b []byte) (int, error) {
	if len(b) == 0 {
		return 0, nil
	}
	return asSocket(p.Conn.Write(b))
}

func asSocket(n int, err error) (int, error) {
	if errors.Is(err, io.ErrClosedPipe) {
		err = net.ErrClosed
	}
	return n, err
}
