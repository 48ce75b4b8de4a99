// Package proxy forwards TCP connections for tests, which choose where each one leads and what happens to its bytes.
package proxy

import (
	"context"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"testing"
)

// Filter carries one direction of a connection, as io.Copy does. The connection breaks when it returns.
type Filter func(to io.Writer, from io.Reader) (int64, error)

// Route says where a proxy leads one connection.
type Route struct {
	Address string
	// Admit may hold the connection before its server is dialed, until the context ends. If it returns false, the connection is
	// reset. It may be nil.
	Admit func(context.Context) bool
	// Broken resets the connection when it is closed. It may be nil.
	Broken <-chan struct{}
	// Requests and Responses are io.Copy if they are nil.
	Requests, Responses Filter
}

// Proxy forwards TCP connections. Only a server's orderly close reaches the client as one; every other end is a reset.
type Proxy struct {
	Address string
	// Refused counts the connections whose server could not be reached.
	Refused atomic.Int64

	running sync.WaitGroup
}

// Start listens until the test ends, and asks for the route of one new connection at a time. The test's end waits for
// its filters, so a clean-up that lets them go must be registered after this call.
func Start(t testing.TB, address string, route func(client net.Conn) Route) *Proxy {
	t.Helper()
	// The test's own context ends before its clean-ups, which may still close clients.
	ctx, stop := context.WithCancel(context.WithoutCancel(t.Context()))
	p := &Proxy{}
	t.Cleanup(func() {
		stop()
		p.running.Wait()
	})
	listener, err := new(net.ListenConfig).Listen(ctx, "tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	context.AfterFunc(ctx, func() { _ = listener.Close() })
	p.Address = listener.Addr().String()
	p.running.Go(func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			chosen := route(client)
			p.running.Go(func() { p.carry(ctx, client.(*net.TCPConn), chosen) })
		}
	})
	return p
}

// carry leaves it to both ends to notice errors.
func (p *Proxy) carry(ctx context.Context, client *net.TCPConn, route Route) {
	ctx, end := context.WithCancel(ctx)
	defer end()
	p.running.Go(func() {
		select {
		case <-route.Broken:
			end()
		case <-ctx.Done():
		}
	})
	context.AfterFunc(ctx, func() {
		_ = client.SetLinger(0) // After an orderly close, this fails.
		_ = client.Close()
	})
	if route.Admit != nil && !route.Admit(ctx) {
		return
	}
	server, err := new(net.Dialer).DialContext(ctx, "tcp", route.Address)
	if err != nil {
		p.Refused.Add(1)
		return
	}
	context.AfterFunc(ctx, func() { _ = server.Close() })
	p.running.Go(func() {
		defer server.Close()
		_ = route.Requests.run(server, client)
	})
	if route.Responses.run(client, server) == nil {
		_ = client.Close()
	}
}

func (f Filter) run(to io.Writer, from io.Reader) error {
	if f == nil {
		f = io.Copy
	}
	_, err := f(struct{ io.Writer }{to}, struct{ io.Reader }{from}) // Hides splice, which takes two more descriptors.
	return err
}
