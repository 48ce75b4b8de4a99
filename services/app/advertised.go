package app

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"
	"time"

	"chancery.example/chancery.git/services/lib/lifecycle"
)

const (
	advertisedTimeout = 3 * time.Second
	advertisedRetry   = 5 * time.Second
)

// checkAdvertised connects to each address in advertised.listeners until that has worked once. A failure is only a warning: a
// load balancer forwards nothing before the gateway is ready, and clients may have routes that the gateway lacks.
func (p *parts) checkAdvertised(ctx context.Context) {
	if p.gateway == nil || !p.node.IsSet("advertised.listeners") || !p.node.Bool("advertised.listeners.check.enable") {
		return
	}
	pending := p.gateway.Addresses()
	for _, l := range p.node.List("listeners") {
		name, bound, _ := strings.Cut(l, "://")
		if isLoopback(pending[name]) && !isLoopback(bound) {
			p.logger.Warn("advertised.listeners has a loopback address, which clients on other hosts cannot reach", "listener", l, "advertised", pending[name])
		}
		if pending[name] == bound {
			delete(pending, name)
		}
	}
	dialer := net.Dialer{Timeout: advertisedTimeout}
	for {
		var errs []error
		for _, name := range slices.Sorted(maps.Keys(pending)) {
			conn, err := dialer.DialContext(ctx, "tcp", pending[name])
			if lookup, ok := errors.AsType[*net.DNSError](err); ok {
				err = fmt.Errorf("%s does not resolve", lookup.Name) // The original text differs with each attempt.
			}
			if err != nil {
				errs = append(errs, fmt.Errorf("advertised.listeners sends clients to %s://%s, which this gateway cannot reach: %w; "+
					"if clients can, set advertised.listeners.check.enable=false", name, pending[name], err))
				continue
			}
			_ = conn.Close()
			delete(pending, name)
		}
		p.unreachable.Store(new(errors.Join(errs...)))
		if errs == nil || lifecycle.Sleep(ctx, advertisedRetry) != nil {
			return
		}
	}
}

func isLoopback(address string) bool {
	host, _, _ := net.SplitHostPort(address)
	return strings.EqualFold(host, "localhost") || net.ParseIP(host).IsLoopback()
}
