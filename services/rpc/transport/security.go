package transport

import (
	"context"
	"net"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/peer"

	"chancery.example/chancery.git/services/access/mtls"
	"chancery.example/chancery.git/services/kafka/errcode"
)

// To returns a dialer for servers of one role. With TLS, a dialer that names no role reaches nobody.
func (d *Dialer) To(server mtls.Role) *Dialer {
	return &Dialer{options: d.options, local: d.local, server: server}
}

func (d *Dialer) credentials() credentials.TransportCredentials {
	if !d.options.Identity.Dials() {
		return socketCredentials{insecure.NewCredentials(), nil}
	}
	return socketCredentials{credentials.NewTLS(d.options.Identity.ClientConfig(d.server)), &d.options.Buffers.ciphertext}
}

func (o Options) serverCredentials() credentials.TransportCredentials {
	if o.Identity == nil {
		return insecure.NewCredentials()
	}
	return socketCredentials{roleCredentials{credentials.NewTLS(nil), o.Identity}, &o.Buffers.ciphertext}
}

// roleCredentials replaces the server handshake of gRPC's TLS by one that knows roles and modes.
type roleCredentials struct {
	credentials.TransportCredentials
	identity *mtls.Identity
}

func (c roleCredentials) Clone() credentials.TransportCredentials { return c }

func (c roleCredentials) ServerHandshake(raw net.Conn) (net.Conn, credentials.AuthInfo, error) {
	conn := c.identity.Server(raw, mtls.Port{Clients: mtls.Services(), Protocols: []string{"h2"}})
	role, err := conn.Handshake()
	return conn, peerRole(role), err
}

type peerRole mtls.Role

func (peerRole) AuthType() string { return "role" }

// authorize is the one check of unary, streamed and multiplexed calls.
func (o Options) authorize(ctx context.Context, method string, request any) error {
	if o.Identity == nil {
		return nil
	}
	p, ok := peer.FromContext(ctx)
	if !ok {
		return errcode.ClusterAuthorizationFailed.Err()
	}
	role, _ := p.AuthInfo.(peerRole)
	if role == "" && !o.Identity.Required() {
		return nil
	}
	if err := o.Authorize(mtls.Role(role), method, request); err != nil {
		o.Identity.Warn("refused a call", "peer", p.Addr.String(), "error", err)
		return errcode.ClusterAuthorizationFailed.Errorf("%v", err)
	}
	return nil
}

// authorizedStream checks each message that it receives.
type authorizedStream struct {
	grpc.ServerStream
	options Options
	method  string
}

func (s *authorizedStream) RecvMsg(m any) error {
	if err := s.ServerStream.RecvMsg(m); err != nil {
		return err
	}
	return s.options.authorize(s.Context(), s.method, m)
}
