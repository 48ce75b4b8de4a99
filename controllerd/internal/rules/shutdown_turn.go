package rules

import (
	"fmt"
	"maps"
	"slices"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/configdef"
)

// reasonToStay returns why a storage node should not shut down yet, or "" if it is its turn. The text is shown to anonymous
// probes, so it names no topics.
func (m *Manager) reasonToStay(node int32) string {
	if m.clusterIsStopping() {
		return ""
	}
	// A pool that stops as a whole is like a cluster that does, for its own topics.
	pool := m.image.Broker(node).Pool
	poolIsStopping := !slices.ContainsFunc(metadata.NodesIn(m.image, pool), m.stays)
	partitions := 0
	awaited := map[int32]bool{}
	for t := range m.image.Topics() {
		if poolIsStopping && metadata.TopicPool(m.image, t.Name) == pool {
			continue
		}
		var config *configdef.Topic
		for _, p := range t.Partitions {
			if len(p.ISR) == len(p.Replicas) || !slices.Contains(p.ISR, node) {
				continue
			}
			if config == nil {
				config = new(m.topicConfig(t.Name))
			}
			needed := minISR(p, *config)
			missing := slices.DeleteFunc(slices.Clone(p.Replicas), func(id int32) bool {
				return slices.Contains(p.ISR, id) || m.image.Broker(id) == nil
			})
			// Waiting is pointless if the partition needs this node even with every other replica in sync.
			if len(p.ISR) > needed || len(p.ISR)+len(missing) <= needed {
				continue
			}
			partitions++
			for _, id := range missing {
				awaited[id] = true
			}
		}
	}
	if partitions == 0 {
		return ""
	}
	return fmt.Sprintf("%d partitions would be below min.insync.replicas until storage nodes %v are in sync", partitions, slices.Sorted(maps.Keys(awaited)))
}

// clusterIsStopping reports whether no gateway is left to take writes, or every running storage node wants to shut down.
func (m *Manager) clusterIsStopping() bool {
	return !slices.ContainsFunc(m.image.Services(metadata.Gateway), (*metadata.Service).TakesClients) || !slices.ContainsFunc(m.image.Brokers(), m.stays)
}

// stays reports whether a node runs, and does not want to shut down.
func (m *Manager) stays(b *metadata.Broker) bool {
	key := metadata.StorageNode(b.ID)
	return m.holdsID(key, b.Epoch) && !m.sessions.Of(key).WantsShutdown
}
