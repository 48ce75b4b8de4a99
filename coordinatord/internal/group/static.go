package group

import (
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/coordinatord/internal/membership"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/errcode"
)

// This file has the static members (KIP-345) of classic groups. Such a member has an instance id that survives its restarts. When it
// comes back it gets a new member id, and takes over the assignment of its former self, if possible without a rebalance.

// replaced is a static member that came back under a new id while its group was stable.
type replaced struct {
	old, new *member
	// leader is who led before, in whose place an older client must not see itself.
	leader string
	// skipAssignment means that the client knows the field that keeps a returning leader from assigning.
	skipAssignment bool
}

// replaceStatic handles a restarted static member: it gets a new member id, and the old one is fenced. There is no rebalance if
// the group is stable and would select the same protocol, the member subscribes to the same topics, and no partition waits for it.
func (m *Machine) replaceStatic(now time.Time, t Ticket, g *Group, old *member, id string, c *Join, protocols []protocol, out *Effects) {
	leader := g.leader
	mem := m.substitute(g, old, id, out)
	m.keepAlive(now, mem)
	m.updateMember(g, mem, c.Request, protocols)
	m.parkJoin(g, mem, t, out)
	m.config.Logger.Info("static member rejoined", "group", g.id, "instance", *mem.instanceID,
		"old", old.id, "new", id)
	switch g.state {
	case stable:
		if g.selectProtocol() != g.chosenProtocol() {
			m.rebalance(now, g, "the protocol changes with static member "+id, out)
			return
		}
		if g.topicsDiffer(old, mem) {
			m.rebalance(now, g, "static member "+id+" is back with other topics", out)
			return
		}
		if g.awaitsRevocation(old) {
			m.rebalance(now, g, "static member "+id+" is back between the rounds of a cooperative rebalance", out)
			return
		}
		if g.hasNewPartitions(m.image, mem) {
			m.rebalance(now, g, "partitions were added while static member "+id+" was away", out)
			return
		}
		r := g.record(g.assignments())
		change := &replaced{old: old, new: mem, leader: leader, skipAssignment: c.Request.Version >= joinSkipAssignment}
		r.settled = func(now time.Time, reason errcode.Code, out *Effects) {
			if reason == errcode.None {
				m.answerReplacement(now, g, change, out)
			} else {
				m.undoReplacement(now, g, change, reason, out)
			}
		}
		out.Append(r)
	case completingRebalance:
		// The leader may already assign to the old id.
		m.prepareRebalance(now, g, "static member "+id+" is back", out)
	case preparingRebalance:
		m.rebalance(now, g, "", out)
	case empty: // It has no member to replace.
	}
}

// topicsDiffer reports whether two members are known to subscribe to different topics. The rest of a subscription, such as the owned
// partitions, changes with every restart.
func (g *Group) topicsDiffer(a, b *member) bool {
	if g.protocolType != consumerProtocolType {
		return false
	}
	ofA, errA := subscribedTopics(a.metadata(g.chosenProtocol()))
	ofB, errB := subscribedTopics(b.metadata(g.chosenProtocol()))
	return errA == nil && errB == nil && !slices.Equal(membership.SortedSet(ofA), membership.SortedSet(ofB))
}

// awaitsRevocation reports whether a member is known to have joined with a partition that is now assigned to nobody. A cooperative
// assignor withholds a partition that moves, and relies on its owner to revoke it and join again. That owner's successor has nothing
// to revoke, so it would never start the second round.
func (g *Group) awaitsRevocation(mem *member) bool {
	if g.protocolType != consumerProtocolType {
		return false
	}
	sub, err := readSubscription("", mem.metadata(g.chosenProtocol())) // Assignments have no tenant's prefix either.
	if err != nil {
		return false
	}
	withheld := map[kafka.TopicPartition]bool{}
	for _, t := range sub.OwnedPartitions {
		for _, n := range t.Partitions {
			withheld[kafka.TopicPartition{Topic: t.Topic, Partition: n}] = true
		}
	}
	// The member comes first: it has usually kept everything, and then no other assignment is read.
	return anyUnassigned(withheld, append([]*member{mem}, g.order...))
}

// completeAssignors give every subscribed partition to a member. Another assignor may leave some out on purpose.
var completeAssignors = []string{"range", "roundrobin", "sticky", "cooperative-sticky"}

// hasNewPartitions reports whether a topic that a member watches is known to have been created or grown since the assignment.
// The leader cannot be relied on to notice: after a restart it takes the partitions that it finds for those that it has assigned,
// and librdkafka watches only its own topics.
func (g *Group) hasNewPartitions(image metadata.Reader, watcher *member) bool {
	if g.protocolType != consumerProtocolType || !slices.Contains(completeAssignors, g.chosenProtocol()) || len(watcher.assignment) == 0 {
		return false
	}
	watched := []*member{watcher}
	if watcher.id == g.leader {
		watched = g.order
	}
	prefix := tenantOf(image, g.id)
	topics := metadata.ReadByGroup(image, g.id)
	highest := map[kafka.TopicPartition]bool{}
	for _, mem := range watched {
		names, err := subscribedTopics(mem.metadata(g.chosenProtocol()))
		if err != nil {
			return false
		}
		for _, name := range names {
			if t := topics.TopicByName(prefix.Add(name)); t != nil {
				highest[kafka.TopicPartition{Topic: name, Partition: int32(len(t.Partitions) - 1)}] = true
			}
		}
	}
	return anyUnassigned(highest, g.order)
}

// anyUnassigned reports whether one of the partitions is known to be assigned to none of the members. It uses up the set.
func anyUnassigned(partitions map[kafka.TopicPartition]bool, members []*member) bool {
	for _, holder := range members {
		if len(partitions) == 0 {
			break
		}
		var assignment kmsg.ConsumerMemberAssignment
		if len(holder.assignment) > 0 && assignment.ReadFrom(holder.assignment) != nil {
			return false
		}
		for _, t := range assignment.Topics {
			for _, n := range t.Partitions {
				delete(partitions, kafka.TopicPartition{Topic: t.Topic, Partition: n})
			}
		}
	}
	return len(partitions) > 0
}

// storeStaticIDs writes the group's last record again with the ids that its static members have got since.
// A generation is stored only with its assignment. A coordinator that took over before that would know such a member by its
// predecessor's id, and fence it. The rest of the record stays, since its assignments fit only its own subscriptions.
func (m *Machine) storeStaticIDs(g *Group, out *Effects) {
	if g.stored == nil {
		return
	}
	v := *g.stored
	v.Members = slices.Clone(v.Members)
	changed := false
	for i := range v.Members {
		stored := &v.Members[i]
		if stored.InstanceID == nil {
			continue
		}
		mem := g.static[*stored.InstanceID]
		if mem == nil || mem.id == stored.MemberID {
			continue
		}
		if v.Leader != nil && *v.Leader == stored.MemberID {
			v.Leader = new(mem.id)
		}
		stored.MemberID = mem.id
		changed = true
	}
	r := g.recordOf(&v)
	// A record that the log has become too small for must not hold up a generation that may fit.
	if changed && batchBytes(r) <= m.config.MaxBatchBytes() {
		out.Append(r)
	}
}

// substitute puts a member with another id in the place of a static member, whose requests that wait are fenced.
func (m *Machine) substitute(g *Group, old *member, id string, out *Effects) *member {
	m.answerJoin(g, old, JoinError(old.id, errcode.FencedInstanceId), out)
	m.answerSync(old, SyncError(errcode.FencedInstanceId), out)
	m.alarms.cancel(&old.session)
	m.touch(g.id)
	mem := &member{
		id:                 id,
		instanceID:         old.instanceID,
		clientID:           old.clientID,
		clientHost:         old.clientHost,
		rebalanceTimeoutMs: old.rebalanceTimeoutMs,
		sessionTimeoutMs:   old.sessionTimeoutMs,
		protocols:          old.protocols,
		assignment:         old.assignment,
	}
	m.prepareSession(g, mem)
	delete(g.members, old.id)
	g.members[id] = mem
	g.static[*mem.instanceID] = mem
	g.order[slices.Index(g.order, old)] = mem
	if g.leader == old.id {
		g.leader = id
	}
	delete(g.pendingSync, old.id)
	return mem
}

// assignments are those of the members.
func (g *Group) assignments() map[string][]byte {
	out := make(map[string][]byte, len(g.order))
	for _, mem := range g.order {
		out[mem.id] = mem.assignment
	}
	return out
}

// answerReplacement answers a static member once its new id is durable, unless a rebalance has started, which will answer it.
func (m *Machine) answerReplacement(now time.Time, g *Group, r *replaced, out *Effects) {
	if g.members[r.new.id] != r.new || g.state != stable {
		return
	}
	resp := joined(g, r.new)
	if r.skipAssignment {
		resp.SkipAssignment = g.leader == r.new.id
	} else {
		// A client that does not know skipAssignment must not take itself for the leader, or it would assign.
		resp.LeaderID = r.leader
		resp.Members = nil
	}
	m.answerJoin(g, r.new, resp, out)
	m.keepAlive(now, r.new)
}

// undoReplacement restores a static member's old id after a failed append, unless a rebalance has already named the new id
// to the leader.
func (m *Machine) undoReplacement(now time.Time, g *Group, r *replaced, reason errcode.Code, out *Effects) {
	mem := g.members[r.new.id]
	if mem == nil || !mem.hasJoined() && mem == r.new {
		return
	}
	resp := joined(g, mem)
	resp.MemberID = ""
	resp.Members = nil
	resp.LeaderID = r.leader
	resp.ErrorCode = int16(reason)
	m.answerJoin(g, mem, resp, out)
	g.countProtocols(mem, -1)
	mem.protocols = r.old.protocols
	mem.rebalanceTimeoutMs = r.old.rebalanceTimeoutMs
	mem.sessionTimeoutMs = r.old.sessionTimeoutMs
	g.countProtocols(mem, 1)
	m.keepAlive(now, m.substitute(g, mem, r.old.id, out))
}
