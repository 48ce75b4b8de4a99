package handler

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/coordinatord/internal/assignor"
	"chancery.example/chancery.git/coordinatord/internal/group"
	"chancery.example/chancery.git/coordinatord/internal/membership"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/internaltopic"
	"chancery.example/chancery.git/services/kafka/sharestate"
	"chancery.example/chancery.git/services/kafka/uuid"
)

// This file serves the three APIs by which administrators describe, alter and delete a share group's start offsets. The group's shard
// does not have those: they are with the share coordinators. So a change first gets a ShareOperation from the group's shard, and then
// runs it there.

// EndOffset is a partition's high watermark, or the reason why it is not known.
type EndOffset struct {
	Offset int64
	Err    error
}

// noOffset stands for a start offset or lag that is not known.
const noOffset = -1

// topicIDOf returns the zero id for a topic that does not exist.
func topicIDOf(image metadata.Reader, name string) uuid.UUID {
	if t := metadata.ReadableTopic(image, name); t != nil {
		return t.ID
	}
	return uuid.Zero
}

func (h *Handler) describeShareGroupOffsets(ctx context.Context, c call, image metadata.Reader, req *kmsg.DescribeShareGroupOffsetsRequest) (kmsg.Response, error) {
	resp := kmsg.NewPtrDescribeShareGroupOffsetsResponse()
	for _, g := range req.Groups {
		if g.Topics == nil {
			all, err := decide[assignor.Partitions](ctx, h, c, &group.ListSharePartitions{Group: g.GroupID})
			if err != nil {
				return nil, err
			}
			for _, t := range all.List() {
				if topic := metadata.ReadByGroup(image, g.GroupID).Topic(t.TopicID); topic != nil {
					name := c.nameForClient(image, topic.Name)
					g.Topics = append(g.Topics, kmsg.DescribeShareGroupOffsetsRequestGroupTopic{Topic: name, Partitions: t.Partitions})
				}
			}
		}
		offsets := h.shareOffsetsOf(ctx, image, g)
		if !c.room.Take(&offsets) {
			break
		}
		resp.Groups = append(resp.Groups, offsets)
	}
	return resp, nil
}

// shareOffsetsOf returns a group's start offsets with their lag: the offsets from the start to the end of the log, less those that are
// already finished.
func (h *Handler) shareOffsetsOf(ctx context.Context, image metadata.Reader, g kmsg.DescribeShareGroupOffsetsRequestGroup) kmsg.DescribeShareGroupOffsetsResponseGroup {
	if g.GroupID == "" {
		return kmsg.DescribeShareGroupOffsetsResponseGroup{ErrorCode: int16(errcode.InvalidGroupId)}
	}
	states := map[kafka.TopicIDPartition]sharestate.Entry{}
	for _, t := range g.Topics {
		for _, n := range t.Partitions {
			p := kafka.TopicIDPartition{TopicID: topicIDOf(image, t.Topic), Partition: n}
			if image.Partition(p.TopicID, n) != nil && image.TopicByName(internaltopic.ShareGroupState) != nil {
				states[p] = sharestate.Entry{TopicIDPartition: p, State: sharestate.SummaryFor(&g)}
			}
		}
	}
	var started []kafka.TopicIDPartition
	for _, s := range h.shareState(ctx, kmsg.ReadShareGroupStateSummary, g.GroupID, slices.Collect(maps.Values(states)), adminStateTimeout) {
		states[s.TopicIDPartition] = s
		if s.Err == nil && s.StartOffset >= 0 && s.DeliveryCompleteCount >= 0 {
			started = append(started, s.TopicIDPartition)
		}
	}
	ends := h.config.EndOffsets(ctx, image, started)
	out := kmsg.DescribeShareGroupOffsetsResponseGroup{GroupID: g.GroupID}
	for _, t := range g.Topics {
		topic := kmsg.DescribeShareGroupOffsetsResponseGroupTopic{Topic: t.Topic, TopicID: topicIDOf(image, t.Topic)}
		for _, n := range t.Partitions {
			key := kafka.TopicIDPartition{TopicID: topic.TopicID, Partition: n}
			p := kmsg.DescribeShareGroupOffsetsResponseGroupTopicPartition{Partition: n, StartOffset: noOffset, Lag: noOffset}
			s, read := states[key]
			if read && s.Err == nil {
				p.StartOffset = s.StartOffset
				p.LeaderEpoch = s.LeaderEpoch
			}
			end, listed := ends[key]
			if listed && end.Err == nil {
				p.Lag = max(0, end.Offset-s.StartOffset-int64(s.DeliveryCompleteCount))
			}
			p.ErrorCode, p.ErrorMessage = errcode.Fields(cmp.Or(s.Err, end.Err))
			topic.Partitions = append(topic.Partitions, p)
		}
		out.Topics = append(out.Topics, topic)
	}
	return out
}

func (h *Handler) alterShareGroupOffsets(ctx context.Context, c call, image metadata.Reader, req *kmsg.AlterShareGroupOffsetsRequest) (kmsg.Response, error) {
	if req.GroupID == "" {
		return nil, errcode.InvalidGroupId.Errorf("The group id must not be empty.")
	}
	entries, failures := h.checkStartOffsets(ctx, image, req)
	op, err := decide[*group.ShareOperation](ctx, h, c, &group.AlterShareOffsets{Group: req.GroupID, Entries: entries, Image: image, Mirrored: c.fromMirroring()})
	if err != nil {
		return nil, err
	}
	// The group records a topic as initialized only if all its partitions succeed, so they share one outcome.
	outcomes := outcomeByTopic(h.runShareOperation(ctx, c, op, adminStateTimeout))
	resp := kmsg.NewPtrAlterShareGroupOffsetsResponse()
	for _, t := range req.Topics {
		topic := kmsg.AlterShareGroupOffsetsResponseTopic{Topic: t.Topic, TopicID: topicIDOf(image, t.Topic)}
		for _, p := range t.Partitions {
			result := kmsg.AlterShareGroupOffsetsResponseTopicPartition{Partition: p.Partition}
			failure := failures[kafka.TopicIDPartition{TopicID: topic.TopicID, Partition: p.Partition}]
			result.ErrorCode, result.ErrorMessage = errcode.Fields(cmp.Or(failure, outcomes[topic.TopicID]))
			topic.Partitions = append(topic.Partitions, result)
		}
		resp.Topics = append(resp.Topics, topic)
	}
	return resp, nil
}

// checkStartOffsets sorts a request into offsets to set and refusals. A start offset beyond the log end would stall its partition.
func (h *Handler) checkStartOffsets(ctx context.Context, image metadata.Reader, req *kmsg.AlterShareGroupOffsetsRequest) ([]sharestate.Entry, map[kafka.TopicIDPartition]error) {
	wanted := map[kafka.TopicIDPartition]int64{}
	failures := map[kafka.TopicIDPartition]error{}
	for _, t := range req.Topics {
		for _, p := range t.Partitions {
			key := kafka.TopicIDPartition{TopicID: topicIDOf(image, t.Topic), Partition: p.Partition}
			if image.Partition(key.TopicID, key.Partition) != nil {
				wanted[key] = max(p.StartOffset, noOffset) // a negative offset defers to share.auto.offset.reset
			} else {
				failures[key] = errcode.UnknownTopicOrPartition.Err()
			}
		}
	}
	var entries []sharestate.Entry
	for key, end := range h.config.EndOffsets(ctx, image, slices.Collect(maps.Keys(wanted))) {
		switch offset := wanted[key]; {
		case end.Err != nil:
			failures[key] = end.Err
		case offset > end.Offset:
			failures[key] = errcode.OffsetOutOfRange.Errorf("The start offset of %s-%d must not exceed the log end offset %d, but is %d.",
				metadata.ReadByGroup(image, req.GroupID).Topic(key.TopicID).Name, key.Partition, end.Offset, offset)
		default:
			entries = append(entries, sharestate.Entry{TopicIDPartition: key, State: sharestate.State{StartOffset: offset}})
		}
	}
	return entries, failures
}

func (h *Handler) deleteShareGroupOffsets(ctx context.Context, c call, image metadata.Reader, req *kmsg.DeleteShareGroupOffsetsRequest) (kmsg.Response, error) {
	if req.GroupID == "" {
		return nil, errcode.InvalidGroupId.Errorf("The group id must not be empty.")
	}
	if err := h.checkLinksDeletion(c, req.GroupID); err != nil {
		return nil, err
	}
	var names []string
	for _, t := range req.Topics {
		names = append(names, t.Topic)
	}
	op, err := decide[*group.ShareOperation](ctx, h, c, &group.DeleteShareOffsets{Group: req.GroupID, Topics: membership.IDs(image, names), Image: image})
	if err != nil {
		return nil, err
	}
	outcomes := outcomeByTopic(h.runShareOperation(ctx, c, op, adminStateTimeout))
	resp := kmsg.NewPtrDeleteShareGroupOffsetsResponse()
	for _, name := range names {
		topic := kmsg.DeleteShareGroupOffsetsResponseTopic{Topic: name}
		id := topicIDOf(image, name)
		err, hadState := outcomes[id]
		switch {
		case id.IsZero():
			err = errcode.UnknownTopicOrPartition.Err()
		case !hadState:
			err = errcode.UnknownTopicOrPartition.Errorf("There is no offset information to delete.")
		default:
			topic.TopicID = id
		}
		topic.ErrorCode, topic.ErrorMessage = errcode.Fields(err)
		resp.Topics = append(resp.Topics, topic)
	}
	return resp, nil
}

// outcomeByTopic maps each topic among the results to its first error, or to nil.
func outcomeByTopic(results []sharestate.Entry) map[uuid.UUID]error {
	outcomes := map[uuid.UUID]error{}
	for _, r := range results {
		outcomes[r.TopicID] = cmp.Or(outcomes[r.TopicID], r.Err)
	}
	return outcomes
}
