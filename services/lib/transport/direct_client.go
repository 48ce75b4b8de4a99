package transport

import (
	"context"
	"errors"
	"io"
	"net"
	"slices"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"chancery.example/chancery.git/services/lib/socket"
)

// directDialTimeout is short because the stream waits for it, and works without a direct connection.
const directDialTimeout = time.Second

// Direct is a call option for a long-lived, busy, bidirectional stream. If the server supports it, the messages get a connection of
// their own, which saves three copies and two goroutine switches for each. direct_conn.go has the protocol.
func Direct() grpc.CallOption { return directOption{} }

type directOption struct{ grpc.EmptyCallOption }

// directStreams returns the interceptor that implements Direct for a server's address.
func (d *Dialer) directStreams(address string) grpc.StreamClientInterceptor {
	return func(ctx context.Context, desc *grpc.StreamDesc, cc *grpc.ClientConn, method string, open grpc.Streamer, opts ...grpc.CallOption) (grpc.ClientStream, error) {
		if !slices.Contains(opts, Direct()) || cc.GetState() == connectivity.TransientFailure {
			return open(ctx, desc, cc, method, opts...)
		}
		conn, token, err := d.dialDirect(ctx, address)
		if err != nil {
			return open(ctx, desc, cc, method, opts...)
		}
		ctx, cancel := context.WithCancel(metadata.AppendToOutgoingContext(ctx, directTokenKey, token))
		context.AfterFunc(ctx, conn.close)
		control, err := open(ctx, desc, cc, method, opts...)
		if err != nil {
			cancel()
			return nil, err
		}
		s := &directClientStream{ClientStream: control, conn: conn, cancel: cancel, ended: make(chan struct{})}
		go s.watch()
		return s, nil
	}
}

func (d *Dialer) dialDirect(ctx context.Context, address string) (_ *directConn, token string, err error) {
	ctx, cancel := context.WithTimeout(ctx, directDialTimeout)
	defer cancel()
	raw, err := dialNet(ctx, address)
	if err != nil {
		return nil, "", err
	}
	keep := context.AfterFunc(ctx, func() { _ = raw.Close() })
	conn, _, err := d.credentials().ClientHandshake(ctx, address, raw)
	if err != nil {
		return nil, "", err
	}
	if token, err = requestToken(conn); err != nil {
		return nil, "", err
	}
	if !keep() {
		return nil, "", ctx.Err()
	}
	var bare *socket.Conn
	if conn == raw {
		bare = socket.Of(raw)
	}
	return newDirectConn(conn, raw, bare, d.options), token, nil
}

func requestToken(conn net.Conn) (string, error) {
	if _, err := io.WriteString(conn, directPreface); err != nil {
		return "", err
	}
	answer := make([]byte, 1+directTokenBytes)
	if _, err := io.ReadFull(conn, answer); err != nil {
		return "", err
	}
	if answer[0] != directAccepted {
		return "", errors.New("the server has no direct streams")
	}
	return string(answer[1:]), nil
}

// directClientStream is the client's side of a direct stream.
type directClientStream struct {
	grpc.ClientStream
	conn *directConn
	// cancel ends the gRPC stream and closes conn.
	cancel context.CancelFunc
	// status is how the gRPC stream ended. It is set before ended is closed.
	status error
	ended  chan struct{}
}

// watch waits for the gRPC stream's status. Messages that are still in flight then get a moment to arrive.
func (s *directClientStream) watch() {
	s.status = s.ClientStream.RecvMsg(Encoded(nil))
	close(s.ended)
	time.AfterFunc(directLinger, s.cancel)
}

// awaitStatus closes the direct connection and returns the server's status, or an error if none follows.
func (s *directClientStream) awaitStatus() error {
	s.conn.close()
	defer time.AfterFunc(directLinger, s.cancel).Stop()
	<-s.ended
	return s.status
}

// SendMsg returns io.EOF for a stream that has ended, as gRPC does; RecvMsg has the reason.
func (s *directClientStream) SendMsg(m any) error {
	err := s.conn.send(m)
	if status.Code(err) == codes.Unavailable {
		_ = s.awaitStatus()
		return io.EOF
	}
	if err != nil {
		s.cancel()
	}
	return err
}

func (s *directClientStream) CloseSend() error {
	s.conn.closeSend()
	return nil
}

// RecvMsg returns io.EOF only if the server succeeded and all its messages have arrived.
func (s *directClientStream) RecvMsg(m any) error {
	err := s.conn.receive(m)
	if err == nil {
		return nil
	}
	defer s.cancel()
	if errors.Is(err, io.EOF) || status.Code(err) == codes.Unavailable {
		if ended := s.awaitStatus(); !errors.Is(ended, io.EOF) {
			return ended
		}
	}
	return err
}
