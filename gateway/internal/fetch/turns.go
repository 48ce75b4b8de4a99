package fetch

import (
	"context"

	"chancery.example/chancery.git/gateway/internal/inbound"
	"chancery.example/chancery.git/gateway/internal/turns"
	"chancery.example/chancery.git/services/lib/storage"
)

// fetchInTurn reads from a node when it is the tenant's turn, which may lower the request's limit. It is not for long polls.
func (f *fetching) fetchInTurn(ctx context.Context, id int32, node storage.Node, req *storage.FetchRequest) (*storage.FetchResult, error) {
	queue := f.h.Turns.Node(turns.Fetches, id)
	if queue == nil {
		return node.Fetch(ctx, req)
	}
	asked := turns.Request{Tenant: f.r.Conn.Tenant}
	for i := range req.Partitions {
		p := &req.Partitions[i]
		asked.Bytes += int64(max(p.MaxBytes, 0))
		if _, partition := inbound.PartitionOf(f.image, p.TopicID, "", p.Partition); partition != nil {
			asked.Path.AddDisk(partition, id)
		}
	}
	asked.Bytes = min(asked.Bytes, int64(req.MaxBytes))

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
		if p.WithheldHeader == "" { // They have crossed the link, and were dropped here.
			moved += int64(p.WithheldBytes)
		}
	}
	return res, nil
}
