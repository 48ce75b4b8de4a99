package replicaset

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	storagev1 "chancery.example/chancery.git/proto/storage/v1"
	tieringv1 "chancery.example/chancery.git/proto/tiering/v1"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/recordbatch"
	"chancery.example/chancery.git/storaged/internal/fetcher"
)

const (
	tierProbeTimeout = 10 * time.Second
	// tierProbes is how many probes of a node are in flight at most.
	tierProbes = 8
)

// probeTier checks that the remote tier has what would be lost if this node's replica started at the local start of a description:
// the records that the leader, this replica, or a replica that is being removed still has. Nothing else can be saved.
//
// Each object was a segment of some replica, so one read for the end of each replica's segments finds any that is missing.
func (s *Set) probeTier(ctx context.Context, k kafka.TopicIDPartition, d *storagev1.TierDescription) error {
	p := s.Newest().Partition(k.TopicID, k.Partition)
	if p == nil {
		return errcode.UnknownTopicId.Err()
	}
	var ends []int64
	atStake := int64(math.MaxInt64)
	for _, id := range p.Replicas {
		segments := d.GetSegments()
		if id != p.Leader {
			segments = s.segmentsOn(ctx, id, k, d.GetLogStartOffset())
		}
		for _, segment := range segments {
			end := min(segment.GetEndOffset(), d.GetLocalLogStartOffset())
			if end <= max(segment.GetBaseOffset(), d.GetLogStartOffset()) {
				continue
			}
			ends = append(ends, end)
			if id == p.Leader || id == s.o.ID || slices.Contains(p.RemovingReplicas, id) {
				atStake = min(atStake, segment.GetBaseOffset())
			}
		}
	}
	ends = slices.DeleteFunc(ends, func(end int64) bool { return end <= atStake })
	slices.Sort(ends)
	probes, ctx := errgroup.WithContext(ctx)
	probes.SetLimit(tierProbes)
	for _, end := range slices.Compact(ends) {
		probes.Go(func() error { return s.probeOffset(ctx, k, d, end-1) })
	}
	return probes.Wait()
}

// segmentsOn returns nothing for a replica that does not answer. It may never return, and waiting would cost another copy.
func (s *Set) segmentsOn(ctx context.Context, id int32, k kafka.TopicIDPartition, from int64) []*storagev1.LocalSegment {
	if b := s.Newest().Broker(id); b == nil || b.Fenced && id != s.o.ID {
		return nil
	}
	d, _ := s.describePeer(ctx, id, k, from)
	return d.GetSegments()
}

// probeOffset reads the batch at an offset, in the history of the described leader.
func (s *Set) probeOffset(ctx context.Context, k kafka.TopicIDPartition, d *storagev1.TierDescription, offset int64) error {
	if s.o.Tiering == nil {
		return errNoTiering
	}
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
