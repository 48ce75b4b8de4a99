package local

import (
	"context"
	"errors"
	"fmt"

	storagev1 "chancery.example/chancery.git/proto/storage/v1"
	tieringv1 "chancery.example/chancery.git/proto/tiering/v1"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/services/rpc/storagerpc"
)

// Tiering reads from the remote tier.
type Tiering interface {
	Read(ctx context.Context, req *tieringv1.ReadRequest) (*storagerpc.TierRead, error)
}

// TopicConfigs returns the configs of a topic, with the cluster's defaults below them.
func (c *Cluster) TopicConfigs(image metadata.Reader, topic string) configdef.Layers {
	return metadata.Configs(image, c.Node).Layers(image.Config(metadata.ResourceTopic, topic))
}

// DescribeLogs asks a leader about its logs, and returns them in the order of the request.
func (c *Cluster) DescribeLogs(ctx context.Context, leader int32, req *storagev1.DescribeMirrorRequest) ([]*storagev1.MirrorLog, error) {
	node, err := c.Nodes(leader)
	if err != nil {
		return nil, err
	}
	resp, err := node.DescribeMirror(ctx, req)
	if err != nil {
		return nil, fmt.Errorf("node %d: %w", leader, err)
	}
	if len(resp.GetPartitions()) != len(req.GetPartitions()) {
		return nil, fmt.Errorf("node %d describes %d logs, expected %d", leader, len(resp.GetPartitions()), len(req.GetPartitions()))
	}
	return resp.GetPartitions(), nil
}

// Refusal describes an error code of a partition's leader; nil for none.
func Refusal(code errcode.Code) error {
	if code == errcode.None {
		return nil
	}
	return code.Errorf("the local leader answers %s", code.Name())
}

// ErrNoLeader means that a partition cannot be read or written now.
var ErrNoLeader = errors.New("the local partition has no leader")

// Partition reads one partition from its leader, and from the remote tier.
type Partition struct {
	Cluster *Cluster
	TopicID uuid.UUID
	Number  int32
}

func (p Partition) leader() (id int32, metadataOffset int64, err error) {
	image := p.Cluster.Metadata.Image()
	if state := image.Partition(p.TopicID, p.Number); state != nil && state.Leader != metadata.NoLeader {
		return state.Leader, image.Offset(), nil
	}
	return 0, 0, ErrNoLeader
}

// Describe returns the log's offsets and leader epochs.
func (p Partition) Describe(ctx context.Context) (*storagev1.MirrorLog, error) {
	leader, metadataOffset, err := p.leader()
	if err != nil {
		return nil, err
	}
	logs, err := p.Cluster.DescribeLogs(ctx, leader, &storagev1.DescribeMirrorRequest{
		MetadataOffset: metadataOffset, WithEpochs: true, Partitions: []*storagev1.MirrorPartition{{TopicId: p.TopicID[:], Partition: p.Number}},
	})
	if err != nil {
		return nil, err
	}
	return logs[0], Refusal(errcode.Code(logs[0].GetErrorCode()))
}

// Read returns whole batches from an offset on. There are none only if the log has none below its high watermark.
func (p Partition) Read(ctx context.Context, offset int64, maxBytes int32) ([]byte, error) {
	leader, metadataOffset, err := p.leader()
	if err != nil {
		return nil, err
	}
	node, err := p.Cluster.Nodes(leader)
	if err != nil {
		return nil, err
	}
	result, err := node.Fetch(ctx, &storage.FetchRequest{
		ReplicaID: storage.ConsumerReplicaID, ReplicaEpoch: -1, MaxBytes: maxBytes, MetadataOffset: metadataOffset,
		Partitions: []storage.FetchPartition{{
			TopicID: p.TopicID, Partition: p.Number, CurrentLeaderEpoch: -1, FetchOffset: offset, LastFetchedEpoch: -1, LogStartOffset: -1, MaxBytes: maxBytes,
		}},
	})
	if err != nil {
		return nil, fmt.Errorf("node %d: %w", leader, err)
	}
	defer result.Release()
	if len(result.Partitions) != 1 {
		return nil, fmt.Errorf("node %d answers for %d partitions, expected 1", leader, len(result.Partitions))
	}
	got := &result.Partitions[0]
	if got.Error != errcode.None {
		return nil, Refusal(got.Error)
	}
	if !got.Tiered {
		return got.Records.ReadAll()
	}
	cold, err := p.Cluster.Tiering.Read(ctx, &tieringv1.ReadRequest{
		TopicId: p.TopicID[:], Partition: p.Number, FetchOffset: offset, Epoch: got.TieredEpoch, LeaderEpoch: got.TieredLeaderEpoch,
		MaxBytes: maxBytes, MinOne: true, LimitOffset: got.LocalLogStart,
	})
	if err != nil {
		return nil, fmt.Errorf("the remote tier: %w", err)
	}
	defer cold.Records.Release()
	if cold.Records.Len() == 0 && got.LocalLogStart > offset {
		return p.Read(ctx, got.LocalLogStart, maxBytes)
	}
	return cold.Records.ReadAll()
}
