package node

import (
	"context"
	"hash/crc32"
	"time"

	storagev1 "chancery.example/chancery.git/proto/storage/v1"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/storaged/internal/replica"
)

// This file has the calls that tiering makes to a storage node: to learn a log's segments, to read closed ones for their upload, and to
// report what is remote. Each finds the replica and passes the request on. n.ask repeats a refused attempt once this node's metadata has
// caught up with the sender's.

const (
	// maxSegmentRead bounds one ReadSegment.
	maxSegmentRead = 4 << 20
	// maxDescribing limits concurrent segment checks: each reads a whole segment, and clients have priority.
	maxDescribing = 2
)

// DescribeTier implements storage.Node.
func (n *Node) DescribeTier(ctx context.Context, req *storagev1.DescribeTierRequest) (*storagev1.DescribeTierResponse, error) {
	resp := &storagev1.DescribeTierResponse{}
	until := time.Now().Add(defaultTimeout)
	for _, q := range req.GetPartitions() {
		var out *storagev1.TierDescription
		n.ask(ctx, req.GetMetadataOffset(), time.Until(until), func() errcode.Code {
			out = &storagev1.TierDescription{TopicId: q.GetTopicId(), Partition: q.GetPartition()}
			r, code := n.tierReplica(q.GetTopicId(), q.GetPartition())
			if code == errcode.None {
				code = r.DescribeTier(q, out)
			}
			if code == errcode.None && req.GetHoldId() != 0 {
				n.describeHeld(req.GetHoldId(), r, out)
			}
			out.ErrorCode = int32(code)
			return code
		})
		resp.Partitions = append(resp.Partitions, out)
	}
	return resp, nil
}

// UpdateTier implements storage.Node.
func (n *Node) UpdateTier(ctx context.Context, req *storagev1.UpdateTierRequest) (*storagev1.UpdateTierResponse, error) {
	resp := &storagev1.UpdateTierResponse{}
	until := time.Now().Add(defaultTimeout)
	for _, q := range req.GetPartitions() {
		out := &storagev1.UpdateTierPartitionResult{TopicId: q.GetTopicId(), Partition: q.GetPartition(), LogStartOffset: -1}
		n.ask(ctx, req.GetMetadataOffset(), time.Until(until), func() errcode.Code {
			r, code := n.tierReplica(q.GetTopicId(), q.GetPartition())
			if code == errcode.None {
				out.LogStartOffset, code = r.UpdateTier(q, req.GetMetadataOffset())
			}
			out.ErrorCode = int32(code)
			return code
		})
		resp.Partitions = append(resp.Partitions, out)
	}
	return resp, nil
}

// DescribeSegment implements storage.Node.
func (n *Node) DescribeSegment(ctx context.Context, req *storagev1.DescribeSegmentRequest) (*storagev1.DescribeSegmentResponse, error) {
	select {
	case n.describing <- struct{}{}:
		defer func() { <-n.describing }()
	case <-ctx.Done():
		return nil, ctx.Err()
	case <-n.replicas.Stopping():
		return nil, errcode.NotLeaderOrFollower.Errorf("the storage node is stopping")
	}
	var resp *storagev1.DescribeSegmentResponse
	var failed errcode.Code
	n.ask(ctx, req.GetMetadataOffset(), defaultTimeout, func() errcode.Code {
		var r *replica.Replica
		r, failed = n.tierReplica(req.GetTopicId(), req.GetPartition())
		if failed == errcode.None {
			resp, failed = r.DescribeSegment(req)
		}
		return failed
	})
	return resp, failed.Err()
}

// ReadSegment implements storage.Node.
func (n *Node) ReadSegment(_ context.Context, req *storagev1.ReadSegmentRequest) (*storagev1.ReadSegmentResponse, error) {
	if req.GetLength() <= 0 || req.GetLength() > maxSegmentRead {
		return nil, errcode.InvalidRequest.Errorf("%d bytes of a segment: expected 1 to %d", req.GetLength(), maxSegmentRead)
	}
	r, code := n.tierReplica(req.GetTopicId(), req.GetPartition())
	if code != errcode.None {
		return nil, code.Err()
	}
	data := make([]byte, req.GetLength())
	if code := r.ReadSegment(req, data); code != errcode.None {
		return nil, code.Err()
	}
	return &storagev1.ReadSegmentResponse{Data: data, Crc32C: crc32.Checksum(data, castagnoli), ProducedPerSecond: n.produced.perSecond(time.Now())}, nil
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// tierReplica finds a replica in any role; the replica checks whether the request needs the leader.
func (n *Node) tierReplica(topicID []byte, partition int32) (*replica.Replica, errcode.Code) {
	r, code := n.leader(topicID, partition)
	if r != nil {
		code = r.View().Check(-1, false)
	}
	return r, code
}
