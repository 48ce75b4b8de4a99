package tiering

import (
	"context"
	"fmt"
	"math"

	storagev1 "chancery.example/chancery.git/proto/storage/v1"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/lib/metadata"
	"chancery.example/chancery.git/tiering/internal/keeper"
	"chancery.example/chancery.git/tiering/internal/remotestate"
)

// removeUntiered deletes the remote part of a partition that is no longer tiered, once no replica needs it. One that was moved has
// skipped records within local retention, and fetches them first. One that is away may be such a replica.
func (s *Server) removeUntiered(
	ctx context.Context, p *keeper.Pass, image *metadata.Image, view *remotestate.View, lag *keeper.Lag,
) error {
	const reason = "tiering was switched off with remote.log.delete.on.disable, and no replica needs them"
	at := image.Partition(p.Partition.TopicID, p.Partition.Partition)
	if view == nil {
		return p.Remove(ctx, lag, reason)
	}
	*lag = keeper.Lag{}
	lag.CountRemote(view)
	if _, err := s.leaderOf(image, p.Partition); err != nil {
		return err
	}
	for _, id := range at.Replicas {
		if complete, err := s.hasWholeLog(ctx, id, p.Partition, image.Offset()); !complete {
			return err
		}
	}
	return p.Remove(ctx, lag, reason)
}

// hasWholeLog reports whether a node has its replica's records locally, from the log start offset on.
func (s *Server) hasWholeLog(ctx context.Context, id int32, p kafka.TopicIDPartition, metadataOffset int64) (bool, error) {
	node, err := s.deps.Nodes(id)
	if err != nil {
		return false, err
	}
	q := &storagev1.DescribeTierPartition{
		TopicId: p.TopicID[:], Partition: p.Partition, CurrentLeaderEpoch: -1, FromOffset: math.MaxInt64, AnyReplica: true,
	}
	resp, err := node.DescribeTier(ctx, &storagev1.DescribeTierRequest{
		MetadataOffset: metadataOffset, Partitions: []*storagev1.DescribeTierPartition{q},
	})
	if err != nil || len(resp.GetPartitions()) != 1 {
		return false, err
	}
	d := resp.GetPartitions()[0]
	if code := errcode.Code(d.GetErrorCode()); code != errcode.None {
		return false, fmt.Errorf("ask node %d whether it still needs the remote segments: %w", id, code.Err())
	}
	return d.GetLocalLogStartOffset() <= d.GetLogStartOffset(), nil
}
