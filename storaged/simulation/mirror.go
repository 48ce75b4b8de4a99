package simulation

import (
	storagev1 "chancery.example/chancery.git/proto/storage/v1"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/storaged/internal/replica"
)

// The answers of a node about a mirror.
type (
	// MirrorLog answers DescribeMirror.
	MirrorLog = storagev1.MirrorLog
	// MirrorEnd answers EndMirror.
	MirrorEnd = storagev1.MirrorEnd
)

// AppendMirrored writes a source's batches; done may be called much later, out of any other method.
func (n *Node) AppendMirrored(p storage.PartitionAppend, done func(storage.PartitionAppendResult)) {
	n.append(&storage.AppendRequest{
		Acks: storage.AcksAll, WriterEpoch: storage.NoWriterEpoch, CheckEndOffset: true, Mirrored: true, Partitions: []storage.PartitionAppend{p},
	}, done)
}

// DescribeMirror describes a leader's log, with its epochs.
func (n *Node) DescribeMirror(k kafka.TopicIDPartition) *storagev1.MirrorLog {
	r := n.replicas[k]
	if r == nil || len(r.queued) > 0 {
		return &storagev1.MirrorLog{ErrorCode: int32(errcode.NotLeaderOrFollower)}
	}
	return r.DescribeMirror(true)
}

// EndMirror says where a sealed partition's mirror has ended, if that is certain by now.
func (n *Node) EndMirror(k kafka.TopicIDPartition) *storagev1.MirrorEnd {
	r := n.replicas[k]
	if r == nil || len(r.queued) > 0 {
		return replica.FailedMirrorEnd(errcode.NotLeaderOrFollower)
	}
	defer n.settle(r)
	return r.EndMirror()
}
