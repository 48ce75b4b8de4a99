package controllerclient

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	healthv1 "google.golang.org/grpc/health/grpc_health_v1"

	"chancery.example/chancery.git/services/base/lifecycle"
	"chancery.example/chancery.git/services/rpc/transport"
)

// This file watches whether this process can reach each controller. If the network fails only between it and the active controller, a
// standby can still relay its calls, and its heartbeats then keep it from being fenced.

const (
	// pathInterval is the pause between checks of a path, and the time that a ping on an open connection gets. With
	// freshPingTimeout, a silent path is known within 3.5 s, so the second heartbeat after the cut takes another way.
	pathInterval     = time.Second
	freshPingTimeout = 1500 * time.Millisecond
)

// BrokenLink is a controller that this process cannot reach.
type BrokenLink struct {
	// Address is the controller's gRPC address.
	Address string
	Since   time.Time
	// Err is how the first check failed.
	Err error
}

// Unreachable returns the controllers that answer no ping, not even on a new connection, sorted by address. Watch keeps it up to
// date. It covers the configured controllers and the active one.
func (c *Client) Unreachable() []BrokenLink {
	c.mu.Lock()
	defer c.mu.Unlock()
	var paths []BrokenLink
	for _, address := range slices.Sorted(maps.Keys(c.broken)) {
		paths = append(paths, c.broken[address])
	}
	return paths
}

// Watch checks the paths to the controllers until the context is done. While that to the active one is broken, calls go through a
// standby.
func (c *Client) Watch(ctx context.Context) {
	var checks sync.WaitGroup
	defer checks.Wait()
	// Each path has its own pace, or a silent one would delay the news of the others.
	var busy sync.Map
	for lifecycle.Tick(ctx, pathInterval) == nil {
		for _, address := range c.watched() {
			if _, running := busy.LoadOrStore(address, true); running {
				continue
			}
			checks.Go(func() {
				defer busy.Delete(address)
				if err := c.checkLink(ctx, address); ctx.Err() == nil {
					c.noteLink(address, err)
				}
			})
		}
	}
}

// watched returns the addresses that matter now, and forgets the broken paths to others, such as a controller that was removed.
func (c *Client) watched() []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	addresses := slices.Clone(c.targets)
	if c.named != "" && !slices.Contains(addresses, c.named) {
		addresses = append(addresses, c.named)
	}
	maps.DeleteFunc(c.broken, func(address string, _ BrokenLink) bool { return !slices.Contains(addresses, address) })
	return addresses
}

// checkLink pings a controller. If only the open connection is dead, as when a firewall has forgotten it, it is replaced: gRPC's
// keepalive takes longer than a session lasts.
func (c *Client) checkLink(ctx context.Context, address string) error {
	conn, err := c.conn(address)
	if err != nil || answers(ctx, conn, pathInterval) == nil {
		return err
	}
	spare, err := c.dialer.Dial(address)
	if err != nil {
		return err
	}
	err = answers(ctx, spare, freshPingTimeout)
	if err == nil && answers(ctx, conn, pathInterval) != nil {
		c.mu.Lock()
		if !c.closed {
			c.conns[address] = spare
			spare = conn
		}
		c.mu.Unlock()
	}
	_ = spare.Close() // It is of no more use either way.
	return err
}

// answers fails unless the peer responds in time.
func answers(ctx context.Context, conn transport.Conn, timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	switch _, err := healthv1.NewHealthClient(conn).Check(ctx, &healthv1.HealthCheckRequest{}); {
	case err == nil || transport.Answered(err):
		return nil
	case errors.Is(err, context.DeadlineExceeded):
		return fmt.Errorf("no answer within %s", timeout)
	default:
		return err
	}
}

func (c *Client) noteLink(address string, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch path, was := c.broken[address]; {
	case err == nil && was:
		delete(c.broken, address)
		c.logger.Info("a controller can be reached again", "address", address, "after", time.Since(path.Since).Round(time.Second))
	case err != nil && !was:
		c.broken[address] = BrokenLink{Address: address, Since: time.Now(), Err: err}
		c.logger.Warn("cannot reach a controller; calls go through any other that answers",
			"address", address, "active", address == c.named, "error", err)
	}
}

// avoidsLocked reports whether the path to an address is broken while another may work.
func (c *Client) avoidsLocked(address string) bool {
	isBroken := func(a string) bool { return c.broken[a].Err != nil }
	return isBroken(address) && slices.ContainsFunc(c.targets, func(a string) bool { return !isBroken(a) })
}

func (c *Client) avoids(address string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.avoidsLocked(address)
}

// targetLocked advances a position in the targets to one that is not avoided, and returns that.
func (c *Client) targetLocked(position *int) string {
	for c.avoidsLocked(c.targets[*position%len(c.targets)]) {
		*position++
	}
	return c.targets[*position%len(c.targets)]
}
