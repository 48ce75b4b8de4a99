package metadata

import "slices"

// RelayEndpoint is the name of the endpoint by which a storage node announces that it resolves references to the relay, and a
// tiering instance that it serves the relay. It has the address of GRPCEndpoint. Controllers of every release store endpoints.
const RelayEndpoint = "RELAY"

// Announce returns a member's endpoints with one added that names a capability, such as RelayEndpoint.
func Announce(endpoints []Endpoint, name string) []Endpoint {
	e, _ := findEndpoint(endpoints, GRPCEndpoint)
	e.Name = name
	return append(slices.Clip(endpoints), e)
}

// Relays reports whether the node, which may be nil, has announced RelayEndpoint.
func (b *Broker) Relays() bool {
	if b == nil {
		return false
	}
	_, ok := b.Endpoint(RelayEndpoint)
	return ok
}

// Relays reports whether the instance has announced RelayEndpoint.
func (s *Service) Relays() bool {
	_, ok := s.Endpoint(RelayEndpoint)
	return ok
}
