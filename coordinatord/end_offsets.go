package coordinatord

import (
	"context"
	"sync"
	"time"

	"chancery.example/chancery.git/coordinatord/internal/handler"
	storagev1 "chancery.example/chancery.git/proto/storage/v1"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/errcode"
)

const (
	// endOffsetsTimeout keeps one unreachable leader from failing the whole request.
	endOffsetsTimeout = 5 * time.Second
	// latestTimestamp asks ListOffsets for the high watermark.
	latestTimestamp = -1
)

// endOffsets asks the leaders for the high watermarks of partitions, which must exist in the image.
func (s *Server) endOffsets(ctx context.Context, image metadata.Reader, partitions []kafka.TopicIDPartition) map[kafka.TopicIDPartition]handler.EndOffset {
	ctx, cancel := context.WithTimeout(ctx, endOffsetsTimeout)
	defer cancel()
	ends := make(map[kafka.TopicIDPartition]handler.EndOffset, len(partitions))
	byLeader := map[int32][]kafka.TopicIDPartition{}
	for _, p := range partitions {
		leader := image.Topic(p.TopicID).Partitions[p.Partition].Leader
		byLeader[leader] = append(byLeader[leader], p)
	}
	var mu sync.Mutex
	var wg sync.WaitGroup
	for leader, led := range byLeader {
		wg.Go(func() {
			results, err := s.listLatest(ctx, image, leader, led)
			mu.Lock()
			defer mu.Unlock()
			for i, p := range led {
				switch {
				case err != nil || len(results) != len(led):
					ends[p] = handler.EndOffset{Err: errcode.LeaderNotAvailable.Errorf("The partition's leader (node %d) did not report the log end offset.", leader)}
				case results[i].GetErrorCode() != 0:
					ends[p] = handler.EndOffset{Err: errcode.Code(results[i].GetErrorCode()).Err()}
				default:
					ends[p] = handler.EndOffset{Offset: results[i].GetOffset()}
				}
			}
		})
	}
	wg.Wait()
	return ends
}

func (s *Server) listLatest(ctx context.Context, image metadata.Reader, leader int32, partitions []kafka.TopicIDPartition) ([]*storagev1.ListOffsetsPartitionResult, error) {
	node, err := s.deps.Nodes(leader)
	if err != nil {
		return nil, err
	}
	req := &storagev1.ListOffsetsRequest{ReplicaId: -1, MetadataOffset: image.Offset(), TimeoutMs: int32(endOffsetsTimeout.Milliseconds())}
	for _, p := range partitions {
		req.Partitions = append(req.Partitions, &storagev1.ListOffsetsPartition{
			TopicId: p.TopicID[:], Partition: p.Partition, CurrentLeaderEpoch: -1, Timestamp: latestTimestamp,
		})
	}
	resp, err := node.ListOffsets(ctx, req)
	return resp.GetPartitions(), err
}
