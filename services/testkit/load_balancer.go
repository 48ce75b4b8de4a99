package testkit

import (
	"net"
	"sync/atomic"
	"testing"
	"time"

	"chancery.example/chancery.git/services/testkit/proxy"
)

const balancerProbeInterval = 300 * time.Millisecond

// LoadBalancer is a round-robin TCP load balancer that learns of its gateways' state only by polling /readyz.
type LoadBalancer struct {
	*proxy.Proxy

	gateways []Process
	ready    atomic.Pointer[[]string]
	turn     int
}

// StartLoadBalancer serves until the test ends. One of the gateways must be ready.
func StartLoadBalancer(t testing.TB, gateways []Process) *LoadBalancer {
	b := &LoadBalancer{gateways: gateways}
	b.Probe()
	b.Proxy = proxy.Start(t, "127.0.0.1:0", b.route)
	go func() {
		due := time.Tick(balancerProbeInterval)
		for {
			select {
			case <-due:
				b.Probe()
			case <-t.Context().Done():
				return
			}
		}
	}()
	return b
}

// Probe asks the gateways at once which of them are ready.
func (b *LoadBalancer) Probe() {
	var ready []string
	for _, g := range b.gateways {
		if _, err := get("http://"+g.Addresses["admin"]+"/readyz", time.Minute); err == nil {
			ready = append(ready, g.Addresses["kafka"])
		}
	}
	if len(ready) > 0 {
		b.ready.Store(&ready)
	}
}

func (b *LoadBalancer) route(net.Conn) proxy.Route {
	ready := *b.ready.Load()
	b.turn++
	return proxy.Route{Address: ready[b.turn%len(ready)]}
}
