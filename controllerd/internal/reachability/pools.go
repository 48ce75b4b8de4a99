package reachability

import (
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/internaltopic"
	"chancery.example/chancery.git/services/kafka/nodepool"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// needs finds the paths that nobody uses: those from a gateway to a node on which its pool's tenants have nothing. Pools may be in
// networks that do not reach each other.
type needs struct {
	image metadata.Reader
	// nodes has the result of usedNodes for the pools that were asked for.
	nodes map[nodepool.Name]map[int32]bool
}

func (n *needs) isNeeded(path metadata.Path) bool {
	gateway := n.image.Service(path.Caller.Kind, path.Caller.ID)
	if gateway == nil || gateway.Kind != metadata.Gateway || path.Callee.Kind != metadata.Storage || !metadata.HasPools(n.image) {
		return true
	}
	if n.nodes[gateway.Pool] == nil {
		n.nodes[gateway.Pool] = usedNodes(n.image, gateway.Pool)
	}
	return n.nodes[gateway.Pool][path.Callee.ID]
}

// usedNodes returns the nodes that a pool's gateways call. Internal topics are left out, because coordinators read and write those.
func usedNodes(image metadata.Reader, pool nodepool.Name) map[int32]bool {
	nodes := map[int32]bool{}
	add := func(t *metadata.Topic) {
		for _, p := range t.Partitions {
			for _, id := range p.Replicas {
				nodes[id] = true
			}
		}
	}
	for t := range image.Topics() {
		if !internaltopic.Is(t.Name) && image.Tenants().Pools(tenant.PrefixOf(t.Name)).Gateway == pool {
			add(t)
		}
	}
	for _, reader := range image.Tenants().All() {
		if reader.Pools.Gateway != pool {
			continue
		}
		for _, t := range image.SharedWith(reader.Prefix).All() {
			add(t)
		}
	}
	return nodes
}
