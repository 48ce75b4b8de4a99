package testkit

import (
	"io"
	"net"
	"sync/atomic"
	"testing"
	"time"
)

const balancerProbeInterval = 300 * time.Millisecond

// LoadBalancer is a round-robin TCP load balancer that learns of its gateways' state only by polling /readyz.
type LoadBalancer struct {
	Address string
	// Refused counts the connections that a gateway has refused although it was known as ready.
	Refused atomic.Int64

	gateways []Process
	ready    atomic.Pointer[[]string]
	next     atomic.Int64
}

// StartLoadBalancer serves until the test ends. One of the gateways must be ready.
func StartLoadBalancer(t testing.TB, gateways []Process) *LoadBalancer {
	l, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	Must(t, err)
	t.Cleanup(func() { _ = l.Close() })
	b := &LoadBalancer{Address: l.Addr().String(), gateways: gateways}
	b.Probe()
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
	go func() {
		for {
			client, err := l.Accept()
			if err != nil {
				return
			}
			go b.forward(client.(*net.TCPConn))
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

// forward leaves it to both ends to notice errors.
func (b *LoadBalancer) forward(client *net.TCPConn) {
	defer func() { _ = client.Close() }()
	ready := *b.ready.Load()
	gateway, err := new(net.Dialer).Dial("tcp", ready[int(b.next.Add(1))%len(ready)])
	if err != nil {
		b.Refused.Add(1)
		return
	}
	defer func() { _ = gateway.Close() }()
	go func() {
		_, _ = io.Copy(struct{ io.Writer }{gateway}, struct{ io.Reader }{client}) // Hides splice, which takes two more descriptors.
		_ = gateway.(*net.TCPConn).CloseWrite()
	}()
	if _, err := io.Copy(struct{ io.Writer }{client}, struct{ io.Reader }{gateway}); err != nil {
		_ = client.SetLinger(0) // Pass a reset on.
	}
}
