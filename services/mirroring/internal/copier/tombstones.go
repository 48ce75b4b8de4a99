package copier

import (
	"context"
	"fmt"
	"time"

	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/mirroring/internal/compare"
)

// This file keeps a mirror from holding on to keys that its source has deleted.
//
// Say the mirror has copied k=1, and then falls behind. The source gets a tombstone for k, compacts k=1 away, and removes the tombstone too after
// delete.retention.ms. The mirror never sees the tombstone, and would keep k for good. A transaction's marker can be missed in the same way.
//
// The copier suspects this when it fetches a hole, which is an offset without a record, and more than delete.retention.ms has passed since
// progress.safeSince. After an interruption the hole alone is enough, since the source's configs may have been different meanwhile. The partition
// is then marked as Unproven in the metadata, and goes on. Once it has caught up, an audit compares its keys with the source's.

// maxAudits is how many partitions of an instance compare their keys at once.
const maxAudits = 2

// audit is a partition's state in the comparison of its keys with the source's.
type audit struct {
	// suspectAt is when tombstones may last have been missed; zero once the keys are known to be right.
	suspectAt time.Time
	// stopAudit is set while a comparison runs.
	stopAudit context.CancelFunc
	// keysDiffer says that the comparison has found a difference, and the controller has not cut the log for that yet.
	keysDiffer bool
	// recopyEnd is where the log ended before it was last dropped for a new copy. It is 0 once that copy has succeeded. A second difference
	// before then stops the partition, which would otherwise be copied again and again.
	recopyEnd int64
	// trustedLife is the longest tombstoneLife by which a hole was passed since the last suspicion. The source's configs arrive
	// later than its records, and if they then show a shorter life, such a hole becomes suspect after all.
	trustedLife time.Duration
}

func (a *audit) cancelAudit() {
	if a.stopAudit != nil {
		a.stopAudit()
		a.stopAudit = nil
	}
}

// restartAudit is called when the partition's state has changed, which may mean that its log has.
func (p *partition) restartAudit(now time.Time, unproven bool) {
	p.cancelAudit()
	switch {
	case unproven:
		p.suspectAt = now
	case p.keysDiffer: // The controller has agreed to drop the log, which is now copied again.
		p.suspectAt = time.Time{}
		p.recopyEnd = p.end
	}
	p.keysDiffer = false
}

// needsReview reports whether the controller has yet to store a new or cleared suspicion, or to cut the log. Nothing is fetched meanwhile, so no
// crash can lose a suspicion.
func (p *partition) needsReview() bool {
	suspected := !p.suspectAt.IsZero()
	return p.keysDiffer || suspected != p.state.Unproven
}

// mayPassHole reports whether a partition can be copied beyond a hole at an offset, or must first be marked as unproven.
func (l *link) mayPassHole(p *partition, offset int64) bool {
	if p.isEmpty() {
		return true
	}
	if life := p.topic.tombstoneLife; !p.safeSince.IsZero() && l.now.Sub(p.safeSince) <= life {
		p.trustedLife = max(p.trustedLife, life)
		return true
	}
	if p.suspectAt.IsZero() && offset >= p.recopyEnd {
		p.recopyEnd = 0 // That copy has succeeded.
	}
	p.suspect(l.now)
	return p.state.Unproven
}

// suspect notes that tombstones may have been missed just now. A running audit is canceled, because it has begun too early to see that.
func (a *audit) suspect(now time.Time) {
	a.suspectAt = now
	a.trustedLife = 0
	a.cancelAudit()
}

// startAudit compares the keys of an unproven partition that has caught up.
func (l *link) startAudit(p *partition) {
	if p.suspectAt.IsZero() || p.stopAudit != nil || p.broker == nil || !p.isFetched() {
		return
	}
	p.confirmSourceEnd()
	if p.copiedAsOf.Before(p.suspectAt) {
		return
	}
	select {
	case l.audits <- struct{}{}:
	default:
		return
	}
	ctx, cancel := context.WithCancel(l.ctx)
	p.stopAudit = cancel
	pair, _ := l.pair(p)
	pair.Pace = l.pace
	l.jobs.Go(func() {
		difference, sourceStart, err := auditKeys(ctx, pair)
		<-l.audits
		l.post(func() {
			if ctx.Err() == nil {
				p.cancelAudit()
				l.audited(p, difference, sourceStart, err)
				l.advance(p)
			}
		})
	})
}

func auditKeys(ctx context.Context, pair *compare.Pair) (difference string, sourceStart int64, err error) {
	difference, err = pair.Keys(ctx)
	if err == nil {
		sourceStart, _, err = pair.Source.Bounds(ctx)
	}
	return difference, sourceStart, err
}

// pace counts bytes that were read outside the link's goroutine against its rate, and waits until that allows more.
func (l *link) pace(ctx context.Context, bytes int) {
	allowed := make(chan struct{})
	l.post(func() {
		l.rate.Take(l.now, int64(bytes))
		time.AfterFunc(l.rate.Delay(l.now), func() { close(allowed) })
	})
	select {
	case <-allowed:
	case <-ctx.Done():
	}
}

// audited acts on the result of an audit. If the keys differ, the local log is dropped and copied again, unless that would lose records
// or cannot help. The partition then stops, for an operator to decide.
func (l *link) audited(p *partition, difference string, sourceStart int64, err error) {
	stop := func(why string) {
		p.halt(l.now, mirror.Compacted, "Compaction has left other keys here than at the source: %s. %s", difference, why)
	}
	t := p.topic
	hasOwnHistory := !t.compacts || p.start < sourceStart
	switch {
	case err != nil:
		l.fail(p, fmt.Errorf("comparing the keys with the source's: %w", err))
	case difference == "":
		p.suspectAt = time.Time{}
		p.recopyEnd = 0
	case t.protected:
		stop("The topic is protected from deletion.")
	case !t.followsStart && hasOwnHistory:
		stop("A new copy would lose the history that only this cluster has.")
	case t.retentionWaits && hasOwnHistory:
		l.fail(p, errRetentionWaits)
	case t.tiered: // A new copy would reuse the leader epochs of its remote segments.
		stop("The topic is tiered, and cannot be copied again in place. A resync replaces it with a new copy.")
	case p.recopyEnd > 0:
		stop("A new copy was no better. Raise delete.retention.ms at the source above the time that a copy takes.")
	default:
		l.logger.Warn("dropping a compacted partition to copy it again", "topic", t.here.Name, "partition", p.number, "reason", difference)
		p.keysDiffer = true
	}
}
