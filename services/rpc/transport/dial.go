package transport

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"strconv"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/experimental"
	"google.golang.org/grpc/keepalive"

	"chancery.example/chancery.git/services/access/mtls"
	"chancery.example/chancery.git/services/base/fdbudget"
)

const (
	// A window bounds what one stream has in flight, and a connection has two. Windows are static, because gRPC's own estimate
	// starts too small for record batches. 1 MiB for a stream is 1 GB/s at 1 ms.
	defaultWindowBytes = 1 << 20
	readBufferBytes    = 64 << 10
	// writeBufferBytes fits into two of the kernel's largest TCP segments. A multiple of 64 KiB would need one more for a few bytes.
	writeBufferBytes = 120 << 10
	unixSocketBuffer = 2 << 20

	// messageSlack is how far a message may exceed the largest client request that it carries.
	messageSlack = 1 << 20
	// defaultMaxRequestBytes is Kafka's default of socket.request.max.bytes.
	defaultMaxRequestBytes = 100 << 20

	keepaliveTime    = 10 * time.Second
	keepaliveTimeout = 5 * time.Second
	// minPingInterval is how often a client may ping before a server treats it as an attack.
	minPingInterval = 5 * time.Second

	// Reconnect quickly: processes come back within a second or two, and nothing else works meanwhile. Each attempt is bounded,
	// so that a host that drops packets does not stall requests for long.
	redialBase    = 50 * time.Millisecond
	redialMax     = time.Second
	dialTimeout   = 3 * time.Second
	tcpKeepAlive  = 15 * time.Second
	unixScheme    = "unix://"
	localScheme   = "local:"
	passthroughTo = "passthrough:///"
)

// Options are what both ends of a connection agree on. The zero value works for plain connections.
type Options struct {
	// Buffers supplies message buffers; nil creates a new pool.
	Buffers *Buffers
	// MaxRequestBytes is the largest client request, which a message must be able to carry; 0 means Kafka's default of
	// socket.request.max.bytes.
	MaxRequestBytes int
	// WindowBytes is what a stream may have on its way here; 0 means 1 MiB.
	WindowBytes int32
	// Descriptors limits the connections that servers accept; nil means no limit.
	Descriptors *fdbudget.Budget
	// Self makes servers refuse calls that are meant for another process; nil means that they take all.
	Self *Self
	// Identity secures the connections; nil means plaintext.
	Identity *mtls.Identity
	// Authorize decides on each call of a peer with a certificate; a server with an Identity needs it. It sees every request
	// message, and nil when a stream opens.
	Authorize func(caller mtls.Role, method string, request any) error
}

func (o Options) withDefaults() Options {
	if o.Buffers == nil {
		o.Buffers = NewBuffers()
	}
	o.MaxRequestBytes = cmp.Or(o.MaxRequestBytes, defaultMaxRequestBytes)
	if o.WindowBytes == 0 {
		o.WindowBytes = defaultWindowBytes
	}
	return o
}

func (o Options) maxMessageBytes() int { return o.MaxRequestBytes + messageSlack }

// Conn is a channel to a service, over the network or inside the process.
type Conn interface {
	grpc.ClientConnInterface
	Close() error
}

// Dialer opens channels.
type Dialer struct {
	options Options
	local   *Local
	// server is the role that a dialed peer must prove.
	server mtls.Role
	// id is the id that it must have; empty means any.
	id string
}

// NewDialer creates a dialer; local may be nil where no service is in the same process.
func NewDialer(o Options, local *Local) *Dialer {
	return &Dialer{options: o.withDefaults(), local: local}
}

// Buffers returns the buffer pool of the dialer's connections.
func (d *Dialer) Buffers() *Buffers { return d.options.Buffers }

// Dial creates a channel to an address without blocking: it connects on first use and reconnects as needed. After a failed
// connection attempt, calls fail immediately while disconnected, with an error for which Unsent is true.
func (d *Dialer) Dial(address string) (Conn, error) {
	if name, ok := strings.CutPrefix(address, localScheme); ok {
		if d.local == nil {
			return nil, fmt.Errorf("address %q: no services in this process", address)
		}
		return d.local.Channel(name), nil
	}
	if _, _, err := splitAddress(address); err != nil {
		return nil, err
	}
	marking := callMarks{dialer: d, watched: true}
	return grpc.NewClient(passthroughTo+address, append(d.dialOptions(marking), grpc.WithStatsHandler(sentWatcher{}))...)
}

// DialData is Dial for record batches: it does not track calls, which would cost allocations for each message, so Unsent is
// true only for a wrong peer. Services in the same process cannot be reached this way: their interface is called directly.
func (d *Dialer) DialData(address string) (*grpc.ClientConn, error) {
	if _, _, err := splitAddress(address); err != nil {
		return nil, err
	}
	return grpc.NewClient(passthroughTo+address, d.dialOptions(callMarks{dialer: d})...)
}

func (d *Dialer) dialOptions(marks callMarks) []grpc.DialOption {
	o := d.options
	maxBytes := o.maxMessageBytes()
	return []grpc.DialOption{
		grpc.WithTransportCredentials(d.credentials()),
		grpc.WithContextDialer(dialNet),
		grpc.WithInitialWindowSize(o.WindowBytes),
		grpc.WithInitialConnWindowSize(2 * o.WindowBytes),
		grpc.WithReadBufferSize(readBufferBytes),
		grpc.WithWriteBufferSize(writeBufferBytes),
		grpc.WithDisableRetry(),
		grpc.WithDisableServiceConfig(),
		grpc.WithDefaultCallOptions(
			grpc.ForceCodecV2(NewCodec(o.Buffers)),
			grpc.MaxCallRecvMsgSize(maxBytes),
			grpc.MaxCallSendMsgSize(maxBytes)),
		grpc.WithKeepaliveParams(keepalive.ClientParameters{
			Time: keepaliveTime, Timeout: keepaliveTimeout, PermitWithoutStream: true}),
		grpc.WithConnectParams(grpc.ConnectParams{
			Backoff:           backoff.Config{BaseDelay: redialBase, Multiplier: 1.6, Jitter: 0.2, MaxDelay: redialMax},
			MinConnectTimeout: dialTimeout}),
		grpc.WithUnaryInterceptor(marks.unaryClient),
		grpc.WithStreamInterceptor(marks.streamClient),
		experimental.WithBufferPool(o.Buffers),
	}
}

// serverOptions returns the matching options for a server.
func (o Options) serverOptions() []grpc.ServerOption {
	maxBytes := o.maxMessageBytes()
	return []grpc.ServerOption{
		grpc.Creds(o.serverCredentials()),
		grpc.InitialWindowSize(o.WindowBytes),
		grpc.InitialConnWindowSize(2 * o.WindowBytes),
		grpc.ReadBufferSize(readBufferBytes),
		grpc.WriteBufferSize(writeBufferBytes),
		grpc.MaxRecvMsgSize(maxBytes),
		grpc.MaxSendMsgSize(maxBytes),
		grpc.ForceServerCodecV2(NewCodec(o.Buffers)),
		grpc.KeepaliveParams(keepalive.ServerParameters{Time: keepaliveTime, Timeout: keepaliveTimeout}),
		grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{MinTime: minPingInterval, PermitWithoutStream: true}),
		grpc.InTapHandle(o.Self.admit),
		grpc.UnaryInterceptor(o.unaryServer),
		grpc.StreamInterceptor(o.streamServer),
		experimental.BufferPool(o.Buffers),
	}
}

// splitAddress returns the network and the address that package net wants.
func splitAddress(address string) (network, addr string, err error) {
	if path, ok := strings.CutPrefix(address, unixScheme); ok {
		if !strings.HasPrefix(path, "/") {
			return "", "", fmt.Errorf("address %q: expected unix:///path", address)
		}
		return "unix", path, nil
	}
	_, port, err := net.SplitHostPort(address)
	if err != nil {
		return "", "", fmt.Errorf("address %q: expected host:port or unix:///path: %w", address, err)
	}
	if _, err := strconv.ParseUint(port, 10, 16); err != nil {
		return "", "", fmt.Errorf("address %q: %q is not a valid port", address, port)
	}
	return "tcp", address, nil
}

func dialNet(ctx context.Context, address string) (net.Conn, error) {
	network, addr, err := splitAddress(address)
	if err != nil {
		return nil, err
	}
	conn, err := (&net.Dialer{KeepAlive: tcpKeepAlive}).DialContext(ctx, network, addr)
	if err != nil {
		return nil, err
	}
	if err := growUnixBuffers(conn); err != nil {
		_ = conn.Close()
		return nil, err
	}
	return conn, nil
}

// growUnixBuffers makes the socket buffers of a unix socket large enough for a window of data; the kernel's default of about
// 200 KiB costs a wake-up every few messages.
func growUnixBuffers(conn net.Conn) error {
	u, ok := conn.(*net.UnixConn)
	if !ok {
		return nil
	}
	if err := u.SetReadBuffer(unixSocketBuffer); err != nil {
		return err
	}
	return u.SetWriteBuffer(unixSocketBuffer)
}

// JoinAddress builds an address from a registered endpoint. Hosts that are already complete addresses (unix sockets and
// in-process services) have no port.
func JoinAddress(host string, port uint16) string {
	if strings.HasPrefix(host, unixScheme) || strings.HasPrefix(host, localScheme) {
		return host
	}
	return net.JoinHostPort(host, strconv.Itoa(int(port)))
}

// SplitAddress is the inverse of JoinAddress.
func SplitAddress(address string) (host string, port uint16, err error) {
	if strings.HasPrefix(address, localScheme) {
		return address, 0, nil
	}
	network, addr, err := splitAddress(address)
	if err != nil {
		return "", 0, err
	}
	if network == "unix" {
		return address, 0, nil
	}
	host, text, err := net.SplitHostPort(addr)
	if err != nil {
		return "", 0, err
	}
	n, err := strconv.ParseUint(text, 10, 16)
	return host, uint16(n), err
}
