package replicaset

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	storagev1 "chancery.example/chancery.git/proto/storage/v1"
	tieringv1 "chancery.example/chancery.git/proto/tiering/v1"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/recordbatch"
	"chancery.example/chancery.git/services/rpc/tieringclient"
	"chancery.example/chancery.git/storaged/internal/fetcher"
)

// A follower of a tiered partition may skip the records that the object store has, instead of copying them (package fetcher). The disks
// that still have those records may lose them soon after. So this file first has the store confirm that it really has them.

const (
	tierProbeTimeout = 10 * time.Second
	// tierProbes is how many probes of a node are in flight at most.
	tierProbes = 8
)

func (s *Set) inSync(k kafka.TopicIDPartition) bool {
	p := s.Newest().Partition(k.TopicID, k.Partition)
	return p != nil && slices.Contains(p.ISR, s.o.ID)
}

// confirmSkip checks that the remote tier has what would be lost if this node's replica started at the local start of a description:
// the records that the leader, this replica, or a replica that is being removed still has. Nothing else can be saved.
func (s *Set) confirmSkip(ctx context.Context, k kafka.TopicIDPartition, d *storagev1.TierDescription) error {
	p := s.Newest().Partition(k.TopicID, k.Partition)
	if p == nil {
		return errcode.UnknownTopicId.Err()
	}
	if s.o.Tiering == nil {
		return errNoTiering
	}
	from, end := s.segmentsBelow(ctx, k, d, p.Leader, slices.Concat([]int32{s.o.ID}, p.RemovingReplicas))
	if end == 0 {
		return nil
	}
	if err := s.probing.Acquire(ctx, 1); err != nil {
		return err
	}
	answer := s.confirm(ctx, &tieringv1.ConfirmRequest{
		TopicId: k.TopicID[:], Partition: k.Partition, LeaderEpoch: d.GetLeaderEpoch(),
		FromOffset: from, EndOffset: end, Epochs: d.GetEpochs(),
	})
	s.probing.Release(1)
	switch answer.Presence {
	case tieringclient.Present:
		return nil
	case tieringclient.Missing:
		return fmt.Errorf("%w: offset %d: %s", fetcher.ErrNotInTier, answer.Offset, answer.Reason)
	default:
		// A read tells a gap or an object that cannot be read from a store that is away.
		readErr := s.probeOffset(ctx, k, d, answer.Offset)
		return cmp.Or(readErr, fmt.Errorf("the store has not confirmed offset %d: %s", answer.Offset, answer.Reason))
	}
}

// segmentsBelow returns the first offset and the end of the segments that the leader and some followers have below a description's
// local start. The end is 0 if they have none.
func (s *Set) segmentsBelow(ctx context.Context, k kafka.TopicIDPartition, d *storagev1.TierDescription, leader int32,
	followers []int32) (from, to int64) {
	segments := slices.Clone(d.GetSegments())
	for _, id := range followers {
		if id != leader {
			segments = append(segments, s.segmentsOn(ctx, id, k, d.GetLogStartOffset())...)
		}
	}
	from = d.GetLocalLogStartOffset()
	for _, segment := range segments {
		base := max(segment.GetBaseOffset(), d.GetLogStartOffset())
		end := min(segment.GetEndOffset(), d.GetLocalLogStartOffset())
		if base < end {
			from = min(from, base)
			to = max(to, end)
		}
	}
	return from, to
}

// segmentsOn returns the segments of one node's replica, or nothing if that does not answer. Such a node may never return, and waiting
// for it would leave the partition a replica short.
func (s *Set) segmentsOn(ctx context.Context, id int32, k kafka.TopicIDPartition, from int64) []*storagev1.LocalSegment {
	if b := s.Newest().Broker(id); b == nil || b.Fenced && id != s.o.ID {
		return nil
	}
	d, _ := s.describePeer(ctx, id, k, from)
	return d.GetSegments()
}

// probeOffset reads the batch at an offset, in the history of the described leader.
func (s *Set) probeOffset(ctx context.Context, k kafka.TopicIDPartition, d *storagev1.TierDescription, offset int64) error {
	if err := s.probing.Acquire(ctx, 1); err != nil {
		return err
	}
	defer s.probing.Release(1)
	ctx, cancel := context.WithTimeout(ctx, tierProbeTimeout)
	defer cancel()
	req := &tieringv1.ReadRequest{
		TopicId: k.TopicID[:], Partition: k.Partition, MetadataOffset: s.Newest().Offset(), LeaderEpoch: d.GetLeaderEpoch(), Epoch: -1,
		FetchOffset: offset, LimitOffset: offset + 1, MaxBytes: 1, MinOne: true,
	}
	for _, e := range d.GetEpochs() {
		if e.GetStartOffset() <= offset {
			req.Epoch = e.GetEpoch()
		}
	}
	read, err := s.o.Tiering.Read(ctx, req)
	if answer, ok := errors.AsType[*errcode.Error](err); ok {
		if answer.Code == errcode.UnknownServerError || answer.Code == errcode.OffsetOutOfRange {
			return fmt.Errorf("%w: offset %d: %w", fetcher.ErrNotInTier, offset, err)
		}
	}
	if err != nil {
		return err
	}
	defer read.Records.Release()
	// Tiering leads readers across a gap with an empty batch that begins at their offset.
	it := recordbatch.IterateBuffers(read.Records.Buffers)
	if !it.Next() || it.Header().Count() == 0 && it.Header().BaseOffset() == offset {
		return fmt.Errorf("%w: offset %d", fetcher.ErrNotInTier, offset)
	}
	return nil
}
