package group

import (
	"cmp"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/coordinatord/internal/membership"
	"chancery.example/chancery.git/coordinatord/internal/streams"
	"chancery.example/chancery.git/services/base/backoff"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/grouprecord"
	"chancery.example/chancery.git/services/kafka/internaltopic"
)

// DescribeStreamsGroups is answered with []kmsg.StreamsGroupDescribeResponseGroup in the order of IDs.
type DescribeStreamsGroups struct {
	IDs                 []string
	TopologyDescription bool
}

// UpdateTopologyDescription stores a topology description (KIP-1331). It is answered with
// *kmsg.StreamsGroupTopologyDescriptionUpdateResponse.
type UpdateTopologyDescription struct {
	Request *kmsg.StreamsGroupTopologyDescriptionUpdateRequest
}

func (*DescribeStreamsGroups) command()     {}
func (*UpdateTopologyDescription) command() {}

const (
	// The values of TopologyDescriptionStatus for a description that was requested.
	descriptionNotStored, descriptionAvailable = 1, 3
	// The bounds of the pause between two requests for a description. Clients can be configured never to send one.
	minDescriptionBackoff, maxDescriptionBackoff = 30 * time.Second, time.Hour
)

func (m *Machine) describeStreamsGroups(c *DescribeStreamsGroups) []kmsg.StreamsGroupDescribeResponseGroup {
	list := make([]kmsg.StreamsGroupDescribeResponseGroup, len(c.IDs))
	for i, id := range c.IDs {
		d := &list[i]
		d.Default()
		d.Group = id
		g, err := describable[*streamsGroup](m, grouprecord.StreamsGroup, id)
		if err != nil {
			d.ErrorCode, d.ErrorMessage = errorFields(err)
			continue
		}
		d.State = g.State()
		d.Epoch = g.Epoch
		d.AssignmentEpoch = g.TargetEpoch
		d.AssignorName = new(streams.Sticky)
		d.Topology = g.describeTopology(m.image)
		for _, mem := range g.SortedMembers() {
			d.Members = append(d.Members, g.describeMember(mem))
		}
		if stored := g.Topology.Description; c.TopologyDescription && stored != nil {
			d.TopologyDescription = streams.WireDescription(stored)
			d.TopologyDescriptionStatus = descriptionAvailable
		} else if c.TopologyDescription {
			d.TopologyDescriptionStatus = descriptionNotStored
		}
	}
	return list
}

// describeTopology shows the derived partition counts of internal topics once all topics are in place.
func (g *streamsGroup) describeTopology(image metadata.Reader) *kmsg.StreamsGroupDescribeResponseGroupTopology {
	var partitions map[string]int32
	if configured, err := g.Topology.Configure(image); err == nil && configured.Problem == nil {
		partitions = configured.Partitions
	}
	sized := func(stored []grouprecord.TopicInfo) []kmsg.TopicInfo {
		topics := streams.WireTopics(stored)
		slices.SortFunc(topics, func(a, b kmsg.TopicInfo) int { return cmp.Compare(a.Topic, b.Topic) })
		for i, t := range topics {
			topics[i].NumPartitions = cmp.Or(t.NumPartitions, partitions[t.Topic])
		}
		return topics
	}
	d := &kmsg.StreamsGroupDescribeResponseGroupTopology{Epoch: g.Topology.Epoch, Subtopologies: []kmsg.StreamsGroupDescribeResponseGroupTopologySubtopology{}}
	for _, s := range g.Topology.Subtopologies {
		d.Subtopologies = append(d.Subtopologies, kmsg.StreamsGroupDescribeResponseGroupTopologySubtopology{
			SubtopologyID: s.SubtopologyID, SourceTopics: membership.SortedSet(s.SourceTopics), RepartitionSinkTopics: membership.SortedSet(s.RepartitionSinkTopics),
			StateChangelogTopics: sized(s.StateChangelogTopics), RepartitionSourceTopics: sized(s.RepartitionSourceTopics),
		})
	}
	return d
}

func (g *streamsGroup) describeMember(mem *streams.Member) kmsg.StreamsGroupDescribeResponseGroupMember {
	d := kmsg.StreamsGroupDescribeResponseGroupMember{
		MemberID: mem.ID, MemberEpoch: mem.Epoch, InstanceID: mem.InstanceID, RackID: mem.RackID, ClientID: mem.ClientID, ClientHost: mem.ClientHost,
		TopologyEpoch: mem.TopologyEpoch, ProcessID: mem.ProcessID, TaskOffsets: g.taskOffsets[mem.ID], TaskEndOffsets: g.taskEndOffsets[mem.ID],
		Assignment: mem.Running(), TargetAssignment: g.Target[mem.ID].Lists(),
	}
	if e := mem.Endpoint; e != nil {
		d.UserEndpoint = &kmsg.StreamsGroupDescribeResponseGroupMemberUserEndpoint{Host: e.Host, Port: e.Port}
	}
	for _, tag := range mem.ClientTags {
		d.ClientTags = append(d.ClientTags, kmsg.StreamsGroupDescribeResponseGroupMemberClientTag{Key: tag.Key, Value: tag.Value})
	}
	return d
}

// askForDescription reports whether this heartbeat should request the topology description, and backs off if so.
func (g *streamsGroup) askForDescription(now time.Time) bool {
	if g.Topology.Description != nil || now.Before(g.nextDescription) {
		return false
	}
	g.descriptionBackoff = backoff.Policy{Base: minDescriptionBackoff, Max: maxDescriptionBackoff}.Next(g.descriptionBackoff)
	g.nextDescription = now.Add(g.descriptionBackoff)
	return true
}

func (m *Machine) updateTopologyDescription(now time.Time, req *kmsg.StreamsGroupTopologyDescriptionUpdateRequest, out *Effects) (kmsg.Response, error) {
	g, err := lookup[*streamsGroup](m, grouprecord.StreamsGroup, req.Group)
	if err != nil {
		return nil, err
	}
	if _, err := g.Find(req.MemberID, nil); err != nil {
		return nil, err
	}
	t := g.Topology.StreamsTopology
	if req.TopologyEpoch != t.Epoch {
		return nil, errcode.StreamsInvalidTopologyEpoch.Errorf("Topology epoch %d does not match the group's current topology epoch %d.", req.TopologyEpoch, t.Epoch)
	}
	t.Description = streams.StoredDescription(&req.TopologyDescription)
	if err := streams.CheckDescription(t.Description); err != nil {
		return nil, err
	}
	value, _ := grouprecord.AppendValue(nil, &t)
	if size := batchOverhead + recordOverhead + len(g.ID) + len(value); size > m.config.MaxBatchBytes() {
		return nil, errcode.StreamsTopologyDescriptionUpdateFailed.Errorf(
			"The topology and its description take %d bytes, but max.message.bytes of %s is %d.", size, internaltopic.ConsumerOffsets, m.config.MaxBatchBytes())
	}
	c := m.begin(now, g)
	defer c.discard()
	c.write(g.TopologyRecord(t))
	if err := m.checkGrowth(g.ID, 0, chargeOf(g).bytes-m.charged[g.ID].bytes); err != nil {
		return nil, errcode.StreamsTopologyDescriptionUpdateFailed.Errorf("%s", errcode.Text(err))
	}
	c.finish(out)
	return kmsg.NewPtrStreamsGroupTopologyDescriptionUpdateResponse(), nil
}
