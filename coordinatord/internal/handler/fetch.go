package handler

import (
	"cmp"
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/coordinatord/internal/group"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/errcode"
)

const (
	// fetchGroupError is the first version of OffsetFetch with an error for the whole group.
	fetchGroupError = 2
	// fetchSeveralGroups is the first one that asks for several groups.
	fetchSeveralGroups = 8
)

// OffsetFetch.
//
//	v2 all topics, error of the group   v5 leader epoch   v6 flexible   v7 requireStable   v8 several groups
//	v9 member id and epoch, for members of newer groups          v10 topic ids
//
// The groups of one request are all of this shard. Unknown groups, topics and partitions have no offset, which is no error.
func (h *Handler) offsetFetch(ctx context.Context, c call, req *kmsg.OffsetFetchRequest) (kmsg.Response, error) {
	r := kmsg.NewPtrOffsetFetchResponse()
	if req.Version < fetchSeveralGroups {
		g := kmsg.NewOffsetFetchRequestGroup() // of nobody's member
		g.Group = req.Group
		for _, t := range req.Topics {
			g.Topics = append(g.Topics, kmsg.OffsetFetchRequestGroupTopic{Topic: t.Topic, Partitions: t.Partitions})
		}
		if req.Topics != nil && g.Topics == nil {
			g.Topics = []kmsg.OffsetFetchRequestGroupTopic{}
		}
		answer, err := h.fetchGroup(ctx, c, req, &g)
		if err != nil {
			return nil, err
		}
		r.ErrorCode = answer.ErrorCode
		for i := range answer.Topics {
			r.Topics = append(r.Topics, withoutGroup(&answer.Topics[i]))
		}
		return r, nil
	}
	for i := range req.Groups {
		answer, err := h.fetchGroup(ctx, c, req, &req.Groups[i])
		if err != nil {
			return nil, err
		}
		if !c.room.Take(&answer) {
			break
		}
		r.Groups = append(r.Groups, answer)
	}
	return r, nil
}

// withoutGroup is the form of versions with one group.
func withoutGroup(t *kmsg.OffsetFetchResponseGroupTopic) kmsg.OffsetFetchResponseTopic {
	to := kmsg.NewOffsetFetchResponseTopic()
	to.Topic = t.Topic
	for _, p := range t.Partitions {
		to.Partitions = append(to.Partitions, kmsg.OffsetFetchResponseTopicPartition(p))
	}
	return to
}

// fetchGroup answers for one group.
func (h *Handler) fetchGroup(ctx context.Context, c call, req *kmsg.OffsetFetchRequest, g *kmsg.OffsetFetchRequestGroup) (kmsg.OffsetFetchResponseGroup, error) {
	answer := kmsg.NewOffsetFetchResponseGroup()
	answer.Group = g.Group
	image, err := h.imageKnowing(ctx, c, func(image metadata.Reader) bool {
		unknown := func(t kmsg.OffsetFetchRequestGroupTopic) bool { return image.Topic(t.TopicID) == nil }
		return req.Version < fetchTopicIDs || !slices.ContainsFunc(g.Topics, unknown)
	})
	if err != nil {
		return answer, err
	}
	command := &group.FetchOffsets{
		Group: g.Group, RequireStable: req.RequireStable, All: g.Topics == nil, MemberID: g.MemberID, MemberEpoch: g.MemberEpoch,
		Mirrored: c.fromMirroring(), Image: image,
	}
	for i := range g.Topics {
		t := &g.Topics[i]
		if req.Version >= fetchTopicIDs {
			t.Topic = topicName(metadata.ReadByGroup(image, g.Group), t.TopicID)
			if t.Topic == "" {
				continue
			}
		}
		name := nameInGroup(image, g.Group, t.Topic)
		for _, p := range t.Partitions {
			command.Partitions = append(command.Partitions, group.PartitionToFetch{
				Key: kafka.TopicPartition{Topic: name, Partition: p}, TopicID: t.TopicID,
			})
		}
	}
	reply, code, err := do[group.FetchReply](ctx, h, c, command)
	code = cmp.Or(code, reply.Code)
	switch {
	case err != nil:
		return answer, err
	case code != errcode.None && req.Version >= fetchGroupError:
		answer.ErrorCode = int16(code)
	case command.All:
		// No consumer uses what the operator has committed under the owner's name before a topic was shared.
		unused := func(f group.FetchedOffset) bool { return nameInGroup(image, g.Group, f.Key.Topic) != f.Key.Topic }
		answer.Topics = allTopics(c, image, req.Version, slices.DeleteFunc(reply.Offsets, unused))
	default:
		answer.Topics = askedTopics(req.Version, g.Topics, reply.Offsets, code)
	}
	return answer, nil
}

func fetchedPartition(f group.FetchedOffset) kmsg.OffsetFetchResponseGroupTopicPartition {
	p := kmsg.NewOffsetFetchResponseGroupTopicPartition()
	p.Partition = f.Key.Partition
	p.Offset = f.Offset
	p.LeaderEpoch = f.LeaderEpoch
	p.Metadata = &f.Metadata
	p.ErrorCode = int16(f.Code)
	return p
}

// askedTopics puts the offsets in the order of the request. A code other than None is every partition's.
func askedTopics(version int16, topics []kmsg.OffsetFetchRequestGroupTopic, fetched []group.FetchedOffset, code errcode.Code) []kmsg.OffsetFetchResponseGroupTopic {
	out := make([]kmsg.OffsetFetchResponseGroupTopic, len(topics))
	next := 0
	for i := range topics {
		t := &topics[i]
		to := &out[i]
		to.Topic = t.Topic
		to.TopicID = t.TopicID
		unknown := version >= fetchTopicIDs && t.Topic == ""
		for _, p := range t.Partitions {
			f := group.FetchedOffset{Key: kafka.TopicPartition{Partition: p}, Offset: -1, LeaderEpoch: -1, Code: code}
			switch {
			case unknown:
				f.Code = errcode.UnknownTopicId
			case code == errcode.None:
				f = fetched[next]
				next++
			}
			to.Partitions = append(to.Partitions, fetchedPartition(f))
		}
	}
	return out
}

// allTopics sorts all offsets of a group. Deleted topics cannot be reported by id.
func allTopics(c call, image metadata.Reader, version int16, fetched []group.FetchedOffset) []kmsg.OffsetFetchResponseGroupTopic {
	slices.SortFunc(fetched, func(a, b group.FetchedOffset) int {
		return cmp.Or(cmp.Compare(a.Key.Topic, b.Key.Topic), cmp.Compare(a.Key.Partition, b.Key.Partition))
	})
	var out []kmsg.OffsetFetchResponseGroupTopic
	for i, f := range fetched {
		if i == 0 || fetched[i-1].Key.Topic != f.Key.Topic {
			out = append(out, kmsg.OffsetFetchResponseGroupTopic{Topic: c.nameForClient(image, f.Key.Topic), TopicID: topicIDOf(image, f.Key.Topic)})
		}
		last := &out[len(out)-1]
		last.Partitions = append(last.Partitions, fetchedPartition(f))
	}
	if version < fetchTopicIDs {
		return out
	}
	return slices.DeleteFunc(out, func(t kmsg.OffsetFetchResponseGroupTopic) bool { return t.TopicID == [16]byte{} })
}
