package metadata

import "slices"

// Zones returns the zones of all storage nodes, gateways, coordinators and tiering instances, sorted.
func Zones(image Reader) (zones []string) {
	add := func(zone string) {
		if i, known := slices.BinarySearch(zones, zone); !known && zone != "" {
			zones = slices.Insert(zones, i, zone)
		}
	}
	for _, b := range image.Brokers() {
		add(b.Zone())
	}
	for _, kind := range ServiceKinds() {
		for _, s := range image.Services(kind) {
			add(s.Zone())
		}
	}
	return zones
}

// Zone is the node's broker.rack; empty if it has none, or is nil.
func (b *Broker) Zone() string {
	if b == nil || b.Rack == nil {
		return ""
	}
	return *b.Rack
}

// Zone is the instance's broker.rack; empty if it has none, or is nil.
func (s *Service) Zone() string {
	if s == nil || s.Rack == nil {
		return ""
	}
	return *s.Rack
}

// Usable reports whether a caller should choose a member when it has a choice: the member is not avoided, and the path to it is up.
func (r Reachability) Usable(caller, callee Member) bool {
	return !r.Avoided[callee] && r.States[Path{caller, callee}] == PathUp
}
