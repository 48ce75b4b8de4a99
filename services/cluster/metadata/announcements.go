package metadata

import (
	"slices"
	"strings"

	"chancery.example/chancery.git/services/kafka/nodepool"
)

// A registration has no field for what a member says of itself, so that travels in the names of its endpoints, which controllers of every
// release store. A gateway of the pool gold that is stopping has, for example, "stopping/CLIENTS" and "stopping/can/pool=gold".

// Capability is something that a member says of itself. It is stored as the name of an endpoint with the address of GRPCEndpoint.
// A gateway has no such address, so its capabilities have no port. Their names begin with capabilityPrefix, so that no release takes
// them for listeners. What depends on a member's release is no capability, but a clustersettings.Feature.
type Capability string

const capabilityPrefix = "can/"

// These follow a member's configuration.
const (
	// Relays means that a storage node resolves references to the relay, or that a tiering instance serves it.
	Relays Capability = "RELAY"
	// KeepsPoints means that a tiering instance keeps recovery points, and the segments that they need.
	KeepsPoints Capability = "POINTS"
)

// SharesTopics is announced by every storage node, because a controller of release 1.1 refuses one without it.
const SharesTopics Capability = capabilityPrefix + "share"

// Announce returns a member's endpoints with a capability added.
func Announce(endpoints []Endpoint, c Capability) []Endpoint {
	e, _ := findEndpoint(endpoints, GRPCEndpoint)
	e.Name = string(c)
	return append(slices.Clip(endpoints), e)
}

// Supports reports whether the node, which may be nil, has announced a capability.
func (b *Broker) Supports(c Capability) bool { return b != nil && c.isAmong(b.Endpoints) }

// Supports reports whether the instance has announced a capability.
func (s *Service) Supports(c Capability) bool { return c.isAmong(s.Endpoints) }

func (c Capability) isAmong(endpoints []Endpoint) bool {
	return slices.ContainsFunc(endpoints, func(e Endpoint) bool { return strings.TrimPrefix(e.Name, stoppingPrefix) == string(c) })
}

// ClientEndpoints returns a gateway's endpoints without its capabilities.
func (s *Service) ClientEndpoints() []Endpoint {
	return slices.DeleteFunc(slices.Clone(s.Endpoints), func(e Endpoint) bool { return strings.Contains(e.Name, capabilityPrefix) })
}

const poolPrefix = capabilityPrefix + "pool="

// InPool is how a storage node or a gateway announces its pool. Storage nodes also announce the default one, which tells them from
// those of release 1.0.
func InPool(pool nodepool.Name) Capability { return Capability(poolPrefix + pool.String()) }

// AnnouncedPool returns the pool in a member's endpoints, and whether they name one.
func AnnouncedPool(endpoints []Endpoint) (nodepool.Name, bool) {
	for _, e := range endpoints {
		if text, ok := strings.CutPrefix(strings.TrimPrefix(e.Name, stoppingPrefix), poolPrefix); ok {
			return nodepool.Of(text), true
		}
	}
	return nodepool.Default, false
}

func poolIn(endpoints []Endpoint) nodepool.Name {
	pool, _ := AnnouncedPool(endpoints)
	return pool
}

// stoppingPrefix is put before the names of a gateway's endpoints while it stops. Controllers of every release store endpoints, and
// gateways of every release send no client to one that lacks the client's listener. No listener's name has lower-case letters.
const stoppingPrefix = "stopping/"

// StoppingEndpoint is the name under which a gateway registers an endpoint while it stops.
func StoppingEndpoint(name string) string { return stoppingPrefix + name }

// Stopping reports whether a gateway wants no new clients, because it is about to exit. It still serves those that it has, so it is
// not fenced, and keeps its epoch. Endpoint finds none of its listeners.
func (s *Service) Stopping() bool {
	return len(s.Endpoints) > 0 && strings.HasPrefix(s.Endpoints[0].Name, stoppingPrefix)
}

// TakesClients reports whether a gateway is neither fenced nor stopping.
func (s *Service) TakesClients() bool { return !s.Fenced && !s.Stopping() }
