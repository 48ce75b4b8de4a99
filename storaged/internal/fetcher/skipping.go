package fetcher

import (
	"context"
	"errors"
	"math"
	"time"

	storagev1 "chancery.example/chancery.git/proto/storage/v1"
	"chancery.example/chancery.git/services/base/lifecycle"
	"chancery.example/chancery.git/services/kafka/errcode"
)

// A follower of a tiered partition need not copy the records that the object store has: it can skip them, and start its log behind them.
// An empty replica does so to catch up sooner. One whose next records have left the leader's disk has no other choice. Either first has
// the store confirm the skipped records, because a replica's copy may be the last one.

const (
	// repairPollInterval is how often a replica looks whether the remote tier has been repaired.
	repairPollInterval = 10 * time.Second
	// tierAwayTime is how long new replicas copy everything without asking, after the remote tier has failed to answer one.
	tierAwayTime = time.Minute
	// slowAnswerTime is how long a confirmation must have taken before its failure counts as that.
	slowAnswerTime = 2 * time.Second
	maxConfirming  = 8
	// describePatience is how long a replica waits for a new leader to learn of its role, and of what is remote.
	describePatience = 5 * time.Second
	undecided        = -1
)

// ErrNotInTier means that the remote tier has answered, and lacks records or cannot read them.
var ErrNotInTier = errors.New("the remote tier lacks records that a replica has")

// skipIfEmpty holds back the first fetch of an empty replica of a tiered partition, whatever has emptied it, until it knows how much it
// can skip. A replica in the ISR has nothing to skip, and producers would wait for it. The caller holds mu.
func (w *worker) skipIfEmpty(p *part) {
	r := p.replica
	if !r.Tiered() || !r.Empty() || p.skipping.Load() || p.decidedAt == r.View().LogEnd || w.config.InSync(r.Key()) {
		return
	}
	describe := w.awaitRemoteEnd
	// Only a move of the balancer that makes up for no lost replica has the time to wait for an upload.
	if c := w.config.copyOf(r.Key()); c != nil && !c.Restores() && p.decidedAt == undecided {
		describe = w.awaitUpload
	}
	w.whileSkipping(p, func() { w.skipRemote(p, describe(w.set.ctx, p)) })
}

// awaitRemoteEnd describes the leader's log, or returns nil. The loss of a replica often comes with an election, and a new leader
// knows of no remote segment before tiering's next pass.
func (w *worker) awaitRemoteEnd(ctx context.Context, p *part) (d *storagev1.TierDescription) {
	for began := time.Now(); w.has(p); {
		d = w.describeBehindRemote(ctx, p, false)
		_, large := notRemote(d)
		untold := d.GetRemoteEndOffset() == 0 && len(d.GetSegments()) > 1 && large
		if d != nil && !untold || time.Since(began) > describePatience || lifecycle.Sleep(ctx, uploadPollInterval) != nil {
			break
		}
	}
	return d
}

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
			// The replica drops its log anyway, so it may skip as far as an empty one.
			further := w.describeBehindRemote(w.set.ctx, p, false)
			skipped := further.GetLocalLogStartOffset() > d.GetLocalLogStartOffset() && w.skipRemote(p, further)
			if !skipped {
				w.skipDeleted(p, d)
			}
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
		p.decidedAt = p.replica.View().LogEnd
	})
}

// skipRemote starts a replica after records that the leader could also send it, and reports whether it did. Any doubt is a reason
// to copy them. The description may be nil.
func (w *worker) skipRemote(p *part, d *storagev1.TierDescription) bool {
	return p.skips(d) && w.tierHas(p, d) && p.replica.StartLocally(p.leaderEpoch, d) == errcode.None
}

// skipDeleted starts a replica after the records that the leader has deleted locally. The only alternative is to stay out of the ISR, so
// it also skips while the remote tier does not answer. It waits only if the tier says that it lacks records.
func (w *worker) skipDeleted(p *part, d *storagev1.TierDescription) {
	if err := w.config.ConfirmSkip(w.set.ctx, p.replica.Key(), d); errors.Is(err, ErrNotInTier) {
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
func (p *part) skips(d *storagev1.TierDescription) bool {
	return d.GetLocalLogStartOffset() > max(d.GetLogStartOffset(), p.replica.View().LogEnd)
}

// tierHas reports whether the store confirms what a replica would skip. After one replica has waited in vain, the others do not ask for
// tierAwayTime. All replicas of a new disk come at once, so each looks for such a failure only when it has got its slot.
func (w *worker) tierHas(p *part, d *storagev1.TierDescription) bool {
	if err := w.set.confirming.Acquire(w.set.ctx, 1); err != nil {
		return false
	}
	defer w.set.confirming.Release(1)
	if failed := w.set.tierFailedAt.Load(); failed != nil && time.Since(*failed) < tierAwayTime {
		return false
	}
	began := time.Now()
	err := w.config.ConfirmSkip(w.set.ctx, p.replica.Key(), d)
	if err != nil && !errors.Is(err, ErrNotInTier) && time.Since(began) >= slowAnswerTime {
		w.set.tierFailedAt.Store(new(time.Now()))
	}
	if err != nil && w.set.ctx.Err() == nil {
		w.config.Logger.Warn("copying the leader's whole log, because the remote tier cannot be read",
			"partition", p.replica.String(), "error", err)
	}
	return err == nil
}
