package partition

// SetMirror says whether the log may have only a source cluster's batches, from the next BecomeLeader on. The leader's own epoch is
// then kept out of the log's history, because the batches that follow have lower ones.
func (p *Partition) SetMirror(mirror bool) { p.mirror = mirror }

// Settled reports whether every replica that could be elected has the log up to an offset, and nothing that this leader lacks. The
// high watermark does not say the latter: a follower keeps an earlier leader's uncommitted records until it fetches from this one.
func (p *Partition) Settled(offset int64) bool {
	if p.role != Leading || p.UnderMinISR() || p.highWatermark < offset {
		return false
	}
	for i := range p.followers {
		if f := &p.followers[i]; p.inMaximalISR(f.id) && !f.compared {
			return false
		}
	}
	return true
}
