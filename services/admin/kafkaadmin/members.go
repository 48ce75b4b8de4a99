package kafkaadmin

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/kafka/consumerprotocol"
)

// describer turns the responses of the four describe APIs into Groups. A group that does not exist is left out.
type describer struct {
	*Admin
	found map[string]Group
	errs  []error
}

func (d *describer) describe(ctx context.Context, groupType string, names []string) {
	var err error
	switch groupType {
	case ClassicGroup:
		err = sharded(ctx, d.Admin, &kmsg.DescribeGroupsRequest{Groups: names}, d.classic)
	case ConsumerGroup:
		err = sharded(ctx, d.Admin, &kmsg.ConsumerGroupDescribeRequest{Groups: names}, d.consumer)
	case ShareGroup:
		err = sharded(ctx, d.Admin, &kmsg.ShareGroupDescribeRequest{GroupIDs: names}, d.share)
	case StreamsGroup:
		d.describeStreams(ctx, names)
	}
	d.errs = append(d.errs, err)
}

func (d *describer) add(s GroupSummary, members []Member, err error) {
	switch {
	case errors.Is(err, kerr.GroupIDNotFound), err == nil && s.State == "Dead":
	case err != nil:
		d.errs = append(d.errs, about("group", s.Name, err))
	default:
		for i := range members {
			m := &members[i]
			m.Host = strings.TrimPrefix(m.Host, "/")
			m.Assigned = slices.Compact(sortByPartition(m.Assigned))
		}
		slices.SortFunc(members, func(a, b Member) int { return cmp.Or(cmp.Compare(a.ClientID, b.ClientID), cmp.Compare(a.ID, b.ID)) })
		s.MemberCount = len(members)
		d.found[s.Name] = Group{GroupSummary: s, Members: members}
	}
}

func (m *Member) assign(topic string, partitions []int32) {
	for _, p := range partitions {
		m.Assigned = append(m.Assigned, TopicPartition{topic, p})
	}
}

func (d *describer) classic(node int32, resp *kmsg.DescribeGroupsResponse) {
	for _, g := range resp.Groups {
		members := make([]Member, len(g.Members))
		for i, m := range g.Members {
			members[i] = Member{ID: m.MemberID, InstanceID: deref(m.InstanceID), ClientID: m.ClientID, Host: m.ClientHost}
			var assignment kmsg.ConsumerMemberAssignment
			if g.ProtocolType == consumerprotocol.Type && assignment.ReadFrom(m.MemberAssignment) == nil {
				for _, t := range assignment.Topics {
					members[i].assign(t.Topic, t.Partitions)
				}
			}
		}
		d.add(GroupSummary{Name: g.Group, Type: ClassicGroup, State: g.State, Coordinator: node, Assignor: g.Protocol}, members, codeError(g.ErrorCode, g.ErrorMessage))
	}
}

func (d *describer) consumer(node int32, resp *kmsg.ConsumerGroupDescribeResponse) {
	for _, g := range resp.Groups {
		members := make([]Member, len(g.Members))
		for i, m := range g.Members {
			members[i] = Member{ID: m.MemberID, InstanceID: deref(m.InstanceID), ClientID: m.ClientID, Host: m.ClientHost}
			for _, t := range m.Assignment.TopicPartitions {
				members[i].assign(t.Topic, t.Partitions)
			}
		}
		d.add(GroupSummary{Name: g.Group, Type: ConsumerGroup, State: g.State, Coordinator: node, Assignor: g.AssignorName}, members, codeError(g.ErrorCode, g.ErrorMessage))
	}
}

func (d *describer) share(node int32, resp *kmsg.ShareGroupDescribeResponse) {
	for _, g := range resp.Groups {
		members := make([]Member, len(g.Members))
		for i, m := range g.Members {
			members[i] = Member{ID: m.MemberID, ClientID: m.ClientID, Host: m.ClientHost}
			for _, t := range m.Assignment.TopicPartitions {
				members[i].assign(t.Topic, t.Partitions)
			}
		}
		d.add(GroupSummary{Name: g.GroupID, Type: ShareGroup, State: g.GroupState, Coordinator: node, Assignor: g.Assignor}, members, codeError(g.ErrorCode, g.ErrorMessage))
	}
}

// describeStreams routes by itself, because the client does not know where this request goes.
func (d *describer) describeStreams(ctx context.Context, names []string) {
	byNode := map[int32][]string{}
	for name, c := range d.kadm.FindGroupCoordinators(ctx, names...) {
		if c.Err != nil {
			d.errs = append(d.errs, about("group", name, withMessage(c.Err, c.ErrMessage)))
			continue
		}
		byNode[c.NodeID] = append(byNode[c.NodeID], name)
	}
	for node, names := range byNode {
		resp, err := (&kmsg.StreamsGroupDescribeRequest{Groups: names}).RequestWith(ctx, d.client.Broker(int(node)))
		if err != nil {
			d.errs = append(d.errs, err)
			continue
		}
		for _, g := range resp.Groups {
			summary := GroupSummary{Name: g.Group, Type: StreamsGroup, State: g.State, Coordinator: node, Assignor: deref(g.AssignorName)}
			d.add(summary, streamsMembers(g), codeError(g.ErrorCode, g.ErrorMessage))
		}
	}
}

// streamsMembers assigns each member the input partitions of its active tasks.
func streamsMembers(g kmsg.StreamsGroupDescribeResponseGroup) []Member {
	inputs := map[string][]string{}
	for _, s := range deref(g.Topology).Subtopologies {
		inputs[s.SubtopologyID] = s.SourceTopics
		for _, t := range s.RepartitionSourceTopics {
			inputs[s.SubtopologyID] = append(inputs[s.SubtopologyID], t.Topic)
		}
	}
	members := make([]Member, len(g.Members))
	for i, m := range g.Members {
		members[i] = Member{ID: m.MemberID, InstanceID: deref(m.InstanceID), ClientID: m.ClientID, Host: m.ClientHost}
		for _, tasks := range m.Assignment.ActiveTasks {
			for _, topic := range inputs[tasks.SubtopologyID] {
				members[i].assign(topic, tasks.Partitions)
			}
		}
	}
	return members
}
