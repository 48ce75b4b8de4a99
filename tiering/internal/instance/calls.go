package instance

import (
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/rpc/controllerclient"
	"chancery.example/chancery.git/tiering/internal/keeper"
)

// controllerTimeout bounds the calls that record a marker or the conversion.
const controllerTimeout = 10 * time.Second

// AskController returns when the image has the outcome of a request.
func (s *Instance) AskController(ctx context.Context, req *kmsg.IncrementalAlterConfigsRequest) error {
	ctx, cancel := context.WithTimeout(ctx, controllerTimeout)
	defer cancel()
	if err := s.request(ctx, req); err != nil {
		return err
	}
	offset, err := s.committedOffset(ctx)
	if err != nil {
		return err
	}
	return s.Deps.Metadata.Await(ctx, offset)
}

// committedOffset returns the end of the metadata. Released controllers have no call for that, so it asks for a backup of what is
// newer than any offset, and gets an empty one with the offset.
func (s *Instance) committedOffset(ctx context.Context) (int64, error) {
	resp, err := s.Deps.Controller.Backup(ctx, math.MaxInt64)
	return resp.GetOffset(), err
}

func (s *Instance) request(ctx context.Context, req *kmsg.IncrementalAlterConfigsRequest) error {
	resp, err := s.Deps.Controller.Request(ctx, req, controllerclient.Sender{MetadataOffset: s.Deps.Metadata.Image().Offset(), Trusted: true})
	if err != nil {
		return err
	}
	refusals, err := mirror.Refusals(req, resp)
	if err != nil {
		return err
	}
	return errors.Join(refusals...)
}

// LeaderOf returns the node that leads a partition.
func (s *Instance) LeaderOf(image *metadata.Image, p kafka.TopicIDPartition) (keeper.Node, error) {
	at := image.Partition(p.TopicID, p.Partition)
	if at == nil || at.Leader == metadata.NoLeader {
		return keeper.Node{}, fmt.Errorf("%w: there is none for %s-%d", keeper.ErrLeader, p.TopicID, p.Partition)
	}
	node, err := s.Deps.Nodes(at.Leader)
	if err != nil {
		return keeper.Node{}, fmt.Errorf("%w: %w", keeper.ErrLeader, err)
	}
	return keeper.Node{ID: at.Leader, Tier: node}, nil
}

// ReplicasOf returns the nodes that have a partition.
func (s *Instance) ReplicasOf(p kafka.TopicIDPartition) (nodes []keeper.Node) {
	partition := s.Image().Partition(p.TopicID, p.Partition)
	if partition == nil {
		return nil
	}
	for _, id := range partition.Replicas {
		if node, err := s.Deps.Nodes(id); err == nil {
			nodes = append(nodes, keeper.Node{ID: id, Tier: node})
		}
	}
	return nodes
}

// LogsOf asks a partition's replicas for their logs.
func (s *Instance) LogsOf(ctx context.Context, p kafka.TopicIDPartition) keeper.Logs {
	return keeper.DescribeAll(ctx, s.ReplicasOf(p), s.Image().Offset(), p)
}
