package rules

import (
	"iter"
	"slices"
	"strings"

	"chancery.example/chancery.git/controllerd/internal/tenants"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/balance"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/internaltopic"
	"chancery.example/chancery.git/services/kafka/nodepool"
	"chancery.example/chancery.git/services/planner"
)

// A pool is a set of storage nodes and gateways that serve only the tenants assigned to it. A process names its pool in node.pool, and a
// topic belongs to its tenant's pool. This file decides who may join a pool, and which topics may be given to one. planner.CheckEligible
// keeps their replicas there.

// checkNodePool refuses a storage node's registration in a pool if the balancer would then move data only because node.pool is lost or
// misspelled in the node's file. old is the node's current registration, or nil.
func (m *Manager) checkNodePool(id int32, endpoints []metadata.Endpoint, old *metadata.Broker) error {
	pool, _ := metadata.AnnouncedPool(endpoints)
	if old != nil && old.Pool == pool {
		return nil
	}
	// Even an empty node does not fall back to the default pool, because the balancer would fill it there.
	if old != nil && (pool == nodepool.Default || m.balancing.held[id].Replicas > 0) {
		return errcode.PolicyViolation.Errorf("node %d is registered in pool %s, but has started in pool %s; set node.pool=%[2]s again. To change "+
			"its pool, run 'chancery nodes drain %[1]d --execute', stop it, and run 'chancery nodes unregister %[1]d' first", id, old.Pool, pool)
	}
	if other, holds := m.holdsOtherPool(id, pool); holds {
		return errcode.PolicyViolation.Errorf("node %d has replicas of pool %s, but has started in pool %s; set node.pool=%[2]s, or run "+
			"'chancery nodes drain %[1]d --execute' first", id, other, pool)
	}
	return nil
}

// holdsOtherPool finds a replica on a node whose topic belongs elsewhere.
func (m *Manager) holdsOtherPool(node int32, pool nodepool.Name) (nodepool.Name, bool) {
	if m.balancing.held[node].Replicas == 0 {
		return pool, false
	}
	isOnNode := func(p *metadata.Partition) bool { return slices.Contains(p.Replicas, node) }
	for t := range m.image.Topics() {
		if other := metadata.TopicPool(m.image, t.Name); other != pool && slices.ContainsFunc(t.Partitions, isOnNode) {
			return other, true
		}
	}
	return pool, false
}

// checkGatewayPool refuses a gateway that advertises another pool's address: a load balancer there would mix their clients.
func (m *Manager) checkGatewayPool(id int32, endpoints []metadata.Endpoint) error {
	pool, _ := metadata.AnnouncedPool(endpoints)
	for _, other := range m.image.Services(metadata.Gateway) {
		if other.Pool == pool || other.ID == id || !m.holdsID(metadata.Member{Kind: other.Kind, ID: other.ID}, other.Epoch) {
			continue
		}
		for _, name := range other.ListenerNames() {
			taken, _ := other.Endpoint(name)
			isTaken := func(e metadata.Endpoint) bool { return e.Port == taken.Port && strings.EqualFold(e.Host, taken.Host) }
			if slices.ContainsFunc(endpoints, isTaken) {
				return errcode.PolicyViolation.Errorf("this gateway is in pool %s, but advertises %s:%d like gateway %d of pool %s; correct "+
					"node.pool, or give each pool its own advertised.listeners", pool, taken.Host, taken.Port, other.ID, other.Pool)
			}
		}
	}
	return nil
}

// checkStoragePool refuses to give topics to a pool that has fewer eligible nodes than the topics have replicas, or if nothing would move
// them there. least is the replication factor of topics that are yet to be created, or 0.
func (m *Manager) checkStoragePool(pool nodepool.Name, topics iter.Seq[*metadata.Topic], least int) error {
	if pool != nodepool.Default && len(metadata.NodesIn(m.image, pool)) == 0 {
		return tenants.ErrEmptyPool("storage node", pool)
	}
	needsMoves := false
	for t := range topics {
		least = max(least, int(m.balancing.replicationFactor(t)))
		for _, p := range t.Partitions {
			least = max(least, len(p.SettledReplicas()))
			needsMoves = needsMoves || slices.ContainsFunc(p.SettledReplicas(), func(id int32) bool { return PlannerNode(m.image, id).Pool != pool })
		}
	}
	takers := 0
	for _, b := range m.image.Brokers() {
		takers += btoi(planner.CheckEligible(new(PlannerNode(m.image, b.ID)), &planner.Topic{Pool: pool}, planner.ForManualAssignment()) == nil)
	}
	if takers < least {
		return errcode.InvalidConfig.Errorf("the topics need %d replicas, but only %d storage node(s) of pool %s take replicas; add nodes to "+
			"the pool, or lower the replication factors", least, takers, pool)
	}
	if needsMoves && planner.SettingsOf(m.node(), m.balancing.stored().InitialMode()).Mode == balance.Off {
		return errcode.PolicyViolation.Errorf("balancer.mode is off, so nothing would move the replicas to pool %s; set it to advise, repair "+
			"or full first", pool)
	}
	return nil
}

// checkInternalPool checks a change of the config that names the pool of the internal topics, as a tenant's storage.pool is checked. broker
// is the id of the node whose dynamic configs become after, and is empty for those of the whole cluster.
func (m *Manager) checkInternalPool(broker string, after map[string]string) error {
	key := string(configdef.InternalTopicsPool)
	text, isSet := after[key]
	pool := nodepool.Of(strings.TrimSpace(text))
	switch was := metadata.InternalTopicsPool(m.image); {
	case broker != "" && isSet:
		return errcode.InvalidConfig.Errorf("%s cannot be set for one node; set it for the cluster", key)
	case broker != "" || pool == was:
		return nil
	case !isSet:
		return errcode.InvalidConfig.Errorf("removing %s would move the internal topics out of pool %s; if that is meant, set it to default", key, was)
	}
	var topics []*metadata.Topic
	for kind := range internaltopic.ShardKinds {
		if t := m.image.TopicByName(kind.Topic()); t != nil {
			topics = append(topics, t)
		}
	}
	least := 0
	if m.image.TopicByName(internaltopic.ConsumerOffsets) == nil {
		least = configdef.OffsetsTopicReplicationFactor.Of(m.node())
	}
	return m.checkStoragePool(pool, slices.Values(topics), least)
}

// confine returns the replicas that a request has chosen for a partition. If the request is a tenant's, nodes outside the topic's pool are
// replaced, because a tenant's tools choose among all nodes in Metadata, and know no pools.
func (m *Manager) confine(from request, topic string, chosen, existing []int32) []int32 {
	if from.tenant == "" {
		return chosen
	}
	return m.placement(PlannerTopic(m.image, topic), 0).Confine(chosen, existing)
}
