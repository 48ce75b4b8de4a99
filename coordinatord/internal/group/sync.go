package group

import (
	"bytes"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/kafka/errcode"
)

// This file is the second half of a classic group's rebalance. After the joins, each member sends SyncGroup, and the leader's request
// carries the assignment for all. The requests wait until that is in the log.

// SyncError is the answer to a SyncGroup that failed.
func SyncError(code errcode.Code) *kmsg.SyncGroupResponse {
	r := kmsg.NewPtrSyncGroupResponse()
	r.ErrorCode = int16(code)
	r.MemberAssignment = []byte{}
	return r
}

// synced is a member's assignment.
func synced(g *Group, mem *member) *kmsg.SyncGroupResponse {
	r := kmsg.NewPtrSyncGroupResponse()
	protocolType := g.protocolType
	r.ProtocolType = &protocolType
	r.Protocol = g.protocol
	r.MemberAssignment = mem.assignment
	if r.MemberAssignment == nil {
		r.MemberAssignment = []byte{}
	}
	return r
}

// answerSync answers a member's waiting SyncGroup, and reports whether there was one.
func (m *Machine) answerSync(mem *member, r *kmsg.SyncGroupResponse, out *Effects) bool {
	if mem.sync == 0 {
		return false
	}
	out.AnswerNow(mem.sync, r)
	mem.sync = 0
	return true
}

// sync handles a SyncGroup. A stable group answers at once. Otherwise the request waits until the leader's assignment is durable.
func (m *Machine) sync(now time.Time, t Ticket, c *Sync, out *Effects) {
	req := c.Request
	if consumers, ok := m.find(req.Group).(*consumerGroup); ok {
		out.Answer(t, m.syncConsumer(now, consumers, req))
		return
	}
	g, _ := m.find(req.Group).(*Group)
	if g == nil || g.state == empty {
		out.Answer(t, SyncError(errcode.UnknownMemberId))
		return
	}
	mem, code := g.validateMember(req.MemberID, req.InstanceID)
	switch {
	case code != errcode.None:
	case req.Generation != g.generation:
		code = errcode.IllegalGeneration
	case differs(req.ProtocolType, &g.protocolType), differs(req.Protocol, g.protocol):
		code = errcode.InconsistentGroupProtocol
	case g.state == preparingRebalance:
		code = errcode.RebalanceInProgress
	}
	if code != errcode.None {
		out.Answer(t, SyncError(code))
		return
	}
	m.forgetPendingSync(g, mem)
	if g.state == stable {
		out.Answer(t, synced(g, mem))
		return
	}
	// An earlier request of the same member is overtaken.
	m.answerSync(mem, SyncError(errcode.RebalanceInProgress), out)
	mem.sync = t
	hasAssignment := g.assigning == g.generation
	if g.leader == mem.id && !hasAssignment {
		m.storeAssignment(now, g, req, out)
	}
}

// differs reports whether two values are both known and not the same.
func differs(a, b *string) bool { return a != nil && b != nil && *a != *b }

func (m *Machine) forgetPendingSync(g *Group, mem *member) {
	delete(g.pendingSync, mem.id)
	if len(g.pendingSync) == 0 {
		m.alarms.cancel(&g.syncAlarm)
	}
}

// storeAssignment writes the leader's assignment. Members get it only once it is durable, so the next owner of the shard knows
// every assignment that a member may be using, and the group goes on without a rebalance.
func (m *Machine) storeAssignment(now time.Time, g *Group, req *kmsg.SyncGroupRequest, out *Effects) {
	assignments := make(map[string][]byte, len(req.GroupAssignment))
	for _, a := range req.GroupAssignment {
		assignments[a.MemberID] = bytes.Clone(a.MemberAssignment) // or it would keep the whole request alive
	}
	if err := m.checkAssignments(g, assignments); err != nil {
		m.answerAllSyncs(now, g, nil, errcode.Of(err), out)
		m.rebalance(now, g, "the tenant has no room for the assignment", out)
		return
	}
	missing := 0
	for _, mem := range g.order {
		if _, ok := assignments[mem.id]; !ok {
			missing++
		}
	}
	if missing > 0 {
		m.config.Logger.Warn("leader has left members without an assignment", "group", g.id, "count", missing)
	}
	g.assigning = g.generation
	r := g.record(assignments)
	r.settled = func(now time.Time, reason errcode.Code, out *Effects) {
		m.noteRefusal(g, r, reason)
		isCurrent := g.state == completingRebalance && g.generation == r.metadata.Generation
		if !isCurrent {
			return // A rebalance has begun meanwhile, and has answered the members.
		}
		if reason != errcode.None {
			m.answerAllSyncs(now, g, nil, reason, out)
			m.rebalance(now, g, "the assignment could not be stored", out)
			return
		}
		m.answerAllSyncs(now, g, assignments, errcode.None, out)
		g.transition(stable, now.UnixMilli())
	}
	out.Append(r)
}

// noteRefusal remembers an assignment that is too large for the log. Its members get only UNKNOWN_SERVER_ERROR, as from Kafka.
func (m *Machine) noteRefusal(g *Group, r *Record, reason errcode.Code) {
	g.refusedBytes = 0
	if reason != errcode.UnknownServerError {
		return
	}
	if size := batchBytes(r); size > m.config.MaxBatchBytes() {
		g.refusedBytes = size
		m.config.Logger.Warn("a group's assignment is too large to store; raise max.message.bytes of __consumer_offsets", "group", g.id, "bytes", size)
	}
}

// answerAllSyncs stores the members' assignments, and answers their parked SyncGroup requests. With an error, the last assignments
// stay: cooperative members still read those partitions, which an upgrade to a consumer group must know.
func (m *Machine) answerAllSyncs(now time.Time, g *Group, assignments map[string][]byte, code errcode.Code, out *Effects) {
	m.touch(g.id)
	for _, mem := range g.order {
		resp := SyncError(code)
		if code == errcode.None {
			mem.assignment = assignments[mem.id]
			resp = synced(g, mem)
		}
		if m.answerSync(mem, resp, out) {
			// Its session may have expired while it waited.
			m.keepAlive(now, mem)
		}
	}
}

// expireSync removes the members that have not asked for their assignment in time.
func (m *Machine) expireSync(now time.Time, g *Group, out *Effects) {
	hasGeneration := g.state == completingRebalance || g.state == stable
	if !hasGeneration || len(g.pendingSync) == 0 {
		return
	}
	for id := range g.pendingSync {
		if mem := g.members[id]; mem != nil {
			m.remove(g, mem, out)
		}
	}
	clear(g.pendingSync)
	m.prepareRebalance(now, g, "members did not send SyncGroup in time", out)
}
