//go:build links && linux

package reachability_test

import (
	"context"
	"io"
	"net"
	"sync"
	"time"
)

// healthCheckInterval is how often the load balancer asks each gateway's /readyz.
const healthCheckInterval = 2 * time.Second

// startBalancer forwards connections to the ready gateways in turn, and returns its address. As Kubernetes does, it leaves the
// connections of a gateway that is not ready alone; it resets those of one that does not answer at all.
func (c *bridgedHosts) startBalancer() string {
	l, err := net.Listen("tcp", c.subnet+"1:9092")
	if err != nil {
		c.t.Fatal(err)
	}
	ctx, gateways := c.t.Context(), c.all("gateway")
	var running sync.WaitGroup
	var mu sync.Mutex
	ready, alive := map[*host]bool{}, map[*host]context.Context{}
	for _, g := range gateways {
		running.Go(func() {
			for ctx.Err() == nil {
				answering, gone := context.WithCancel(ctx)
				for answered := true; answered; {
					text, err := get(ctx, g, "/readyz")
					mu.Lock()
					ready[g], alive[g] = err == nil, answering
					mu.Unlock()
					if answered = text != ""; err != nil {
						pace(ctx, healthCheckInterval/10)
					} else {
						pace(ctx, healthCheckInterval)
					}
				}
				gone()
			}
		})
	}
	running.Go(func() {
		for turn := 0; ; turn++ {
			client, err := l.Accept()
			if err != nil {
				return
			}
			g := gateways[turn%len(gateways)]
			mu.Lock()
			if !ready[g] {
				g = gateways[(turn+1)%len(gateways)]
			}
			answering := alive[g]
			mu.Unlock()
			running.Go(func() { forward(answering, client, g.ip+":9092") })
		}
	})
	c.t.Cleanup(func() {
		_ = l.Close() // It ends the loop above.
		running.Wait()
	})
	return l.Addr().String()
}

// forward copies both ways until either side or the context ends. Only the gateway's orderly close reaches the client as one.
func forward(ctx context.Context, client net.Conn, address string) {
	defer client.Close()
	reset := func() { _ = client.(*net.TCPConn).SetLinger(0) } // It fails only if the connection is closed.
	gateway, err := (&net.Dialer{}).DialContext(ctx, "tcp", address)
	if err != nil {
		reset()
		return
	}
	defer gateway.Close()
	defer context.AfterFunc(ctx, func() { _ = gateway.Close() })()
	go func() {
		_, _ = io.Copy(gateway, client) // Either side may end it.
		_ = gateway.Close()
	}()
	if _, err := io.Copy(client, gateway); err != nil {
		reset()
	}
}

// pace spaces out the rounds of a loop that runs until the context ends.
func pace(ctx context.Context, d time.Duration) {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
}
