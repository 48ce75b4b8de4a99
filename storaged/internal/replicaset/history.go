package replicaset

import (
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	storagev1 "chancery.example/chancery.git/proto/storage/v1"
	tieringv1 "chancery.example/chancery.git/proto/tiering/v1"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/storaged/internal/log"
	"chancery.example/chancery.git/storaged/internal/refill"
	"chancery.example/chancery.git/storaged/internal/replica"
	"chancery.example/chancery.git/storaged/internal/scrub"
)

// This file connects package refill to the replicas, to other nodes and to the remote tier.

// refillBackoff is the pause after a failed refill.
const refillBackoff = 10 * time.Second

var errNoTiering = errors.New("this node knows no tiering service")

// refills gives replicas their history back: the records that they have skipped while their topic was tiered, and need once it no longer
// is. It completes one replica at a time. One task owns it.
type refills struct {
	set      *Set
	failedAt map[*replica.Replica]time.Time
}

func (f *refills) run() {
	s := f.set
	before := f.failedAt
	f.failedAt = map[*replica.Replica]time.Time{}
	for r := range s.eachRecent {
		if !r.LacksHistory() {
			continue
		}
		if time.Since(before[r]) < refillBackoff {
			f.failedAt[r] = before[r]
			continue
		}
		var err error
		if onDisk(r.Dir(), func() { err = s.refill(r) }) && err != nil && s.Running() {
			f.failedAt[r] = time.Now()
			s.o.Logger.Warn("cannot fetch the records that a replica skipped while its topic was tiered; will try again",
				"partition", r.String(), "error", err)
		}
	}
}

// refill fetches one replica's history. It returns nil also if it is too early for that.
func (s *Set) refill(r *replica.Replica) error {
	var err error
	switch v := r.View(); {
	case v.Leads() && !r.Log().Config().RemoteLogDeleteOnDisable:
		// The objects stay, and consumers read them.
	case v.Leads():
		err = s.refillLeader(s.ctx, r, v)
	case v.Leader >= 0:
		// A follower waits until its leader has decided where the log starts, and has it all.
		err = refill.Fill(s.ctx, r, []scrub.Copy{s.peerCopy(v.Leader, r.Key())})
		if errors.Is(err, refill.ErrNoCopy) {
			return nil
		}
	}
	if errors.Is(err, log.ErrCleaningAborted) {
		return nil
	}
	return err
}

// refillLeader decides where the log is to start, gives up the history before that, and fetches the rest from the other replicas or the
// remote tier.
func (s *Set) refillLeader(ctx context.Context, r *replica.Replica, v *replica.View) error {
	k := r.Key()
	tier := scrub.Copy{Name: tierName, Read: func(ctx context.Context, start, end int64) (scrub.Chunk, error) {
		return s.readTier(ctx, r, start, end)
	}}
	e := refill.Evidence{KeptFrom: v.LocalStart, Copies: append(s.copiesOf(r), tier)}
	// A replica that is out of sync may have the last copy, so the store's answer alone gives nothing up.
	for _, id := range v.Replicas {
		d, err := s.describePeer(ctx, id, k, math.MaxInt64)
		if err != nil {
			return fmt.Errorf("describe the log on node %d: %w", id, err)
		}
		if d.GetLocalLogStartOffset() < d.GetLogEndOffset() {
			e.KeptFrom = min(e.KeptFrom, d.GetLocalLogStartOffset())
		}
	}
	e.FirstSince = func(ctx context.Context, timestampMs int64) (int64, error) {
		if s.o.Tiering == nil {
			return 0, errNoTiering
		}
		ctx, cancel := context.WithTimeout(ctx, tierTimeout)
		defer cancel()
		found, err := s.o.Tiering.FindOffset(ctx, &tieringv1.FindOffsetRequest{
			TopicId: k.TopicID[:], Partition: k.Partition, MetadataOffset: s.Newest().Offset(), LeaderEpoch: v.LeaderEpoch,
			TimestampMs: timestampMs, LogStartOffset: v.LogStart, LocalLogStartOffset: v.LocalStart,
		})
		if !found.GetFound() {
			return v.LocalStart, err
		}
		return found.GetOffset(), nil
	}
	if s.o.Clock.InDoubt() {
		return errors.New("the cluster's time is in doubt, so it is not known which records have expired")
	}
	start, err := refill.Start(ctx, r, e, s.o.Clock.Now())
	if err != nil {
		return err
	}
	if err := r.GiveUpHistory(v.LeaderEpoch, start); err != nil {
		return err
	}
	return refill.Fill(ctx, r, e.Copies)
}

// describePeer describes a replica in any role, with its segments that end after an offset.
func (s *Set) describePeer(ctx context.Context, id int32, k kafka.TopicIDPartition, from int64) (*storagev1.TierDescription, error) {
	q := &storagev1.DescribeTierPartition{
		TopicId: k.TopicID[:], Partition: k.Partition, CurrentLeaderEpoch: -1, FromOffset: from, AnyReplica: true,
	}
	if r := s.Lookup(k); id == s.o.ID && r != nil {
		d := &storagev1.TierDescription{}
		return d, r.DescribeTier(q, d).Err()
	}
	node, err := s.o.Nodes(id)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, peerTimeout)
	defer cancel()
	resp, err := node.DescribeTier(ctx, &storagev1.DescribeTierRequest{
		MetadataOffset: s.Newest().Offset(), Partitions: []*storagev1.DescribeTierPartition{q},
	})
	if err != nil {
		return nil, err
	}
	if len(resp.GetPartitions()) != 1 {
		return nil, fmt.Errorf("the answer has %d logs, expected 1", len(resp.GetPartitions()))
	}
	d := resp.GetPartitions()[0]
	return d, errcode.Code(d.GetErrorCode()).Err()
}
