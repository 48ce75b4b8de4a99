package activity

import "time"

// A follower may rightly truncate when it meets a leader, and start over once. If truncations show in loopSamples samples, each within
// loopTime of the one before, it is in a loop, and what it copies between them is no progress.
const (
	loopSamples = 3
	loopTime    = 10 * time.Minute
)

// position is one sample of a follower outside the ISR.
type position struct {
	leaderEpoch int32
	logEnd      int64
	truncations uint32
	awaitsTurn  bool
}

// progress finds out from its samples how long a follower has come no closer to the ISR.
type progress struct {
	last                               position
	sampledAt, advancedAt, truncatedAt time.Time
	// truncatedSamples counts towards loopSamples.
	truncatedSamples int
}

func (p progress) next(now time.Time, at position) progress {
	if p.sampledAt.IsZero() {
		return progress{last: at, sampledAt: now, advancedAt: now}
	}
	if at.leaderEpoch != p.last.leaderEpoch || now.Sub(p.truncatedAt) > loopTime {
		p.truncatedSamples = 0
	}
	switch {
	case at.truncations != p.last.truncations:
		p.truncatedSamples++
		p.truncatedAt = now
	case p.loops():
	case at.logEnd > p.last.logEnd, at.awaitsTurn:
		p.advancedAt = now
	}
	p.last = at
	p.sampledAt = now
	return p
}

func (p progress) loops() bool { return p.truncatedSamples >= loopSamples }

func (p progress) stalledFor() time.Duration { return p.sampledAt.Sub(p.advancedAt) }
