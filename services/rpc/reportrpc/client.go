package reportrpc

import (
	"context"
	"errors"
	"net"
	"sync"

	reportv1 "chancery.example/chancery.git/proto/report/v1"
	"chancery.example/chancery.git/services/access/mtls"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/rpc/transport"
)

// Client reaches the instances of all services, and connects to each on first use. It is safe for concurrent use.
type Client struct {
	dialer *transport.Dialer

	mu sync.Mutex
	// conns is nil after Close.
	conns map[instance]transport.Conn
}

type instance struct {
	role    mtls.Role
	id      int32
	address string
}

var serviceKinds = map[mtls.Role]metadata.ServiceKind{
	mtls.Gateway: metadata.Gateway, mtls.Coordinator: metadata.Coordinator, mtls.Tiering: metadata.Tiering, mtls.Storage: metadata.Storage,
	mtls.Mirroring: metadata.Mirroring,
}

func (i instance) member() metadata.Member {
	return metadata.Member{Kind: serviceKinds[i.role], ID: i.id}
}

func (i instance) String() string { return i.member().String() }

// live lists the unfenced instances of a service by id.
func live(image metadata.Reader, role mtls.Role) (out []instance) {
	add := func(id int32, fenced bool, endpoint func(string) (metadata.Endpoint, bool)) {
		if e, _ := endpoint(metadata.GRPCEndpoint); !fenced {
			out = append(out, instance{role, id, transport.JoinAddress(e.Host, e.Port)})
		}
	}
	if role == mtls.Storage {
		for _, b := range image.Brokers() {
			add(b.ID, b.Fenced, b.Endpoint)
		}
		return out
	}
	for _, s := range image.Services(serviceKinds[role]) {
		add(s.ID, s.Fenced, s.Endpoint)
	}
	return out
}

// NewClient creates a client.
func NewClient(dialer *transport.Dialer) *Client {
	return &Client{dialer: dialer, conns: map[instance]transport.Conn{}}
}

func (c *Client) channel(to instance) (transport.Conn, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.conns == nil {
		return nil, net.ErrClosed
	}
	if conn := c.conns[to]; conn != nil {
		return conn, nil
	}
	conn, err := c.dialer.To(to.role).Instance(to.id).Dial(to.address)
	if err == nil {
		c.conns[to] = conn
	}
	return conn, err
}

// Measure asks a storage node for backlogs.
func (c *Client) Measure(ctx context.Context, image metadata.Reader, node int32, req *reportv1.MeasureRequest) (*reportv1.MeasureResponse, error) {
	for _, to := range live(image, mtls.Storage) {
		if to.id != node {
			continue
		}
		conn, err := c.channel(to)
		if err != nil {
			return nil, err
		}
		return reportv1.NewBacklogsClient(conn).Measure(ctx, req)
	}
	return nil, errors.New("it is fenced")
}

// Update closes the connections to instances that are fenced or gone.
func (c *Client) Update(image metadata.Reader) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.conns) == 0 {
		return
	}
	keep := map[instance]bool{}
	for _, role := range []mtls.Role{mtls.Storage, mtls.Coordinator, mtls.Tiering, mtls.Mirroring} {
		for _, i := range live(image, role) {
			keep[i] = true
		}
	}
	for to, conn := range c.conns {
		if !keep[to] {
			_ = conn.Close()
			delete(c.conns, to)
		}
	}
}

// Close closes all connections.
func (c *Client) Close() (err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, conn := range c.conns {
		err = errors.Join(err, conn.Close())
	}
	c.conns = nil
	return err
}
