package listener

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"strconv"
	"strings"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/quota/clientquota"
)

// limit bounds the number of connections, and of new ones per second. 0 is no bound.
type limit struct{ count, perSecond int }

// limits are the connection limits under one metadata image; immutable.
type limits struct {
	image           metadata.Reader
	cluster, broker map[string]string
	// hosts caches resolved names from one image to the next.
	hosts map[string][]netip.Addr

	process   limit
	listeners map[string]limit
	// The zero address holds the default of both maps. A count of 0 refuses every connection.
	countPerIP, ratePerIP map[netip.Addr]int
}

func forAddress(values map[netip.Addr]int, a netip.Addr) int {
	if v, ok := values[a]; ok {
		return v
	}
	return values[netip.Addr{}]
}

// currentLimits rereads the limits if the dynamic configs or the quotas have changed.
func (s *Server) currentLimits() *limits {
	s.limitsMu.Lock()
	defer s.limitsMu.Unlock()
	old := s.limits
	image := s.deps.Image()
	if image == old.image {
		return old
	}
	next := *old
	next.image = image
	next.cluster = image.Config(metadata.ResourceBroker, "")
	next.broker = s.dynamicConfigs(hasLimits)
	if !image.SameClientQuotas(old.image) || !maps.Equal(next.cluster, old.cluster) || !maps.Equal(next.broker, old.broker) {
		if err := s.readLimits(&next); err != nil {
			s.deps.Logger.Warn("ignoring some connection limits", "error", err)
		}
	}
	s.limits = &next
	return s.limits
}

func hasLimits(configs map[string]string) bool {
	for key := range configs {
		if strings.Contains(key, "max.connection") {
			return true
		}
	}
	return false
}

// readLimits fills in l from its configs and its image, which may be nil. It skips the entries that the error names.
func (s *Server) readLimits(l *limits) error {
	const overrides = "max.connections.per.ip.overrides"
	node := s.config.Node.WithDynamic(l.cluster, l.broker)
	read := func(n *configdef.Node) limit {
		return limit{count: configdef.MaxConnections.Of(n), perSecond: max(1, configdef.MaxConnectionCreationRate.Of(n))}
	}
	l.process = read(node)
	l.listeners = map[string]limit{}
	for name := range s.listeners {
		l.listeners[name] = read(node.ForListener(name, ""))
	}

	ctx, cancel := context.WithTimeout(context.Background(), clientquota.LookupTimeout)
	defer cancel()
	var errs []error
	cached := l.hosts
	l.hosts = map[string][]netip.Addr{}
	l.countPerIP = map[netip.Addr]int{{}: configdef.MaxConnectionsPerIP.Of(node)}
	l.ratePerIP = map[netip.Addr]int{}
	set := func(values map[netip.Addr]int, key, host string, value int) {
		addresses, ok := cached[host]
		if !ok {
			var err error
			addresses, err = clientquota.Addresses(ctx, host)
			if err != nil {
				errs = append(errs, fmt.Errorf("%s: %w", key, err))
			}
		}
		l.hosts[host] = addresses
		for _, a := range addresses {
			values[a] = value
		}
	}
	for _, pair := range commaSeparated(configdef.MaxConnectionsPerIPOverrides.Of(node)) {
		at := strings.LastIndexByte(pair, ':')
		if n, err := strconv.Atoi(strings.TrimSpace(pair[at+1:])); at < 0 || err != nil || n < 0 {
			errs = append(errs, fmt.Errorf("%s: %q is not host:count", overrides, pair))
		} else {
			set(l.countPerIP, overrides, strings.TrimSpace(pair[:at]), n)
		}
	}
	if l.image == nil {
		return errors.Join(errs...)
	}
	for entity, quotas := range l.image.ClientQuotas() {
		if rate := int(quotas[clientquota.ConnectionCreationRate]); entity.IP.Default {
			l.ratePerIP[netip.Addr{}] = rate
		} else if entity.IP.Set {
			set(l.ratePerIP, clientquota.ConnectionCreationRate, entity.IP.Name, rate)
		}
	}
	return errors.Join(errs...)
}
