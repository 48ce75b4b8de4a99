package authorizer

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/kafka/acl"
	"chancery.example/chancery.git/services/kafka/api"
	"chancery.example/chancery.git/services/kafka/errcode"
)

func (a *Access) streamsGroupHeartbeat(q *kmsg.StreamsGroupHeartbeatRequest) Decision {
	var topics []string
	if q.Topology != nil {
		for _, s := range q.Topology.Subtopologies {
			topics = append(topics, subtopologyTopics(s.SourceTopics, s.RepartitionSinkTopics, s.RepartitionSourceTopics, s.StateChangelogTopics)...)
		}
	}
	return failUnlessNone(q, a.subscription(q.Group, topics))
}

func subtopologyTopics(sources, sinks []string, repartitions, changelogs []kmsg.TopicInfo) []string {
	names := slices.Concat(sources, sinks)
	for _, t := range slices.Concat(repartitions, changelogs) {
		names = append(names, t.Topic)
	}
	return names
}

func (a *Access) streamsGroupTopologyDescriptionUpdate(q *kmsg.StreamsGroupTopologyDescriptionUpdateRequest) Decision {
	return failUnlessNone(q, a.group(q.Group))
}

func (a *Access) streamsGroupDescribe(q *kmsg.StreamsGroupDescribeRequest) Decision {
	v := checkEach(q, &q.Groups, streamsGroupDescribeResults, a.groupError)
	return amending(v, func(r *kmsg.StreamsGroupDescribeResponse) {
		for i := range r.Groups {
			g := &r.Groups[i]
			a.operations(&g.AuthorizedOperations, acl.Group, g.Group)
			var topics []string
			if g.Topology != nil {
				for _, s := range g.Topology.Subtopologies {
					topics = append(topics, subtopologyTopics(s.SourceTopics, s.RepartitionSinkTopics, s.RepartitionSourceTopics, s.StateChangelogTopics)...)
				}
			}
			if d := g.TopologyDescription; d != nil {
				a.hideDescribedTopics(d)
			}
			if code := a.topics(topics); code != errcode.None {
				*g = kmsg.StreamsGroupDescribeResponseGroup{
					Group: g.Group, ErrorCode: int16(code), ErrorMessage: new(hiddenTopology), AuthorizedOperations: api.OperationsOmitted,
				}
			}
		}
	})
}

// hideDescribedTopics covers the sinks and global stores, which only the description of a topology names.
func (a *Access) hideDescribedTopics(d *kmsg.StreamsGroupDescribeResponseGroupTopologyDescription) {
	hide := func(n *kmsg.TopologyDescriptionNode) {
		n.SourceTopics = slices.DeleteFunc(n.SourceTopics, a.Hides)
		if n.SinkTopic != nil && a.Hides(*n.SinkTopic) {
			n.SinkTopic = nil
		}
	}
	for _, s := range d.Subtopologies {
		for i := range s.Nodes {
			hide(&s.Nodes[i])
		}
	}
	for i := range d.GlobalStores {
		hide(&d.GlobalStores[i].Source)
		hide(&d.GlobalStores[i].Processor)
	}
}
