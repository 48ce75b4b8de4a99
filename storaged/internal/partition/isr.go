package partition

import (
	"slices"
	"time"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/errcode"
)

// This file decides when a leader asks the controller to change the ISR. A change is a proposal (AlterPartition), of which one is pending
// at a time. Until it is answered, the leader counts both the old and the proposed members: the maximal ISR.

// inMaximalISR reports whether a replica is in the ISR or on its way into it.
func (p *Partition) inMaximalISR(id int32) bool {
	return slices.Contains(p.isr, id) || p.pending != nil && p.pending.Added == id
}

// mayJoin reports whether the controller would accept a follower into the ISR: its directory is online, and its node is registered,
// unfenced, not shutting down, and the same incarnation as the one that fetched. Its path, the network from it to this leader, must work
// too. A follower whose path has only just recovered, and is on probation, joins only if writes depend on it.
func (p *Partition) mayJoin(f *follower) bool {
	b, ok := p.config.Broker(f.id)
	reachable := b.Path == metadata.PathUp || b.Path == metadata.PathOnProbation && p.lacksConnectedISR()
	return ok && reachable && f.isOnline(b) && !b.ShuttingDown && f.known && (f.epoch == -1 || f.epoch == b.Epoch)
}

// lacksConnectedISR reports whether too few members of the ISR reach the leader for it to commit. The controller takes the others
// out only once enough are left.
func (p *Partition) lacksConnectedISR() bool {
	connected := 0
	for _, id := range p.isr {
		if b, _ := p.config.Broker(id); id == p.config.Self || b.Path != metadata.PathDown {
			connected++
		}
	}
	return connected < p.effectiveMinISR()
}

// maybeExpandISR proposes adding a follower to the ISR once it has every record that may be committed: those below the high
// watermark and those from before this leader's epoch, which earlier leaders may have committed.
func (p *Partition) maybeExpandISR(f *follower, out *Effects) {
	if p.pending != nil || slices.Contains(p.isr, f.id) {
		return
	}
	// A position from an earlier epoch is not enough: a mirror's follower may have truncated since.
	if f.stalled || !f.compared || f.logEnd < max(p.highWatermark, p.epochStart, p.requiredEnd) || !p.mayJoin(f) {
		return
	}
	p.propose(append(slices.Clone(p.isr), f.id), f.id, out)
}

// expandISR looks for a follower that has been ready to join for a while: another proposal had to complete first, or the
// controller had to unfence the follower's node.
func (p *Partition) expandISR(out *Effects) {
	for i := range p.followers {
		if f := &p.followers[i]; f.known {
			p.maybeExpandISR(f, out)
		}
	}
}

// Tick proposes removing lagging followers from the ISR. If there are none, it looks for one to add: an earlier proposal may
// have failed, and a caught-up follower sends no new position.
func (p *Partition) Tick(now time.Time) Effects {
	var out Effects
	// A follower that is not in the ISR holds the high watermark back only until it lags; caught-up followers send no new fetch
	// that would trigger this check.
	p.advance(now, &out)
	if p.role != Leading || p.pending != nil {
		return out
	}
	var keep []int32
	for _, id := range p.isr {
		if id == p.config.Self {
			keep = append(keep, id)
			continue
		}
		if f := p.follower(id); f != nil && f.isCaughtUp(now, p.logEnd, p.config.ReplicaLagTimeMax) {
			keep = append(keep, id)
		}
	}
	if len(keep) < len(p.isr) {
		p.propose(keep, -1, &out)
		return out
	}
	p.expandISR(&out)
	return out
}

// BestFollowerEnd is the end of the longest log among the in-sync followers, or that of the leader's if there are none.
func (p *Partition) BestFollowerEnd() int64 {
	best := p.CopiedTo()
	for i := range p.followers {
		if f := &p.followers[i]; slices.Contains(p.isr, f.id) {
			best = max(best, f.logEnd)
		}
	}
	return best
}

// ShrinkISRTo proposes removing the followers whose logs end before an offset, however briefly they have lagged. They stay out
// until they have reached it. If another proposal is pending, this one follows when that is settled.
func (p *Partition) ShrinkISRTo(offset int64) Effects {
	var out Effects
	if p.role == Leading {
		p.requiredEnd = max(offset, 0)
		p.shrinkToRequiredEnd(&out)
	}
	return out
}

func (p *Partition) shrinkToRequiredEnd(out *Effects) {
	if p.pending != nil || p.requiredEnd == 0 {
		return
	}
	keep := slices.DeleteFunc(slices.Clone(p.isr), func(id int32) bool {
		f := p.follower(id)
		return f != nil && f.logEnd < p.requiredEnd
	})
	if len(keep) < len(p.isr) {
		p.propose(keep, -1, out)
	}
}

// ReportRecovered proposes the ISR as it is. Every proposal tells the controller that the leader has recovered from its unclean
// election, but one without followers would never make any.
func (p *Partition) ReportRecovered() Effects {
	var out Effects
	if p.role == Leading && p.pending == nil {
		p.propose(p.isr, -1, &out)
	}
	return out
}

// propose makes an ISR the pending proposal. added is the follower that joins with it, or -1.
func (p *Partition) propose(isr []int32, added int32, out *Effects) {
	members := make([]Member, len(isr))
	for i, id := range isr {
		members[i] = Member{ID: id, BrokerEpoch: -1}
		if id == p.config.Self {
			members[i].BrokerEpoch = p.config.SelfEpoch()
		} else if f := p.follower(id); f != nil && f.known {
			members[i].BrokerEpoch = f.epoch
		}
	}
	p.pending = &AlterPartition{LeaderEpoch: p.leaderEpoch, PartitionEpoch: p.partitionEpoch, ISR: members, Added: added}
	out.AlterPartition = p.pending
}

// Altered is the controller's response to a successful AlterPartition.
type Altered struct {
	LeaderEpoch    int32
	PartitionEpoch int32
	ISR            []int32
}

// AlterPartitionDone applies an accepted proposal. It is ignored if a newer registration has superseded the proposal.
func (p *Partition) AlterPartitionDone(now time.Time, proposal *AlterPartition, answer Altered) Effects {
	var out Effects
	if p.role != Leading || p.pending != proposal {
		return out
	}
	if answer.LeaderEpoch != p.leaderEpoch || answer.PartitionEpoch < p.partitionEpoch {
		return out
	}
	out.ISRGrowth = len(answer.ISR) - len(p.isr)
	p.isr = answer.ISR
	p.pending = nil
	p.partitionEpoch = answer.PartitionEpoch
	p.advance(now, &out)
	p.shrinkToRequiredEnd(&out)
	p.expandISR(&out)
	return out
}

// AlterPartitionFailed handles a proposal that was rejected or could not be delivered.
func (p *Partition) AlterPartitionFailed(now time.Time, proposal *AlterPartition, code errcode.Code) Effects {
	var out Effects
	if p.role != Leading || p.pending != proposal {
		return out
	}
	switch code {
	case errcode.OperationNotAttempted, errcode.IneligibleReplica:
		// The controller says that the partition epoch is right and nothing was changed, so nobody else can have changed
		// it on behalf of this proposal either: the committed state stands. The high watermark may have waited for the replica
		// that would have joined, which may be gone permanently, while the others have nothing new to fetch.
		p.pending = nil
		p.advance(now, &out)
		if proposal.Added >= 0 { // A refused shrink would be refused again until the metadata changes.
			p.shrinkToRequiredEnd(&out)
		}
	case errcode.UnknownTopicOrPartition, errcode.UnknownTopicId, errcode.FencedLeaderEpoch,
		errcode.InvalidUpdateVersion, errcode.InvalidRequest, errcode.NewLeaderElected:
		// The controller has newer state. Keep the stricter of the two ISRs until the metadata log catches up.
	default:
		// The outcome is unknown. Retrying with the same partition epoch is harmless.
		out.AlterPartition = proposal
	}
	return out
}
