package clientquota

import (
	"context"
	"net"
	"net/netip"
	"strings"
	"time"
)

// LookupTimeout is how long callers of Addresses should allow for all their names together.
const LookupTimeout = 2 * time.Second

// Addresses resolves the name of an ip entity or of a connection limit, which Kafka allows to be a host name.
func Addresses(ctx context.Context, host string) ([]netip.Addr, error) {
	if a, err := netip.ParseAddr(strings.Trim(host, "[]")); err == nil {
		return []netip.Addr{a.Unmap().WithZone("")}, nil
	}
	addresses, err := net.DefaultResolver.LookupNetIP(ctx, "ip", host)
	for i, a := range addresses {
		addresses[i] = a.Unmap().WithZone("")
	}
	return addresses, err
}
