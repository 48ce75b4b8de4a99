package node

import (
	"context"

	storagev1 "chancery.example/chancery.git/proto/storage/v1"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/storaged/internal/scrub"
)

// ReadIntact implements storage.Node. A replica without a role answers too, since the caller compares leader epochs.
func (n *Node) ReadIntact(_ context.Context, req *storagev1.ReadIntactRequest) (*storagev1.ReadIntactResponse, error) {
	if req.GetStartOffset() < 0 || req.GetEndOffset() <= req.GetStartOffset() {
		return nil, errcode.InvalidRequest.Errorf("offsets from %d up to %d: expected at least one", req.GetStartOffset(), req.GetEndOffset())
	}
	r, code := n.leader(req.GetTopicId(), req.GetPartition())
	if r == nil {
		return nil, code.Err()
	}
	if r.View().Failed || r.Disk().ReadsHang {
		return nil, errcode.KafkaStorageError.Errorf("the log directory of %s has failed or hangs", r)
	}
	chunk, err := scrub.ReadChunk(r.Log(), req.GetStartOffset(), req.GetEndOffset())
	if err != nil {
		return nil, err
	}
	return &storagev1.ReadIntactResponse{Records: chunk.Records, NextOffset: chunk.NextOffset, Missing: chunk.Missing, CleanedTo: chunk.CleanedTo}, nil
}
