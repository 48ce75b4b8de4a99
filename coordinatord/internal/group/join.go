package group

import (
	"bytes"
	"math"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/kafka/errcode"
)

// A rebalance of a classic group has two phases. In the first, which is here, each member sends JoinGroup and gets no answer until all
// have done so, or the rebalance timeout has passed. The answers start a new generation, and give one member, the leader, everybody's
// subscriptions. In the second (sync.go), the leader's SyncGroup brings the assignment, which the others' SyncGroup waits for.
//
// A member gives up its partitions before it joins, or with a cooperative assignor those that must move before it joins again. A
// member that stays away is removed, and its generation no longer commits. So no two members of one generation own a partition.

const (
	// joinMemberIDRequired is the first version of JoinGroup that returns MEMBER_ID_REQUIRED (KIP-394), so that a client that
	// disconnects leaves no member behind.
	joinMemberIDRequired = 4
	// joinSkipAssignment is the first version that can tell a returning static leader not to assign (KIP-814).
	joinSkipAssignment = 9
	// absentPause is the shortest time between two attempts to complete a join phase in which no static member has rejoined.
	absentPause = 100 * time.Millisecond
)

// JoinError is the answer to a JoinGroup that failed.
func JoinError(memberID string, code errcode.Code) *kmsg.JoinGroupResponse {
	r := kmsg.NewPtrJoinGroupResponse()
	r.Generation = -1
	r.MemberID = memberID
	r.ErrorCode = int16(code)
	return r
}

// joined builds the JoinGroup response for the current generation. The leader gets the member list unless it must not assign.
func joined(g *Group, m *member) *kmsg.JoinGroupResponse {
	r := kmsg.NewPtrJoinGroupResponse()
	protocolType := g.protocolType
	r.Generation = g.generation
	r.MemberID = m.id
	r.LeaderID = g.leader
	r.Protocol = g.protocol
	r.ProtocolType = &protocolType
	if g.leader == m.id {
		chosen := g.chosenProtocol()
		for _, o := range g.order {
			r.Members = append(r.Members, kmsg.JoinGroupResponseMember{
				MemberID: o.id, InstanceID: o.instanceID, ProtocolMetadata: o.metadata(chosen),
			})
		}
	}
	return r
}

// answerJoin answers a member's waiting JoinGroup, if there is one.
func (m *Machine) answerJoin(g *Group, mem *member, r *kmsg.JoinGroupResponse, out *Effects) {
	if mem.hasJoined() {
		out.AnswerNow(g.takeJoin(mem), r)
	}
}

// takeJoin returns a member's waiting JoinGroup, which the caller must answer.
func (g *Group) takeJoin(mem *member) Ticket {
	t := mem.join
	mem.join = 0
	g.awaitingJoin--
	return t
}

// parkJoin parks a member's JoinGroup. If an earlier one of the same member is still parked, it is answered with a request to
// rejoin.
func (m *Machine) parkJoin(g *Group, mem *member, t Ticket, out *Effects) {
	m.answerJoin(g, mem, JoinError(mem.id, errcode.RebalanceInProgress), out)
	mem.join = t
	g.awaitingJoin++
}

// join handles a JoinGroup. It answers a refusal at once, and otherwise parks the request for completeJoin.
func (m *Machine) join(now time.Time, t Ticket, c *Join, out *Effects) {
	req := c.Request
	m.adoptImage(c.Image)
	if m.holdsJoin(req) {
		out.AnswerNow(t, JoinError(req.MemberID, errcode.CoordinatorLoadInProgress))
		return
	}
	old := m.find(req.Group)
	if consumers, ok := old.(*consumerGroup); ok && !old.isEmpty() {
		m.joinConsumer(now, t, consumers, c, out)
		return
	}
	_, isModern := old.(modernGroup)
	hasOtherMembers := isModern && !old.isEmpty()
	if hasOtherMembers || isShareGroup(old) {
		out.Answer(t, JoinError("", errcode.InconsistentGroupProtocol))
		return
	}
	g, _ := old.(*Group)
	isNew := g == nil
	if isNew {
		if req.MemberID != "" {
			out.Answer(t, JoinError(req.MemberID, errcode.UnknownMemberId))
			return
		}
		m.deleteGroup(now, old, out) // An empty consumer or streams group makes room. Its offsets stay.
		g = m.create(now, req.Group)
	}
	protocols := protocolsOf(req)
	if err := m.checkJoin(now, g, c, protocols); err != nil {
		if m.forgetPending(g, req.MemberID) { // The join phase may have waited only for this member.
			m.completeIfJoined(now, g, out)
		}
		out.Answer(t, JoinError(req.MemberID, errcode.Of(err)))
		return
	}
	m.touch(g.id)
	switch {
	case !m.hasRoomFor(g, req):
		if mem := g.members[req.MemberID]; mem != nil {
			m.remove(g, mem, out)
		}
		m.forgetPending(g, req.MemberID)
		out.Answer(t, JoinError("", errcode.GroupMaxSizeReached))
	case !g.supports(req.ProtocolType, protocols):
		out.Answer(t, JoinError(req.MemberID, errcode.InconsistentGroupProtocol))
	case req.MemberID == "":
		m.joinNew(now, t, g, c, protocols, out)
	case m.joinsFromSource(now, g, req):
		m.noteArrival(g.id)
		m.addMember(now, t, g, req.MemberID, c, protocols, out)
	default:
		m.joinAgain(now, t, g, c, protocols, out)
	}
	if isNew {
		// A group is written when it is created, so that it can be listed and rolled back.
		out.Append(g.creationRecord())
	}
}

// protocolsOf returns a request's protocols without duplicates. It copies their metadata, which would keep the whole request alive.
func protocolsOf(req *kmsg.JoinGroupRequest) []protocol {
	protocols := make([]protocol, 0, len(req.Protocols))
	named := make(map[string]bool, len(req.Protocols))
	for _, p := range req.Protocols {
		if !named[p.Name] {
			named[p.Name] = true
			protocols = append(protocols, protocol{Name: p.Name, Metadata: bytes.Clone(p.Metadata)})
		}
	}
	return protocols
}

// rebalanceTimeoutMs is the member's; version 0 has none and means its session timeout.
func rebalanceTimeoutMs(req *kmsg.JoinGroupRequest) int32 {
	if req.Version == 0 {
		return req.SessionTimeoutMillis
	}
	return req.RebalanceTimeoutMillis
}

// hasRoomFor reports whether the group has room. During the join phase only members that have rejoined count, so an oversized
// group sheds those that rejoin last.
func (m *Machine) hasRoomFor(g *Group, req *kmsg.JoinGroupRequest) bool {
	mem := g.members[req.MemberID]
	if req.MemberID == "" && req.InstanceID != nil {
		mem = g.static[*req.InstanceID] // It takes that member's place.
	}
	switch g.state {
	case empty:
		return true
	case preparingRebalance:
		isCounted := mem != nil && mem.hasJoined()
		return isCounted || g.awaitingJoin < m.config.MaxSize
	default:
		return mem != nil || len(g.members) < m.config.MaxSize
	}
}

// joinNew handles a JoinGroup without a member id.
func (m *Machine) joinNew(now time.Time, t Ticket, g *Group, c *Join, protocols []protocol, out *Effects) {
	req := c.Request
	if req.InstanceID != nil {
		id := m.newMemberID(*req.InstanceID)
		if old := g.static[*req.InstanceID]; old != nil {
			m.replaceStatic(now, t, g, old, id, c, protocols, out)
			return
		}
		m.addMember(now, t, g, id, c, protocols, out)
		return
	}
	id := m.newMemberID(c.ClientID)
	if req.Version < joinMemberIDRequired {
		m.addMember(now, t, g, id, c, protocols, out)
		return
	}
	// The client must come back with this id. Until then it is pending: no member yet, but a rebalance waits for it.
	expiry := &alarm{}
	expiry.fire = func(now time.Time, out *Effects) { m.expirePending(now, g, id, out) }
	g.pendingJoin[id] = expiry
	m.alarms.set(expiry, now.Add(time.Duration(req.SessionTimeoutMillis)*time.Millisecond))
	out.Answer(t, JoinError(id, errcode.MemberIdRequired))
}

// newMemberID returns a client id or an instance id followed by a uuid. The name is cut if the result would not fit into a string of the
// group's record.
func (m *Machine) newMemberID(name string) string {
	suffix := "-" + m.config.NewUUID()
	if room := math.MaxInt16 - len(suffix); len(name) > room {
		name = strings.ToValidUTF8(name[:room], "")
	}
	return name + suffix
}

// forgetPending drops a pending member id and reports whether it existed.
func (m *Machine) forgetPending(g *Group, id string) bool {
	a := g.pendingJoin[id]
	if a == nil {
		return false
	}
	m.alarms.cancel(a)
	delete(g.pendingJoin, id)
	m.touch(g.id)
	return true
}

func (m *Machine) expirePending(now time.Time, g *Group, id string, out *Effects) {
	m.forgetPending(g, id)
	m.completeIfJoined(now, g, out)
}

// joinAgain handles a JoinGroup with a member id: of a member, or of a client that has just been given that id.
func (m *Machine) joinAgain(now time.Time, t Ticket, g *Group, c *Join, protocols []protocol, out *Effects) {
	req := c.Request
	if g.pendingJoin[req.MemberID] != nil {
		if req.InstanceID != nil {
			// Only dynamic members are given pending ids.
			out.Answer(t, JoinError("", errcode.UnknownServerError))
			return
		}
		m.forgetPending(g, req.MemberID)
		m.addMember(now, t, g, req.MemberID, c, protocols, out)
		return
	}
	mem, code := g.validateMember(req.MemberID, req.InstanceID)
	if code != errcode.None {
		out.Answer(t, JoinError(req.MemberID, code))
		return
	}
	var unchanged bool
	switch g.state {
	case completingRebalance:
		// Unchanged metadata suggests that the first response was lost.
		unchanged = mem.matches(protocols)
	case stable:
		// A leader that joins wants a rebalance, for reasons that its metadata need not show.
		unchanged = mem.matches(protocols) && g.leader != mem.id && !g.hasNewPartitions(m.image, mem)
	case empty:
		out.Answer(t, JoinError(req.MemberID, errcode.UnknownMemberId))
		return
	case preparingRebalance:
	}
	if unchanged {
		out.Answer(t, joined(g, mem))
		return
	}
	m.updateMember(g, mem, req, protocols)
	m.parkJoin(g, mem, t, out)
	m.rebalance(now, g, "member "+mem.id+" joins again", out)
}

// updateMember applies a JoinGroup request to a member.
func (m *Machine) updateMember(g *Group, mem *member, req *kmsg.JoinGroupRequest, protocols []protocol) {
	g.countProtocols(mem, -1)
	mem.protocols = protocols
	g.countProtocols(mem, 1)
	mem.rebalanceTimeoutMs = rebalanceTimeoutMs(req)
	mem.sessionTimeoutMs = req.SessionTimeoutMillis
}

func (m *Machine) addMember(now time.Time, t Ticket, g *Group, id string, c *Join, protocols []protocol, out *Effects) {
	req := c.Request
	mem := &member{
		id:                 id,
		instanceID:         req.InstanceID,
		clientID:           c.ClientID,
		clientHost:         c.ClientHost,
		rebalanceTimeoutMs: rebalanceTimeoutMs(req),
		sessionTimeoutMs:   req.SessionTimeoutMillis,
		protocols:          protocols,
		join:               t,
		isNew:              true,
	}
	m.prepareSession(g, mem)
	if g.isInInitialRebalance() {
		g.newMemberAdded = true
	}
	if len(g.members) == 0 {
		g.protocolType = req.ProtocolType
	}
	g.insert(mem)
	m.alarms.set(&mem.session, now.Add(newMemberJoinTimeout))
	m.rebalance(now, g, "member "+id+" joins", out)
}

// rebalance starts a rebalance if the group's state allows it, or advances the current one.
func (m *Machine) rebalance(now time.Time, g *Group, reason string, out *Effects) {
	if g.state != preparingRebalance {
		m.prepareRebalance(now, g, reason, out)
		return
	}
	m.completeIfJoined(now, g, out)
}

// completeIfJoined ends the join phase once every member has rejoined. The initial rebalance always waits for its delay.
func (m *Machine) completeIfJoined(now time.Time, g *Group, out *Effects) {
	if g.state == preparingRebalance && !g.isInInitialRebalance() && g.allJoined() {
		m.completeJoin(now, g, out)
	}
}

// isInInitialRebalance reports whether a group that had no members waits for more of them.
func (g *Group) isInInitialRebalance() bool {
	return g.state == preparingRebalance && g.previous == empty
}

// prepareRebalance begins the join phase. The members learn of it from their next heartbeat, or from their waiting SyncGroup.
func (m *Machine) prepareRebalance(now time.Time, g *Group, reason string, out *Effects) {
	if g.state == completingRebalance {
		m.answerAllSyncs(now, g, nil, errcode.RebalanceInProgress, out)
	}
	clear(g.pendingSync)
	m.alarms.cancel(&g.syncAlarm)
	initial := g.state == empty
	g.transition(preparingRebalance, now.UnixMilli())
	m.config.Logger.Info("group rebalances", "group", g.id, "reason", reason,
		"generation", int(g.generation), "members", len(g.members))
	if initial {
		// Members that come from a mirror's source get the time to follow, as far as the rebalance timeout allows.
		handover := min(m.handoverLeft(now, g.id), g.rebalanceTimeout())
		delay := max(m.config.InitialRebalanceDelay, handover)
		m.delayInitial(now, g, delay, max(g.rebalanceTimeout()-delay, 0))
		return
	}
	m.awaitMembers(now, g, out)
}

// awaitMembers ends the join phase if everyone is there, and else at the rebalance timeout.
func (m *Machine) awaitMembers(now time.Time, g *Group, out *Effects) {
	if g.allJoined() {
		m.completeJoin(now, g, out)
		return
	}
	g.joinAlarm.fire = func(now time.Time, out *Effects) { m.completeJoin(now, g, out) }
	m.alarms.set(&g.joinAlarm, now.Add(g.rebalanceTimeout()))
}

// delayInitial keeps the first join phase of a group open for delay (KIP-134). If a member has joined meanwhile, it waits again, until the
// remaining part of the rebalance timeout is used up.
func (m *Machine) delayInitial(now time.Time, g *Group, delay, remaining time.Duration) {
	g.joinAlarm.fire = func(now time.Time, out *Effects) {
		if !g.newMemberAdded || remaining == 0 {
			m.completeJoin(now, g, out)
			return
		}
		g.newMemberAdded = false
		m.delayInitial(now, g, min(m.config.InitialRebalanceDelay, remaining), max(remaining-delay, 0))
	}
	m.alarms.set(&g.joinAlarm, now.Add(delay))
}

// completeJoin ends the join phase with the members that have rejoined.
func (m *Machine) completeJoin(now time.Time, g *Group, out *Effects) {
	m.alarms.cancel(&g.joinAlarm)
	m.dropAbsent(g, out)
	if len(g.members) > 0 && !g.electJoined() {
		// Only static members remain and none has rejoined, so wait for their sessions to expire. Their rebalance timeout may be zero.
		g.joinAlarm.fire = func(now time.Time, out *Effects) { m.completeJoin(now, g, out) }
		m.alarms.set(&g.joinAlarm, now.Add(max(g.rebalanceTimeout(), absentPause)))
		return
	}
	g.nextGeneration(now.UnixMilli())
	if g.state == empty {
		m.config.Logger.Info("group is empty", "group", g.id, "generation", int(g.generation))
		out.Append(g.record(nil))
		return
	}
	m.countRebalance(g.typeName())
	m.config.Logger.Info("group has a new generation", "group", g.id,
		"generation", int(g.generation), "members", len(g.members))
	m.storeStaticIDs(g, out)
	for _, mem := range g.order {
		if mem.isStatic() && mem.hasJoined() {
			// A static member must not learn its id before the record with that id is durable, so this answer waits for the log. That
			// record may also be from an earlier command, and still be on its way.
			out.Answer(g.takeJoin(mem), joined(g, mem))
		} else {
			m.answerJoin(g, mem, joined(g, mem), out)
		}
		m.keepAlive(now, mem)
		mem.isNew = false
		g.pendingSync[mem.id] = struct{}{}
	}
	m.alarms.set(&g.syncAlarm, now.Add(g.rebalanceTimeout()))
}

// dropAbsent removes dynamic members that have not rejoined. Static members stay until their session expires.
func (m *Machine) dropAbsent(g *Group, out *Effects) {
	var absent []*member
	for _, mem := range g.order {
		if !mem.hasJoined() && !mem.isStatic() {
			absent = append(absent, mem)
		}
	}
	for _, mem := range absent {
		m.remove(g, mem, out)
	}
	if len(absent) > 0 {
		m.config.Logger.Info("members did not join in time", "group", g.id, "count", len(absent))
	}
}

// electJoined ensures that the leader has rejoined, and reports whether any member has.
func (g *Group) electJoined() bool {
	if leader := g.members[g.leader]; leader != nil && leader.hasJoined() {
		return true
	}
	for _, mem := range g.order {
		if mem.hasJoined() {
			g.leader = mem.id
			return true
		}
	}
	return false
}

// remove removes a member and fails its parked requests, so that its client can rejoin.
func (m *Machine) remove(g *Group, mem *member, out *Effects) {
	m.answerJoin(g, mem, JoinError("", errcode.UnknownMemberId), out)
	m.answerSync(mem, SyncError(errcode.UnknownMemberId), out)
	m.alarms.cancel(&mem.session)
	g.drop(mem)
	m.touch(g.id)
}

// expireSession handles a session timeout. A member with a parked request counts as alive, except during its first join.
func (m *Machine) expireSession(now time.Time, g *Group, mem *member, out *Effects) {
	wasRemoved := g.members[mem.id] != mem
	waitsForUs := mem.hasJoined() || mem.sync != 0
	if wasRemoved || (waitsForUs && !mem.isNew) {
		return
	}
	m.config.Logger.Info("member session expired", "group", g.id, "member", mem.id)
	m.remove(g, mem, out)
	m.afterRemoval(now, g, "the session of member "+mem.id+" expired", out)
}

// afterRemoval advances the group after members have left.
func (m *Machine) afterRemoval(now time.Time, g *Group, reason string, out *Effects) {
	switch g.state {
	case stable, completingRebalance:
		m.prepareRebalance(now, g, reason, out)
	case preparingRebalance:
		m.completeIfJoined(now, g, out)
	case empty:
	}
}
