package partition

import (
	"slices"

	"chancery.example/chancery.git/services/lib/metadata"
)

// SetMirror says whether the log may have only a source cluster's batches, from the next BecomeLeader on. The leader's own epoch is
// then kept out of the log's history, because the batches that follow have lower ones.
func (p *Partition) SetMirror(mirror bool) { p.mirror = mirror }

// Settled reports whether no replica that could be elected has records that this leader lacks. The high watermark does not say so:
// a follower keeps an earlier leader's uncommitted records until it fetches from this one.
func (p *Partition) Settled() bool {
	if p.role != Leading || p.UnderMinISR() {
		return false
	}
	for i := range p.followers {
		if f := &p.followers[i]; p.inMaximalISR(f.id) && !f.compared {
			return false
		}
	}
	return true
}

// DistrustsTail reports whether a mirror's replica must drop its uncommitted records before it takes a registration. One that
// cannot be elected may have missed leaders, which copied other batches with the same offsets and epochs.
func (p *Partition) DistrustsTail(reg *metadata.Partition) bool {
	return reg.Leader != metadata.NoLeader && reg.LeaderEpoch > p.leaderEpoch &&
		!slices.Contains(reg.ISR, p.config.Self) && !slices.Contains(reg.ELR, p.config.Self)
}
