package group

import (
	"time"

	"chancery.example/chancery.git/coordinatord/internal/offsets"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/grouprecord"
)

// expire deletes expired offsets, and empty groups that have none left.
func (m *Machine) expire(now time.Time, out *Effects) {
	m.alarms.set(&m.expiry, now.Add(m.config.OffsetsRetentionCheckInterval))
	m.alarms.set(&m.tenantRemoval, now) // A request that was on its way may have created a group since the deletion.
	m.hashes.Prune(m.image)
	if m.config.TimeInDoubt != nil && m.config.TimeInDoubt() {
		return
	}
	out.Split()
	m.expireProducers(now)
	before := len(out.Records())
	for id, s := range m.groups {
		g := s.newest
		if g == nil || isShareGroup(g) || !m.expireOffsets(now, g, out) {
			continue
		}
		if g.isEmpty() && !awaitsMember(g) && !m.offsets.HasOpen(id) {
			m.deleteGroup(now, g, out)
		}
	}
	if n := len(out.Records()) - before; n > 0 {
		m.config.Logger.Info("deleting expired offsets and empty groups", "records", n)
	}
}

// awaitsMember reports whether a pending member is about to join.
func awaitsMember(g anyGroup) bool {
	classic, ok := g.(*Group)
	return ok && len(classic.pendingJoin) > 0
}

// expireOffsets deletes a group's expired offsets, and reports whether no others are left.
func (m *Machine) expireOffsets(now time.Time, g anyGroup, out *Effects) bool {
	emptyMs := m.emptySince(g)
	may := subscriptionsKnown(g) && !metadata.WasSuspended(m.image, g.groupID(), now, m.config.OffsetsRetention)
	none := true
	for k, v := range m.offsets.AllNewest(g.groupID()) {
		if may && !g.SubscribedTo(k.Topic) && m.expired(now, v, emptyMs) && !m.offsets.IsOpen(g.groupID(), k) {
			out.Append(offsetTombstone(g, k))
		} else {
			none = false
		}
	}
	return none
}

// subscriptionsKnown reports whether it is certain which topics a group does not consume. Only their offsets may expire.
func subscriptionsKnown(group anyGroup) bool {
	switch g := group.(type) {
	case *Group:
		return g.protocolType == "" || g.state == empty || (g.state == stable && g.subscribed != nil)
	case *consumerGroup:
		for expression := range g.Counts.Regexes {
			if g.Resolved[expression] == nil {
				return false
			}
		}
	}
	return true
}

// emptySince returns when a group became empty, or NoTimestamp if it has members or the time is unknown.
func (m *Machine) emptySince(g anyGroup) int64 {
	if !g.isEmpty() {
		return grouprecord.NoTimestamp
	}
	if classic, ok := g.(*Group); ok {
		return classic.sinceMs
	}
	return m.groups[g.groupID()].changedMs
}

// expired counts the retention from the later of the commit and emptyMs, unless the client gave the offset its own expiry time.
func (m *Machine) expired(now time.Time, v *offsets.Value, emptyMs int64) bool {
	if v.ExpireTimestampMs != grouprecord.NoTimestamp {
		return now.UnixMilli() >= v.ExpireTimestampMs
	}
	return now.UnixMilli()-max(v.CommitTimestampMs, emptyMs) >= m.config.OffsetsRetention.Milliseconds()
}
