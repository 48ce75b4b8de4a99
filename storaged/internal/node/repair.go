package node

import (
	"context"

	storagev1 "chancery.example/chancery.git/proto/storage/v1"
	"chancery.example/chancery.git/services/kafka/errcode"
)

// ReadIntact implements storage.Node.
func (n *Node) ReadIntact(_ context.Context, req *storagev1.ReadIntactRequest) (*storagev1.ReadIntactResponse, error) {
	_, code := n.tierReplica(req.GetTopicId(), req.GetPartition())
	if code != errcode.None {
		return nil, code.Err()
	}
	return &storagev1.ReadIntactResponse{Missing: true, NextOffset: req.GetEndOffset()}, nil
}
