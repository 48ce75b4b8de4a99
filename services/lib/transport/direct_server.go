package transport

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"io"
	"net"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"chancery.example/chancery.git/services/lib/mtls"
	"chancery.example/chancery.git/services/lib/socket"
)

// directClaimTimeout is how long a direct connection waits for its gRPC stream, whose client may have to connect first.
const directClaimTimeout = 2 * dialTimeout

// directAcceptor takes direct connections away from a gRPC server after their TLS handshake, and hands them to their streams.
type directAcceptor struct {
	credentials.TransportCredentials
	options Options
	// unclaimed maps tokens to *directConn.
	unclaimed sync.Map
}

func (a *directAcceptor) Clone() credentials.TransportCredentials { return a }

func (a *directAcceptor) ServerHandshake(raw net.Conn) (net.Conn, credentials.AuthInfo, error) {
	conn, info, err := a.TransportCredentials.ServerHandshake(raw)
	if err != nil {
		return nil, nil, err
	}
	preface := make([]byte, len(directPreface))
	if _, err := io.ReadFull(conn, preface); err != nil {
		return nil, nil, err
	}
	if string(preface) != directPreface {
		return mtls.WithReader(conn, io.MultiReader(bytes.NewReader(preface), conn)), info, nil
	}
	var bare *socket.Conn
	role, _ := info.(peerRole)
	if accepted, ok := raw.RemoteAddr().(*watchedAddr); ok && role == "" {
		bare = socket.Of(accepted.socket)
	}
	token := a.hold(newDirectConn(conn, raw, bare, a.options))
	_, err = io.WriteString(conn, string(directAccepted)+token)
	if err := errors.Join(err, raw.SetDeadline(time.Time{})); err != nil {
		return nil, nil, err
	}
	return nil, nil, credentials.ErrConnDispatched
}

// hold keeps a connection for the stream that names the returned token.
func (a *directAcceptor) hold(conn *directConn) string {
	random := make([]byte, directTokenBytes)
	_, _ = rand.Read(random) // It never fails.
	token := string(random)
	a.unclaimed.Store(token, conn)
	time.AfterFunc(directClaimTimeout, func() {
		if a.unclaimed.CompareAndDelete(token, conn) {
			conn.close()
		}
	})
	return token
}

// intercept joins a stream with its direct connection, if it has one.
func (a *directAcceptor) intercept(srv any, ss grpc.ServerStream, _ *grpc.StreamServerInfo, handle grpc.StreamHandler) error {
	tokens := metadata.ValueFromIncomingContext(ss.Context(), directTokenKey)
	if len(tokens) == 0 {
		return handle(srv, ss)
	}
	held, ok := a.unclaimed.LoadAndDelete(tokens[0])
	if !ok {
		return status.Error(codes.Unavailable, "the stream's direct connection has expired or went to another process")
	}
	conn := held.(*directConn)
	context.AfterFunc(ss.Context(), conn.close)
	defer conn.finish()
	return handle(srv, directServerStream{ss, conn})
}

// directServerStream is the server's side of a direct stream.
type directServerStream struct {
	grpc.ServerStream
	conn *directConn
}

func (s directServerStream) SendMsg(m any) error {
	if err := s.Context().Err(); err != nil {
		return ToStatus(err)
	}
	return s.conn.send(m)
}

func (s directServerStream) RecvMsg(m any) error {
	if err := s.Context().Err(); err != nil {
		return ToStatus(err)
	}
	return s.conn.receive(m)
}
