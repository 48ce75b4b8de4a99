package partition

import "chancery.example/chancery.git/services/cluster/storage"

// FollowsIn reports whether the replica is a follower in this leader epoch. Responses from other epochs are stale.
func (p *Partition) FollowsIn(leaderEpoch int32) bool {
	return p.role == Following && p.leaderEpoch == leaderEpoch
}

// Followed records a follower's new log end and the leader's high watermark.
//
// The high watermark is capped at the local log end. It never moves back when a new leader reports a lower one: committed
// records stay committed.
func (p *Partition) Followed(logEnd, leaderHighWatermark int64) Effects {
	p.logEnd = logEnd
	var out Effects
	if hw := min(leaderHighWatermark, logEnd); hw > p.highWatermark {
		p.highWatermark = hw
		out.HighWatermarkMoved = true
	}
	return out
}

// Truncated records a truncation to logEnd. If the batch containing the log start was removed, the start moves down to logEnd
// too.
func (p *Partition) Truncated(logEnd int64) Effects {
	p.logStart = min(p.logStart, logEnd)
	p.logEnd = logEnd
	p.highWatermark = min(p.highWatermark, logEnd)
	return Effects{Recheck: true}
}

// Restarted records that the local log was emptied and continues at an offset. Earlier records are in the remote tier.
func (p *Partition) Restarted(logStart, logEnd int64) Effects {
	p.logStart = logStart
	p.highWatermark = logEnd
	p.logEnd = logEnd
	return Effects{Recheck: true}
}

// TruncateTo returns the offset to truncate a follower to, given the leader's end offset for the diverging epoch. local is the
// largest local epoch not above that one, and its end; ok is false if there is none.
//
// If the follower lacks the leader's epoch, it truncates to the end of the preceding one and fetches again. Logs converge
// epoch by epoch, never by the high watermark, which may lag behind what was committed.
func (p *Partition) TruncateTo(leader, local storage.EpochEndOffset, ok bool) int64 {
	switch {
	case leader.Epoch < 0 || !ok:
		return min(leader.EndOffset, p.logEnd)
	case local.Epoch != leader.Epoch:
		return min(local.EndOffset, p.logEnd)
	default:
		return min(local.EndOffset, leader.EndOffset, p.logEnd)
	}
}
