package group

import (
	"errors"
	"maps"
	"slices"
	"time"

	"chancery.example/chancery.git/coordinatord/internal/assignor"
	"chancery.example/chancery.git/coordinatord/internal/consumer"
	"chancery.example/chancery.git/services/kafka/errcode"
)

// This file changes a running group's protocol, so that an application can move to the consumer protocol (KIP-848) one member at a time.
// An upgrade turns a classic group, the type *Group, into a consumer group when the first member of the new protocol joins. The other
// members go on with the classic protocol; see consumer_classic.go. A downgrade turns it back when only such members are left.

var errCustomAssignor = errors.New("an unsupported custom assignor is in use. Please refer to the documentation or switch to a default " +
	"assignor before re-attempting the upgrade")

// convert makes the change's new group replace a classic group. Committed offsets stay.
func (c *change) convert(old *Group, out *Effects) error {
	c.records = append(c.records, groupTombstone(old))
	c.then = append(c.then, func(out *Effects) {
		c.m.abandon(old, errcode.RebalanceInProgress, out)
		for _, id := range slices.Sorted(maps.Keys(old.members)) {
			if mem := c.group.Lookup(id); mem != nil {
				c.m.alarms.set(&c.m.alarmsOf(c.group, id).session, c.now.Add(sessionTimeout(mem, c.settings)))
			}
		}
		c.log("converted a classic group", "members", len(old.members))
	})
	if g, ok := c.group.(*consumerGroup); ok && !old.isEmpty() {
		return g.upgrade(c, old, out)
	}
	return nil
}

// upgrade copies the members of a classic group, which keep their protocol and partitions; the generation becomes the epoch.
// As in Kafka, members that wait in a rebalance must rejoin even if the conversion fails.
func (g *consumerGroup) upgrade(c *change, old *Group, out *Effects) error {
	m := c.m
	if err := m.canUpgrade(old); err != nil {
		return err
	}
	u := newUpgrade(m.image, old)
	members, err := u.members()
	if err != nil {
		m.config.Logger.Warn("classic group cannot become a consumer group", "group", old.id, "error", err)
		for _, mem := range old.order {
			m.answerJoin(old, mem, JoinError(mem.id, errcode.RebalanceInProgress), out)
			m.answerSync(mem, SyncError(errcode.RebalanceInProgress), out)
		}
		return errcode.GroupIdNotFound.Errorf("Cannot upgrade classic group %s to consumer group because %s.", old.id, conversionFailure(err))
	}
	target := map[string]assignor.Partitions{}
	for _, mem := range members {
		target[mem.ID] = mem.Assigned.Partitions()
		c.write(g.MetadataRecord(mem))
	}
	c.write(g.EpochRecord(u.epoch, c.metadataHash(true)))
	c.write(g.TargetRecords(target, 0)...)
	if u.needsTarget(g.Topics()) {
		c.bumpEpoch(true)
	}
	for _, mem := range members {
		c.write(g.CurrentRecord(mem))
	}
	c.then = append(c.then, c.splitUpgrade)
	return nil
}

// splitUpgrade lets an upgrade take several batches, since it is about three times as large as the classic group's record. Any first
// part is safe, because the members' epochs come last: a member without one is fenced, and rejoins. An upgrade that may never be stored
// whole stays in one batch, so that its refusal leaves the classic group as it is.
func (c *change) splitUpgrade(out *Effects) {
	if !slices.ContainsFunc(c.records, func(r *Record) bool { return batchBytes(r) > c.m.config.MaxBatchBytes() }) {
		out.Split()
	}
}

// conversionFailure is the reason that clients get for a failed conversion.
func conversionFailure(err error) string {
	if errors.Is(err, errCustomAssignor) {
		return errCustomAssignor.Error()
	}
	return errProtocol.Error()
}

// canUpgrade returns the reason why a non-empty classic group cannot be converted, if any.
func (m *Machine) canUpgrade(g *Group) error {
	var reason string
	switch {
	case !m.config.Consumer.Upgrade:
		reason = "online upgrade is disabled"
	case g.protocolType != consumerProtocolType:
		reason = "the group does not use the consumer embedded protocol"
	case len(g.members) > m.config.Consumer.MaxSize:
		reason = "the group size exceeds the consumer group maximum size"
	default:
		return nil
	}
	m.config.Logger.Info("classic group cannot become a consumer group", "group", g.id, "reason", reason)
	return errcode.GroupIdNotFound.Errorf("Cannot upgrade classic group %s to consumer group because %s.", g.id, reason)
}

// canDowngrade reports whether the group becomes a classic group once some members have left: at least one member must remain,
// and all that remain must use the classic protocol.
func (m *Machine) canDowngrade(g *consumerGroup, leaving []string) bool {
	classic := g.Counts.Classic
	for _, id := range leaving {
		if g.Members[id].Classic != nil {
			classic--
		}
	}
	left := len(g.Members) - len(leaving)
	if classic != left || left <= 0 {
		return false
	}
	var reason string
	switch {
	case !m.config.Consumer.Downgrade:
		reason = "online downgrade is disabled"
	case left > m.config.MaxSize:
		reason = "the group size exceeds the classic group maximum size"
	case m.isTooLargeToDowngrade(g):
		reason = "its record would exceed max.message.bytes"
	default:
		return true
	}
	m.config.Logger.Info("consumer group cannot become a classic group", "group", g.ID, "reason", reason)
	return false
}

// canReplaceLast reports whether a classic member that replaces a static member turns the group into a classic group, because
// it replaces the last member that uses the consumer protocol.
func (m *Machine) canReplaceLast(g *consumerGroup, owner *consumer.Member) bool {
	return owner != nil && owner.Classic == nil && g.Counts.Classic == len(g.Members)-1 &&
		m.config.Consumer.Downgrade && len(g.Members) <= m.config.MaxSize && !m.isTooLargeToDowngrade(g)
}

// isTooLargeToDowngrade reports whether the log has refused a downgrade, and neither has its limit grown since nor the group shrunk to half.
func (m *Machine) isTooLargeToDowngrade(g *consumerGroup) bool {
	refused := g.refusedDowngrade
	return m.config.MaxBatchBytes() <= refused.maxBatchBytes && len(g.Members) > refused.members/2
}

// stayConsumerGroup follows a downgrade that was too large for the log. The members still leave, or their partitions would never be read.
func (m *Machine) stayConsumerGroup(now time.Time, g *consumerGroup, leaving []string, out *Effects) {
	m.config.Logger.Warn("a consumer group is too large to become a classic group; raise max.message.bytes of __consumer_offsets", "group", g.ID)
	g.refusedDowngrade.maxBatchBytes = m.config.MaxBatchBytes()
	g.refusedDowngrade.members = len(g.Members)
	leaving = slices.DeleteFunc(slices.Clone(leaving), func(id string) bool { return g.Members[id] == nil })
	if len(leaving) > 0 {
		m.removeMembers(now, g, leaving, "its removal was rolled back", out)
	}
}

// downgrade finishes a change by turning the group into a classic group, without the leaving members. A joining member comes
// last, so that it is not the leader. Members keep their target assignment, or rejoin if there is a reason to rebalance.
// It returns the assignor for which the members have voted.
func (g *consumerGroup) downgrade(c *change, leaving []string, joining, reason string, out *Effects) string {
	m := c.m
	classic := newGroup(g.ID, c.now.UnixMilli())
	for _, mem := range g.SortedMembers() {
		if mem.ID != joining && !slices.Contains(leaving, mem.ID) {
			classic.insert(downgradeMember(mem))
		}
	}
	if joining != "" {
		classic.insert(downgradeMember(g.Members[joining]))
	}
	chosen := classic.selectProtocol()
	classic.state = stable
	classic.protocolType = consumerProtocolType
	classic.protocol = &chosen
	classic.subscribed = classic.subscriptions()
	for _, mem := range classic.order {
		mem.assignment = writeAssignment(m.image, g.ID, g.Target[mem.id], mem.metadata(chosen))
	}
	c.write(g.Tombstones()...)
	// UNKNOWN_SERVER_ERROR is how the log refuses records that are too large.
	c.records[len(c.records)-1].settled = func(now time.Time, code errcode.Code, out *Effects) {
		if code == errcode.UnknownServerError {
			m.stayConsumerGroup(now, g, leaving, out)
		}
	}
	c.finish(out)
	// As in Kafka, the generation is the group epoch from before this change.
	classic.generation = g.Epoch
	r := classic.record(classic.assignments())
	if reason != "" {
		r.metadata.Leader = nil // A coordinator that loads this record must rebalance too.
	}
	out.Append(r)
	m.prepareAlarms(classic)
	for _, mem := range classic.order {
		m.keepAlive(c.now, mem)
	}
	c.log("converting to a classic group", "members", len(classic.members))
	if reason != "" {
		m.prepareRebalance(c.now, classic, reason, out)
	}
	return chosen
}

// downgradeMember is a member of a consumer group that uses the classic protocol as one of a classic group.
func downgradeMember(mem *consumer.Member) *member {
	return &member{
		id: mem.ID, instanceID: mem.InstanceID, clientID: mem.ClientID, clientHost: mem.ClientHost,
		rebalanceTimeoutMs: mem.RebalanceTimeoutMs, sessionTimeoutMs: mem.Classic.SessionTimeoutMs, protocols: mem.Classic.Protocols,
	}
}
