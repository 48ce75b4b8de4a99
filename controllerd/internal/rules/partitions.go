package rules

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/uuid"
)

// noBrokerEpoch stands for an epoch that the sender does not know.
const noBrokerEpoch = -1

// AlterPartition changes the ISRs of partitions at their leader's request.
func (m *Manager) AlterPartition(req *kmsg.AlterPartitionRequest) Decision {
	resp := req.ResponseKind().(*kmsg.AlterPartitionResponse)
	if len(req.Topics) == 0 {
		return Decision{Reply: resp} // A no-op request succeeds.
	}
	if _, err := m.checkBrokerEpoch(req.BrokerID, req.BrokerEpoch); err != nil {
		return refuseAll(req, err)
	}
	d := Decision{Reply: resp}
	for i := range req.Topics {
		in := &req.Topics[i]
		out := kmsg.AlterPartitionResponseTopic{TopidID: in.TopicID}
		t := m.image.Topic(in.TopicID)
		for j := range in.Partitions {
			p := kmsg.AlterPartitionResponseTopicPartition{Partition: in.Partitions[j].Partition}
			if t == nil {
				p.ErrorCode = int16(errcode.UnknownTopicId)
			} else if record := m.alterPartition(req, t, &in.Partitions[j], &p); record != nil {
				d.Records = append(d.Records, record)
			}
			out.Partitions = append(out.Partitions, p)
		}
		resp.Topics = append(resp.Topics, out)
	}
	return d
}

// alterPartition returns the record of one partition's change, if any, and fills in its part of the answer.
func (m *Manager) alterPartition(req *kmsg.AlterPartitionRequest, t *metadata.Topic, in *kmsg.AlterPartitionRequestTopicPartition,
	out *kmsg.AlterPartitionResponseTopicPartition) metarecord.Record {
	isr, epochs := proposedISR(req.Version, in)
	if code := m.checkAlterPartition(req.BrokerID, t, in, isr, epochs); code != errcode.None {
		out.ErrorCode = int16(code)
		return nil
	}
	config := m.topicConfig(t.Name)
	c := m.newChange(t, in.Partition, m.isActive, minISR(t.Partitions[in.Partition], config))
	if config.UncleanLeaderElectionEnable {
		c.election = electUnclean
	}
	c.isr = isr
	if !c.leaderMayHaveISR() {
		m.logger.Info("refusing an ISR below the minimum until its leader has newer metadata", "topic", t.Name, "partition", in.Partition)
		out.ErrorCode = int16(errcode.OperationNotAttempted)
		return nil
	}
	c.recovering = in.LeaderRecoveryState == metarecord.Recovering
	after := t.Partitions[in.Partition]
	r := c.record()
	if r != nil {
		// A reassignment that this completes may take the leadership from the sender.
		if r.Leader != req.BrokerID && r.Leader != metarecord.NoLeaderChange {
			out.ErrorCode = int16(errcode.NewLeaderElected)
			return r
		}
		after, _ = after.Changed(r) // The record was made for this partition.
	}
	out.LeaderID = after.Leader
	out.LeaderEpoch = after.LeaderEpoch
	out.ISR = after.ISR
	out.PartitionEpoch = after.PartitionEpoch
	if after.RecoveringUnclean {
		out.LeaderRecoveryState = metarecord.Recovering
	}
	if r == nil {
		return nil
	}
	return r
}

// proposedISR returns the ISR that a leader asks for, and the epoch of each node in it as the leader knows it.
func proposedISR(version int16, in *kmsg.AlterPartitionRequestTopicPartition) (isr []int32, epochs []int64) {
	if version < 3 {
		for _, n := range in.NewISR {
			isr = append(isr, n)
			epochs = append(epochs, noBrokerEpoch)
		}
		return isr, epochs
	}
	for i := range in.NewEpochISR {
		isr = append(isr, in.NewEpochISR[i].BrokerID)
		epochs = append(epochs, in.NewEpochISR[i].BrokerEpoch)
	}
	return isr, epochs
}

func (m *Manager) checkAlterPartition(leader int32, t *metadata.Topic, in *kmsg.AlterPartitionRequestTopicPartition, isr []int32, epochs []int64) errcode.Code {
	if in.Partition < 0 || int(in.Partition) >= len(t.Partitions) {
		return errcode.UnknownTopicOrPartition
	}
	p := t.Partitions[in.Partition]
	switch {
	case in.LeaderEpoch > p.LeaderEpoch || in.PartitionEpoch > p.PartitionEpoch:
		// The sender has newer state, so this controller cannot be the active one.
		return errcode.NotController
	case in.LeaderEpoch < p.LeaderEpoch:
		return errcode.FencedLeaderEpoch
	case leader != p.Leader:
		return errcode.InvalidRequest
	case in.PartitionEpoch < p.PartitionEpoch:
		return errcode.InvalidUpdateVersion
	case !isISROf(p, isr) || !slices.Contains(isr, leader):
		return errcode.InvalidRequest
	case in.LeaderRecoveryState != metarecord.Recovered && in.LeaderRecoveryState != metarecord.Recovering:
		return errcode.InvalidRequest
	case in.LeaderRecoveryState == metarecord.Recovering && (len(isr) > 1 || !p.RecoveringUnclean):
		return errcode.InvalidRequest
	}
	for i, n := range isr {
		b := m.image.Broker(n)
		// A replica on a new disk joins once its directory is on record, because that report costs it its place in the ELR.
		misplaced := !slices.Contains(p.ISR, n) && (!m.hasOnlineDirectory(n, directoryOf(p, n)) || m.hangs(p, n))
		if b == nil || b.InControlledShutdown || b.Fenced || misplaced || epochs[i] != noBrokerEpoch && epochs[i] != b.Epoch {
			m.logger.Info("refusing an ISR with a node that cannot be in it", "topic", t.Name, "partition", in.Partition, "node", n)
			return errcode.IneligibleReplica
		}
	}
	return errcode.None
}

// isISROf reports whether nodes are replicas of a partition, each named once.
func isISROf(p *metadata.Partition, isr []int32) bool {
	for i, n := range isr {
		if !slices.Contains(p.Replicas, n) || slices.Contains(isr[:i], n) {
			return false
		}
	}
	return true
}

// AssignReplicasToDirs records the log directories in which a node keeps its replicas.
func (m *Manager) AssignReplicasToDirs(req *kmsg.AssignReplicasToDirsRequest) Decision {
	resp := req.ResponseKind().(*kmsg.AssignReplicasToDirsResponse)
	b, err := m.checkBrokerEpoch(req.BrokerID, req.BrokerEpoch)
	if err != nil {
		return refuseAll(req, err)
	}
	d := Decision{Reply: resp}
	// Replicas in a directory that is no longer online cannot stay in sync.
	offline := m.newChanges(outOfService(b.ID))
	for i := range req.Directories {
		dir := &req.Directories[i]
		out := kmsg.AssignReplicasToDirsResponseDirectory{ID: dir.ID}
		for j := range dir.Topics {
			topic := kmsg.AssignReplicasToDirsResponseDirectoryTopic{TopicID: dir.Topics[j].TopicID}
			for k := range dir.Topics[j].Partitions {
				p := kmsg.AssignReplicasToDirsResponseDirectoryTopicPartition{Partition: dir.Topics[j].Partitions[k].Partition}
				record, code := m.assignDirectory(b, topic.TopicID, p.Partition, dir.ID)
				d.Records = appendRecord(d.Records, record)
				if code == errcode.None && !m.hasOnlineDirectory(b.ID, dir.ID) {
					offline.visit(m.image.Topic(topic.TopicID), p.Partition)
				}
				p.ErrorCode = int16(code)
				topic.Partitions = append(topic.Partitions, p)
			}
			out.Topics = append(out.Topics, topic)
		}
		resp.Directories = append(resp.Directories, out)
	}
	for _, r := range offline.records {
		// A separate record has already set the directory; this one must not revert it.
		r.(*metarecord.PartitionChangeRecord).Directories = nil
		d.Records = append(d.Records, r)
	}
	return d
}

func (m *Manager) assignDirectory(b *metadata.Broker, topic uuid.UUID, partition int32, dir uuid.UUID) (metarecord.Record, errcode.Code) {
	t := m.image.Topic(topic)
	switch {
	case t == nil:
		return nil, errcode.UnknownTopicId
	case partition < 0 || int(partition) >= len(t.Partitions):
		return nil, errcode.UnknownTopicOrPartition
	case !slices.Contains(t.Partitions[partition].Replicas, b.ID):
		return nil, errcode.NotLeaderOrFollower
	}
	c := m.activeChange(t, partition)
	c.setDirectory(b.ID, dir)
	if !m.hasOnlineDirectory(b.ID, directoryOf(c.was, b.ID)) && slices.Contains(b.Directories, dir) {
		// The node has created the replica again, because the directory that held it is gone.
		c.noteLoss(b.ID)
		m.electionsWait = true
	}
	return c.decide(), errcode.None
}

// producerIDBlock is how many producer ids are allocated at a time.
const producerIDBlock = 1000

// AllocateProducerIDs returns a block of producer ids to a node.
func (m *Manager) AllocateProducerIDs(req *kmsg.AllocateProducerIDsRequest, trusted bool) Decision {
	resp := req.ResponseKind().(*kmsg.AllocateProducerIDsResponse)
	// A gateway is not a storage node and has no broker epoch; losing a block is harmless.
	if _, err := m.checkBrokerEpoch(req.BrokerID, req.BrokerEpoch); err != nil && (!trusted || req.BrokerEpoch != noBrokerEpoch) {
		return refuseAll(req, err)
	}
	first := m.nextProducerID()
	if first > 1<<63-1-producerIDBlock {
		resp.ErrorCode = int16(errcode.UnknownServerError)
		return Decision{Reply: resp}
	}
	resp.ProducerIDStart = first
	resp.ProducerIDLen = producerIDBlock
	return Decision{
		Records: []metarecord.Record{&metarecord.ProducerIDsRecord{
			BrokerID: req.BrokerID, BrokerEpoch: req.BrokerEpoch, NextProducerID: first + producerIDBlock,
		}},
		Reply: resp,
	}
}
