package listener

import (
	"crypto/tls"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"net/netip"
	"sync/atomic"
	"time"

	"chancery.example/chancery.git/services/kafka/principal"
	"chancery.example/chancery.git/services/kafka/sasl"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// lingerTime is how long a client has to read the last responses.
const lingerTime = 250 * time.Millisecond

// Conn is a client's connection. Its fields are set before Handler.Serve; after that only Reauthenticate changes them.
type Conn struct {
	// Listener is the listener's name; Endpoint is the index in Config.Endpoints.
	Listener string
	Endpoint int
	// Address is the client's, from the PROXY header if there is one.
	Address netip.Addr
	// Principal is who the client is, such as "User:alice".
	Principal string
	Groups    principal.Groups
	// TokenRequests means that the client may manage delegation tokens: it has authenticated, and not with a token.
	TokenRequests bool
	// Tenant is the prefix of the client's tenant, if it has one. TenantHost is the server name of that tenant that it connected to.
	Tenant     tenant.Prefix
	TenantHost string

	// Stream carries the requests and responses. Without TLS it is Socket itself.
	Stream net.Conn
	Socket net.Conn

	server   *Server
	listener *listener
	// tls and records are nil without TLS, session without SASL.
	tls     *tls.Conn
	records *tlsSocket
	session *sasl.Session
	// localServerName stands in for the TLS server name on a connection from Local.Dial.
	localServerName string
	// admission is nil before the login has ended. checkedOffset is the image in which Admit last found it valid.
	admission     atomic.Pointer[admission]
	checkedOffset int64
	expelled      atomic.Bool
}

// Close closes the socket and frees its place in the connection limits. It never blocks and may be called more than once.
func (c *Conn) Close() {
	_ = c.Socket.Close()
	c.server.connections.remove(c)
}

// Linger lets the client read the last responses before Close: closing a socket with unread input discards its pending output.
func (c *Conn) Linger() {
	if c.tls != nil {
		_ = c.tls.CloseWrite() // This fails if the handshake did, whose alert is then still to be delivered.
	}
	socket, ok := c.Socket.(interface{ CloseWrite() error })
	if !ok || socket.CloseWrite() != nil {
		return
	}
	_ = c.Socket.SetReadDeadline(time.Now().Add(lingerTime))
	_, _ = io.Copy(io.Discard, c.Socket)
}

// IsEncrypted reports whether the connection has TLS.
func (c *Conn) IsEncrypted() bool { return c.tls != nil }

// WriteAll writes pieces to Stream with few system calls. It may modify the slice. Calls must not overlap.
func (c *Conn) WriteAll(pieces [][]byte) (err error) {
	switch {
	case c.tls != nil:
		return c.records.writeAll(c.tls, pieces)
	case len(pieces) == 1:
		_, err = c.Stream.Write(pieces[0])
	default:
		buffers := net.Buffers(pieces)
		_, err = buffers.WriteTo(c.Stream)
	}
	return err
}

// ReadArrived follows a read of Stream, and adds what had arrived with it but was not returned. It never waits.
func (c *Conn) ReadArrived(p []byte) int {
	if c.tls == nil {
		return 0
	}
	return c.records.readArrived(c.tls, p)
}

// WriteFrame writes a frame with its length prefix.
func (c *Conn) WriteFrame(frame []byte) error {
	_, err := c.Stream.Write(append(binary.BigEndian.AppendUint32(nil, uint32(len(frame))), frame...))
	return err
}

// ReadFrame reads one frame and nothing beyond it. Memory grows with the bytes that arrive, not with the announced length.
func ReadFrame(r io.Reader, minBytes, maxBytes int) ([]byte, error) {
	var prefix [4]byte
	if _, err := io.ReadFull(r, prefix[:]); err != nil {
		return nil, err
	}
	size := int64(binary.BigEndian.Uint32(prefix[:]))
	if size < int64(minBytes) || size > int64(maxBytes) {
		return nil, fmt.Errorf("a frame of %d bytes, expected %d to %d; check the client's security.protocol", size, minBytes, maxBytes)
	}
	frame, err := io.ReadAll(io.LimitReader(r, size))
	if err == nil && int64(len(frame)) < size {
		err = io.ErrUnexpectedEOF
	}
	return frame, err
}
