package produce

import (
	"strings"

	"chancery.example/chancery.git/services/lib/metadata"
)

// checkRoom returns an error if the client's tenant has no room in a tier that the topic uses.
func (p *produce) checkRoom(img metadata.Reader, topic *metadata.Topic) error {
	if p.r.Conn.Tally == nil {
		return nil
	}
	tiered := img.Config(metadata.ResourceTopic, topic.Name)["remote.storage.enable"]
	return p.r.Conn.Tally.CheckRoom(strings.EqualFold(strings.TrimSpace(tiered), "true"))
}

// checkRoomEarly spares the leader the batches that it would refuse for lack of room. An idempotent one is left to the leader, which
// alone knows whether it is a retry of a stored batch.
func (p *produce) checkRoomEarly(img metadata.Reader, topic *metadata.Topic, partition *metadata.Partition, part *producePart) error {
	if p.r.Conn.Tally == nil || partition == nil || p.idempotent(part) && !ignoresLimits(img.Broker(partition.Leader)) {
		return nil
	}
	return p.checkRoom(img, topic)
}

// ignoresLimits reports whether a node, which may be nil, could be of a release that leaves a tenant's limits to the gateways. All
// releases that know mirrors enforce them.
func ignoresLimits(node *metadata.Broker) bool {
	if node == nil {
		return false
	}
	_, recent := node.Endpoint(metadata.MirrorEndpoint)
	return !recent
}
