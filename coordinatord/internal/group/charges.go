package group

import (
	"chancery.example/chancery.git/coordinatord/internal/budget"
	"chancery.example/chancery.git/services/kafka/grouprecord"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// This file counts what groups hold towards their tenants' limits: members, bytes and share-partitions. Code that changes a group only
// marks it with touch. At the end of the machine's call, settleCharges measures each marked group again, and gives the tenant's account
// the difference. To weigh something is to estimate its bytes. limits.go refuses what would exceed a limit.

// protocolOverheadBytes is what a classic member's protocol takes apart from its name and metadata.
const protocolOverheadBytes = 64

// charge is what a group counts towards its tenant's limits. The table of offsets counts those by itself.
type charge struct{ members, bytes, sharePartitions int64 }

// touch notes that a group's charge may have changed. Every entry point of the machine ends with settleCharges.
func (m *Machine) touch(id string) {
	if m.config.Budget.Counts(id) {
		m.touched[id] = struct{}{}
	}
}

// settleCharges brings the tenants' accounts in line with the newest view of the touched groups.
func (m *Machine) settleCharges() {
	for id := range m.touched {
		delete(m.touched, id)
		before := m.charged[id]
		now := chargeOf(m.find(id))
		m.config.Budget.Add(id, tenant.GroupMembers, now.members-before.members)
		m.config.Budget.Add(id, tenant.GroupBytes, now.bytes-before.bytes)
		m.config.Budget.Add(id, tenant.SharePartitions, now.sharePartitions-before.sharePartitions)
		m.charged[id] = now
		if now == (charge{}) {
			delete(m.charged, id)
		}
	}
}

// chargeOf measures a group, which may be nil. A *Group is a classic one.
func chargeOf(group anyGroup) (c charge) {
	switch g := group.(type) {
	case *Group:
		c = charge{members: int64(len(g.members) + len(g.pendingJoin)), bytes: int64(len(g.id) + len(g.protocolType))}
		for _, mem := range g.order {
			c.bytes += identityBytes(mem.id, mem.clientID, mem.instanceID) + protocolBytes(mem.protocols) + int64(len(mem.assignment))
		}
		for id := range g.pendingJoin {
			c.bytes += int64(len(id))
		}
		c.bytes = max(c.bytes, g.storedBytes())
	case modernGroup:
		c = charge{members: int64(g.Size()), bytes: int64(len(g.groupID())) + g.soft().weights.total}
		if s, ok := g.(*shareGroup); ok {
			// The state of each partition is kept under the group's id.
			c.sharePartitions = s.Partitions.Count()
			c.bytes += c.sharePartitions * int64(len(s.ID))
		}
	}
	return c
}

// storedBytes weighs the record that a group keeps. That shares its bytes with the members, but outlasts them until a rebalance ends.
func (g *Group) storedBytes() (bytes int64) {
	if g.stored == nil {
		return 0
	}
	for _, mem := range g.stored.Members {
		bytes += identityBytes(mem.MemberID, mem.ClientID, mem.InstanceID) + int64(len(mem.Subscription)+len(mem.Assignment))
	}
	return bytes
}

func identityBytes(memberID, clientID string, instanceID *string) int64 {
	return int64(len(memberID)+len(clientID)) + budget.Weigh(instanceID)
}

func protocolBytes(protocols []protocol) (bytes int64) {
	for _, p := range protocols {
		bytes += int64(protocolOverheadBytes + len(p.Name) + len(p.Metadata))
	}
	return bytes
}

// weights has the weight of each record of a tenant's modern group.
type weights struct {
	byKey map[weightKey]int64
	total int64
}

type weightKey struct {
	recordType int16
	name       string
}

// Task offsets are in no record, so they are weighed under types that none has.
const taskOffsetsType, taskEndOffsetsType int16 = -1, -2

// set returns the weight before.
func (w *weights) set(k weightKey, bytes int64) int64 {
	before := w.byKey[k]
	w.total += bytes - before
	switch {
	case bytes == 0:
		delete(w.byKey, k)
	case w.byKey == nil:
		w.byKey = map[weightKey]int64{k: bytes}
	default:
		w.byKey[k] = bytes
	}
	return before
}

// applyEntry applies a record to a modern group, and weighs it.
func (m *Machine) applyEntry(g modernGroup, e *grouprecord.Entry) (undo func()) {
	undoEntry := g.Apply(e)
	if !m.config.Budget.Counts(e.Group) {
		return undoEntry
	}
	var bytes int64
	if e.Value != nil {
		bytes = int64(len(e.Name)) + budget.Weigh(e.Value)
	}
	w := &g.soft().weights
	k := weightKey{e.Type, e.Name}
	before := w.set(k, bytes)
	return func() {
		w.set(k, before)
		undoEntry()
	}
}
