package transport

import (
	"context"
	"net"
	"sync"

	"google.golang.org/grpc/peer"
)

// OnDisconnect calls f when the connection of a call closes. A later f with the same name replaces it. The result identifies the
// connection; it is nil for in-process calls, for which f is never called.
func OnDisconnect(ctx context.Context, name string, f func(connection any)) (connection any) {
	p, ok := peer.FromContext(ctx)
	if !ok {
		return nil
	}
	c, ok := p.Addr.(*watchedAddr)
	if !ok {
		return nil
	}
	c.watch(name, func() { f(c) })
	return c
}

// watchedConn is an accepted connection that reports when it closes.
type watchedConn struct {
	net.Conn
	addr *watchedAddr
}

func watched(c net.Conn) net.Conn {
	return &watchedConn{Conn: c, addr: &watchedAddr{Addr: c.RemoteAddr(), conn: c, watchers: map[string]func(){}}}
}

// RemoteAddr returns the address by which gRPC handlers identify the connection.
func (c *watchedConn) RemoteAddr() net.Addr { return c.addr }

// Close closes the connection and notifies its watchers.
func (c *watchedConn) Close() error {
	err := c.Conn.Close()
	c.addr.end()
	return err
}

// watchedAddr is a connection's address, with the callbacks for its closing.
type watchedAddr struct {
	net.Addr
	conn     net.Conn
	mu       sync.Mutex
	ended    bool
	watchers map[string]func()
}

func (a *watchedAddr) watch(name string, f func()) {
	a.mu.Lock()
	ended := a.ended
	if !ended {
		a.watchers[name] = f
	}
	a.mu.Unlock()
	if ended {
		f()
	}
}

func (a *watchedAddr) end() {
	a.mu.Lock()
	a.ended = true
	watchers := a.watchers
	a.watchers = nil
	a.mu.Unlock()
	for _, f := range watchers {
		f()
	}
}
