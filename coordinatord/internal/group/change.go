package group

import (
	"slices"
	"strings"
	"time"

	"chancery.example/chancery.git/coordinatord/internal/membership"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/grouprecord"
)

// change is a transaction on a modern group. Its records take effect as they are written, so each step of a heartbeat sees
// the steps before it. Both discard and finish restore the group: lasting changes come only from the runtime's Apply.
//
// A group is modified only by records, and each record has an undo. At its end, a change undoes them all. finish then hands the records to
// the runtime, which applies and appends them. If the request was refused, discard drops them.
type change struct {
	m        *Machine
	now      time.Time
	group    modernGroup
	settings Settings
	records  []*Record
	undo     []func()
	// then holds changes of soft state, which must not happen if the request is refused.
	then []func(out *Effects)
}

// begin starts a change. The caller must end it with finish or discard.
func (m *Machine) begin(now time.Time, g modernGroup) *change {
	return &change{m: m, now: now, group: g, settings: m.settingsOf(g)}
}

// open starts the change of a heartbeat. A joining member creates a missing group, or converts a classic one where possible.
func open[G modernGroup](m *Machine, now time.Time, groupType, id string, joining bool, out *Effects) (*change, G, error) {
	old := m.find(id)
	g, ok := old.(G)
	classic, _ := old.(*Group)
	convertible := classic != nil && (groupType == grouprecord.ConsumerGroup || groupType == grouprecord.StreamsGroup && classic.isEmpty())
	switch {
	case ok:
		return m.begin(now, g), g, nil
	case old == nil && !joining:
		return nil, g, errcode.GroupIdNotFound.Errorf("%s%s group %s not found.", strings.ToUpper(groupType[:1]), groupType[1:], id)
	case old != nil && (!joining || !convertible):
		return nil, g, wrongGroupType(id, groupType)
	}
	g, _ = newModernGroup(groupType, id).(G)
	c := m.begin(now, g)
	if classic != nil {
		return c, g, c.convert(classic, out)
	}
	return c, g, nil
}

// write adds records to the change and applies them to the group.
func (c *change) write(entries ...*grouprecord.Entry) {
	for _, e := range entries {
		c.records = append(c.records, &Record{
			kind: modernRecord, groupID: e.Group, producerID: noProducer, entry: e, group: c.group, timestampMs: c.now.UnixMilli(),
		})
		c.undo = append(c.undo, c.m.applyEntry(c.group, e))
	}
}

// discard restores the group. It does nothing after finish, so it can be deferred.
func (c *change) discard() {
	for _, undo := range slices.Backward(c.undo) {
		undo()
	}
	c.undo = nil
}

// finish updates soft state and hands the records to the runtime.
func (c *change) finish(out *Effects) {
	for _, f := range c.then {
		f(out)
	}
	for _, r := range c.records {
		if e := r.entry; e != nil && e.Type == c.group.Head().Layout.Member && c.group.Lookup(e.Name) == nil {
			c.m.forgetMember(c.group, e.Name)
		}
		out.Append(r)
	}
	c.discard()
}

// finishHeartbeat is finish for the heartbeat of a member that stays: its session starts over.
func (c *change) finishHeartbeat(mem *membership.Base, joining bool, out *Effects) {
	c.finish(out)
	c.m.alarms.set(&c.m.alarmsOf(c.group, mem.ID).session, c.now.Add(c.settings.SessionTimeout))
	if joining {
		c.log("member joined", "member", mem.ID)
	}
}

func (c *change) log(message string, args ...any) {
	c.m.config.Logger.Info(message, append([]any{"group", c.group.groupID(), "type", c.group.typeName()}, args...)...)
}

// metadataHash returns the hash of the group's topics. Unless subscriptions changed, it is only computed for a new image.
func (c *change) metadataHash(subscriptionsChanged bool) int64 {
	soft := c.group.soft()
	if !subscriptionsChanged && soft.hashed == c.m.image {
		return c.group.Head().MetadataHash
	}
	c.then = append(c.then, func(*Effects) { soft.hashed = c.m.image })
	return c.m.hashes.Of(c.m.image, c.group.Topics())
}

// bumpEpoch bumps the group epoch if forced, or if the metadata of the group's topics has changed.
func (c *change) bumpEpoch(force bool) {
	h := c.group.Head()
	if hash := c.metadataHash(force); force || hash != h.MetadataHash {
		c.write(c.group.EpochRecord(h.Epoch+1, hash))
	}
}

// assignmentDue reports whether the target assignment is outdated and old enough to be replaced.
func (c *change) assignmentDue() bool {
	h := c.group.Head()
	return h.TargetEpoch < h.Epoch && (h.TargetTimestampMs == 0 || sinceStored(c.now, h.TargetTimestampMs) >= c.settings.AssignmentInterval)
}

// sinceStored is the time since a stored timestamp, for what a group waits for. If the clock has stepped back, or another machine's
// was ahead, the distance counts, so that no wait is more than twice as long as it should be.
func sinceStored(now time.Time, timestampMs int64) time.Duration {
	return now.Sub(time.UnixMilli(timestampMs)).Abs()
}

// writeTarget writes the records of a new target assignment.
func (c *change) writeTarget(assignorName string, entries []*grouprecord.Entry) {
	c.write(entries...)
	c.then = append(c.then, func(*Effects) { c.m.countRebalance(c.group.typeName()) })
	c.log("computed a target assignment", "epoch", c.group.Head().Epoch, "assignor", assignorName, "members", c.group.Size())
}

// writeCurrent writes a member's current assignment, and starts or stops its rebalance timeout.
func (c *change) writeCurrent(e *grouprecord.Entry) {
	c.write(e)
	mem := c.group.Lookup(e.Name)
	if mem.Classic != nil {
		return
	}
	c.then = append(c.then, func(*Effects) {
		if mem.State == membership.Unrevoked {
			c.m.awaitRevocation(c.now, c.group, mem)
		} else {
			c.m.alarms.cancel(&c.m.alarmsOf(c.group, mem.ID).revoke)
		}
	})
}

// remove deletes members and bumps the group epoch.
func (c *change) remove(ids ...string) {
	h := c.group.Head()
	for _, id := range ids {
		c.write(h.MemberTombstones(id)...)
	}
	c.bumpEpoch(true)
	if c.group.Size() == 0 {
		// The next member must not wait for the assignment interval.
		c.write(h.TargetEpochRecord(0))
	}
}
