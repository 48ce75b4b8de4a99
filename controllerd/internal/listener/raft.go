package listener

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/kafka/errcode"

	"chancery.example/chancery.git/controllerd/internal/kraftlog"
)

// Kafka's controllers elect a leader with these requests; here etcd does. The responses only confirm the cluster id and name the
// leader.

const clusterMetadata = "__cluster_metadata"

// checkQuorumRequest validates a request about the quorum, which must name one partition: that of the metadata log.
func (l *Listener) checkQuorumRequest(clusterID *string, namesOne bool) int16 {
	switch {
	case clusterID != nil && *clusterID != l.State().Image.ClusterID():
		return int16(errcode.InconsistentClusterId)
	case !namesOne:
		return int16(errcode.InvalidRequest)
	}
	return 0
}

func (l *Listener) vote(req *kmsg.VoteRequest) kmsg.Response {
	resp := kmsg.NewPtrVoteResponse()
	t := req.Topics
	named := len(t) == 1 && t[0].Topic == clusterMetadata && len(t[0].Partitions) == 1 && t[0].Partitions[0].Partition == 0
	resp.ErrorCode = l.checkQuorumRequest(req.ClusterID, named)
	if resp.ErrorCode == 0 {
		holder := l.State().Holder
		p := kmsg.VoteResponseTopicPartition{LeaderID: holder.ID, LeaderEpoch: holder.Epoch}
		resp.Topics = []kmsg.VoteResponseTopic{{Topic: clusterMetadata, Partitions: []kmsg.VoteResponseTopicPartition{p}}}
	}
	return resp
}

func (l *Listener) beginQuorumEpoch(req *kmsg.BeginQuorumEpochRequest) kmsg.Response {
	resp := kmsg.NewPtrBeginQuorumEpochResponse()
	t := req.Topics
	named := len(t) == 1 && t[0].Topic == clusterMetadata && len(t[0].Partitions) == 1 && t[0].Partitions[0].Partition == 0
	resp.ErrorCode = l.checkQuorumRequest(req.ClusterID, named)
	if resp.ErrorCode == 0 {
		holder := l.State().Holder
		p := kmsg.BeginQuorumEpochResponseTopicPartition{LeaderID: holder.ID, LeaderEpoch: holder.Epoch}
		p.ErrorCode = int16(errcode.FencedLeaderEpoch)
		resp.Topics = []kmsg.BeginQuorumEpochResponseTopic{
			{Topic: clusterMetadata, Partitions: []kmsg.BeginQuorumEpochResponseTopicPartition{p}},
		}
	}
	return resp
}

func (l *Listener) endQuorumEpoch(req *kmsg.EndQuorumEpochRequest) kmsg.Response {
	resp := kmsg.NewPtrEndQuorumEpochResponse()
	t := req.Topics
	named := len(t) == 1 && t[0].Topic == clusterMetadata && len(t[0].Partitions) == 1 && t[0].Partitions[0].Partition == 0
	resp.ErrorCode = l.checkQuorumRequest(req.ClusterID, named)
	if resp.ErrorCode == 0 {
		holder := l.State().Holder
		p := kmsg.EndQuorumEpochResponseTopicPartition{LeaderID: holder.ID, LeaderEpoch: holder.Epoch}
		p.ErrorCode = int16(errcode.FencedLeaderEpoch)
		resp.Topics = []kmsg.EndQuorumEpochResponseTopic{
			{Topic: clusterMetadata, Partitions: []kmsg.EndQuorumEpochResponseTopicPartition{p}},
		}
	}
	return resp
}

// maxSnapshotPart limits the snapshot bytes in one response.
const maxSnapshotPart = 1 << 20

// fetchSnapshot returns a part of a snapshot of this controller's copy of the metadata log.
func (l *Listener) fetchSnapshot(req *kmsg.FetchSnapshotRequest) kmsg.Response {
	resp := kmsg.NewPtrFetchSnapshotResponse()
	named := len(req.Topics) == 1 && len(req.Topics[0].Partitions) == 1
	resp.ErrorCode = l.checkQuorumRequest(req.ClusterID, named)
	if resp.ErrorCode != 0 {
		return resp
	}
	in := &req.Topics[0].Partitions[0]
	if req.Topics[0].Topic != clusterMetadata || in.Partition != 0 {
		resp.ErrorCode = int16(errcode.UnknownServerError) // Kafka defines an error for this but fails to return it
		return resp
	}
	out := kmsg.NewFetchSnapshotResponseTopicPartition()
	out.Partition = in.Partition
	out.Position = in.Position
	out.SnapshotID.EndOffset = in.SnapshotID.EndOffset
	out.SnapshotID.Epoch = in.SnapshotID.Epoch
	holder := l.State().Holder
	out.CurrentLeader.LeaderID = holder.ID
	out.CurrentLeader.LeaderEpoch = holder.Epoch
	switch {
	case in.CurrentLeaderEpoch < holder.Epoch:
		out.ErrorCode = int16(errcode.FencedLeaderEpoch)
	case in.CurrentLeaderEpoch > holder.Epoch:
		out.ErrorCode = int16(errcode.UnknownLeaderEpoch)
	default:
		l.readSnapshot(req, in, &out)
	}
	t := kmsg.NewFetchSnapshotResponseTopic()
	t.Topic = clusterMetadata
	t.Partitions = []kmsg.FetchSnapshotResponseTopicPartition{out}
	resp.Topics = append(resp.Topics, t)
	return resp
}

func (l *Listener) readSnapshot(req *kmsg.FetchSnapshotRequest, in *kmsg.FetchSnapshotRequestTopicPartition, out *kmsg.FetchSnapshotResponseTopicPartition) {
	part, size, ok, err := kraftlog.ReadSnapshot(l.SnapshotDir, in.SnapshotID.EndOffset, in.SnapshotID.Epoch, in.Position,
		min(int(req.MaxBytes), maxSnapshotPart))
	switch {
	case err != nil:
		l.Logger.Warn("reading a snapshot of the metadata log", "error", err)
		out.ErrorCode = int16(errcode.UnknownServerError)
	case !ok:
		out.ErrorCode = int16(errcode.SnapshotNotFound)
	case in.Position < 0 || in.Position >= size:
		out.ErrorCode = int16(errcode.PositionOutOfRange)
	default:
		out.Size = size
		out.Bytes = part
	}
}
