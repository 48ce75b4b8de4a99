package group

import (
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/coordinatord/internal/assignor"
	"chancery.example/chancery.git/coordinatord/internal/consumer"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/grouprecord"
)

// The types of members, as ConsumerGroupDescribe shows them.
const (
	memberClassic  int8 = 0
	memberConsumer int8 = 1
)

// describeConsumerGroups describes consumer groups.
func (m *Machine) describeConsumerGroups(c *DescribeConsumerGroups) []kmsg.ConsumerGroupDescribeResponseGroup {
	list := make([]kmsg.ConsumerGroupDescribeResponseGroup, len(c.IDs))
	for i, id := range c.IDs {
		g, err := describable[*consumerGroup](m, grouprecord.ConsumerGroup, id)
		if err != nil {
			list[i] = kmsg.NewConsumerGroupDescribeResponseGroup()
			list[i].Group = id
			list[i].ErrorCode, list[i].ErrorMessage = errorFields(err)
			continue
		}
		list[i] = m.describeConsumerGroup(g)
	}
	return list
}

func (m *Machine) describeConsumerGroup(g *consumerGroup) kmsg.ConsumerGroupDescribeResponseGroup {
	d := kmsg.NewConsumerGroupDescribeResponseGroup()
	d.Group = g.ID
	d.State = g.State()
	d.Epoch = g.Epoch
	d.AssignmentEpoch = g.TargetEpoch
	d.AssignorName = g.Counts.PreferredAssignor(m.config.Consumer.Assignors)
	for _, mem := range g.SortedMembers() {
		x := kmsg.NewConsumerGroupDescribeResponseGroupMember()
		x.MemberID = mem.ID
		x.MemberEpoch = mem.Epoch
		x.InstanceID = mem.InstanceID
		x.RackID = mem.RackID
		x.ClientID = mem.ClientID
		x.ClientHost = mem.ClientHost
		x.SubscribedTopics = mem.Topics
		x.SubscribedTopicRegex = &mem.Regex
		x.Assignment.TopicPartitions = m.named(g.ID, heldBy(mem))
		x.TargetAssignment.TopicPartitions = m.named(g.ID, g.Target[mem.ID])
		x.MemberType = memberConsumer
		if mem.Classic != nil {
			x.MemberType = memberClassic
		}
		d.Members = append(d.Members, x)
	}
	return d
}

// heldBy returns a member's assigned partitions and those pending revocation.
func heldBy(mem *consumer.Member) assignor.Partitions {
	held := mem.Assigned.Partitions()
	for topic, partitions := range mem.PendingRevocation {
		held[topic] = slices.AppendSeq(held[topic], maps.Keys(partitions))
		slices.Sort(held[topic])
	}
	return held
}

// named are partitions with the names of their topics; topics that do not exist any more are left out.
func (m *Machine) named(group string, p assignor.Partitions) []kmsg.AssignmentTopicPartition {
	list := []kmsg.AssignmentTopicPartition{}
	for _, topic := range assignor.SortedTopics(p) {
		if t := metadata.ReadByGroup(m.image, group).Topic(topic); t != nil {
			list = append(list, kmsg.AssignmentTopicPartition{TopicID: topic, Topic: t.Name, Partitions: p[topic]})
		}
	}
	return list
}
