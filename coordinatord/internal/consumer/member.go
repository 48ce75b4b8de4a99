// Package consumer is the state of a consumer group (KIP-848) and the reconciliation of its members with the target assignment.
//
// It owns subscriptions, partition ownership, and the records that change them. It must never decide when something
// happens, keep timers or do IO: that is package group.
package consumer

import (
	"maps"
	"slices"

	"chancery.example/chancery.git/coordinatord/internal/assignor"
	"chancery.example/chancery.git/coordinatord/internal/membership"
	"chancery.example/chancery.git/services/kafka/grouprecord"
	"chancery.example/chancery.git/services/kafka/uuid"
)

// Owned maps topics to partitions, and those to their assignment epochs. It is immutable; no inner map is empty.
type Owned map[uuid.UUID]map[int32]int32

// Has reports whether a partition is among them.
func (o Owned) Has(topic uuid.UUID, partition int32) bool {
	_, ok := o[topic][partition]
	return ok
}

// Equal reports whether partitions and epochs are the same.
func (o Owned) Equal(other Owned) bool {
	return maps.EqualFunc(o, other, func(a, b map[int32]int32) bool { return maps.Equal(a, b) })
}

// AtEpoch returns partitions with one assignment epoch.
func AtEpoch(p assignor.Partitions, epoch int32) Owned {
	o := make(Owned, len(p))
	for topic, list := range p {
		partitions := make(map[int32]int32, len(list))
		for _, n := range list {
			partitions[n] = epoch
		}
		o[topic] = partitions
	}
	return o
}

// Partitions are the partitions without the epochs.
func (o Owned) Partitions() assignor.Partitions {
	p := make(assignor.Partitions, len(o))
	for topic, partitions := range o {
		p[topic] = slices.Sorted(maps.Keys(partitions))
	}
	return p
}

// Member is a member of a consumer group.
type Member struct {
	membership.Base
	// Topics is the sorted set of subscribed names; Regex is an additional subscription, or empty.
	Topics   []string
	Regex    string
	Assignor *string
	// Assigned is what the member may own, PendingRevocation what it still owns and must revoke.
	Assigned, PendingRevocation Owned
}

// SameProgress reports whether two versions of a member have the same epochs and current assignment.
func (m *Member) SameProgress(o *Member) bool {
	return m.Epoch == o.Epoch && m.PreviousEpoch == o.PreviousEpoch && m.State == o.State &&
		m.Assigned.Equal(o.Assigned) && m.PendingRevocation.Equal(o.PendingRevocation)
}

// Suspended returns a static member after it has left temporarily. Its successor may commit from epoch 0 on.
func (m *Member) Suspended() *Member {
	n := *m
	n.Epoch = membership.StaticLeaveEpoch
	n.PendingRevocation = nil
	n.Assigned = AtEpoch(m.Assigned.Partitions(), 0)
	return &n
}

// Metadata implements membership.Member.
func (m *Member) Metadata() grouprecord.Value {
	return &grouprecord.ConsumerMember{
		InstanceID: m.InstanceID, RackID: m.RackID, ClientID: m.ClientID, ClientHost: m.ClientHost, Topics: m.Topics, Regex: &m.Regex,
		RebalanceTimeoutMs: m.RebalanceTimeoutMs, Assignor: m.Assignor, Classic: m.Classic,
	}
}

// Current implements membership.Member.
func (m *Member) Current() grouprecord.Value {
	return &grouprecord.ConsumerCurrent{
		Epoch: m.Epoch, PreviousEpoch: m.PreviousEpoch, State: int8(m.State),
		Assigned: ownedTopics(m.Assigned), PendingRevocation: ownedTopics(m.PendingRevocation),
	}
}

// Load implements membership.Member.
func (m *Member) Load(value grouprecord.Value) {
	switch v := value.(type) {
	case *grouprecord.ConsumerMember:
		m.InstanceID = v.InstanceID
		m.RackID = v.RackID
		m.ClientID = v.ClientID
		m.ClientHost = v.ClientHost
		m.Topics = membership.SortedSet(v.Topics)
		m.Regex = ""
		m.RebalanceTimeoutMs = v.RebalanceTimeoutMs
		m.Assignor = v.Assignor
		m.Classic = v.Classic
		if v.Regex != nil {
			m.Regex = *v.Regex
		}
	case *grouprecord.ConsumerCurrent:
		m.Epoch = v.Epoch
		m.PreviousEpoch = v.PreviousEpoch
		m.State = membership.MemberState(v.State)
		m.Assigned = ownedOf(v.Assigned, v.Epoch)
		m.PendingRevocation = ownedOf(v.PendingRevocation, v.Epoch)
	default:
		m.Assigned = nil
		m.PendingRevocation = nil
	}
}

func ownedTopics(o Owned) []grouprecord.TopicPartitions {
	list := make([]grouprecord.TopicPartitions, 0, len(o))
	for _, topic := range assignor.SortedTopics(o) {
		t := grouprecord.TopicPartitions{TopicID: topic, Partitions: slices.Sorted(maps.Keys(o[topic]))}
		for _, p := range t.Partitions {
			t.Epochs = append(t.Epochs, o[topic][p])
		}
		list = append(list, t)
	}
	return list
}

// ownedOf reads partitions; older records have no epochs, which then are the member's.
func ownedOf(list []grouprecord.TopicPartitions, memberEpoch int32) Owned {
	o := make(Owned, len(list))
	for _, t := range list {
		if len(t.Partitions) == 0 {
			continue
		}
		partitions := make(map[int32]int32, len(t.Partitions))
		for i, p := range t.Partitions {
			partitions[p] = max(memberEpoch, 0)
			if len(t.Epochs) == len(t.Partitions) {
				partitions[p] = t.Epochs[i]
			}
		}
		o[t.TopicID] = partitions
	}
	return o
}
