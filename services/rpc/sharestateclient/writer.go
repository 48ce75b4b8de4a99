package sharestateclient

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	commonv1 "chancery.example/chancery.git/proto/common/v1"
	"chancery.example/chancery.git/services/base/workers"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/hash"
	"chancery.example/chancery.git/services/kafka/internaltopic"
	"chancery.example/chancery.git/services/kafka/sharestate"
)

// Owners also sends a request for several shards to their owner; *coordinatorclient.Client implements it.
type Owners interface {
	Coordinators
	HandleAt(ctx context.Context, kind metadata.ShardKind, owner int32, e *commonv1.Envelope) (*commonv1.EnvelopeReply, error)
}

// Writer is the Client of a partition's leader, which writes the state of many partitions at once.
type Writer struct {
	Client
	owners Owners
}

// NewWriter returns a Writer, which is safe for concurrent use.
func NewWriter(image func() metadata.Reader, owners Owners) Writer {
	return Writer{Client{Image: image, Coordinators: owners}, owners}
}

// TryWrite writes states with one call to each coordinator, and reports which are durable. The others may or may not be, and
// should be repeated with Do.
func (w Writer) TryWrite(ctx context.Context, group string, entries []sharestate.Entry) (written []bool) {
	written = make([]bool, len(entries))
	image := w.Image()
	topic := image.TopicByName(internaltopic.ShareGroupState)
	if topic == nil || len(topic.Partitions) == 0 {
		return written
	}
	var owners []int32
	byOwner := map[int32][]int{}
	hashed := hash.OfShareGroup(group)
	for i := range entries {
		shard := hashed.Partition(entries[i].TopicID, entries[i].Partition, len(topic.Partitions))
		owner := image.Shard(metadata.ShareShard, shard).Owner
		if byOwner[owner] == nil {
			owners = append(owners, owner)
		}
		byOwner[owner] = append(byOwner[owner], i)
	}
	workers.Each(len(owners), len(owners), func(n int) {
		indexes := byOwner[owners[n]]
		results := exchange(kmsg.WriteShareGroupState, group, pick(entries, indexes), func(e *commonv1.Envelope) (*commonv1.EnvelopeReply, error) {
			return w.owners.HandleAt(ctx, metadata.ShareShard, owners[n], e)
		})
		for k, i := range indexes {
			written[i] = results[k].Err == nil
		}
	})
	return written
}
