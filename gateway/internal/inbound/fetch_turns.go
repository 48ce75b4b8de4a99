package inbound

import (
	"context"

	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/quota/fairqueue"
)

// FetchInTurn reads from a node when it is the tenant's turn, which may lower the request's limit. It is not for long polls.
func (g *Gateway) FetchInTurn(
	ctx context.Context, who tenant.Prefix, id int32, node storage.Node, req *storage.FetchRequest,
) (*storage.FetchResult, error) {
	queue := g.Turns.Node(fairqueue.Fetches, id)
	if queue == nil {
		return node.Fetch(ctx, req)
	}
	image := g.Image()
	asked := fairqueue.Request{Tenant: who}
	for i := range req.Partitions {
		p := &req.Partitions[i]
		asked.Bytes += int64(max(p.MaxBytes, 0))
		if _, partition := PartitionOf(image, p.TopicID, "", p.Partition); partition != nil {
			asked.Path.AddDisk(partition, id)
		}
	}
	isShare := req.Share != nil // Its partitions have no limits of their own, and what it withholds stays on the node.
	if isShare || asked.Bytes > int64(req.MaxBytes) {
		asked.Bytes = int64(req.MaxBytes)
	}

	turn := queue.Wait(ctx, asked)
	var moved int64
	defer func() { turn.End(moved) }()
	if turn.Bytes < asked.Bytes {
		req.MaxBytes = int32(turn.Bytes)
	}
	res, err := node.Fetch(ctx, req)
	if err != nil {
		return nil, err
	}
	for i := range res.Partitions {
		p := &res.Partitions[i]
		moved += int64(p.Records.Len())
		if p.WithheldHeader == "" && !isShare { // They have crossed the link, and were dropped here.
			moved += int64(p.WithheldBytes)
		}
	}
	return res, nil
}
