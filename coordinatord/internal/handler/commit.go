package handler

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/coordinatord/internal/group"
	commonv1 "chancery.example/chancery.git/proto/common/v1"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/api"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/uuid"
)

// The first versions of OffsetCommit and OffsetFetch that name topics by id.
const (
	commitTopicIDs = 10
	fetchTopicIDs  = 10
)

// OffsetCommit.
//
//	v2-v4 retention   v6 leader epoch   v7 static members   v8 flexible   v9 GROUP_ID_NOT_FOUND, members of newer groups
//	v10 topic ids
//
// Offsets of topics and partitions that do not exist are refused one by one; the group is asked about the others only.
func (h *Handler) offsetCommit(ctx context.Context, c call, req *kmsg.OffsetCommitRequest) (kmsg.Response, error) {
	p, err := h.prepareCommit(ctx, c, req)
	if err != nil {
		return nil, err
	}
	if p.none() {
		return p.response(group.CommitReply{}, errcode.None), nil
	}
	reply, code, err := do[group.CommitReply](ctx, h, c, p.command)
	if err != nil {
		return nil, err
	}
	return p.response(reply, code), nil
}

// HandleSeveral answers an envelope with several OffsetCommits, which are executed in their order, with the bodies of the
// responses. An error means that there is no response to any of them, as with Handle; some may have been executed, which
// does not matter to who sends all of them again.
func (h *Handler) HandleSeveral(ctx context.Context, shard int32, e *commonv1.Envelope) ([][]byte, error) {
	key := kmsg.Key(e.GetApiKey())
	version := int16(e.GetApiVersion())
	if key != kmsg.OffsetCommit || h.apis[key] == nil || !api.Lookup(key).Serves(version) {
		return nil, errcode.UnsupportedVersion.Wrap(fmt.Errorf("several %s v%d are not served by coordinators", key.Name(), version))
	}
	c := call{shard: shard, envelope: e}
	prepared := make([]preparedCommit, 1+len(e.GetMore()))
	commands := make([]group.Command, 0, len(prepared))
	for i := range prepared {
		body := e.GetBody()
		if i > 0 {
			body = e.GetMore()[i-1]
		}
		req := kmsg.NewPtrOffsetCommitRequest()
		err := read(req, version, body)
		if err == nil {
			prepared[i], err = h.prepareCommit(ctx, c, req)
		}
		if err != nil {
			return nil, err
		}
		if !prepared[i].none() {
			commands = append(commands, prepared[i].command)
		}
	}
	replies, errs := h.shards.DoEach(ctx, shard, e.GetMetadataOffset(), commands)
	responses := make([][]byte, len(prepared))
	next := 0
	for i := range prepared {
		var reply group.CommitReply
		var code errcode.Code
		if !prepared[i].none() {
			if err := errs[next]; err != nil && elsewhere(ctx, err) {
				return nil, err
			}
			reply, _ = replies[next].(group.CommitReply)
			code = errcode.Of(errs[next])
			next++
		}
		response := prepared[i].response(reply, code)
		response.SetVersion(version)
		responses[i] = response.AppendTo(nil)
	}
	return responses, nil
}

// preparedCommit is an OffsetCommit about to be executed.
type preparedCommit struct {
	command *group.CommitOffsets
	answers
}

// response is the answer to the request when the shard has answered.
func (p *preparedCommit) response(reply group.CommitReply, code errcode.Code) *kmsg.OffsetCommitResponse {
	topics := p.finish(reply, code)
	r := kmsg.NewPtrOffsetCommitResponse()
	r.Topics = make([]kmsg.OffsetCommitResponseTopic, len(topics))
	for i, t := range topics {
		to := &r.Topics[i]
		to.Topic = t.topic
		to.TopicID = t.id
		to.Partitions = make([]kmsg.OffsetCommitResponseTopicPartition, len(t.partitions))
		for j, x := range t.partitions {
			to.Partitions[j] = kmsg.OffsetCommitResponseTopicPartition{Partition: x.partition, ErrorCode: int16(x.code)}
		}
	}
	return r
}

// prepareCommit checks the topics of an OffsetCommit.
func (h *Handler) prepareCommit(ctx context.Context, c call, req *kmsg.OffsetCommitRequest) (preparedCommit, error) {
	p := preparedCommit{command: &group.CommitOffsets{
		Group: req.Group, MemberID: req.MemberID, InstanceID: req.InstanceID, Generation: req.Generation,
		APIVersion: req.Version, RetentionMs: req.RetentionTimeMillis, Mirrored: c.fromMirroring(),
	}}
	err := h.addOffsetsTo(ctx, c, &p, req.Topics, req.Version >= commitTopicIDs)
	return p, err
}

// addOffsetsTo gives a command its image and its offsets, and refuses those that cannot be committed by anyone.
func (h *Handler) addOffsetsTo(ctx context.Context, c call, p *preparedCommit, topics []kmsg.OffsetCommitRequestTopic, byID bool) error {
	image, err := h.imageKnowing(ctx, c, func(image metadata.Reader) bool {
		return !slices.ContainsFunc(topics, func(t kmsg.OffsetCommitRequestTopic) bool { return commitTopic(image, byID, &t) == nil })
	})
	if err != nil {
		return err
	}
	p.command.Image = image
	for i := range topics {
		p.addTopic(commitTopic(image, byID, &topics[i]), byID, &topics[i])
	}
	return nil
}

// commitTopic finds the topic that a commit names; nil when there is none.
func commitTopic(image metadata.Reader, byID bool, t *kmsg.OffsetCommitRequestTopic) *metadata.Topic {
	if byID {
		return image.Topic(t.TopicID)
	}
	return metadata.ReadableTopic(image, t.Topic)
}

func (p *preparedCommit) addTopic(topic *metadata.Topic, byID bool, t *kmsg.OffsetCommitRequestTopic) {
	var name string
	if topic == nil {
		p.of(t.Topic, t.TopicID) // also without any partition
	} else {
		name = nameInGroup(p.command.Image, p.command.Group, topic.Name)
		p.command.Offsets = slices.Grow(p.command.Offsets, min(len(t.Partitions), len(topic.Partitions)))
	}
	asked := make([]partitionCode, 0, len(t.Partitions))
	for j := range t.Partitions {
		switch x := &t.Partitions[j]; {
		case topic == nil && byID:
			p.refuse(t.Topic, t.TopicID, x.Partition, errcode.UnknownTopicId)
		case topic == nil || x.Partition < 0 || int(x.Partition) >= len(topic.Partitions):
			p.refuse(t.Topic, t.TopicID, x.Partition, errcode.UnknownTopicOrPartition)
		default:
			key := kafka.TopicPartition{Topic: name, Partition: x.Partition}
			o := group.OffsetToCommit{Key: key, TopicID: topic.ID, Offset: x.Offset, LeaderEpoch: x.LeaderEpoch}
			if x.Metadata != nil {
				o.Metadata = *x.Metadata
			}
			p.command.Offsets = append(p.command.Offsets, o)
			asked = append(asked, partitionCode{partition: x.Partition})
		}
	}
	p.ask(t.Topic, t.TopicID, asked)
}

// OffsetDelete 0.
func (h *Handler) offsetDelete(ctx context.Context, c call, req *kmsg.OffsetDeleteRequest) (kmsg.Response, error) {
	if req.Group == "" {
		return api.ErrorResponse(req, errcode.InvalidGroupId.Err()), nil
	}
	image, err := h.imageKnowing(ctx, c, func(image metadata.Reader) bool {
		return !slices.ContainsFunc(req.Topics, func(t kmsg.OffsetDeleteRequestTopic) bool { return metadata.ReadableTopic(image, t.Topic) == nil })
	})
	if err != nil {
		return nil, err
	}
	if err := h.checkLinksDeletion(c, req.Group); err != nil {
		return api.ErrorResponse(req, err), nil
	}
	command, all := offsetsToDelete(image, req)
	reply, err := decide[group.CommitReply](ctx, h, c, command)
	err = cmp.Or(err, reply.Code.Err())
	if err != nil {
		return refused(ctx, req, err)
	}
	r := kmsg.NewPtrOffsetDeleteResponse()
	for _, t := range all.finish(reply, errcode.None) {
		to := kmsg.OffsetDeleteResponseTopic{Topic: t.topic}
		for _, p := range t.partitions {
			to.Partitions = append(to.Partitions, kmsg.OffsetDeleteResponseTopicPartition{Partition: p.partition, ErrorCode: int16(p.code)})
		}
		r.Topics = append(r.Topics, to)
	}
	return r, nil
}

// offsetsToDelete are those of partitions that exist; the others are refused.
func offsetsToDelete(image metadata.Reader, req *kmsg.OffsetDeleteRequest) (*group.DeleteOffsets, *answers) {
	command := &group.DeleteOffsets{Group: req.Group}
	all := &answers{}
	for i := range req.Topics {
		t := &req.Topics[i]
		topic := metadata.ReadableTopic(image, t.Topic)
		if topic == nil {
			all.of(t.Topic, uuid.UUID{})
		}
		var asked []partitionCode
		for j := range t.Partitions {
			p := t.Partitions[j].Partition
			if topic == nil || p < 0 || int(p) >= len(topic.Partitions) {
				all.refuse(t.Topic, uuid.UUID{}, p, errcode.UnknownTopicOrPartition)
				continue
			}
			command.Partitions = append(command.Partitions, kafka.TopicPartition{Topic: nameInGroup(image, req.Group, t.Topic), Partition: p})
			asked = append(asked, partitionCode{partition: p})
		}
		all.ask(t.Topic, uuid.UUID{}, asked)
	}
	return command, all
}

// topicName finds the name of a topic by its id.
func topicName(image metadata.Reader, id uuid.UUID) string {
	if t := image.Topic(id); t != nil {
		return t.Name
	}
	return ""
}
