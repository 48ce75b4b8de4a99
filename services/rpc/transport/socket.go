package transport

import (
	"context"
	"net"

	"google.golang.org/grpc/credentials"

	"chancery.example/chancery.git/services/base/socket"
)

// maxRecordBytes is the most plaintext in one TLS record.
const maxRecordBytes = 16 << 10

// socketCredentials makes gRPC's connections cheaper in system calls. The handshake is the place for it, because gRPC sets its TCP
// options only on a connection that is not wrapped.
type socketCredentials struct {
	credentials.TransportCredentials
	// buffers is nil without TLS.
	buffers *socket.GatherBuffers
}

func (c socketCredentials) Clone() credentials.TransportCredentials { return c }

func (c socketCredentials) ClientHandshake(ctx context.Context, authority string, raw net.Conn) (net.Conn, credentials.AuthInfo, error) {
	conn, info, err := c.wrap(socket.Direct(raw), func(conn net.Conn) (net.Conn, credentials.AuthInfo, error) {
		return c.TransportCredentials.ClientHandshake(ctx, authority, conn)
	})
	return conn, dialedInfo{info, conn}, err
}

// ServerHandshake gets its connections from growingListener, which has made them direct.
func (c socketCredentials) ServerHandshake(raw net.Conn) (net.Conn, credentials.AuthInfo, error) {
	return c.wrap(raw, c.TransportCredentials.ServerHandshake)
}

func (c socketCredentials) wrap(raw net.Conn, handshake func(net.Conn) (net.Conn, credentials.AuthInfo, error)) (net.Conn, credentials.AuthInfo, error) {
	if c.buffers == nil {
		return handshake(raw)
	}
	records := &socket.Gatherer{Conn: raw, Buffers: c.buffers}
	conn, info, err := handshake(records)
	if err != nil {
		return nil, nil, err
	}
	return gatheringConn{conn, records}, info, nil
}

// gatheringConn sends the TLS records of one write together.
type gatheringConn struct {
	net.Conn
	records *socket.Gatherer
}

func (c gatheringConn) Write(p []byte) (n int, err error) {
	if len(p) <= maxRecordBytes {
		return c.Conn.Write(p)
	}
	err = c.records.Together(func() error {
		n, err = c.Conn.Write(p)
		return err
	})
	return n, err
}

// Close leaves out TLS's closing alert, which would wait behind a blocked write. HTTP/2 notices a cut message without it.
func (c gatheringConn) Close() error { return c.records.Close() }
