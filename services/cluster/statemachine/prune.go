package statemachine

import (
	"context"

	storagev1 "chancery.example/chancery.git/proto/storage/v1"
	"chancery.example/chancery.git/services/kafka/errcode"
)

// Prune deletes the log below an offset. It is not fenced: the caller must know that durable records from the offset on supersede all
// earlier ones, which stays true whoever owns the shard.
func (p *Partition) Prune(ctx context.Context, offset int64) error {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	node, _, image, err := p.leader()
	if err != nil {
		return err
	}
	resp, err := node.DeleteRecords(ctx, &storagev1.DeleteRecordsRequest{
		TimeoutMs: int32(askTimeout.Milliseconds()), MetadataOffset: image.Offset(), PruneShard: true,
		Partitions: []*storagev1.DeleteRecordsPartition{{TopicId: p.config.TopicID[:], Partition: p.config.Partition, Offset: offset}},
	})
	if err != nil || len(resp.GetPartitions()) == 0 {
		return err
	}
	return errcode.Code(resp.GetPartitions()[0].GetErrorCode()).Err()
}
