//go:build links && linux

package reachability_test

import (
	"context"
	"net"
	"sync"
	"time"

	"chancery.example/chancery.git/services/testkit/proxy"
)

// healthCheckInterval is how often the load balancer asks each gateway's /readyz.
const healthCheckInterval = 2 * time.Second

// startBalancer forwards connections to the ready gateways in turn, and returns its address. As Kubernetes does, it leaves the
// connections of a gateway that is not ready alone; it resets those of one that does not answer at all.
func (c *bridgedHosts) startBalancer() string {
	ctx := c.t.Context()
	gateways := c.all("gateway")
	var running sync.WaitGroup
	var mu sync.Mutex
	ready := map[*host]bool{}
	alive := map[*host]<-chan struct{}{}
	for _, g := range gateways {
		running.Go(func() {
			for ctx.Err() == nil {
				answering, gone := context.WithCancel(ctx)
				for answered := true; answered; {
					text, err := get(ctx, g, "/readyz")
					mu.Lock()
					ready[g] = err == nil
					alive[g] = answering.Done()
					mu.Unlock()
					answered = text != ""
					if err != nil {
						pace(ctx, healthCheckInterval/10)
					} else {
						pace(ctx, healthCheckInterval)
					}
				}
				gone()
			}
		})
	}
	c.t.Cleanup(running.Wait)
	turn := 0
	route := func(net.Conn) proxy.Route {
		mu.Lock()
		defer mu.Unlock()
		g := gateways[turn%len(gateways)]
		turn++
		if !ready[g] {
			g = gateways[turn%len(gateways)]
		}
		return proxy.Route{Address: g.ip + ":9092", Broken: alive[g]}
	}
	return proxy.Start(c.t, c.subnet+"1:9092", route).Address
}

// pace spaces out the rounds of a loop that runs until the context ends.
func pace(ctx context.Context, d time.Duration) {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
}
