// Package replicas finds the storage nodes that have a partition.
package replicas

import (
	"context"
	"fmt"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/tiering/internal/clusterview"
	"chancery.example/chancery.git/tiering/internal/keeper"
)

// Finder is safe for concurrent use.
type Finder struct {
	view  *clusterview.View
	nodes func(id int32) (storage.Node, error)
}

// NewFinder takes the way to each storage node.
func NewFinder(view *clusterview.View, nodes func(id int32) (storage.Node, error)) *Finder {
	return &Finder{view: view, nodes: nodes}
}

// Node returns a storage node.
func (f *Finder) Node(id int32) (storage.Node, error) { return f.nodes(id) }

// LeaderOf returns the node that leads a partition.
func (f *Finder) LeaderOf(image *metadata.Image, p kafka.TopicIDPartition) (keeper.Node, error) {
	at := image.Partition(p.TopicID, p.Partition)
	if at == nil || at.Leader == metadata.NoLeader {
		return keeper.Node{}, fmt.Errorf("%w: there is none for %s-%d", keeper.ErrLeader, p.TopicID, p.Partition)
	}
	node, err := f.nodes(at.Leader)
	if err != nil {
		return keeper.Node{}, fmt.Errorf("%w: %w", keeper.ErrLeader, err)
	}
	return keeper.Node{ID: at.Leader, Tier: node}, nil
}

// ReplicasOf returns the nodes that have a partition.
func (f *Finder) ReplicasOf(p kafka.TopicIDPartition) (nodes []keeper.Node) {
	partition := f.view.Newest().Partition(p.TopicID, p.Partition)
	if partition == nil {
		return nil
	}
	for _, id := range partition.Replicas {
		if node, err := f.nodes(id); err == nil {
			nodes = append(nodes, keeper.Node{ID: id, Tier: node})
		}
	}
	return nodes
}

// LogsOf asks a partition's replicas for their logs.
func (f *Finder) LogsOf(ctx context.Context, p kafka.TopicIDPartition) keeper.Logs {
	return keeper.DescribeAll(ctx, f.ReplicasOf(p), f.view.Newest().Offset(), p)
}
