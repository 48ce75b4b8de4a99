package rules

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/controllerd/internal/batchlimit"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/topicpolicy"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/planner"
)

// alterPartitionReassignments starts or cancels partition reassignments.
func (m *Manager) alterPartitionReassignments(from request, req *kmsg.AlterPartitionAssignmentsRequest) Decision {
	resp := req.ResponseKind().(*kmsg.AlterPartitionAssignmentsResponse)
	resp.AllowReplicationFactorChange = req.AllowReplicationFactorChange
	d := Decision{Reply: resp, Atomic: true}
	var placed placedManually
	for i := range req.Topics {
		topic := kmsg.AlterPartitionAssignmentsResponseTopic{Topic: req.Topics[i].Topic}
		for j := range req.Topics[i].Partitions {
			in := &req.Topics[i].Partitions[j]
			record, err := m.reassign(from, topic.Topic, in, req.Version < 1 || req.AllowReplicationFactorChange)
			d.Records = appendRecord(d.Records, record)
			if err == nil && in.Replicas != nil {
				placed.add(m.image.TopicByName(topic.Topic).ID, int(in.Partition), 1)
			}
			p := kmsg.AlterPartitionAssignmentsResponseTopicPartition{Partition: in.Partition}
			p.ErrorCode, p.ErrorMessage = errcode.Fields(err)
			topic.Partitions = append(topic.Partitions, p)
		}
		resp.Topics = append(resp.Topics, topic)
	}
	if err := batchlimit.Check(d.Records); err != nil {
		resp.ErrorCode, resp.ErrorMessage = errcode.Fields(err)
		resp.Topics = nil
		return Decision{Reply: resp}
	}
	d.Records = slices.Concat(d.Records, m.balancing.pin(placed, from.tenant), m.balancing.disown(placed))
	return d
}

func (m *Manager) reassign(from request, topic string, in *kmsg.AlterPartitionAssignmentsRequestTopicPartition, allowFactor bool) (metarecord.Record, error) {
	t := m.image.TopicByName(topic)
	switch {
	case t == nil:
		return nil, errcode.UnknownTopicOrPartition.Errorf("Unable to find a topic named %s.", topic)
	case in.Partition < 0 || int(in.Partition) >= len(t.Partitions):
		return nil, errcode.UnknownTopicOrPartition.Errorf("Unable to find partition %s:%d.", topic, in.Partition)
	}
	config := m.topicConfig(t.Name)
	c := m.newChange(t, in.Partition, m.isActive, minISR(t.Partitions[in.Partition], config))
	var err error
	if in.Replicas == nil {
		err = cancelReassignment(c, topic, config.UncleanLeaderElectionEnable)
	} else {
		err = c.beginReassignment(m.confine(from, topic, in.Replicas, c.was.Replicas), allowFactor, planner.ForManualAssignment())
		if err == nil {
			err = m.checkTopicChange(from, t, in.Partition, func(t *topicpolicy.Topic) { t.Replicas = len(in.Replicas) })
		}
	}
	if err != nil {
		return nil, err
	}
	return c.decide(), nil
}

// cancelReassignment restores a partition's original replicas.
func cancelReassignment(c *change, topic string, unclean bool) error {
	if !c.was.IsReassigning() {
		return errcode.NoReassignmentInProgress.Err()
	}
	replicas := without(c.was.Replicas, c.was.AddingReplicas)
	isr := without(c.was.ISR, c.was.AddingReplicas)
	if len(isr) == 0 {
		if len(replicas) == 0 {
			return errcode.InvalidReplicaAssignment.Errorf("Invalid replica assignment: addingReplicas contains all replicas.")
		}
		if !unclean {
			return errcode.InvalidReplicaAssignment.Errorf("Unable to revert partition assignment for %s:%d because it would require an "+
				"unclean leader election.", topic, c.partition)
		}
		c.mayEmptyISR = true
	}
	if unclean {
		c.election = electUnclean
	}
	if leader := []int32{c.was.Leader}; !slices.Contains(replicas, c.was.Leader) && containsAll(isr, replicas) && c.needsNotice() {
		// A new replica leads already. It is removed as in any reassignment, once it has handed over.
		c.replicas = slices.Concat(replicas, leader)
		c.isr = slices.Concat(isr, leader)
		c.removing = leader
		c.adding = nil
		return nil
	}
	c.replicas = replicas
	c.isr = isr
	c.removing = nil
	c.adding = nil
	return nil
}

// beginReassignment adds the new replicas to a partition; the old ones stay until the new ones are in sync. It replaces a running
// reassignment: replicas that were being added and are still wanted must still catch up, and those being removed may stay.
func (c *change) beginReassignment(target []int32, allowFactor bool, tolerated planner.Tolerance) error {
	if err := checkReplicas(c.m.image, c.m.image.Topic(c.topicID).Name, target, c.was.Replicas, tolerated); err != nil {
		return err
	}
	if now := len(c.was.SettledReplicas()); !allowFactor && now != len(target) {
		return errcode.InvalidReplicationFactor.Errorf("The replication factor is changed from %d to %d", now, len(target))
	}
	removing := slices.Sorted(slices.Values(without(c.was.Replicas, target)))
	adding := slices.Sorted(slices.Values(without(target, without(c.was.Replicas, c.was.AddingReplicas))))
	c.replicas = slices.Concat(target, removing)
	c.removing = removing
	c.adding = adding
	return nil
}

// ListPartitionReassignments lists the running reassignments.
func (m *Manager) ListPartitionReassignments(req *kmsg.ListPartitionReassignmentsRequest, client tenant.Prefix) Decision {
	resp := req.ResponseKind().(*kmsg.ListPartitionReassignmentsResponse)
	list := func(t *metadata.Topic, wanted func(int32) bool) {
		out := kmsg.ListPartitionReassignmentsResponseTopic{Topic: t.Name}
		for i, p := range t.Partitions {
			if !p.IsReassigning() || !wanted(int32(i)) {
				continue
			}
			moving := kmsg.ListPartitionReassignmentsResponseTopicPartition{Partition: int32(i)}
			moving.Replicas = p.Replicas
			moving.AddingReplicas = p.AddingReplicas
			moving.RemovingReplicas = p.RemovingReplicas
			out.Partitions = append(out.Partitions, moving)
		}
		if len(out.Partitions) > 0 {
			resp.Topics = append(resp.Topics, out)
		}
	}
	if req.Topics == nil {
		for t := range m.image.TopicsOf(client) {
			list(t, func(int32) bool { return true })
		}
	}
	// Each topic is gone through once, however often it is named.
	var named []*metadata.Topic
	wanted := map[*metadata.Topic]map[int32]bool{}
	for _, asked := range req.Topics {
		t := m.image.TopicByName(asked.Topic)
		if t == nil {
			continue
		}
		if wanted[t] == nil {
			named = append(named, t)
			wanted[t] = map[int32]bool{}
		}
		for _, p := range asked.Partitions {
			wanted[t][p] = true
		}
	}
	for _, t := range named {
		list(t, func(p int32) bool { return wanted[t][p] })
	}
	return Decision{Reply: resp}
}
