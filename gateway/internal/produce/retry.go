package produce

import (
	"time"

	"chancery.example/chancery.git/gateway/internal/inbound"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/errcode"
)

// retryLater leaves a part pending, with the error to report if time runs out.
func (p *produce) retryLater(part *producePart, code errcode.Code) {
	p.fail(part, code)
	p.keepPending(part)
}

// keepPending leaves a part pending with the result that it has.
func (p *produce) keepPending(part *producePart) {
	part.state = partPending
	p.conn.gaps.notePending(p, part)
}

// conclude makes a part's result final.
func (p *produce) conclude(part *producePart) {
	part.state = partDone
	p.conn.gaps.noteReturned(p, part)
}

// leadershipLost reports whether an error means that somebody else leads the partition now, or soon.
func leadershipLost(code errcode.Code) bool {
	switch code {
	case errcode.NotLeaderOrFollower, errcode.FencedLeaderEpoch, errcode.NetworkException, errcode.BrokerNotAvailable,
		errcode.ReplicaNotAvailable, errcode.LeaderNotAvailable:
		return true
	}
	return false
}

func (p *produce) timeLeftMs(now time.Time) int32 {
	left := p.deadline.Sub(now).Milliseconds()
	return int32(max(0, min(left, int64(max(p.timeoutMs, 0)))))
}

// shouldRetry reports whether any pending part has time left, and still its records. The others keep their last error.
func (p *produce) shouldRetry() bool {
	again := false
	for i := range p.parts {
		part := &p.parts[i]
		if part.state != partPending {
			continue
		}
		now := p.h.Now()
		hasRecords := p.r.Frame != nil
		if hasRecords && now.Before(p.retryLimit(part, now)) && p.ctx.Err() == nil {
			again = true
			continue
		}
		p.conclude(part)
	}
	return again
}

// retryLimit returns until when a pending part is retried. Responses leave in order, so the retries hold up the whole connection.
func (p *produce) retryLimit(part *producePart, now time.Time) time.Time {
	if code := part.result.Error; code == errcode.UnknownTopicOrPartition || code == errcode.UnknownTopicId {
		return p.r.Arrived.Add(inbound.UnknownTopicGrace)
	}
	if part.result.Unresolved {
		return p.deadline
	}
	if part.result.Error == errcode.NotEnoughReplicas { // A leader's own refusal is never pending.
		return p.promotionLimit()
	}
	if p.failedAt.IsZero() {
		p.failedAt = now
	}
	img := p.h.Image()
	holdsOthers := p.leaderless(img, part) || p.recovering(img, part) || p.h.Folded(img, p.r)
	if limit := p.failedAt.Add(inbound.HandoverWait); holdsOthers && limit.Before(p.deadline) {
		return limit
	}
	return p.deadline
}

func (p *produce) leaderless(img metadata.Reader, part *producePart) bool {
	_, partition := p.find(img, part)
	return partition != nil && partition.Leader < 0
}

// recovering reports whether the leader was elected out of sync. It may refuse this partition for hours, and serve its others.
func (p *produce) recovering(img metadata.Reader, part *producePart) bool {
	_, partition := p.find(img, part)
	return partition != nil && partition.RecoveringUnclean
}
