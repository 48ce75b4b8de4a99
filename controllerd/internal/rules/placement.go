package rules

import (
	"slices"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/internaltopic"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/services/planner"
)

// This file asks the planner where replicas may go. It has no constraint of its own; see planner.CheckEligible.

// PlannerNode describes a node to the planner, as far as its eligibility for replicas depends on the metadata.
func PlannerNode(image *metadata.Image, id int32) planner.Node {
	n := planner.UnregisteredNode(id)
	if b := image.Broker(id); b != nil {
		n = planner.Node{
			ID:           id,
			Rack:         b.Zone(),
			Pool:         b.Pool,
			Down:         b.Fenced || b.InControlledShutdown,
			ShuttingDown: b.InControlledShutdown && !b.Fenced,
			Cordoned:     !hasUncordonedDirectory(b),
		}
	}
	n.Demoted = metadata.IsDemoted(image, id)
	n.DrainingBy, n.Draining = metadata.LeavingBy(image, id)
	return n
}

// PlannerTopic describes a topic, which need not exist yet, to the planner. It has no partitions.
func PlannerTopic(image *metadata.Image, name string) planner.Topic {
	return planner.Topic{Name: name, Internal: internaltopic.Is(name), Pool: metadata.TopicPool(image, name)}
}

// newPlacer returns a placer for a topic's new partitions, or why they cannot be placed.
func (m *Manager) newPlacer(topic string, replicationFactor int16) (*planner.Placer, error) {
	return planner.NewPlacer(m.placement(PlannerTopic(m.image, topic), replicationFactor), m.random)
}

func (m *Manager) placement(topic planner.Topic, replicationFactor int16) *planner.Placement {
	brokers := m.image.Brokers()
	nodes := make([]planner.Node, len(brokers))
	for i, b := range brokers {
		nodes[i] = PlannerNode(m.image, b.ID)
		nodes[i].ShuttingDown = m.isShuttingDown(b) // The session also knows of a node that was fenced during its shutdown.
	}
	return &planner.Placement{
		Topic:             &topic,
		ReplicationFactor: replicationFactor,
		Nodes:             nodes,
		Held:              m.balancing.held,
		NearlyFull:        m.balancing.nearlyFull,
	}
}

// checkReplicas reports whether a partition of a topic can have the replicas that somebody chose. Those that it has already may stay
// wherever they are, so that they can be replaced one at a time.
func checkReplicas(image *metadata.Image, topic string, replicas, existing []int32, tolerated planner.Tolerance) error {
	if len(replicas) == 0 {
		return errcode.InvalidReplicaAssignment.Errorf("The manual partition assignment includes an empty replica list.")
	}
	described := PlannerTopic(image, topic)
	sorted := slices.Sorted(slices.Values(replicas))
	for i, id := range sorted {
		if i > 0 && sorted[i-1] == id {
			return errcode.InvalidReplicaAssignment.Errorf("The manual partition assignment includes the broker %d more than once.", id)
		}
		if slices.Contains(existing, id) {
			continue
		}
		node := PlannerNode(image, id)
		if err := planner.CheckEligible(&node, &described, tolerated); err != nil {
			return errcode.InvalidReplicaAssignment.Errorf("The manual partition assignment includes broker %d, but %v.", id, err)
		}
	}
	return nil
}

// checkAssignment reports whether a new partition can have the replicas that a client chose; factor is how many it must be, or -1.
func checkAssignment(image *metadata.Image, topic string, replicas []int32, factor int) error {
	if err := checkReplicas(image, topic, replicas, nil, planner.ForManualAssignment()); err != nil {
		return err
	}
	if factor >= 0 && len(replicas) != factor {
		return errcode.InvalidReplicaAssignment.Errorf("The manual partition assignment includes a partition with %d replica(s), but "+
			"this is not consistent with previous partitions, which have %d replica(s).", len(replicas), factor)
	}
	return nil
}

// hasUncordonedDirectory reports whether a node has a directory for new replicas.
func hasUncordonedDirectory(b *metadata.Broker) bool {
	if len(b.Directories) == 0 {
		return true
	}
	return slices.ContainsFunc(b.Directories, func(d uuid.UUID) bool { return !slices.Contains(b.CordonedDirectories, d) })
}

// defaultDirectory is where a node will keep a new replica: known only if it has just one directory.
func (m *Manager) defaultDirectory(node int32) uuid.UUID {
	b := m.image.Broker(node)
	switch {
	case b == nil:
		return uuid.UnassignedDir
	case len(b.Directories) == 0:
		return uuid.MigratingDir
	case len(b.Directories) == 1:
		return b.Directories[0]
	}
	return uuid.UnassignedDir
}

// hasOnlineDirectory reports whether a node has a directory; one that is not known is taken to be there.
func (m *Manager) hasOnlineDirectory(node int32, dir uuid.UUID) bool {
	b := m.image.Broker(node)
	switch {
	case b == nil:
		return false
	case dir == uuid.UnassignedDir || dir == uuid.MigratingDir:
		return true
	case dir == uuid.LostDir:
		return false
	}
	return len(b.Directories) == 0 || slices.Contains(b.Directories, dir)
}

// isActive reports whether a node can take part in an ISR.
func (m *Manager) isActive(node int32) bool {
	b := m.image.Broker(node)
	return b != nil && !b.Fenced && !b.InControlledShutdown
}
