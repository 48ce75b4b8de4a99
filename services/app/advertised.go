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

	"chancery.example/chancery.git/services/base/lifecycle"
	"chancery.example/chancery.git/services/kafka/configdef"
)

const (
	advertisedTimeout = 3 * time.Second
	advertisedRetry   = 5 * time.Second
)

// checkAdvertised connects to each advertised address, the brokers' too, until that has worked once. A failure is only a warning:
// a load balancer forwards nothing before the gateway is ready, and clients may have routes that the gateway lacks.
func (p *parts) checkAdvertised(ctx context.Context) {
	if p.gateway == nil || !configdef.AdvertisedListeners.IsSet(p.node) || !configdef.AdvertisedListenersCheckEnable.Of(p.node) {
		return
	}
	addresses := p.gateway.Addresses()
	for _, l := range configdef.Listeners.Of(p.node) {
		name, bound, _ := strings.Cut(l, "://")
		if isLoopback(addresses[name]) && !isLoopback(bound) {
			p.logger.Warn("advertised.listeners has a loopback address, which clients on other hosts cannot reach", "listener", l, "advertised", addresses[name])
		}
		if addresses[name] == bound {
			delete(addresses, name)
		}
	}
	reached := map[string]bool{}
	for { // A storage node that is added later brings another address.
		var errs []error
		for _, name := range slices.Sorted(maps.Keys(addresses)) {
			errs = append(errs, reachAll(ctx, name, append([]string{addresses[name]}, p.gateway.BrokerAddresses(name)...), reached))
		}
		p.unreachable.Store(new(errors.Join(errs...)))
		if lifecycle.Tick(ctx, advertisedRetry) != nil {
			return
		}
	}
}

// reachAll stops at a listener's first address that fails, since the others most likely share its cause.
func reachAll(ctx context.Context, listener string, addresses []string, reached map[string]bool) error {
	dialer := net.Dialer{Timeout: advertisedTimeout}
	for i, address := range addresses {
		if reached[address] {
			continue
		}
		conn, err := dialer.DialContext(ctx, "tcp", address)
		if lookup, ok := errors.AsType[*net.DNSError](err); ok {
			err = fmt.Errorf("%s does not resolve", lookup.Name) // The original text differs with each attempt.
		}
		if err != nil {
			sender := "advertised.listeners"
			if i > 0 {
				sender = "a broker's own address"
			}
			return fmt.Errorf("%s sends clients to %s://%s, which this gateway cannot reach: %w; "+
				"if clients can, set advertised.listeners.check.enable=false", sender, listener, address, err)
		}
		_ = conn.Close()
		reached[address] = true
	}
	return nil
}

func isLoopback(address string) bool {
	host, _, _ := net.SplitHostPort(address)
	return strings.EqualFold(host, "localhost") || net.ParseIP(host).IsLoopback()
}
