package group

import (
	"time"

	"chancery.example/chancery.git/coordinatord/internal/offsets"
	"chancery.example/chancery.git/services/kafka/grouprecord"
	"chancery.example/chancery.git/services/lib/metadata"
)

// expire deletes expired offsets, and empty groups that have none left.
func (m *Machine) expire(now time.Time, out *Effects) {
	m.alarms.set(&m.expiry, now.Add(m.config.OffsetsRetentionCheckInterval))
	m.alarms.set(&m.tenantRemoval, now) // A request that was on its way may have created a group since the deletion.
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
	base, may := expiryBase(g)
	may = may && !metadata.WasSuspended(m.image, g.groupID(), now, m.config.OffsetsRetention)
	none := true
	for k, v := range m.offsets.AllNewest(g.groupID()) {
		if may && !g.SubscribedTo(k.Topic) && m.expired(now, v, base(v)) && !m.offsets.IsOpen(g.groupID(), k) {
			out.Append(offsetTombstone(g, k))
		} else {
			none = false
		}
	}
	return none
}

// expiryBase returns the time from which the retention of an offset counts, and whether the group's offsets may expire at all:
// not while it has members, but for a consumer group's offsets of topics that it does not subscribe to any more.
func expiryBase(group anyGroup) (base func(*offsets.Value) int64, may bool) {
	committed := func(v *offsets.Value) int64 { return v.CommitTimestampMs }
	g, ok := group.(*Group)
	switch {
	case !ok:
		return committed, true
	case g.protocolType == "":
		return committed, true
	case g.state == empty:
		if g.sinceMs == grouprecord.NoTimestamp {
			return committed, true
		}
		return func(*offsets.Value) int64 { return g.sinceMs }, true
	case g.state == stable && g.subscribed != nil:
		return committed, true
	}
	return committed, false
}

// expired uses the offset's own expiry time if the client set one.
func (m *Machine) expired(now time.Time, v *offsets.Value, baseMs int64) bool {
	if v.ExpireTimestampMs != grouprecord.NoTimestamp {
		return now.UnixMilli() >= v.ExpireTimestampMs
	}
	return now.UnixMilli()-baseMs >= m.config.OffsetsRetention.Milliseconds()
}
