package routing

import (
	"slices"

	"chancery.example/chancery.git/services/cluster/metadata"
)

// ReadReplica returns the in-sync replica in a gateway's zone that the gateway should read from; false if there is none that it can
// rely on. The leader comes first, and a replica that is about to be removed last.
func ReadReplica(img metadata.Reader, p *metadata.Partition, gateway int32, zone string) (int32, bool) {
	if p.Leader == metadata.NoLeader {
		return 0, false
	}
	if img.Broker(p.Leader).Zone() == zone {
		return p.Leader, true
	}
	paths := img.Reachability()
	self := metadata.Member{Kind: metadata.Gateway, ID: gateway}
	found := int32(0)
	ok := false
	for _, id := range p.Replicas {
		if !servesZone(img, p, id, zone) || !paths.Usable(self, metadata.StorageNode(id)) {
			continue
		}
		if !slices.Contains(p.RemovingReplicas, id) {
			return id, true
		}
		found = id
		ok = true
	}
	return found, ok
}

// servesZone reports whether a replica is in a zone, in sync, and likely to stay so.
func servesZone(img metadata.Reader, p *metadata.Partition, id int32, zone string) bool {
	b := img.Broker(id)
	return b.Zone() == zone && !b.Fenced && !b.InControlledShutdown && slices.Contains(p.ISR, id) &&
		img.Reachability().Replication(id, p.Leader) == metadata.PathUp
}

// PreferredReadReplica returns the node to which a client in a zone should send its fetches of a partition: one that stands for an
// in-sync replica in that zone, at an address that leads only to gateways there. It reports false if there is none.
func (v View) PreferredReadReplica(p *metadata.Partition, zone string) (int32, bool) {
	if p.Leader == metadata.NoLeader || zone == "" {
		return 0, false
	}
	for _, id := range p.Replicas {
		if !servesZone(v.img, p, id, zone) {
			continue
		}
		if n, ok := v.Node(id); ok && n.addressZone == zone {
			return n.ID, true
		}
	}
	return 0, false
}

// zoneOfAddress returns the zone of the gateways at an address; empty if they are in several.
func zoneOfAddress(gateways []candidate, address Address) string {
	zone := ""
	first := true
	for i := range gateways {
		switch g := &gateways[i]; {
		case g.address != address:
		case first:
			zone = g.service.Zone()
			first = false
		case g.service.Zone() != zone:
			return ""
		}
	}
	return zone
}

// nodesOfZone returns the nodes in a zone, or all if it has none.
func nodesOfZone(brokers []*metadata.Broker, zone string) []*metadata.Broker {
	if zone == "" {
		return brokers
	}
	if in := slices.DeleteFunc(slices.Clone(brokers), func(b *metadata.Broker) bool { return b.Zone() != zone }); len(in) > 0 {
		return in
	}
	return brokers
}
