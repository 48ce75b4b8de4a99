package fetcher

import (
	"context"
	"errors"
	"math"
	"time"

	storagev1 "chancery.example/chancery.git/proto/storage/v1"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/lib/lifecycle"
)

const (
	// repairPollInterval is how often a replica looks whether the remote tier has been repaired.
	repairPollInterval = 10 * time.Second
	// tierAwayTime is how long new replicas copy everything without asking, after the remote tier has failed to answer one.
	tierAwayTime = time.Minute
)

// ErrNotInTier means that the remote tier has answered, and lacks records or cannot read them.
var ErrNotInTier = errors.New("the remote tier lacks records that a replica has")

// startLocally restarts replicas at the leader's local log start. The leader supplies all the state they need about the
// earlier, remote records.
func (w *worker) startLocally(ctx context.Context, tiered []*part) {
	ask := make([]*storagev1.DescribeTierPartition, len(tiered))
	for i, p := range tiered {
		ask[i] = p.describeRequest()
		ask[i].FromOffset = math.MaxInt64
	}
	described := w.describe(ctx, ask...)
	if described == nil {
		w.delayAll(tiered)
	}
	for i, d := range described {
		p := tiered[i]
		if code := errcode.Code(d.GetErrorCode()); code != errcode.None {
			w.delay(p, code)
			continue
		}
		w.whileSkipping(p, func() {
			if w.config.BehindRemote() && p.replica.Empty() && w.skipRemote(p, w.describeBehindRemote(w.set.ctx, p, false)) {
				return
			}
			w.skipDeleted(p, d)
		})
	}
}

func (p *part) describeRequest() *storagev1.DescribeTierPartition {
	k := p.replica.Key()
	return &storagev1.DescribeTierPartition{
		TopicId: k.TopicID[:], Partition: k.Partition, CurrentLeaderEpoch: p.leaderEpoch, WithProducers: true,
	}
}

// describe returns the leader's answer for each partition, or nil after any failure.
func (w *worker) describe(ctx context.Context, partitions ...*storagev1.DescribeTierPartition) []*storagev1.TierDescription {
	node, err := w.config.Nodes(w.leader)
	if err != nil {
		return nil
	}
	resp, err := node.DescribeTier(ctx, &storagev1.DescribeTierRequest{MetadataOffset: w.config.MetadataOffset(), Partitions: partitions})
	if err != nil || len(resp.GetPartitions()) != len(partitions) {
		return nil
	}
	return resp.GetPartitions()
}

// whileSkipping keeps a replica from fetching while it asks the remote tier, which the worker's other replicas must not wait for.
func (w *worker) whileSkipping(p *part, work func()) {
	p.skipping.Store(true)
	w.set.done.Go(func() {
		defer p.skipping.Store(false)
		work()
	})
}

// skipRemote starts a replica after records that the leader could also send it, and reports whether it did. Any doubt is a reason
// to copy them. The description may be nil.
func (w *worker) skipRemote(p *part, d *storagev1.TierDescription) bool {
	return skips(d) && w.tierHas(p, d) && p.replica.StartLocally(p.leaderEpoch, d) == errcode.None
}

// skipDeleted starts a replica after the records that the leader has deleted locally. Here the only alternative is to stay out of the
// ISR, so it takes the word of the upload for them while the remote tier is away.
func (w *worker) skipDeleted(p *part, d *storagev1.TierDescription) {
	if err := w.config.ProbeTier(w.set.ctx, p.replica.Key(), d); errors.Is(err, ErrNotInTier) {
		w.config.Logger.Warn("catching up would delete the last copy of some records; run 'chancery tiering fsck --repair'",
			"partition", p.replica.String(), "error", err)
		w.delay(p, errcode.OffsetMovedToTieredStorage)
		_ = lifecycle.Sleep(w.set.ctx, repairPollInterval) // The end of the set ends the wait.
		return
	}
	if code := p.replica.StartLocally(p.leaderEpoch, d); code != errcode.None {
		w.delay(p, code)
	}
}

// skips reports whether a replica that starts as described leaves records out.
func skips(d *storagev1.TierDescription) bool {
	return d.GetLocalLogStartOffset() > d.GetLogStartOffset()
}

func (w *worker) tierHas(p *part, d *storagev1.TierDescription) bool {
	if failed := w.set.tierFailedAt.Load(); failed != nil && time.Since(*failed) < tierAwayTime {
		return false
	}
	err := w.config.ProbeTier(w.set.ctx, p.replica.Key(), d)
	if errcode.Of(err) == errcode.RequestTimedOut || errors.Is(err, context.DeadlineExceeded) {
		w.set.tierFailedAt.Store(new(time.Now()))
	}
	if err != nil && w.set.ctx.Err() == nil {
		w.config.Logger.Warn("copying the leader's whole log, because the remote tier cannot be read",
			"partition", p.replica.String(), "error", err)
	}
	return err == nil
}
