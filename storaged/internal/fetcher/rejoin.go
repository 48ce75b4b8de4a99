package fetcher

import (
	"cmp"
	"context"

	storagev1 "chancery.example/chancery.git/proto/storage/v1"
	"chancery.example/chancery.git/services/kafka/errcode"
)

// The special ListOffsets timestamps that a follower uses.
const (
	latest   int64 = -1
	earliest int64 = -2
)

// rejoin recovers replicas whose fetch offset is out of range, by looking up the leader's log start and end offsets.
func (w *worker) rejoin(ctx context.Context, lost []*part) {
	c := w.config
	node, err := c.Nodes(w.leader)
	if err != nil {
		w.delayAll(lost)
		return
	}
	ask := &storagev1.ListOffsetsRequest{ReplicaId: c.Self, MetadataOffset: c.MetadataOffset(), TimeoutMs: int32(c.Timeout.Milliseconds())}
	for _, p := range lost {
		k := p.replica.Key()
		for _, position := range []int64{earliest, latest} {
			ask.Partitions = append(ask.Partitions, &storagev1.ListOffsetsPartition{
				TopicId: k.TopicID[:], Partition: k.Partition, CurrentLeaderEpoch: p.leaderEpoch, Timestamp: position,
			})
		}
	}
	resp, err := node.ListOffsets(ctx, ask)
	if err != nil || len(resp.GetPartitions()) != len(ask.Partitions) {
		w.delayAll(lost)
		return
	}
	for i, p := range lost {
		start := resp.GetPartitions()[2*i]
		end := resp.GetPartitions()[2*i+1]
		if code := errcode.Code(cmp.Or(start.GetErrorCode(), end.GetErrorCode())); code != errcode.None {
			w.delay(p, code)
			continue
		}
		if !p.replica.Rejoin(p.leaderEpoch, start.GetOffset(), end.GetOffset()) {
			// The leader rejected an offset within its range; the cause may be transient.
			w.delay(p, errcode.OffsetOutOfRange)
		}
	}
}

func (w *worker) delayAll(parts []*part) {
	for _, p := range parts {
		w.delay(p, errcode.NetworkException)
	}
}
