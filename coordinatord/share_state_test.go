package coordinatord

import (
	"context"
	"maps"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kmsg"

	commonv1 "chancery.example/chancery.git/proto/common/v1"
	coordinatorv1 "chancery.example/chancery.git/proto/coordinator/v1"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/hash"
	"chancery.example/chancery.git/services/kafka/internaltopic"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/sharestate"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/services/rpc/sharestateclient"
)

// shareOwners routes calls to instances, and counts those for several shards.
type shareOwners struct {
	image     func() *metadata.Image
	instances map[int32]*instance
	mu        sync.Mutex
	calls     map[int32]int
}

func (o *shareOwners) call(ctx context.Context, owner, shard int32, e *commonv1.Envelope) (*commonv1.EnvelopeReply, error) {
	resp, err := o.instances[owner].client.Handle(ctx, &coordinatorv1.HandleRequest{Kind: coordinatorv1.ShardKind_SHARD_KIND_SHARE, Shard: shard, Envelope: e})
	return resp.GetReply(), err
}

func (o *shareOwners) Handle(ctx context.Context, kind metadata.ShardKind, shard int32, e *commonv1.Envelope) (*commonv1.EnvelopeReply, error) {
	return o.call(ctx, o.image().Shard(kind, shard).Owner, shard, e)
}

func (o *shareOwners) HandleAt(ctx context.Context, _ metadata.ShardKind, owner int32, e *commonv1.Envelope) (*commonv1.EnvelopeReply, error) {
	o.mu.Lock()
	o.calls[owner]++
	o.mu.Unlock()
	return o.call(ctx, owner, -1, e)
}

func TestShareStateTakesOneCallForEachOwnerAndOneAppendForEachShard(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const shards, partitions = 4, 40
		c := newCluster(t, 1)
		stateID := uuid.UUID{0: 8}
		wideID := uuid.UUID{0: 9}
		records := []metarecord.Record{
			&metarecord.TopicRecord{Name: internaltopic.ShareGroupState, TopicID: stateID}, &metarecord.TopicRecord{Name: "wide", TopicID: wideID},
		}
		partition := func(topic uuid.UUID, p int32) metarecord.Record {
			return &metarecord.PartitionRecord{TopicID: topic, PartitionID: p, Replicas: []int32{1}, ISR: []int32{1}, Leader: 1}
		}
		for s := range int32(shards) {
			records = append(records, partition(stateID, s), &metarecord.ShardRecord{Kind: int8(metadata.ShareShard), Shard: s, Owner: 1 + s%2, Epoch: 1})
		}
		entries := make([]sharestate.Entry, partitions)
		for p := range int32(partitions) {
			records = append(records, partition(wideID, p))
			entries[p].TopicIDPartition = kafka.TopicIDPartition{TopicID: wideID, Partition: p}
		}
		c.metadata.push(t, records...)
		owners := &shareOwners{image: c.metadata.Image, instances: map[int32]*instance{1: c.start(1), 2: c.start(2)}, calls: map[int32]int{}}
		image := c.metadata.Image()
		writer := sharestateclient.NewWriter(func() metadata.Reader { return image }, owners)
		writer.Do(t.Context(), kmsg.InitializeShareGroupState, "g", entries)

		// write stores a new start offset for each partition, and expects that all but the shard lost take it.
		write := func(start int64, lost int32) {
			t.Helper()
			for s := range int32(shards) {
				c.node.log(s).appends = 0
			}
			clear(owners.calls)
			for p := range entries {
				entries[p].StartOffset = start + int64(p)
			}
			written := writer.TryWrite(t.Context(), "g", entries)
			if want := (map[int32]int{1: 1, 2: 1}); !maps.Equal(owners.calls, want) {
				t.Errorf("calls by coordinator: got %v, want %v", owners.calls, want)
			}
			for s := range int32(shards) {
				if got := c.node.log(s).appends; got != 1 && s != lost {
					t.Errorf("shard %d: got %d appends, want 1", s, got)
				}
			}
			for p, e := range writer.Do(t.Context(), kmsg.ReadShareGroupStateSummary, "g", entries) {
				want := hash.OfShareGroup("g").Partition(wideID, int32(p), shards) != lost
				if stored := e.StartOffset == entries[p].StartOffset; written[p] != want || stored != want || e.Err != nil {
					t.Errorf("partition %d: got written %t, stored %t and error %v, want both %t", p, written[p], stored, e.Err, want)
				}
			}
		}
		write(100, -1)
		c.metadata.push(t, &metarecord.ShardRecord{Kind: int8(metadata.ShareShard), Shard: 0, Owner: 2, Epoch: 2})
		synctest.Wait()
		write(200, 0) // by the image from before the move
	})
}
