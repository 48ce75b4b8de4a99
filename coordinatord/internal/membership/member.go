// Package membership is what consumer, share and streams groups have in common: members that join and leave by heartbeat,
// group and member epochs, static membership, and a target assignment that the coordinator computes.
//
// It owns that state, the records that change it, and the rules for admitting a member. It must never know what is
// assigned, keep timers or do IO.
package membership

import (
	"cmp"
	"maps"
	"slices"

	"chancery.example/chancery.git/services/kafka/grouprecord"
)

// Member epochs with a special meaning.
const (
	// JoinEpoch is sent by a member that joins or rejoins.
	JoinEpoch int32 = 0
	// LeaveEpoch is sent by a member that leaves.
	LeaveEpoch int32 = -1
	// StaticLeaveEpoch is sent by a static member that will return and keeps its assignment until then.
	StaticLeaveEpoch int32 = -2
)

// MemberState is a member's progress towards its target assignment.
type MemberState int8

// The states of a member.
const (
	// Stable members have their whole target assignment.
	Stable MemberState = 0
	// Unrevoked members must revoke something before they can advance.
	Unrevoked MemberState = 1
	// Unreleased members wait for something that another member still owns.
	Unreleased MemberState = 2
)

// Base is the part of a member that is the same in every type of group.
type Base struct {
	ID string
	// Epoch is that of the last target assignment that the member reached.
	Epoch, PreviousEpoch int32
	State                MemberState

	InstanceID, RackID   *string
	ClientID, ClientHost string
	RebalanceTimeoutMs   int32
	// Classic is set for a member that uses the classic protocol.
	Classic *grouprecord.ClassicMember
}

// Common returns the Base of the member that embeds it.
func (b *Base) Common() *Base { return b }

// ReconciledTo reports whether the member has the whole target assignment of an epoch.
func (b *Base) ReconciledTo(epoch int32) bool { return b.State == Stable && b.Epoch == epoch }

// Update applies the optional fields of a heartbeat; nil and -1 mean unchanged.
func (b *Base) Update(instanceID, rackID *string, rebalanceTimeoutMs int32) {
	b.InstanceID = cmp.Or(instanceID, b.InstanceID)
	b.RackID = cmp.Or(rackID, b.RackID)
	if rebalanceTimeoutMs != -1 {
		b.RebalanceTimeoutMs = rebalanceTimeoutMs
	}
}

// Member is a pointer to the member type M of one type of group. Members in a Group are immutable.
type Member[M any] interface {
	*M
	Common() *Base
	// Metadata and Current are the values of the member's two records.
	Metadata() grouprecord.Value
	Current() grouprecord.Value
	// Load sets fields from either value; nil clears the current assignment.
	Load(v grouprecord.Value)
}

// Assignment is the target assignment of one member. Its zero value assigns nothing.
type Assignment[A any] interface {
	Equal(other A) bool
	// Encode and Decode convert to and from the value of a record. Decode ignores its receiver.
	Encode() grouprecord.Value
	Decode(v grouprecord.Value) A
}

// SortedSet returns names sorted and without duplicates, the form in which subscriptions are kept.
func SortedSet(names []string) []string { return slices.Compact(slices.Sorted(slices.Values(names))) }

// Count adds to a counter and removes it at zero.
func Count[K comparable](counters map[K]int, key K, by int) {
	counters[key] += by
	if counters[key] == 0 {
		delete(counters, key)
	}
}

// CountAll is Count for a member's names, and returns the counters. A map never shrinks, and no limit counts what a member has had
// before, so the counters move to a new map when most of them go.
func CountAll(counters map[string]int, names []string, by int) map[string]int {
	before := len(counters)
	for _, name := range names {
		Count(counters, name, by)
	}
	if len(counters) < before/2 {
		return maps.Collect(maps.All(counters))
	}
	return counters
}
