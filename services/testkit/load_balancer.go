package e2e_test

import (
	"io"
	"net"
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	"chancery.example/chancery.git/services/testkit"
)

const balancerProbeInterval = 300 * time.Millisecond

// balancer is a round-robin TCP load balancer that learns of its gateways' state only by polling /readyz.
type balancer struct {
	net.Listener
	ready   atomic.Pointer[[]string]
	next    atomic.Int64
	refused atomic.Int64
}

func startBalancer(t *testing.T, gateways []testkit.Process) *balancer {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	b := &balancer{Listener: l}
	b.probe(gateways)
	go func() {
		for nextTick(t.Context(), balancerProbeInterval) {
			b.probe(gateways)
		}
	}()
	go func() {
		for {
			client, err := l.Accept()
			if err != nil {
				return
			}
			go b.forward(client)
		}
	}()
	return b
}

func (b *balancer) probe(gateways []testkit.Process) {
	var ready []string
	for _, g := range gateways {
		resp, err := http.Get("http://" + g.Addresses["admin"] + "/readyz")
		if err == nil && resp.Body.Close() == nil && resp.StatusCode == http.StatusOK {
			ready = append(ready, g.Addresses["kafka"])
		}
	}
	if len(ready) > 0 {
		b.ready.Store(&ready)
	}
}

func (b *balancer) forward(client net.Conn) {
	defer client.Close()
	ready := *b.ready.Load()
	gateway, err := net.Dial("tcp", ready[int(b.next.Add(1))%len(ready)])
	if err != nil {
		b.refused.Add(1)
		return
	}
	defer gateway.Close()
	go func() {
		defer gateway.(*net.TCPConn).CloseWrite()
		io.Copy(struct{ io.Writer }{gateway}, struct{ io.Reader }{client}) // Hides splice, which takes two more descriptors.
	}()
	if _, err := io.Copy(struct{ io.Writer }{client}, struct{ io.Reader }{gateway}); err != nil {
		client.(*net.TCPConn).SetLinger(0) // Pass a reset on.
	}
}
