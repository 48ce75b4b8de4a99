package gateway

import (
	"context"
	"errors"
	"sync"
	"time"

	"chancery.example/chancery.git/services/base/lifecycle"
	"chancery.example/chancery.git/services/cluster/metadata"
)

const (
	withdrawalCheckInterval = 250 * time.Millisecond
	// replacedChecks is for how many checks a gateway must have been replaced before it withdraws. Gateways that all lose the
	// controllers are fenced within a heartbeat interval of each other, and must all stay.
	replacedChecks = 12
)

// Peers is what a gateway knows about its paths to other processes; *peerwatch.Watcher is one.
type Peers interface {
	Reaches(metadata.Member) bool
	Isolated() bool
	Replaced() bool
}

var (
	errAvoided  = errors.New("other gateways serve the clients, because this one has network failures")
	errIsolated = errors.New("neither a controller nor a storage node can be reached")
	errReplaced = errors.New("other gateways serve the clients, because the controller does not hear from this one")
)

// startWatching runs watchLinks until stop is called.
func (g *Gateway) startWatching(ctx context.Context) (stop func()) {
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	var watching sync.WaitGroup
	if g.deps.Peers != nil {
		watching.Go(func() { g.watchLinks(ctx) })
	}
	return func() {
		cancel()
		watching.Wait()
	}
}

// watchLinks sends the clients to other gateways while this one cannot serve them.
func (g *Gateway) watchLinks(ctx context.Context) {
	self := metadata.Member{Kind: metadata.Gateway, ID: g.config.NodeID}
	for replaced := 0; lifecycle.Tick(ctx, withdrawalCheckInterval) == nil; {
		image := g.deps.Image()
		// An avoided gateway is fenced too, until its first heartbeat afterwards.
		avoided := image.Reachability().Avoided[self]
		replaced++
		if avoided || !metadata.IsReplaced(image, self.ID) && !g.deps.Peers.Replaced() {
			replaced = 0
		}
		var reason error
		switch {
		case avoided:
			reason = errAvoided
		case g.deps.Peers.Isolated():
			reason = errIsolated
		case replaced >= replacedChecks:
			reason = errReplaced
		}
		g.withdrawn.Store(&reason)
		g.addresses.Omit(self.ID, reason != nil)
		g.server.Withdraw(reason != nil)
	}
}

// withdrawal returns why the gateway wants no clients, or nil.
func (g *Gateway) withdrawal() error {
	if reason := g.withdrawn.Load(); reason != nil {
		return *reason
	}
	return nil
}
