package group

import (
	"cmp"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/coordinatord/internal/assignor"
	"chancery.example/chancery.git/coordinatord/internal/membership"
	"chancery.example/chancery.git/coordinatord/internal/sharegroup"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/grouprecord"
)

// shareGroup is a share group (KIP-932).
type shareGroup struct {
	*sharegroup.Group
	softState
	// operation is the last ShareOperation that was started and not finished.
	operation *ShareOperation
}

func isShareGroup(g anyGroup) bool {
	_, ok := g.(*shareGroup)
	return ok
}

// ShareHeartbeat is a ShareGroupHeartbeat request, answered with *ShareHeartbeatReply.
type ShareHeartbeat struct {
	Request              *kmsg.ShareGroupHeartbeatRequest
	ClientID, ClientHost string
	Image                metadata.Reader
}

// ShareHeartbeatReply is the response, and the state that the caller must initialize, if any.
type ShareHeartbeatReply struct {
	Response  *kmsg.ShareGroupHeartbeatResponse
	Operation *ShareOperation
}

// DescribeShareGroups is answered with []kmsg.ShareGroupDescribeResponseGroup in the order of IDs.
type DescribeShareGroups struct{ IDs []string }

func (*ShareHeartbeat) command()      {}
func (*DescribeShareGroups) command() {}

// shareHeartbeat answers a ShareGroupHeartbeat. Members share partitions, so each gets its target assignment at once, without waiting for
// another to give anything up. A partition is assigned only once the share coordinator has state for it, which the reply's Operation
// creates.
func (m *Machine) shareHeartbeat(now time.Time, hb *ShareHeartbeat, out *Effects) (*ShareHeartbeatReply, error) {
	if err := m.checkCutover(hb.Request.GroupID, hb.Request.MemberEpoch, interest{topics: hb.Request.SubscribedTopicNames}); err != nil {
		return nil, err
	}
	req := hb.Request
	resp := kmsg.NewPtrShareGroupHeartbeatResponse()
	resp.MemberID = &req.MemberID
	resp.MemberEpoch = req.MemberEpoch
	if req.MemberEpoch == membership.LeaveEpoch {
		return &ShareHeartbeatReply{Response: resp}, m.shareLeave(now, req, out)
	}
	claim := membership.Claim{ID: req.MemberID, Joining: req.MemberEpoch == membership.JoinEpoch}

	// 1. Find or create the group.
	c, g, err := open[*shareGroup](m, now, grouprecord.ShareGroup, req.GroupID, claim.Joining, out)
	if err != nil {
		return nil, err
	}
	defer c.discard()

	// 2. Admit the member and check its epoch.
	before, _, err := g.Admit(claim, m.config.ShareMaxSize)
	if err != nil {
		return nil, err
	}
	// A member that is one epoch behind is always accepted (true), because it has nothing that it should have given up.
	if err := g.CheckEpoch(&before.Base, req.MemberEpoch, true); err != nil {
		return nil, err
	}

	// 3. Store its subscription. Bump the group epoch for that, or for partitions that have become assignable.
	mem := new(*before)
	mem.RackID = cmp.Or(req.RackID, mem.RackID)
	mem.ClientID = hb.ClientID
	mem.ClientHost = hb.ClientHost
	if req.SubscribedTopicNames != nil {
		mem.Topics = membership.SortedSet(req.SubscribedTopicNames)
	}
	if g.MetadataChanged(mem) {
		c.write(g.MetadataRecord(mem))
	}
	if err := c.checkMember(mem.ID); err != nil {
		return nil, err
	}
	resubscribed := !slices.Equal(before.Topics, mem.Topics)
	c.bumpEpoch(resubscribed || g.TargetEpoch >= g.Epoch && g.HasUnassigned(m.image))

	// 4. Compute a new target assignment if one is due.
	if c.assignmentDue() {
		c.writeTarget(assignor.Simple, g.TargetRecords(g.Assign(m.image), now.UnixMilli()))
	}

	// 5. Move the member to its target.
	mem = g.Reconcile(m.image, *mem)
	reassigned := !before.Assigned.Equal(mem.Assigned)
	if reassigned || mem.Epoch != before.Epoch {
		c.writeCurrent(g.CurrentRecord(mem))
	}

	// 6. Start initializing subscribed partitions that have no state yet. If the tenant has no room for them, only a member that asks
	// for another topic is refused. The others go on with the partitions that have state.
	operation, err := g.initializeSubscribed(c)
	if err != nil && resubscribed && g.lacksTopic(m.image, mem.Topics) {
		return nil, err
	}
	reply := &ShareHeartbeatReply{Response: resp, Operation: operation}
	c.finishHeartbeat(&mem.Base, claim.Joining, out)

	// 7. Send the assignment if it changed, or if the member may have missed it.
	resp.MemberEpoch = mem.Epoch
	resp.HeartbeatIntervalMillis = int32(c.settings.HeartbeatInterval.Milliseconds())
	if reassigned || req.MemberEpoch != before.Epoch || req.SubscribedTopicNames != nil {
		resp.Assignment = &kmsg.ShareGroupHeartbeatResponseAssignment{}
		for _, t := range mem.Assigned.List() {
			resp.Assignment.TopicPartitions = append(resp.Assignment.TopicPartitions,
				kmsg.ShareGroupHeartbeatResponseAssignmentTopicPartition{TopicID: t.TopicID, Partitions: t.Partitions})
		}
	}
	return reply, nil
}

func (m *Machine) shareLeave(now time.Time, req *kmsg.ShareGroupHeartbeatRequest, out *Effects) error {
	g, err := lookup[*shareGroup](m, grouprecord.ShareGroup, req.GroupID)
	if err != nil {
		return err
	}
	if _, err := g.Find(req.MemberID, nil); err != nil {
		return err
	}
	m.removeMembers(now, g, []string{req.MemberID}, "left the group", out)
	return nil
}

func (m *Machine) describeShareGroups(c *DescribeShareGroups) []kmsg.ShareGroupDescribeResponseGroup {
	list := make([]kmsg.ShareGroupDescribeResponseGroup, len(c.IDs))
	for i, id := range c.IDs {
		d := &list[i]
		d.Default()
		d.GroupID = id
		g, err := describable[*shareGroup](m, grouprecord.ShareGroup, id)
		if err != nil {
			d.ErrorCode, d.ErrorMessage = errorFields(err)
			continue
		}
		d.GroupState = g.State()
		d.GroupEpoch = g.Epoch
		d.AssignmentEpoch = g.TargetEpoch
		d.Assignor = assignor.Simple
		for _, mem := range g.SortedMembers() {
			x := kmsg.ShareGroupDescribeResponseGroupMember{
				MemberID: mem.ID, RackID: mem.RackID, MemberEpoch: mem.Epoch, ClientID: mem.ClientID, ClientHost: mem.ClientHost,
				SubscribedTopicNames: mem.Topics,
			}
			for _, t := range m.named(g.ID, mem.Assigned) {
				x.Assignment.TopicPartitions = append(x.Assignment.TopicPartitions, kmsg.ShareGroupDescribeResponseGroupMemberAssignmentTopicPartition(t))
			}
			d.Members = append(d.Members, x)
		}
	}
	return list
}
