package clientmetrics

import (
	"cmp"
	"context"
	"fmt"
	"hash/crc32"
	"maps"
	"slices"
	"sync"
	"time"

	"chancery.example/chancery.git/services/base/pattern"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/kafka/uuid"
)

// With KIP-714, clients push their own metrics to the broker. A subscription is a config resource that says which clients should push which
// metrics, and how often. This file parses the subscriptions, and finds what those that match a client want of it.

// longestIntervalMs is the default of interval.ms. As in Kafka, a subscription can only shorten it.
const longestIntervalMs = 300_000

// matchTimeout bounds the matching for one request. The subscriptions that come later do not match; the operator's come first.
const matchTimeout = time.Second

// Client is what the gateway knows about the sender of a request.
type Client struct {
	ID, SoftwareName, SoftwareVersion string
	Address, Port                     string
	Principal, TenantName             string
	Tenant                            tenant.Prefix
}

// selectors returns what a subscription can match, as pairs of name and value.
func (c Client) selectors(instance uuid.UUID) []string {
	return []string{
		"client_instance_id", instance.String(), "client_id", c.ID,
		"client_software_name", cmp.Or(c.SoftwareName, "unknown"), "client_software_version", cmp.Or(c.SoftwareVersion, "unknown"),
		"client_source_address", c.Address, "client_source_port", c.Port,
	}
}

// subscription is a parsed config resource; immutable.
type subscription struct {
	configs    map[string]string
	metrics    []string
	intervalMs int32
	match      map[string]*pattern.Pattern
}

func parseSubscription(configs map[string]string) *subscription {
	s := &subscription{configs: configs, intervalMs: longestIntervalMs, match: map[string]*pattern.Pattern{}}
	expressions, err := configdef.MatchPatterns(configdef.ClientMetricsMatch.In(configs))
	for parameter, expression := range expressions {
		if err == nil {
			s.match[parameter], err = pattern.Whole(expression)
		}
	}
	if err != nil {
		s.match = nil
		return s // Metadata taken over from Kafka may have a pattern that only Java accepts. It then asks for nothing.
	}
	s.metrics = configdef.ClientMetricsMetrics.In(configs)
	s.intervalMs = int32(configdef.ClientMetricsIntervalMs.In(configs))
	return s
}

func (s *subscription) matches(ctx context.Context, selectors []string) bool {
	for pair := range slices.Chunk(selectors, 2) {
		if p := s.match[pair[0]]; p != nil {
			if matched, err := p.Match(ctx, pair[1]); !matched || err != nil {
				return false
			}
		}
	}
	return true
}

// subscriptions caches the parsed subscriptions of the newest image.
type subscriptions struct {
	mu      sync.Mutex
	offset  int64
	byName  map[string]*subscription
	byOwner map[tenant.Prefix][]*subscription
}

// visibleTo returns the operator's subscriptions and then the tenant's, each in the order of their names.
func (s *subscriptions) visibleTo(img metadata.Reader, owner tenant.Prefix) []*subscription {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.byName == nil || img.Offset() > s.offset {
		old := s.byName
		s.offset = img.Offset()
		s.byName = map[string]*subscription{}
		s.byOwner = map[tenant.Prefix][]*subscription{}
		for _, name := range img.ConfigResources(metadata.ResourceClientMetrics) {
			sub := old[name]
			configs := img.Config(metadata.ResourceClientMetrics, name)
			prefix := tenant.PrefixOf(name)
			if sub == nil || !maps.Equal(sub.configs, configs) {
				sub = parseSubscription(configs)
			}
			s.byName[name] = sub
			s.byOwner[prefix] = append(s.byOwner[prefix], sub)
		}
	}
	if owner == "" {
		return s.byOwner[""]
	}
	return slices.Concat(s.byOwner[""], s.byOwner[owner])
}

// wanted is the union of the subscriptions that match a client instance.
type wanted struct {
	id, intervalMs int32
	metrics        []string
}

func (s *subscriptions) of(img metadata.Reader, c Client, instance uuid.UUID) wanted {
	w := wanted{intervalMs: longestIntervalMs}
	seen := map[string]bool{}
	selectors := c.selectors(instance)
	visible := s.visibleTo(img, c.Tenant)
	ctx, cancel := context.WithTimeout(context.Background(), matchTimeout)
	defer cancel()
	for _, sub := range visible {
		if !sub.matches(ctx, selectors) {
			continue
		}
		w.intervalMs = min(w.intervalMs, sub.intervalMs)
		for _, prefix := range sub.metrics {
			if !seen[prefix] {
				seen[prefix] = true
				w.metrics = append(w.metrics, prefix)
			}
		}
	}
	if seen["*"] {
		w.metrics = []string{"*"}
	}
	// The id is derived from what is wanted, so it changes with that, and all gateways arrive at the same one.
	w.id = int32(crc32.ChecksumIEEE(fmt.Appendf(nil, "%s %d %q", instance, w.intervalMs, w.metrics)))
	return w
}
