package node

import (
	"context"
	"time"

	storagev1 "chancery.example/chancery.git/proto/storage/v1"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/storaged/internal/replica"
)

// defaultTimeout bounds requests that specify no timeout.
const defaultTimeout = 30 * time.Second

func timeoutOf(ms int32) time.Duration {
	if ms <= 0 {
		return defaultTimeout
	}
	return time.Duration(ms) * time.Millisecond
}

// stale reports whether an error may be due to this node's image lagging the sender's.
func stale(code errcode.Code) bool {
	return code == errcode.UnknownTopicId || code == errcode.UnknownTopicOrPartition ||
		code == errcode.NotLeaderOrFollower || code == errcode.UnknownLeaderEpoch
}

// ask runs a lookup. If the result may be due to this node's image lagging the sender's, it retries once after catching up.
func (n *Node) ask(ctx context.Context, metadataOffset int64, timeout time.Duration, question func() errcode.Code) {
	behind := n.AppliedOffset() < metadataOffset
	if code := question(); behind && stale(code) && n.await(ctx, metadataOffset, timeout) {
		question()
	}
}

// ListOffsets implements storage.Node.
func (n *Node) ListOffsets(ctx context.Context, req *storagev1.ListOffsetsRequest) (*storagev1.ListOffsetsResponse, error) {
	resp := &storagev1.ListOffsetsResponse{}
	until := time.Now().Add(timeoutOf(req.GetTimeoutMs()))
	for _, q := range req.GetPartitions() {
		var found replica.Offset
		n.ask(ctx, req.GetMetadataOffset(), time.Until(until), func() errcode.Code {
			found = n.findOffset(req, q)
			return found.Code
		})
		resp.Partitions = append(resp.Partitions, &storagev1.ListOffsetsPartitionResult{
			TopicId: q.GetTopicId(), Partition: q.GetPartition(), ErrorCode: int32(found.Code),
			Timestamp: found.Timestamp, Offset: found.Offset, LeaderEpoch: found.LeaderEpoch,
			SearchTier: found.SearchTier, LogStartOffset: found.LogStart, LocalLogStartOffset: found.LocalStart,
			CurrentLeaderEpoch: found.CurrentLeaderEpoch,
		})
	}
	return resp, nil
}

func (n *Node) findOffset(req *storagev1.ListOffsetsRequest, q *storagev1.ListOffsetsPartition) replica.Offset {
	refusal := replica.Offset{Code: errcode.NotLeaderOrFollower, Timestamp: -1, Offset: -1, LeaderEpoch: -1}
	// A coordinator can rely on the log end offset only once the node has seen the coordinator's epoch.
	if q.GetLogEnd() && n.AppliedOffset() < req.GetMetadataOffset() {
		return refusal
	}
	r, code, _ := n.find(keyOf(q.GetTopicId(), q.GetPartition()))
	if r == nil {
		refusal.Code = code
		return refusal
	}
	return r.FindOffset(req, q)
}

// OffsetForLeaderEpoch implements storage.Node.
func (n *Node) OffsetForLeaderEpoch(ctx context.Context, req *storagev1.OffsetForLeaderEpochRequest) (*storagev1.OffsetForLeaderEpochResponse, error) {
	resp := &storagev1.OffsetForLeaderEpochResponse{}
	until := time.Now().Add(defaultTimeout)
	for _, q := range req.GetPartitions() {
		out := &storagev1.OffsetForLeaderEpochPartitionResult{TopicId: q.GetTopicId(), Partition: q.GetPartition()}
		n.ask(ctx, req.GetMetadataOffset(), time.Until(until), func() errcode.Code {
			end := storage.NoDivergence
			r, code := n.leader(q.GetTopicId(), q.GetPartition())
			if r != nil {
				end, code = r.EpochEnd(q.GetCurrentLeaderEpoch(), q.GetLeaderEpoch())
			}
			out.LeaderEpoch = end.Epoch
			out.EndOffset = end.EndOffset
			out.ErrorCode = int32(code)
			return code
		})
		resp.Partitions = append(resp.Partitions, out)
	}
	return resp, nil
}

// DeleteRecords implements storage.Node.
func (n *Node) DeleteRecords(ctx context.Context, req *storagev1.DeleteRecordsRequest) (*storagev1.DeleteRecordsResponse, error) {
	resp := &storagev1.DeleteRecordsResponse{}
	timeout := timeoutOf(req.GetTimeoutMs())
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	var waits []func()
	for _, q := range req.GetPartitions() {
		out := &storagev1.DeleteRecordsPartitionResult{TopicId: q.GetTopicId(), Partition: q.GetPartition(), LowWatermark: -1}
		resp.Partitions = append(resp.Partitions, out)
		var r *replica.Replica
		n.ask(ctx, req.GetMetadataOffset(), timeout, func() errcode.Code {
			var code errcode.Code
			r, code = n.leader(q.GetTopicId(), q.GetPartition())
			out.ErrorCode = int32(code)
			return code
		})
		if out.ErrorCode != 0 {
			continue
		}
		result := make(chan replica.Deleted, 1)
		r.DeleteRecords(q.GetOffset(), req.GetPruneShard(), result)
		waits = append(waits, func() {
			select {
			case got := <-result:
				out.ErrorCode = int32(got.Code)
				out.LowWatermark = got.LowWatermark
			case <-ctx.Done():
				r.ForgetDelete(result)
				out.ErrorCode = int32(errcode.RequestTimedOut)
			}
		})
	}
	for _, wait := range waits {
		wait()
	}
	return resp, nil
}

// leader looks up a leader replica.
func (n *Node) leader(topicID []byte, partition int32) (*replica.Replica, errcode.Code) {
	r, code, _ := n.find(keyOf(topicID, partition))
	if r == nil {
		return nil, code
	}
	return r, r.View().Check(-1, true)
}
