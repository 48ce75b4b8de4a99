package group

import (
	"cmp"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/coordinatord/internal/budget"
	"chancery.example/chancery.git/coordinatord/internal/offsets"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// This file refuses the members, assignments and offsets for which a group's tenant has no room; charges.go counts what it has.

// A tenant at a limit must be able to go on with what it has, and that varies in size: a member's metadata with every rebalance, an
// offset's with every commit. So what exists may always grow to an ordinary size. The limits on counts bound that.
const (
	ordinaryMemberBytes         = 4096
	ordinaryOffsetMetadataBytes = 256
)

// checkGrowth fails if a group's tenant has no room for more members or bytes.
func (m *Machine) checkGrowth(id string, members, bytes int64) error {
	if err := m.config.Budget.Check(id, tenant.GroupMembers, members); err != nil {
		return err
	}
	return m.config.Budget.Check(id, tenant.GroupBytes, bytes)
}

// checkJoin fails if a tenant has no room for a JoinGroup to a classic group.
func (m *Machine) checkJoin(now time.Time, g *Group, c *Join, protocols []protocol) error {
	if !m.config.Budget.Counts(g.id) {
		return nil
	}
	req := c.Request
	bytes := protocolBytes(protocols)
	old := g.members[req.MemberID]
	if req.MemberID == "" && req.InstanceID != nil {
		old = g.static[*req.InstanceID]
	}
	var members int64
	switch {
	case old != nil && bytes <= ordinaryMemberBytes:
		return nil
	case old != nil:
		return m.checkGrowth(g.id, 0, bytes-protocolBytes(old.protocols))
	case req.MemberID == "", m.joinsFromSource(now, g, req):
		members = 1
	case g.pendingJoin[req.MemberID] == nil:
		return nil // It is refused as unknown.
	}
	// The client id and the instance id count twice, because the member's id will begin with one of them.
	bytes += 2*identityBytes("", c.ClientID, req.InstanceID) + int64(len(req.ProtocolType))
	if m.find(g.id) == nil {
		bytes += int64(len(g.id))
	}
	return m.checkGrowth(g.id, members, bytes)
}

// checkAssignments fails if a tenant has no room for what the leader of a classic group assigns.
func (m *Machine) checkAssignments(g *Group, assignments map[string][]byte) error {
	var before, after int64
	for _, mem := range g.order {
		before += int64(len(mem.assignment))
		after += int64(len(assignments[mem.id]))
	}
	if after <= ordinaryMemberBytes*int64(len(g.order)) {
		return nil
	}
	return m.checkGrowth(g.id, 0, after-before)
}

// checkMember fails if a tenant has no room for what a change has written so far, which is a member's metadata. The assignment
// that follows is the coordinator's own: it counts, but is never refused.
func (c *change) checkMember(id string) error {
	g := c.group
	if len(c.records) == 0 || !c.m.config.Budget.Counts(g.groupID()) {
		return nil
	}
	before := c.m.charged[g.groupID()]
	after := chargeOf(g)
	if after.members <= before.members && g.soft().weights.byKey[weightKey{g.Head().Layout.Member, id}] <= ordinaryMemberBytes {
		return nil
	}
	return c.m.checkGrowth(g.groupID(), after.members-before.members, after.bytes-before.bytes)
}

// checkSharePartitions fails if a tenant has no room for the state of more share-partitions.
func (m *Machine) checkSharePartitions(id string, added int64) error {
	if err := m.config.Budget.Check(id, tenant.SharePartitions, added); err != nil {
		return err
	}
	return m.checkGrowth(id, 0, added*int64(len(id)))
}

// mayKeepTaskOffsets weighs what a member of a streams group reports. It is only a hint for the assignor, so without room it is
// dropped and the member stays.
func (m *Machine) mayKeepTaskOffsets(g *streamsGroup, k weightKey, reported []kmsg.TaskOffset) bool {
	if !m.config.Budget.Counts(g.ID) {
		return true
	}
	bytes := budget.Weigh(reported)
	if bytes > ordinaryMemberBytes && m.checkGrowth(g.ID, 0, bytes-g.weights.byKey[k]) != nil {
		return false
	}
	g.weights.set(k, bytes)
	m.touch(g.ID)
	return true
}

// commitGrowth is what the accepted offsets of one commit add.
type commitGrowth struct{ offsets, bytes int64 }

// checkOffset fails if a tenant has no room for one more offset of a commit. Those that the group has already are not affected.
func (m *Machine) checkOffset(r *Record, grown *commitGrowth) error {
	if !m.config.Budget.Counts(r.groupID) {
		return nil
	}
	old := m.offsets.Newest(r.groupID, r.key)
	if r.producerID != noProducer && m.offsets.IsOpen(r.groupID, r.key) {
		old = m.offsets.Pending(r.producerID, r.groupID, r.key) // Each further transaction keeps an offset of its own.
	}
	if old != nil && len(r.offset.Metadata) <= max(ordinaryOffsetMetadataBytes, len(old.Metadata)) {
		return nil
	}
	next := commitGrowth{grown.offsets, grown.bytes + offsets.Bytes(r.groupID, r.key, r.offset) - offsets.Bytes(r.groupID, r.key, old)}
	var tooMany error
	if old == nil {
		next.offsets++
		tooMany = m.config.Budget.Check(r.groupID, tenant.Offsets, next.offsets)
	}
	tooLarge := m.config.Budget.Check(r.groupID, tenant.OffsetBytes, next.bytes)
	if err := cmp.Or(tooMany, tooLarge); err != nil {
		return err
	}
	*grown = next
	return nil
}
