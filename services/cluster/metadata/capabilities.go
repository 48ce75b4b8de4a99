package metadata

import (
	"slices"
	"strings"
)

// Capability is something that a member's release can do. It is stored as the name of an endpoint with the address of GRPCEndpoint,
// because controllers of every release store endpoints. A gateway has no such address, so its capabilities have no port. Their names
// begin with capabilityPrefix, so that no release takes them for listeners.
type Capability string

const capabilityPrefix = "can/"

const (
	// KnowsMirrors is a storage node's. One without it would accept clients' writes to mirrors.
	KnowsMirrors Capability = "MIRROR"
	// HeedsNotices means that a storage node prepares the handover of its leaderships.
	HeedsNotices Capability = "HANDOVER"
	// Relays means that a storage node resolves references to the relay, or that a tiering instance serves it.
	Relays Capability = "RELAY"
	// KeepsPoints is a tiering instance's. One without it would delete segments that recovery points need.
	KeepsPoints Capability = "POINTS"
	// IndexesPoints means that a tiering instance reads recovery points whose logs are in an index, and copies ranges for them.
	IndexesPoints Capability = "POINT_INDEX"
	// IndexesSegments means that a tiering instance reads a __remote_log_metadata that is trimmed and refers to index objects.
	IndexesSegments Capability = "SEGMENT_INDEX"
	// SharesTopics means that a gateway, a coordinator or a storage node knows the names under which tenants read shared topics.
	SharesTopics Capability = capabilityPrefix + "share"
	// SuspendsTenants means that a gateway refuses a suspended tenant, or that a coordinator keeps its offsets.
	SuspendsTenants Capability = capabilityPrefix + "suspend"
	// RevokesUsers means that a gateway closes the connections of a user in RevokedUsers.
	RevokesUsers Capability = capabilityPrefix + "revoke"
)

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
