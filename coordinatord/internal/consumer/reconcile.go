package consumer

import (
	"maps"

	"chancery.example/chancery.git/coordinatord/internal/assignor"
	"chancery.example/chancery.git/coordinatord/internal/membership"
	"chancery.example/chancery.git/services/kafka/uuid"
)

// Reconciliation is one step of a member towards its target assignment:
//
//	Stable ──► Unrevoked: gives up what it is not to have any more, at its old epoch
//	       ──► Unreleased: is at the new epoch, and waits for what others still have
//	       ──► Stable: has everything
type Reconciliation struct {
	Member *Member
	// TargetEpoch and Target are the member's target assignment.
	TargetEpoch int32
	Target      assignor.Partitions
	// Subscribed are the member's topics. Partitions of other topics are revoked at once, without waiting for a new target
	// assignment.
	Subscribed map[uuid.UUID]struct{}
	// SubscriptionChanged means that they are not those of the last step.
	SubscriptionChanged bool
	// Owned reports whether a partition is anyone's at the moment.
	Owned func(topic uuid.UUID, partition int32) bool
	// Reported is nil if the heartbeat omits the owned partitions.
	Reported Reported
}

// Reported holds the partitions that a member says it owns.
type Reported map[uuid.UUID][]int32

// Within reports whether all reported partitions are in o.
func (r Reported) Within(o Owned) bool {
	for topic, partitions := range r {
		for _, p := range partitions {
			if !o.Has(topic, p) {
				return false
			}
		}
		if o[topic] == nil {
			return false
		}
	}
	return true
}

// Differs reports whether the member has said what it owns, and that is not o.
func (r Reported) Differs(o Owned) bool {
	if r == nil {
		return false
	}
	for topic, partitions := range o {
		if len(r[topic]) != len(partitions) {
			return true
		}
	}
	return !r.Within(o)
}

// Step returns the member after the step, or the same pointer if nothing changes.
func (r *Reconciliation) Step() *Member {
	m := r.Member
	switch m.State {
	case membership.Stable:
		switch {
		case m.Epoch != r.TargetEpoch:
			return r.advance()
		case r.SubscriptionChanged:
			return r.dropUnsubscribed()
		}
		return m
	case membership.Unreleased:
		return r.advance()
	default:
		// Unrevoked, or an unknown state, which is safest treated the same: revocation is complete once the member stops reporting the
		// partitions.
		if !r.stillHas(m.PendingRevocation) {
			return r.advance()
		}
		if r.SubscriptionChanged {
			return r.dropUnsubscribed()
		}
		return m
	}
}

// stillHas reports whether the member reports, or may have, any of the partitions.
func (r *Reconciliation) stillHas(o Owned) bool {
	if r.Reported == nil {
		return true
	}
	for topic, partitions := range r.Reported {
		for _, p := range partitions {
			if o.Has(topic, p) {
				return true
			}
		}
	}
	return false
}

// at is the member at an epoch, with what it has then.
func (r *Reconciliation) at(epoch int32, s membership.MemberState, assigned, pending Owned) *Member {
	m := *r.Member
	m.PreviousEpoch = m.Epoch
	m.Epoch = epoch
	m.State = s
	m.Assigned = assigned
	m.PendingRevocation = pending
	return &m
}

// dropUnsubscribed takes away what the member does not subscribe to any more, without moving it on.
func (r *Reconciliation) dropUnsubscribed() *Member {
	m := r.Member
	assigned := maps.Clone(m.Assigned)
	pending := maps.Clone(m.PendingRevocation)
	dropped := false
	for topic, partitions := range m.Assigned {
		if _, ok := r.Subscribed[topic]; ok {
			continue
		}
		dropped = true
		delete(assigned, topic)
		if pending == nil {
			pending = Owned{}
		}
		pending[topic] = union(pending[topic], partitions)
	}
	switch {
	case !dropped:
		return m
	case r.stillHas(pending):
		return r.at(m.Epoch, membership.Unrevoked, assigned, pending)
	}
	// The member has already revoked them.
	return r.at(m.Epoch, m.State, assigned, m.PendingRevocation)
}

func union(a, b map[int32]int32) map[int32]int32 {
	u := maps.Clone(b)
	maps.Copy(u, a)
	return u
}

// advance moves the member as far towards its target as possible: revocations first, then additions.
func (r *Reconciliation) advance() *Member {
	m := r.Member
	kept, pending := r.divide()
	added, waits := r.additions(kept)
	switch {
	case len(pending) > 0 && r.stillHas(pending):
		return r.at(m.Epoch, membership.Unrevoked, kept, pending)
	case waits:
		return r.at(r.TargetEpoch, membership.Unreleased, added, nil)
	}
	return r.at(r.TargetEpoch, membership.Stable, added, nil)
}

// divide splits the current assignment into partitions to keep and to revoke.
func (r *Reconciliation) divide() (kept, pending Owned) {
	kept = Owned{}
	pending = Owned{}
	for topic, partitions := range r.Member.Assigned {
		wanted := r.wanted(topic)
		for p, epoch := range partitions {
			to := pending
			if wanted[p] {
				to = kept
			}
			put(to, topic, p, epoch)
		}
	}
	return kept, pending
}

// wanted returns the member's target partitions of a topic.
func (r *Reconciliation) wanted(topic uuid.UUID) map[int32]bool {
	if _, ok := r.Subscribed[topic]; !ok {
		return nil
	}
	set := make(map[int32]bool, len(r.Target[topic]))
	for _, p := range r.Target[topic] {
		set[p] = true
	}
	return set
}

// additions adds free target partitions to the kept ones, and reports whether some are still owned by others. Partitions that
// the member itself was revoking count as free.
func (r *Reconciliation) additions(kept Owned) (all Owned, waits bool) {
	all = make(Owned, len(kept))
	for topic, partitions := range kept {
		all[topic] = maps.Clone(partitions)
	}
	for topic := range r.Target {
		for p := range r.wanted(topic) {
			switch {
			case kept.Has(topic, p):
			case r.Owned(topic, p) && !r.Member.PendingRevocation.Has(topic, p):
				waits = true
			default:
				put(all, topic, p, r.TargetEpoch)
			}
		}
	}
	return all, waits
}

func put(o Owned, topic uuid.UUID, partition, epoch int32) {
	if o[topic] == nil {
		o[topic] = map[int32]int32{}
	}
	o[topic][partition] = epoch
}
