// Package sharestateclient reads and writes the durable state of share-partitions.
//
// It owns the split of a request over the shards of __share_group_state. It must never retry on its own or interpret the state.
package sharestateclient

import (
	"context"
	"fmt"
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"

	commonv1 "chancery.example/chancery.git/proto/common/v1"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/api"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/hash"
	"chancery.example/chancery.git/services/kafka/internaltopic"
	"chancery.example/chancery.git/services/kafka/sharestate"
)

// Coordinators sends a request to the owner of a shard; *coordinatorclient.Client implements it.
type Coordinators interface {
	Handle(ctx context.Context, kind metadata.ShardKind, shard int32, e *commonv1.Envelope) (*commonv1.EnvelopeReply, error)
}

// Client is safe for concurrent use.
type Client struct {
	Image        func() metadata.Reader
	Coordinators Coordinators
}

// Do runs one of the five share state APIs on partitions of a group and returns one result for each entry, in the same order.
// Entries whose shard cannot be reached, or does not exist yet, fail with CoordinatorNotAvailable.
func (c Client) Do(ctx context.Context, op kmsg.Key, group string, entries []sharestate.Entry) []sharestate.Entry {
	if group == "" {
		return sharestate.Failed(entries, errcode.InvalidGroupId.Errorf("The group id must not be empty."))
	}
	topic := c.Image().TopicByName(internaltopic.ShareGroupState)
	if topic == nil || len(topic.Partitions) == 0 {
		return sharestate.Failed(entries, errcode.CoordinatorNotAvailable.Errorf("%s does not exist yet.", internaltopic.ShareGroupState))
	}
	hashed := hash.OfShareGroup(group)
	shardOf := func(e *sharestate.Entry) int32 {
		return hashed.Partition(e.TopicID, e.Partition, len(topic.Partitions))
	}
	if len(entries) == 1 {
		return c.ask(ctx, shardOf(&entries[0]), op, group, entries)
	}
	byShard := map[int32][]int{}
	for i := range entries {
		shard := shardOf(&entries[i])
		byShard[shard] = append(byShard[shard], i)
	}
	results := make([]sharestate.Entry, len(entries))
	var wg sync.WaitGroup
	for shard, indexes := range byShard {
		wg.Go(func() {
			for k, result := range c.ask(ctx, shard, op, group, pick(entries, indexes)) {
				results[indexes[k]] = result
			}
		})
	}
	wg.Wait()
	return results
}

func pick(entries []sharestate.Entry, indexes []int) []sharestate.Entry {
	part := make([]sharestate.Entry, len(indexes))
	for k, i := range indexes {
		part[k] = entries[i]
	}
	return part
}

func (c Client) ask(ctx context.Context, shard int32, op kmsg.Key, group string, entries []sharestate.Entry) []sharestate.Entry {
	return exchange(op, group, entries, func(e *commonv1.Envelope) (*commonv1.EnvelopeReply, error) {
		return c.Coordinators.Handle(ctx, metadata.ShareShard, shard, e)
	})
}

// exchange makes one call, and returns one result for each entry.
func exchange(op kmsg.Key, group string, entries []sharestate.Entry, call func(*commonv1.Envelope) (*commonv1.EnvelopeReply, error)) []sharestate.Entry {
	req := sharestate.NewRequest(op, group, entries)
	req.SetVersion(api.Lookup(op).Max)
	reply, err := call(&commonv1.Envelope{ApiKey: int32(op), ApiVersion: int32(req.GetVersion()), Body: req.AppendTo(nil), Trusted: true})
	if err != nil {
		return sharestate.Failed(entries, errcode.CoordinatorNotAvailable.Wrap(err))
	}
	resp := req.ResponseKind()
	if err := resp.ReadFrom(reply.GetBody()); err != nil {
		return sharestate.Failed(entries, fmt.Errorf("decode the share coordinator's %s response: %w", op.Name(), err))
	}
	results := sharestate.ParseResponse(resp)
	if len(results) != len(entries) {
		return sharestate.Failed(entries, fmt.Errorf("%s: the share coordinator returned %d partitions, expected %d", op.Name(), len(results), len(entries)))
	}
	return results
}
