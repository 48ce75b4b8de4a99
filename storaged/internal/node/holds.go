package node

import (
	"context"
	"errors"
	"time"

	storagev1 "chancery.example/chancery.git/proto/storage/v1"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/storaged/internal/log"
	"chancery.example/chancery.git/storaged/internal/replica"
)

// HoldLogs implements storage.Node. It skips the partitions that the node lacks; their descriptions will say so.
func (n *Node) HoldLogs(ctx context.Context, req *storagev1.HoldLogsRequest) (*storagev1.HoldLogsResponse, error) {
	if !n.replicas.Running() {
		return nil, errNotRunning
	}
	if n.AppliedOffset() < req.GetMetadataOffset() {
		n.await(ctx, req.GetMetadataOffset(), defaultTimeout)
	}
	var replicas []*replica.Replica
	for _, p := range req.GetPartitions() {
		if r, _ := n.leader(p.GetTopicId(), p.GetPartition()); r != nil {
			replicas = append(replicas, r)
		}
	}
	n.replicas.HoldLogs(req.GetHoldId(), time.Duration(req.GetTimeoutMs())*time.Millisecond, replicas)
	return &storagev1.HoldLogsResponse{}, nil
}

// describeHeld ends a replica's hold at the described high watermark, and turns the description into that of the held log. It
// leaves the description alone if there is no hold.
func (n *Node) describeHeld(id int64, r *replica.Replica, d *storagev1.TierDescription) {
	hold := n.replicas.Hold(id, r)
	late := hold == nil // The partition, or its leadership, is newer than the point's holds.
	if late {
		hold = n.replicas.BeginHold(id, r)
	}
	if hold == nil {
		return
	}
	state, err := hold.EndAt(d.GetHighWatermark())
	// What a late hold lacks may have been removed during the cut.
	if err != nil || late && !state.IsComplete() {
		hold.Release()
		return
	}
	d.Held = true
	d.LogStartOffset = min(state.LogStart, d.GetHighWatermark())
	d.LocalLogStartOffset = state.LocalStart
	d.Epochs = storage.ProtoEpochs(state.Epochs)
	d.Compaction = &storagev1.Compaction{CleanedOffset: state.CleaningTo, PurgedOffset: state.PurgedBelow}
}

// ReadHeld implements storage.Node. The held records are committed, so the replica need not lead any more.
func (n *Node) ReadHeld(_ context.Context, req *storagev1.ReadHeldRequest) (*storagev1.ReadHeldResponse, error) {
	r, _ := n.leader(req.GetTopicId(), req.GetPartition())
	hold := n.replicas.Hold(req.GetHoldId(), r)
	if hold == nil {
		return &storagev1.ReadHeldResponse{Lost: true}, nil
	}
	if r.View().Failed || r.Disk().ReadsHang {
		return nil, errcode.KafkaStorageError.Errorf("the log directory of %s has failed or hangs", r)
	}
	records, err := hold.Read(req.GetOffset(), min(int(req.GetMaxBytes()), maxSegmentRead))
	if errors.Is(err, log.ErrHoldLost) {
		return &storagev1.ReadHeldResponse{Lost: true}, nil
	}
	if err != nil {
		return nil, err
	}
	defer records.Release()
	data, err := records.ReadAll()
	if err != nil {
		return nil, errcode.KafkaStorageError.Wrap(err)
	}
	return &storagev1.ReadHeldResponse{Records: data}, nil
}
