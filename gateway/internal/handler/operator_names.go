package handler

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/consumerprotocol"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// A tenant's group names topics as the tenant does: a shared topic by the reader's name, and in the bytes of the classic protocol
// without a prefix. Clients outside tenants could look up neither, so they get the names under which Metadata lists those topics.

// renameClassic leaves other protocols alone, such as that of Connect's workers, which names no topics.
func renameClassic(image metadata.Reader, g *kmsg.DescribeGroupsResponseGroup) {
	owner := image.Tenants().Get(tenant.PrefixOf(g.Group))
	if owner == nil || g.ProtocolType != consumerprotocol.Type {
		return
	}
	rename := func(name string) string {
		stored := owner.Prefix.Add(name)
		if owner.Prefix.Owns(name) && metadata.ReadableTopic(image, stored) == nil {
			return name // The operator's own consumer has joined the group.
		}
		return metadata.OwnersName(image, stored)
	}
	// A member keeps its partitions of a deleted or unshared topic until it notices. One such tenant would fail a script for all groups.
	renameExisting := func(name string) string {
		if t := image.TopicByName(rename(name)); t != nil {
			return t.Name
		}
		return ""
	}
	members := slices.Clone(g.Members) // A group that is named twice in a request has one list.
	for i := range members {
		m := &members[i]
		m.ProtocolMetadata = consumerprotocol.RenameSubscription(m.ProtocolMetadata, rename)
		m.MemberAssignment = consumerprotocol.RenameAssignment(m.MemberAssignment, renameExisting)
	}
	g.Members = members
}

func renameConsumer(image metadata.Reader, g *kmsg.ConsumerGroupDescribeResponseGroup) {
	for _, m := range g.Members {
		renameShared(image, m.SubscribedTopics)
		for _, topics := range [][]kmsg.AssignmentTopicPartition{m.Assignment.TopicPartitions, m.TargetAssignment.TopicPartitions} {
			for i := range topics {
				topics[i].Topic = metadata.OwnersName(image, topics[i].Topic)
			}
		}
	}
}

func renameShare(image metadata.Reader, g *kmsg.ShareGroupDescribeResponseGroup) {
	for _, m := range g.Members {
		renameShared(image, m.SubscribedTopicNames)
		topics := m.Assignment.TopicPartitions
		for i := range topics {
			topics[i].Topic = metadata.OwnersName(image, topics[i].Topic)
		}
	}
}

// renameStreams covers only sources, because nobody writes to a topic that is shared with them.
func renameStreams(image metadata.Reader, g *kmsg.StreamsGroupDescribeResponseGroup) {
	if g.Topology != nil {
		for _, s := range g.Topology.Subtopologies {
			renameShared(image, s.SourceTopics)
		}
	}
	if g.TopologyDescription == nil {
		return
	}
	for _, s := range g.TopologyDescription.Subtopologies {
		for _, node := range s.Nodes {
			renameShared(image, node.SourceTopics)
		}
	}
	for _, store := range g.TopologyDescription.GlobalStores {
		renameShared(image, store.Source.SourceTopics)
	}
}

func renameShared(image metadata.Reader, topics []string) {
	for i, name := range topics {
		topics[i] = metadata.OwnersName(image, name)
	}
}

// renameForOperator applies one of the functions above to described groups, unless the client is in a tenant.
func renameForOperator[G any](h *Handlers, r *Request, groups []G, rename func(metadata.Reader, *G)) {
	if r.Conn.Tenant != "" {
		return
	}
	image := h.Image()
	for i := range groups {
		rename(image, &groups[i])
	}
}
