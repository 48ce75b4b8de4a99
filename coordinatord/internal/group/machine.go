package group

import (
	"maps"
	"slices"
	"time"

	"chancery.example/chancery.git/coordinatord/internal/membership"
	"chancery.example/chancery.git/coordinatord/internal/offsets"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/cluster/statemachine"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/recordbatch"
)

var _ statemachine.Machine[Command, *Record, Reply] = (*Machine)(nil)

// Machine is the groups and offsets of one shard.
type Machine struct {
	config  Config
	groups  map[string]*slot
	offsets *offsets.Table
	// producers are those that commit in transactions, by id.
	producers map[int64]*producer
	lastGuard Guard
	alarms    alarms
	expiry    alarm
	// tenantRemoval is set while deleted tenants may have groups.
	tenantRemoval alarm

	// image is the newest metadata that any command has brought, and topicsSince the offset of the last one in which
	// there were topics that had not been there before.
	image       metadata.Reader
	topicsSince int64
	hashes      *membership.Hashes
	links       []linkMatcher

	// charged is what each group of a tenant counts towards the tenant's limits. touched has the groups whose charges may be outdated.
	charged map[string]charge
	touched map[string]struct{}

	// rebalances is for the metrics, and not in the log.
	rebalances map[string]int64
}

// slot holds two views of a group. Commands are decided by the newest view, which includes records that are not durable yet. Listings and
// descriptions read the durable view. The two differ while the group's creation, conversion or deletion is being written. Only the newest
// view has alarms.
type slot struct {
	newest, durable anyGroup
	// arriving is set once a member that comes from the same group in a mirror link's source cluster has sent a request here. It is not in
	// the log.
	arriving bool
	// changedMs is the last timestampMs among the group's records. For an empty modern group, that is when its last member went.
	changedMs int64
	// fencing is set until the members from before a restore have been removed.
	fencing *alarm
}

// New creates an empty machine.
func New(c Config) *Machine {
	m := &Machine{
		config: c, groups: map[string]*slot{}, offsets: offsets.NewTable(c.Budget), image: c.Image, topicsSince: c.Image.Offset(),
		hashes: membership.NewHashes(), producers: map[int64]*producer{}, charged: map[string]charge{}, touched: map[string]struct{}{},
	}
	m.expiry.fire = m.expire
	m.tenantRemoval.fire = m.removeDeletedTenants
	return m
}

// Decide executes a command.
func (m *Machine) Decide(now time.Time, t Ticket, c Command, out *Effects) {
	defer m.settleCharges()
	switch c := c.(type) {
	case *CommitOffsets:
		m.adoptImage(c.Image)
		out.Answer(t, m.commitOffsets(now, c, out))
	case *CommitInTransaction:
		m.adoptImage(c.Image)
		out.Answer(t, m.commitInTransaction(now, c, out))
	case *EndTransaction:
		out.Answer(t, m.endTransaction(c, out))
	case *FetchOffsets:
		m.adoptImage(c.Image)
		m.fetchOffsets(t, c, out)
	case *Heartbeat:
		out.Answer(t, m.heartbeat(now, c))
	case *Join:
		m.join(now, t, c, out)
	case *Sync:
		m.sync(now, t, c, out)
	case *Leave:
		out.Answer(t, m.leave(now, c, out))
	case *ListGroups:
		out.AnswerNow(t, m.listGroups(c))
	case *DescribeGroups:
		out.AnswerNow(t, m.describeGroups(c))
	case *DeleteGroups:
		out.Answer(t, m.deleteGroups(now, c, out))
	case *DeleteOffsets:
		out.Answer(t, m.deleteOffsets(c, out))
	case *ListPositions:
		out.AnswerNow(t, m.listPositions(c))
	case *Count:
		out.AnswerNow(t, m.count())
	case *TopicsGone:
		m.topicsGone(now, c, out)
		out.Answer(t, nil)
	case *ConsumerHeartbeat:
		m.adoptImage(c.Image)
		out.Answer(t, replyOrError(m.consumerHeartbeat(now, c, out)))
	case *ShareHeartbeat:
		m.adoptImage(c.Image)
		out.Answer(t, replyOrError(m.shareHeartbeat(now, c, out)))
	case *DescribeShareGroups:
		out.Answer(t, m.describeShareGroups(c))
	case *ListSharePartitions:
		out.Answer(t, m.listSharePartitions(c))
	case *AlterShareOffsets:
		m.adoptImage(c.Image)
		out.Answer(t, replyOrError(m.alterShareOffsets(now, c, out)))
	case *DeleteShareOffsets:
		m.adoptImage(c.Image)
		out.Answer(t, replyOrError(m.deleteShareOffsets(now, c, out)))
	case *FinishShareOperation:
		out.Answer(t, m.finishShareOperation(now, c, out))
	case *StreamsHeartbeat:
		m.adoptImage(c.Image)
		out.Answer(t, replyOrError(m.streamsHeartbeat(now, c, out)))
	case *DescribeStreamsGroups:
		out.Answer(t, m.describeStreamsGroups(c))
	case *UpdateTopologyDescription:
		out.Answer(t, replyOrError(m.updateTopologyDescription(now, c.Request, out)))
	case *DescribeConsumerGroups:
		m.adoptImage(c.Image)
		out.Answer(t, m.describeConsumerGroups(c))
	case *NewImage:
		m.adoptImage(c.Image)
		if c.DeletedTenants {
			m.alarms.set(&m.tenantRemoval, now)
		}
		if c.NewTopics {
			m.topicsSince = max(m.topicsSince, c.Image.Offset())
		}
		out.Answer(t, nil)
	case *regexResolved:
		m.storeResolved(now, c, out)
		out.Answer(t, nil)
	}
}

// replyOrError makes a refusal the reply. Unlike Effects.Fail, it keeps the message and waits for the log.
func replyOrError(reply Reply, err error) Reply {
	if err != nil {
		return err
	}
	return reply
}

// adoptImage adopts an image if it is newer than the current one.
func (m *Machine) adoptImage(image metadata.Reader) {
	if image != nil && image.Offset() > m.image.Offset() {
		m.image = image
		if m.config.Update != nil {
			m.config.Update(&m.config, image)
		}
	}
}

// Apply changes the newest view.
func (m *Machine) Apply(r *Record) {
	defer m.settleCharges()
	if r.kind != offsetRecord {
		m.touch(r.groupID)
	}
	switch r.kind {
	case offsetRecord:
		m.applyOffset(r)
	case transactionRecord:
		m.applyMarker(r)
	case groupRecord:
		s := m.slotOf(r.groupID)
		switch {
		case r.metadata == nil:
			s.newest = nil
		case r.group != nil:
			s.newest = r.group
		default:
			g := groupFromRecord(r.groupID, r.metadata)
			m.prepareAlarms(g)
			s.newest = g
		}
		if g, ok := s.newest.(*Group); ok {
			r.undo = g.noteStored(r.metadata)
		}
	case modernRecord:
		m.applyModern(r)
	}
	if r.timestampMs != 0 && m.groups[r.groupID] != nil {
		m.groups[r.groupID].changedMs = r.timestampMs
	}
}

func (m *Machine) applyOffset(r *Record) {
	if r.producerID != noProducer {
		if r.offset != nil {
			m.applyPending(r)
			m.ensureGroup(r)
		}
		return
	}
	m.offsets.Set(r.groupID, r.key, r.offset)
	if r.offset != nil {
		m.ensureGroup(r)
	}
}

// ensureGroup creates a simple group for an offset whose group does not exist.
func (m *Machine) ensureGroup(r *Record) {
	s := m.slotOf(r.groupID)
	if s.newest != nil {
		return
	}
	m.touch(r.groupID)
	s.newest = r.group
	if s.newest == nil {
		s.newest = newGroup(r.groupID, r.offset.CommitTimestampMs)
	}
}

// Commit changes the durable view.
func (m *Machine) Commit(now time.Time, offset int64, r *Record, out *Effects) {
	defer m.settleCharges()
	switch r.kind {
	case transactionRecord:
		m.offsets.Settle(r.ending, r.marker.Type == recordbatch.Commit)
		m.seen(now, r.producerID)
		return
	case offsetRecord:
		if r.offset != nil {
			r.offset.RecordOffset = offset
		}
		if r.producerID == noProducer {
			m.offsets.Commit(r.groupID, r.key, r.offset)
		} else {
			m.seen(now, r.producerID)
		}
		if r.offset == nil {
			m.offsets.DropPending(r.groupID, r.key)
		}
		if r.offset != nil {
			s := m.slotOf(r.groupID)
			if s.durable == nil {
				s.durable = m.groupOf(r, s)
			}
		}
	case groupRecord:
		s := m.slotOf(r.groupID)
		if r.metadata == nil {
			s.durable = nil
		} else {
			s.durable = m.groupOf(r, s)
		}
	case modernRecord:
		m.commitModern(r)
	}
	m.tidy(r.groupID)
	m.settle(now, r, errcode.None, out)
}

// settle calls the record's callback once the record has been committed or rolled back, unless its group has been replaced meanwhile.
func (m *Machine) settle(now time.Time, r *Record, reason errcode.Code, out *Effects) {
	if r.settled != nil && m.find(r.groupID) == r.group {
		r.settled(now, reason, out)
	}
}

// groupOf is the group that a record is about: the one that it was decided for, or for a replayed record the newest.
func (m *Machine) groupOf(r *Record, s *slot) anyGroup {
	if r.group != nil {
		return r.group
	}
	return s.newest
}

// Rollback reverts the records that were applied but not committed.
func (m *Machine) Rollback(now time.Time, records []*Record, reasons []errcode.Code, out *Effects) {
	defer m.settleCharges()
	// Newest first, so that one change after the other is undone.
	for _, r := range slices.Backward(records) {
		if r.undo != nil {
			r.undo()
			r.undo = nil
		}
	}
	for i, r := range records {
		m.touch(r.groupID)
		if r.kind == offsetRecord && r.producerID == noProducer {
			m.offsets.Revert(r.groupID, r.key)
		}
		if s := m.groups[r.groupID]; s != nil && s.newest != s.durable {
			m.abandon(s.newest, reasons[i], out)
			s.newest = s.durable
			m.revive(now, s.newest, out)
		} else if s != nil && r.kind == modernRecord {
			m.revive(now, s.newest, out)
		}
		m.tidy(r.groupID)
	}
	for i, r := range slices.Backward(records) {
		m.revertTransactional(r)
		if g, ok := r.group.(*shareGroup); ok {
			g.rolledBack(r)
		}
		m.settle(now, r, reasons[i], out)
	}
}

// abandon fails the parked requests of a group that no longer exists, and cancels its alarms.
func (m *Machine) abandon(group anyGroup, reason errcode.Code, out *Effects) {
	if c, ok := group.(modernGroup); ok {
		for id := range c.soft().alarms {
			m.forgetMember(c, id)
		}
		return
	}
	g, ok := group.(*Group)
	if !ok {
		return
	}
	for _, mem := range g.order {
		m.answerJoin(g, mem, JoinError(mem.id, reason), out)
		m.answerSync(mem, SyncError(reason), out)
		m.alarms.cancel(&mem.session)
	}
	for _, a := range g.pendingJoin {
		m.alarms.cancel(a)
	}
	m.alarms.cancel(&g.joinAlarm)
	m.alarms.cancel(&g.syncAlarm)
}

// revive restarts the timers of a group whose replacement was rolled back. Its members get a full session timeout.
func (m *Machine) revive(now time.Time, group anyGroup, out *Effects) {
	switch g := group.(type) {
	case modernGroup:
		m.resetSoftState(now, g)
	case *Group:
		for _, mem := range g.order {
			m.keepAlive(now, mem)
		}
		if g.state == preparingRebalance || g.state == completingRebalance {
			m.prepareRebalance(now, g, "the group could not be converted", out)
		}
	}
}

// Loaded starts the session timeouts of all members.
func (m *Machine) Loaded(now time.Time, out *Effects) {
	m.alarms.set(&m.expiry, now.Add(m.config.OffsetsRetentionCheckInterval))
	for _, s := range m.groups {
		if c, ok := s.newest.(modernGroup); ok {
			m.resetSoftState(now, c)
		}
		g, ok := s.newest.(*Group)
		if !ok {
			continue
		}
		for _, mem := range g.order {
			m.keepAlive(now, mem)
		}
		switch {
		case len(g.members) > m.config.MaxSize:
			m.prepareRebalance(now, g, "the loaded group is larger than group.max.size", out)
		case g.loadedOutdated:
			m.prepareRebalance(now, g, "the loaded assignment is outdated", out)
		}
	}
	m.fenceRestoredGroups(now)
}

// Due is when Tick has something to do.
func (m *Machine) Due() time.Time { return m.alarms.next() }

// Tick fires the alarms that are due. It stops after the first that writes records, because those are applied only after Tick returns, and
// the next alarm must see their effect.
func (m *Machine) Tick(now time.Time, out *Effects) {
	defer m.settleCharges()
	for len(out.Records()) == 0 {
		a := m.alarms.pop(now)
		if a == nil {
			return
		}
		a.fire(now, out)
	}
}

// find is the newest view of a group; nil when it does not exist.
func (m *Machine) find(id string) anyGroup {
	if s := m.groups[id]; s != nil {
		return s.newest
	}
	return nil
}

func (m *Machine) slotOf(id string) *slot {
	s := m.groups[id]
	if s == nil {
		s = &slot{}
		m.groups[id] = s
		m.announce(id, true)
	}
	return s
}

// tidy removes the slot of a group that exists in neither view.
func (m *Machine) tidy(id string) {
	if s := m.groups[id]; s != nil && s.newest == nil && s.durable == nil {
		delete(m.groups, id)
		m.announce(id, false)
	}
}

// create returns a new classic group. It becomes part of the machine only when the caller appends its record.
func (m *Machine) create(now time.Time, id string) *Group {
	g := newGroup(id, now.UnixMilli())
	m.prepareAlarms(g)
	return g
}

// prepareAlarms sets the callbacks of a group's alarms.
func (m *Machine) prepareAlarms(g *Group) {
	g.joinAlarm.fire = func(now time.Time, out *Effects) { m.completeJoin(now, g, out) }
	g.syncAlarm.fire = func(now time.Time, out *Effects) { m.expireSync(now, g, out) }
	for _, mem := range g.order {
		m.prepareSession(g, mem)
	}
}

func (m *Machine) prepareSession(g *Group, mem *member) {
	mem.session.fire = func(now time.Time, out *Effects) { m.expireSession(now, g, mem, out) }
}

// keepAlive restarts a member's session timeout.
func (m *Machine) keepAlive(now time.Time, mem *member) {
	m.alarms.set(&mem.session, now.Add(time.Duration(mem.sessionTimeoutMs)*time.Millisecond))
}

// count counts the durable groups with their members, and the durable offsets.
func (m *Machine) count() Counts {
	c := Counts{Offsets: m.offsets.Len(), Rebalances: maps.Clone(m.rebalances)}
	for _, s := range m.groups {
		if s.durable != nil {
			c.Groups++
			c.Members += s.durable.Size()
		}
	}
	return c
}

// countRebalance counts a classic group's new generation, or another group's new target assignment.
func (m *Machine) countRebalance(groupType string) {
	if m.rebalances == nil {
		m.rebalances = map[string]int64{}
	}
	m.rebalances[groupType]++
}
