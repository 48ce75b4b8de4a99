package node

import (
	"context"
	"time"

	storagev1 "chancery.example/chancery.git/proto/storage/v1"
	"chancery.example/chancery.git/services/base/backoff"
	"chancery.example/chancery.git/services/base/lifecycle"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/storaged/internal/replica"
)

// endBackoff is when EndMirror looks again. It usually waits for one fetch of each follower.
var endBackoff = backoff.Policy{Base: 2 * time.Millisecond, Max: 100 * time.Millisecond}

var errBehind = errcode.NotLeaderOrFollower.Errorf("the storage node has not applied the sender's metadata yet")

// DescribeMirror implements storage.Mirror.
func (n *Node) DescribeMirror(ctx context.Context, req *storagev1.DescribeMirrorRequest) (*storagev1.DescribeMirrorResponse, error) {
	if !n.await(ctx, req.GetMetadataOffset(), defaultTimeout) {
		return nil, errBehind
	}
	resp := &storagev1.DescribeMirrorResponse{}
	for _, q := range req.GetPartitions() {
		r, code := n.leader(q.GetTopicId(), q.GetPartition())
		out := &storagev1.MirrorLog{ErrorCode: int32(code), LastEpoch: -1}
		if code == errcode.None {
			out = r.DescribeMirror(req.GetWithEpochs())
		}
		resp.Partitions = append(resp.Partitions, out)
	}
	return resp, nil
}

// EndMirror implements storage.Mirror.
func (n *Node) EndMirror(ctx context.Context, req *storagev1.EndMirrorRequest) (*storagev1.EndMirrorResponse, error) {
	timeout := timeoutOf(req.GetTimeoutMs())
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	if !n.await(ctx, req.GetMetadataOffset(), timeout) {
		return nil, errBehind
	}
	resp := &storagev1.EndMirrorResponse{Partitions: make([]*storagev1.MirrorEnd, len(req.GetPartitions()))}
	for attempt := 1; !n.endMirrors(req, resp); attempt++ {
		if lifecycle.Sleep(ctx, endBackoff.Delay(attempt)) != nil {
			return resp, nil
		}
	}
	return resp, nil
}

// endMirrors asks the partitions that have no final answer yet, and reports whether all have one now.
func (n *Node) endMirrors(req *storagev1.EndMirrorRequest, resp *storagev1.EndMirrorResponse) (done bool) {
	waits := func(end *storagev1.MirrorEnd) bool {
		return end == nil || errcode.Code(end.GetErrorCode()) == errcode.RequestTimedOut
	}
	done = true
	for i, q := range req.GetPartitions() {
		if !waits(resp.Partitions[i]) {
			continue
		}
		if r, code := n.leader(q.GetTopicId(), q.GetPartition()); code == errcode.None {
			resp.Partitions[i] = r.EndMirror()
		} else {
			resp.Partitions[i] = replica.FailedMirrorEnd(code)
		}
		done = done && !waits(resp.Partitions[i])
	}
	return done
}
