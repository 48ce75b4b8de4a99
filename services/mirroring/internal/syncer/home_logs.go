package syncer

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	storagev1 "chancery.example/chancery.git/proto/storage/v1"
	"chancery.example/chancery.git/services/base/workers"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/mirroring/internal/plan"
)

// leaderTimeout is how long one leader may hold up what the others have answered.
const leaderTimeout = 3 * time.Second

type coded interface{ GetErrorCode() int32 }

// askLeaders asks each leader about its partitions of some mirrors. It returns the answers, and a failure for each topic that lacks
// one.
func askLeaders[R coded](ctx context.Context, h home, mirrors plan.Mirrors,
	ask func(ctx context.Context, node storage.Node, metadataOffset int64, partitions []*storagev1.MirrorPartition) ([]R, error),
) (map[kafka.TopicPartition]R, map[string]error) {
	ctx, cancel := context.WithTimeout(ctx, leaderTimeout+time.Second)
	defer cancel()
	image := h.Metadata.Image()
	byLeader := map[int32][]kafka.TopicPartition{}
	for _, p := range mirrors.Partitions() {
		leader := metadata.NoLeader
		if local := image.Partition(mirrors[p.Topic].Local.ID, p.Partition); local != nil {
			leader = local.Leader
		}
		byLeader[leader] = append(byLeader[leader], p)
	}
	leaders := slices.Collect(maps.Keys(byLeader))
	answers := map[kafka.TopicPartition]R{}
	failures := map[string]error{}
	var mu sync.Mutex
	workers.Each(len(leaders), 4*fanOut, func(i int) {
		keys := byLeader[leaders[i]]
		partitions := make([]*storagev1.MirrorPartition, len(keys))
		for j, p := range keys {
			partitions[j] = &storagev1.MirrorPartition{TopicId: mirrors[p.Topic].Local.ID[:], Partition: p.Partition}
		}
		var results []R
		node, err := h.Nodes(leaders[i])
		if leaders[i] == metadata.NoLeader {
			err = errcode.LeaderNotAvailable.Err()
		} else if err == nil {
			results, err = ask(ctx, node, image.Offset(), partitions)
		}
		mu.Lock()
		defer mu.Unlock()
		for j, p := range keys {
			switch {
			case j >= len(results):
				failures[p.Topic] = fmt.Errorf("partition %d: %w", p.Partition, orNoAnswer(err))
			case results[j].GetErrorCode() != 0:
				failures[p.Topic] = fmt.Errorf("partition %d: %w", p.Partition, errcode.Code(results[j].GetErrorCode()).Err())
			default:
				answers[p] = results[j]
			}
		}
	})
	return answers, failures
}

// logs returns one offset of each log whose leader answers.
func (h home) logs(ctx context.Context, mirrors plan.Mirrors, offset func(*storagev1.MirrorLog) int64) offsets {
	logs, _ := askLeaders(ctx, h, mirrors,
		func(ctx context.Context, node storage.Node, metadataOffset int64, partitions []*storagev1.MirrorPartition) ([]*storagev1.MirrorLog, error) {
			resp, err := node.DescribeMirror(ctx, &storagev1.DescribeMirrorRequest{MetadataOffset: metadataOffset, Partitions: partitions})
			return resp.GetPartitions(), err
		})
	found := make(offsets, len(logs))
	for p, log := range logs {
		found[p] = offset(log)
	}
	return found
}

// endMirrors has the leaders of sealed topics abort the open transactions.
func (h home) endMirrors(ctx context.Context, sealed plan.Mirrors) (map[kafka.TopicPartition]*storagev1.MirrorEnd, map[string]error) {
	return askLeaders(ctx, h, sealed,
		func(ctx context.Context, node storage.Node, metadataOffset int64, partitions []*storagev1.MirrorPartition) ([]*storagev1.MirrorEnd, error) {
			resp, err := node.EndMirror(ctx, &storagev1.EndMirrorRequest{
				MetadataOffset: metadataOffset, TimeoutMs: int32(leaderTimeout.Milliseconds()), Partitions: partitions,
			})
			return resp.GetPartitions(), err
		})
}
