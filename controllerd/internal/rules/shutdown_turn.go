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
	partitions := 0
	awaited := map[int32]bool{}
	for t := range m.image.Topics() {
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
	stays := func(b *metadata.Broker) bool {
		key := metadata.StorageNode(b.ID)
		return m.holdsID(key, b.Epoch) && !m.sessions.Of(key).WantsShutdown
	}
	return !slices.ContainsFunc(m.image.Services(metadata.Gateway), (*metadata.Service).TakesClients) || !slices.ContainsFunc(m.image.Brokers(), stays)
}
