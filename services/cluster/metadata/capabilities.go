package metadata

import (
	"slices"
	"strings"
)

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
