package mtls

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"net"
	"sync"
	"time"
)

const (
	handshakeTimeout = 10 * time.Second
	// recordHandshake is the first byte of a TLS connection. No HTTP request starts with it.
	recordHandshake = 0x16
)

// Port says whom a server admits.
type Port struct {
	Clients []Role
	// Anonymous admits peers without a certificate in every mode; the server then decides per request.
	Anonymous bool
	// Protocols are offered by ALPN.
	Protocols []string
}

// Conn is an accepted connection that is TLS or plaintext, depending on its first byte. The handshake runs at the first use, so
// a slow peer does not hold up the accept loop.
type Conn struct {
	net.Conn
	id   *Identity
	port Port

	once   sync.Once
	stream net.Conn
	role   Role
	err    error
}

// Server wraps an accepted connection.
func (id *Identity) Server(conn net.Conn, port Port) *Conn {
	return &Conn{Conn: conn, id: id, port: port}
}

// Handshake authenticates the peer, once, and returns its role.
func (c *Conn) Handshake() (Role, error) {
	c.once.Do(func() {
		// A timer, because the deadlines belong to the server above.
		defer time.AfterFunc(handshakeTimeout, func() { _ = c.Close() }).Stop()
		first := make([]byte, 1)
		_, c.err = io.ReadFull(c.Conn, first)
		if c.err != nil {
			return // A port probe is not worth a warning.
		}
		c.err = c.handshake(first)
		if c.err != nil {
			c.role = ""
			c.id.Warn("refused a connection", "listener", c.LocalAddr().String(), "peer", c.RemoteAddr().String(), "error", c.err)
		}
	})
	return c.role, c.err
}

func (c *Conn) handshake(first []byte) error {
	c.stream = WithReader(c.Conn, io.MultiReader(bytes.NewReader(first), c.Conn))
	if first[0] != recordHandshake {
		if c.id.Required() && !c.port.Anonymous {
			return errors.New("the peer does not use TLS, and cluster.ssl.mode is require")
		}
		return nil
	}
	secured := tls.Server(c.stream, &tls.Config{
		MinVersion:             tls.VersionTLS13,
		Certificates:           []tls.Certificate{*c.id.store.Certificate()},
		ClientAuth:             tls.RequestClientCert,
		NextProtos:             c.port.Protocols,
		SessionTicketsDisabled: true,
		VerifyConnection: func(s tls.ConnectionState) (err error) {
			if len(s.PeerCertificates) > 0 || !c.port.Anonymous {
				c.role, err = c.id.verify(s.PeerCertificates, x509.ExtKeyUsageClientAuth, c.port.Clients)
			}
			return err
		},
	})
	c.stream = secured
	return secured.Handshake()
}

// Subject returns the name in the peer's certificate, after a handshake that succeeded. It is empty without a certificate.
func (c *Conn) Subject() string {
	if secured, ok := c.stream.(*tls.Conn); ok && c.role != "" {
		return secured.ConnectionState().PeerCertificates[0].Subject.String()
	}
	return ""
}

// Read implements net.Conn.
func (c *Conn) Read(p []byte) (int, error) {
	if _, err := c.Handshake(); err != nil {
		return 0, err
	}
	return c.stream.Read(p)
}

// Write implements net.Conn.
func (c *Conn) Write(p []byte) (int, error) {
	if _, err := c.Handshake(); err != nil {
		return 0, err
	}
	return c.stream.Write(p)
}

// WithReader returns conn with its reads taken from r.
func WithReader(conn net.Conn, r io.Reader) net.Conn { return readerConn{conn, r} }

type readerConn struct {
	net.Conn
	r io.Reader
}

func (c readerConn) Read(p []byte) (int, error) { return c.r.Read(p) }

// Listener wraps each accepted connection in a Conn. A nil identity returns l.
func (id *Identity) Listener(l net.Listener, port Port) net.Listener {
	if id == nil {
		return l
	}
	return &listener{l, id, port}
}

type listener struct {
	net.Listener
	id   *Identity
	port Port
}

func (l *listener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return l.id.Server(conn, l.port), nil
}
