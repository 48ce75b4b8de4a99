package group

import (
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/coordinatord/internal/membership"
	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/kafka/errcode"
)

// This file takes over consumers that are still running when their cluster changes. A promotion turns a mirror into an ordinary topic
// (see mirrors.go), and the consumers of the source cluster then arrive here with member ids that this coordinator has never given out.
//
// A client that is told that it is unknown drops its partitions without a commit, and the next owner would read records again. So each
// such member is first asked to give its partitions up, which makes it commit. No partition is assigned until all have had time for that.

const (
	// cutoverGrace is how long after a promotion the members of the source's group can commit here before they rejoin.
	cutoverGrace = 5 * time.Minute
	// handoverTime is how long after a promotion the first assignment waits for them: twice the longest default heartbeat interval.
	handoverTime = 10 * time.Second
	// handoverHeartbeat is their heartbeat interval meanwhile.
	handoverHeartbeat = time.Second
)

// sincePromotion returns the time since a topic was promoted, but at most cutoverGrace. It also returns cutoverGrace for a topic that was
// not promoted, or whose link does not copy the group's offsets.
func (m *Machine) sincePromotion(now time.Time, group string, state *mirror.Topic) time.Duration {
	if state == nil || state.State != mirror.Promoted || !m.follows(m.image.Mirrors().Link(state.Link), group) {
		return cutoverGrace
	}
	return min(sinceStored(now, state.SinceMs), cutoverGrace)
}

// sinceLastPromotion returns the least sincePromotion of the topics in which a group has offsets.
func (m *Machine) sinceLastPromotion(now time.Time, group string) time.Duration {
	since := cutoverGrace
	for key := range m.offsets.AllNewest(group) {
		since = min(since, m.sincePromotion(now, group, m.mirrorOf(group, key.Topic)))
	}
	return since
}

// mayBeOfSource reports whether a member may have come from the source's group: it is unknown here, and the group here is empty or still
// in its first rebalance.
func (m *Machine) mayBeOfSource(group, member string) bool {
	if g, ok := m.find(group).(*Group); ok && g.state == preparingRebalance && g.previous == empty {
		return m.image.Mirrors() != nil && g.members[member] == nil
	}
	return m.mayBeFollowed(group)
}

// memberMustWait is mustWait for a heartbeat, which need not name the topics. Until a group's first offsets have come, it may read any.
func (m *Machine) memberMustWait(group string, i interest) bool {
	i.pattern = i.pattern || m.find(group) == nil
	return m.mustWait(group, i)
}

// noteArrival remembers that a running member of the source's group has turned up, so that the group's first assignment waits for the
// others.
func (m *Machine) noteArrival(group string) {
	if s := m.groups[group]; s != nil {
		s.arriving = true
	}
}

// isOvertaken reports whether the mirroring service's offset is older than one that a member has committed here during a promotion.
func (m *Machine) isOvertaken(c *CommitOffsets, o *OffsetToCommit) bool {
	if !c.Mirrored {
		return false
	}
	s := m.groups[c.Group]
	state := m.mirrorOf(c.Group, o.Key.Topic)
	old := m.offsets.Newest(c.Group, o.Key)
	return s != nil && s.arriving && state != nil && state.State == mirror.Promoting && old != nil && old.Offset.Offset > o.Offset
}

// handoverLeft is how much longer a group's first assignment must wait. A group whose members were all restarted does not wait.
func (m *Machine) handoverLeft(now time.Time, group string) time.Duration {
	if s := m.groups[group]; s == nil || !s.arriving {
		return 0
	}
	return max(handoverTime-m.sinceLastPromotion(now, group), 0)
}

// heartbeatOfSource answers a classic member of the source's group. It keeps its partitions until it can commit here.
func (m *Machine) heartbeatOfSource(now time.Time, c *Heartbeat) (code errcode.Code, ok bool) {
	if !m.mayBeOfSource(c.Group, c.MemberID) {
		return errcode.None, false
	}
	m.noteArrival(c.Group)
	if m.mayBeFollowed(c.Group) && m.memberMustWait(c.Group, interest{}) {
		return errcode.None, true
	}
	return errcode.RebalanceInProgress, m.sinceLastPromotion(now, c.Group) < cutoverGrace
}

// joinsFromSource reports whether a classic member joins with the id that the source's group gave it, and can keep that. A cooperative
// member still has its partitions then. Nobody else has them, because the first assignment is yet to come.
func (m *Machine) joinsFromSource(now time.Time, g *Group, req *kmsg.JoinGroupRequest) bool {
	givenHere := g.pendingJoin[req.MemberID] != nil
	hasSuccessor := req.InstanceID != nil && g.static[*req.InstanceID] != nil
	return !givenHere && !hasSuccessor && m.mayBeOfSource(g.id, req.MemberID) && m.sinceLastPromotion(now, g.id) < handoverTime
}

// handOver sends a member of the source's consumer group an empty assignment until it reports that it has no partitions, and makes
// joins wait for the other members. It returns nothing for any other heartbeat.
func (m *Machine) handOver(now time.Time, req *kmsg.ConsumerGroupHeartbeatRequest) (*kmsg.ConsumerGroupHeartbeatResponse, error) {
	if req.MemberEpoch < membership.JoinEpoch || !m.mayBeFollowed(req.Group) {
		return nil, nil
	}
	if req.MemberEpoch == membership.JoinEpoch {
		if m.handoverLeft(now, req.Group) > 0 {
			return nil, errcode.CoordinatorLoadInProgress.Errorf("Group %s waits for its members from the source of a mirror to commit.", req.Group)
		}
		return nil, nil
	}
	m.noteArrival(req.Group)
	if m.memberMustWait(req.Group, consumerInterest(req)) {
		return nil, errAwaitsOffsets(req.Group)
	}
	released := req.Topics != nil
	for _, t := range req.Topics {
		released = released && len(t.Partitions) == 0
	}
	if released || m.sinceLastPromotion(now, req.Group) >= cutoverGrace {
		return nil, nil
	}
	resp := kmsg.NewPtrConsumerGroupHeartbeatResponse()
	resp.MemberID = &req.MemberID
	resp.MemberEpoch = req.MemberEpoch
	resp.HeartbeatIntervalMillis = int32(handoverHeartbeat.Milliseconds())
	resp.Assignment = &kmsg.ConsumerGroupHeartbeatResponseAssignment{Topics: []kmsg.ConsumerGroupHeartbeatResponseAssignmentTopic{}}
	return resp, nil
}
