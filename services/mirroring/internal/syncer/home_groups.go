package syncer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/base/workers"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/hash"
	"chancery.example/chancery.git/services/kafka/internaltopic"
	"chancery.example/chancery.git/services/mirroring/internal/plan"
)

// The versions of requests to this cluster. Those about offsets are the last that name topics.
const (
	offsetFetchVersion  = 9
	offsetCommitVersion = 9
	listGroupsVersion   = 5
	deleteGroupsVersion = 2
	createTopicsVersion = 7
)

// commitBytes keeps one commit well below the largest batch of __consumer_offsets.
const commitBytes = 256 << 10

// errMembers is the refusal of a group that is in use here.
var errMembers = errors.New("it has members here")

// shardOf returns a group's shard. The groups' topic must exist.
func (h home) shardOf(g plan.Group) int32 {
	return hash.GroupPartition(h.prefix.Add(g.Name), len(h.Metadata.Image().TopicByName(internaltopic.ConsumerOffsets).Partitions))
}

func (h home) askCoordinator(ctx context.Context, shard int32, req kmsg.Request) (kmsg.Response, error) {
	reply, err := h.Coordinators.Handle(ctx, metadata.GroupShard, shard, h.Envelope(req))
	if err != nil {
		return nil, err
	}
	resp := req.ResponseKind()
	resp.SetVersion(req.GetVersion())
	return resp, resp.ReadFrom(reply.GetBody())
}

// needInternal creates an internal topic, which is otherwise left to the first client that needs it.
func (h home) needInternal(ctx context.Context, name string) error {
	if h.Metadata.Image().TopicByName(name) != nil {
		return nil
	}
	spec, _ := internaltopic.For(name, metadata.Configs(h.Metadata.Image(), h.Node))
	t := kmsg.CreateTopicsRequestTopic{Topic: name, NumPartitions: spec.Partitions, ReplicationFactor: spec.ReplicationFactor}
	for _, key := range sortedKeys(spec.Configs) {
		t.Configs = append(t.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: key, Value: new(spec.Configs[key])})
	}
	resp, err := askController[*kmsg.CreateTopicsResponse](ctx, h, &kmsg.CreateTopicsRequest{
		Version: createTopicsVersion, Topics: []kmsg.CreateTopicsRequestTopic{t}, TimeoutMillis: int32(stepTimeout.Milliseconds()),
	})
	if h.Metadata.Image().TopicByName(name) != nil {
		return nil
	}
	if err == nil && len(resp.Topics) > 0 {
		err = refusal(resp.Topics[0].ErrorCode, resp.Topics[0].ErrorMessage)
	}
	return fmt.Errorf("creating %s: %w", name, orNoAnswer(err))
}

// listGroups returns the groups that can have offsets in the link's topics.
func (h home) listGroups(ctx context.Context) (groups []plan.Group, err error) {
	if h.Metadata.Image().TopicByName(internaltopic.ConsumerOffsets) == nil {
		return nil, nil
	}
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	replies, err := h.Coordinators.HandleAll(ctx, metadata.GroupShard, h.Envelope(&kmsg.ListGroupsRequest{Version: listGroupsVersion}))
	for _, reply := range replies {
		resp := kmsg.ListGroupsResponse{Version: listGroupsVersion}
		decodeErr := resp.ReadFrom(reply.GetBody())
		err = cmp.Or(err, decodeErr, refusal(resp.ErrorCode, nil))
		for _, g := range resp.Groups {
			if h.prefix.Owns(g.Group) {
				g.Group = h.prefix.Cut(g.Group)
				groups = append(groups, listedGroup(g))
			}
		}
	}
	return groups, err
}

// groups returns the offsets of groups, with one request for many of a shard.
func (h home) groups(ctx context.Context, groups []plan.Group) *groupView {
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	byShard := map[int32][]plan.Group{}
	for _, g := range groups {
		byShard[h.shardOf(g)] = append(byShard[h.shardOf(g)], g)
	}
	shards := slices.Collect(maps.Keys(byShard))
	v := newGroupView(groups)
	var mu sync.Mutex
	workers.Each(len(shards), fanOut, func(i int) {
		for some := range slices.Chunk(byShard[shards[i]], itemsPerRequest) {
			var fetched, described kmsg.Response
			var fetchErr, sharedErr error
			fetch, shared := offsetsRequests(some, h.prefix.Add)
			if fetch != nil {
				fetch.Version = offsetFetchVersion
				fetched, fetchErr = h.askCoordinator(ctx, shards[i], fetch)
			}
			if shared != nil {
				described, sharedErr = h.askCoordinator(ctx, shards[i], shared)
			}
			mu.Lock()
			if resp, ok := fetched.(*kmsg.OffsetFetchResponse); ok && fetchErr == nil {
				v.addFetched(resp, h.prefix.Cut)
			}
			if resp, ok := described.(*kmsg.DescribeShareGroupOffsetsResponse); ok && sharedErr == nil {
				v.addShared(resp, h.prefix.Cut)
			}
			v.unanswered(some, cmp.Or(fetchErr, sharedErr))
			mu.Unlock()
		}
	})
	return v
}

// commit writes offsets, and returns the groups for which that failed. It commits as no member, which a coordinator refuses for a
// group that has any.
func (h home) commit(ctx context.Context, all plan.GroupOffsets) map[plan.Group]error {
	ctx, cancel := context.WithTimeout(ctx, 2*stepTimeout)
	defer cancel()
	groups := slices.Collect(maps.Keys(all))
	errs := make([]error, len(groups))
	workers.Each(len(groups), 4*fanOut, func(i int) {
		if g := groups[i]; g.Share {
			errs[i] = h.commitShared(ctx, g, all[g])
		} else {
			errs[i] = h.commitGroup(ctx, g, all[g])
		}
	})
	failures := map[plan.Group]error{}
	for i, err := range errs {
		if code := errcode.Of(err); code == errcode.UnknownMemberId || code == errcode.NonEmptyGroup {
			failures[groups[i]] = errMembers
		} else if err != nil {
			failures[groups[i]] = err
		}
	}
	return failures
}

func (h home) commitGroup(ctx context.Context, g plan.Group, positions map[kafka.TopicPartition]plan.Committed) (failure error) {
	partitions := map[string][]kmsg.OffsetCommitRequestTopicPartition{}
	size := 0
	send := func() {
		req := kmsg.NewPtrOffsetCommitRequest()
		req.Version = offsetCommitVersion
		req.Group = h.prefix.Add(g.Name)
		req.Generation = -1
		for topic, list := range partitions {
			req.Topics = append(req.Topics, kmsg.OffsetCommitRequestTopic{Topic: h.prefix.Add(topic), Partitions: list})
		}
		clear(partitions)
		size = 0
		answer, err := h.askCoordinator(ctx, h.shardOf(g), req)
		failure = cmp.Or(failure, err)
		if resp, ok := answer.(*kmsg.OffsetCommitResponse); ok {
			for _, t := range resp.Topics {
				for _, p := range t.Partitions {
					failure = cmp.Or(failure, refusal(p.ErrorCode, nil))
				}
			}
		}
	}
	for p, c := range positions {
		partitions[p.Topic] = append(partitions[p.Topic], kmsg.OffsetCommitRequestTopicPartition{
			Partition: p.Partition, Offset: c.Offset, LeaderEpoch: -1, Metadata: &c.Metadata,
		})
		size += 128 + len(g.Name) + len(p.Topic) + len(c.Metadata)
		if size > commitBytes {
			send()
		}
	}
	if size > 0 {
		send()
	}
	return failure
}

func (h home) commitShared(ctx context.Context, g plan.Group, positions map[kafka.TopicPartition]plan.Committed) error {
	req := kmsg.NewPtrAlterShareGroupOffsetsRequest()
	req.GroupID = h.prefix.Add(g.Name)
	for topic, numbers := range byTopic(slices.Collect(maps.Keys(positions))) {
		t := kmsg.AlterShareGroupOffsetsRequestTopic{Topic: h.prefix.Add(topic)}
		for _, n := range numbers {
			t.Partitions = append(t.Partitions, kmsg.AlterShareGroupOffsetsRequestTopicPartition{
				Partition: n, StartOffset: positions[kafka.TopicPartition{Topic: topic, Partition: n}].Offset,
			})
		}
		req.Topics = append(req.Topics, t)
	}
	answer, err := h.askCoordinator(ctx, h.shardOf(g), req)
	if resp, ok := answer.(*kmsg.AlterShareGroupOffsetsResponse); ok {
		err = cmp.Or(err, refusal(resp.ErrorCode, resp.ErrorMessage))
		for _, t := range resp.Topics {
			for _, p := range t.Partitions {
				err = cmp.Or(err, refusal(p.ErrorCode, p.ErrorMessage))
			}
		}
	}
	return err
}

// deleteGroups deletes groups of whole tenants, and returns the groups for which that failed.
func (h home) deleteGroups(ctx context.Context, groups []plan.Group) map[plan.Group]error {
	return h.deleteEach(ctx, groups, func(g plan.Group) kmsg.Request {
		return &kmsg.DeleteGroupsRequest{Version: deleteGroupsVersion, Groups: []string{g.Name}}
	})
}

// deleteOffsets is deleteGroups for some offsets of each group. A share group loses all that it has in their topics.
func (h home) deleteOffsets(ctx context.Context, all plan.GroupOffsets) map[plan.Group]error {
	return h.deleteEach(ctx, slices.Collect(maps.Keys(all)), func(g plan.Group) kmsg.Request {
		plain := &kmsg.OffsetDeleteRequest{Group: g.Name}
		shared := &kmsg.DeleteShareGroupOffsetsRequest{GroupID: g.Name}
		for topic, numbers := range byTopic(slices.Collect(maps.Keys(all[g]))) {
			partitions := lists.Map(numbers, func(n int32) kmsg.OffsetDeleteRequestTopicPartition {
				return kmsg.OffsetDeleteRequestTopicPartition{Partition: n}
			})
			plain.Topics = append(plain.Topics, kmsg.OffsetDeleteRequestTopic{Topic: topic, Partitions: partitions})
			shared.Topics = append(shared.Topics, kmsg.DeleteShareGroupOffsetsRequestTopic{Topic: topic})
		}
		if g.Share {
			return shared
		}
		return plain
	})
}

func (h home) deleteEach(ctx context.Context, groups []plan.Group, request func(plan.Group) kmsg.Request) map[plan.Group]error {
	failures := map[plan.Group]error{}
	if h.Metadata.Image().TopicByName(internaltopic.ConsumerOffsets) == nil {
		return failures
	}
	ctx, cancel := context.WithTimeout(ctx, 2*stepTimeout)
	defer cancel()
	var mu sync.Mutex
	workers.Each(len(groups), 4*fanOut, func(i int) {
		resp, err := h.askCoordinator(ctx, h.shardOf(groups[i]), request(groups[i]))
		if err == nil {
			err = deletionRefusal(resp)
		}
		mu.Lock()
		defer mu.Unlock()
		if err != nil {
			failures[groups[i]] = err
		}
	})
	return failures
}

// deletionRefusal returns the first refusal in the answer to a deletion. It is none that something is gone already.
func deletionRefusal(answer kmsg.Response) error {
	var codes []int16
	switch resp := answer.(type) {
	case *kmsg.DeleteGroupsResponse:
		codes = lists.Map(resp.Groups, func(g kmsg.DeleteGroupsResponseGroup) int16 { return g.ErrorCode })
	case *kmsg.OffsetDeleteResponse:
		codes = append(codes, resp.ErrorCode)
		for _, t := range resp.Topics {
			codes = append(codes, lists.Map(t.Partitions, func(p kmsg.OffsetDeleteResponseTopicPartition) int16 { return p.ErrorCode })...)
		}
	case *kmsg.DeleteShareGroupOffsetsResponse:
		codes = append(lists.Map(resp.Topics, func(t kmsg.DeleteShareGroupOffsetsResponseTopic) int16 { return t.ErrorCode }), resp.ErrorCode)
	}
	for _, code := range codes {
		switch errcode.Code(code) {
		case errcode.None, errcode.GroupIdNotFound, errcode.UnknownTopicOrPartition:
		case errcode.NonEmptyGroup, errcode.GroupSubscribedToTopic:
			return errMembers
		default:
			return refusal(code, nil)
		}
	}
	return nil
}

// clamp moves every group's offsets that are beyond the given ends back to them. cut means that the logs were truncated to those ends.
// Each share group's start offset is then committed even if it stays the same, which resets the group: it may have acknowledged dropped
// records beyond its start. Coordinators accept these commits for a group with members only after a cut, so that refusal is no failure.
func (h home) clamp(ctx context.Context, ends offsets, cut bool) error {
	groups, err := h.listGroups(ctx)
	if err != nil {
		return err
	}
	v := h.groups(ctx, groups)
	unchanged := v.offsets.Where(func(g plan.Group, _ kafka.TopicPartition) bool { return !cut || !g.Share })
	failures := h.commit(ctx, plan.Commits(v.offsets.Within(ends), unchanged, nil))
	maps.DeleteFunc(failures, func(_ plan.Group, err error) bool { return errors.Is(err, errMembers) })
	return cmp.Or(firstFailure(v.failures), firstFailure(failures))
}
