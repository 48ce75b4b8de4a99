package metadata

import (
	"slices"
	"strings"

	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/internaltopic"
	"chancery.example/chancery.git/services/kafka/nodepool"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// Nothing is stored of a pool but its name: in the registrations of its members, and in the configs of those that use it.

// TopicPool returns the pool in which the replicas of a topic belong. The topic need not exist.
func TopicPool(image Reader, topic string) nodepool.Name {
	if internaltopic.Is(topic) {
		return InternalTopicsPool(image)
	}
	return image.Tenants().Pools(tenant.PrefixOf(topic)).Storage
}

// InternalTopicsPool reads only the dynamic config, so that no line of a file moves the internal topics.
func InternalTopicsPool(image Reader) nodepool.Name {
	return nodepool.Of(strings.TrimSpace(image.Config(ResourceBroker, "")[string(configdef.InternalTopicsPool)]))
}

// Pools returns the pools that have a member or a use, sorted. The first is always the default one.
func Pools(image Reader) []nodepool.Name {
	pools := []nodepool.Name{nodepool.Default}
	add := func(pool nodepool.Name) {
		if i, known := slices.BinarySearch(pools, pool); !known {
			pools = slices.Insert(pools, i, pool)
		}
	}
	add(InternalTopicsPool(image))
	for _, b := range image.Brokers() {
		add(b.Pool)
	}
	for _, g := range image.Services(Gateway) {
		add(g.Pool)
	}
	for _, t := range image.Tenants().All() {
		add(t.Pools.Storage)
		add(t.Pools.Gateway)
	}
	return pools
}

// HasPools reports whether there is another pool than the default one.
func HasPools(image Reader) bool { return len(Pools(image)) > 1 }

// NodesIn returns the storage nodes of a pool, the fenced ones too.
func NodesIn(image Reader, pool nodepool.Name) []*Broker {
	return slices.DeleteFunc(slices.Clone(image.Brokers()), func(b *Broker) bool { return b.Pool != pool })
}

// Misplaced counts, for each pool, the replicas of its topics that are on the nodes of other pools.
func Misplaced(image Reader) map[nodepool.Name]int {
	counts := map[nodepool.Name]int{}
	for t := range image.Topics() {
		pool := TopicPool(image, t.Name)
		for _, p := range t.Partitions {
			for _, id := range p.Replicas {
				if b := image.Broker(id); b != nil && b.Pool != pool {
					counts[pool]++
				}
			}
		}
	}
	return counts
}
