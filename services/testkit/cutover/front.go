package cutover

import (
	"net"
	"sync"
	"testing"

	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/proxy"
)

// Front is the one address of all clients. Switching it breaks their connections.
type Front struct {
	proxy *proxy.Proxy

	mu       sync.Mutex
	backend  string
	switched chan struct{}
}

// StartFront listens until the test ends. Forward is io.Copy, unless the test changes what clients send.
func StartFront(t *testing.T, forward proxy.Filter) *Front {
	return StartFilteringFront(t, func() (requests, responses proxy.Filter) { return forward, nil })
}

// StartFilteringFront is like StartFront, but asks for the filters of each new connection.
func StartFilteringFront(t *testing.T, filters func() (requests, responses proxy.Filter)) *Front {
	f := &Front{switched: make(chan struct{})}
	f.proxy = proxy.Start(t, testkit.FreeAddress(t), func(net.Conn) proxy.Route {
		f.mu.Lock()
		defer f.mu.Unlock()
		requests, responses := filters()
		return proxy.Route{Address: f.backend, Broken: f.switched, Requests: requests, Responses: responses}
	})
	return f
}

// Address is what clients connect to.
func (f *Front) Address() string { return f.proxy.Address }

// SwitchTo resets all connections, and leads new ones to an address.
func (f *Front) SwitchTo(backend string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	close(f.switched)
	f.backend = backend
	f.switched = make(chan struct{})
}

// Attach gives a playground's first gateway a second listener, which advertises the front's address, and returns its own.
func (f *Front) Attach(t *testing.T, p *testkit.Playground) (backend string) {
	gateway := p.Process("gateway-1")
	backend = testkit.FreeAddress(t)
	p.Stop(gateway.Name)
	p.SetProperty(gateway, "listeners", "PLAINTEXT://"+p.Bootstrap[0]+",FRONT://"+backend)
	p.SetProperty(gateway, "advertised.listeners", "PLAINTEXT://"+p.Bootstrap[0]+",FRONT://"+f.Address())
	p.SetProperty(gateway, "listener.security.protocol.map", "CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,FRONT:PLAINTEXT")
	p.Restart(gateway.Name)
	return backend
}
