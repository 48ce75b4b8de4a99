package group

import (
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/coordinatord/internal/assignor"
	"chancery.example/chancery.git/coordinatord/internal/consumer"
	"chancery.example/chancery.git/coordinatord/internal/membership"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/grouprecord"
)

// consumerGroup is a consumer group (KIP-848).
type consumerGroup struct {
	*consumer.Group
	softState
	// resolving is set while regular expressions are being matched in the background.
	resolving bool
	restUntil time.Time
	rights    regexRights
	// refusedDowngrade has the circumstances in which the log last refused a downgrade for its size.
	refusedDowngrade struct{ maxBatchBytes, members int }
}

// consumerHeartbeat answers a ConsumerGroupHeartbeat, which is all there is to a rebalance of such a group. The coordinator computes a
// target assignment, and each member moves towards it at its own pace. A member gets a partition only after its former owner has
// reported that it has given it up, or was removed, so no partition has two owners.
func (m *Machine) consumerHeartbeat(now time.Time, hb *ConsumerHeartbeat, out *Effects) (*kmsg.ConsumerGroupHeartbeatResponse, error) {
	if resp, err := m.handOver(now, hb.Request); resp != nil || err != nil {
		return resp, err
	}
	if err := m.checkCutover(hb.Request.Group, hb.Request.MemberEpoch, consumerInterest(hb.Request)); err != nil {
		return nil, err
	}
	req := hb.Request
	if req.MemberEpoch < membership.JoinEpoch {
		return m.consumerLeave(now, req, out)
	}
	claim := membership.Claim{ID: req.MemberID, InstanceID: req.InstanceID, Joining: req.MemberEpoch == membership.JoinEpoch}
	if claim.ID == "" {
		claim.ID = m.config.NewID()
	}

	// 1. Find, create or convert the group.
	c, g, err := open[*consumerGroup](m, now, grouprecord.ConsumerGroup, req.Group, claim.Joining, out)
	if err != nil {
		return nil, err
	}
	defer c.discard()

	// 2. Admit the member and check its epoch.
	before, replacement, err := g.Admit(claim, m.config.Consumer.MaxSize)
	if err != nil {
		return nil, err
	}
	c.write(replacement...)
	reported := reportedBy(req)
	// A member whose last response was lost is one epoch behind. That is harmless if it owns nothing that it should have given up.
	ownsOnlyItsOwn := reported != nil && reported.Within(before.Assigned)
	if err := g.CheckEpoch(&before.Base, req.MemberEpoch, ownsOnlyItsOwn); err != nil {
		return nil, err
	}

	// 3. Store its subscription, and bump the group epoch if the target assignment is affected.
	mem := updatedConsumer(before, hb)
	if mem.Regex != "" {
		c.then = append(c.then, func(*Effects) { g.rights.note(mem.ID, hb.Subject, mem.Regex != before.Regex) })
	}
	resubscribed, assignorName, err := g.subscribe(c, before, mem, hb.InvalidRegex)
	if err != nil {
		return nil, err
	}

	// 4. Compute a new target assignment if one is due.
	if err := g.assign(c, assignorName); err != nil {
		return nil, err
	}

	// 5. Move the member one step towards its target.
	mem = g.reconcile(c, mem, resubscribed, reported)
	c.finishHeartbeat(&mem.Base, claim.Joining, out)

	// 6. Send the assignment if it changed, or if the member may have missed it: it sends a full request, or reports other partitions.
	resp := kmsg.NewPtrConsumerGroupHeartbeatResponse()
	resp.MemberID = &mem.ID
	resp.MemberEpoch = mem.Epoch
	resp.HeartbeatIntervalMillis = int32(c.settings.HeartbeatInterval.Milliseconds())
	hasSubscription := req.SubscribedTopicNames != nil || req.SubscribedTopicRegex != nil
	isFullRequest := req.RebalanceTimeoutMillis != -1 && hasSubscription && reported != nil
	mayHaveMissedIt := claim.Joining || isFullRequest || reported.Differs(mem.Assigned)
	if mayHaveMissedIt || !before.Assigned.Equal(mem.Assigned) {
		resp.Assignment = assignmentOf(mem)
	}
	return resp, nil
}

// subscribe stores a member's metadata and bumps the group epoch if needed. It returns whether the member's subscription
// changed, and the assignor that the group now prefers.
func (g *consumerGroup) subscribe(c *change, before, mem *consumer.Member, invalidRegex error) (resubscribed bool, assignorName string, err error) {
	oldAssignor := g.Counts.PreferredAssignor(c.m.config.Consumer.Assignors)
	if g.MetadataChanged(mem) {
		c.write(g.MetadataRecord(mem))
	}
	assignorName = g.Counts.PreferredAssignor(c.m.config.Consumer.Assignors)
	if err := c.checkMember(mem.ID); err != nil {
		return false, "", err
	}
	regex, err := g.updateRegex(c, before.Regex, mem.Regex, invalidRegex)
	if err != nil {
		return false, "", err
	}
	namesChanged := !slices.Equal(before.Topics, mem.Topics)
	c.bumpEpoch(namesChanged || regex == regexResolvedAlready || assignorName != oldAssignor)
	if g.OutdatedPartitions {
		c.write(g.Record(grouprecord.TypeConsumerPartitions, "", nil))
	}
	return namesChanged || regex != regexSame, assignorName, nil
}

func (g *consumerGroup) assign(c *change, assignorName string) error {
	if !c.assignmentDue() {
		return nil
	}
	if err := g.CheckSize(); err != nil {
		return err
	}
	target, err := g.Assign(c.m.image, assignor.ByName(assignorName))
	if err != nil {
		return errcode.UnknownServerError.Errorf("Failed to compute a new target assignment for epoch %d: %v", g.Epoch, err)
	}
	c.writeTarget(assignorName, g.TargetRecords(target, c.now.UnixMilli()))
	return nil
}

func (g *consumerGroup) reconcile(c *change, mem *consumer.Member, resubscribed bool, reported consumer.Reported) *consumer.Member {
	if !resubscribed && mem.ReconciledTo(g.TargetEpoch) {
		return mem
	}
	step := consumer.Reconciliation{
		Member: mem, TargetEpoch: g.TargetEpoch, Target: g.Target[mem.ID], Subscribed: membership.IDs(c.m.image, g.TopicsOf(mem)),
		SubscriptionChanged: resubscribed, Owned: g.Owned, Reported: reported,
	}
	next := step.Step()
	if !next.SameProgress(mem) {
		c.writeCurrent(g.CurrentRecord(next))
	}
	return next
}

// updatedConsumer applies a heartbeat to a member; omitted fields keep their values.
func updatedConsumer(before *consumer.Member, c *ConsumerHeartbeat) *consumer.Member {
	req := c.Request
	mem := *before
	mem.Update(req.InstanceID, req.RackID, req.RebalanceTimeoutMillis)
	if req.ServerAssignor != nil {
		mem.Assignor = req.ServerAssignor
	}
	if req.SubscribedTopicNames != nil {
		mem.Topics = membership.SortedSet(req.SubscribedTopicNames)
	}
	if req.SubscribedTopicRegex != nil {
		mem.Regex = *req.SubscribedTopicRegex
	}
	mem.ClientID = c.ClientID
	mem.ClientHost = c.ClientHost
	mem.Classic = nil
	return &mem
}

// reportedBy returns the partitions that a member says it owns, or nil if the heartbeat omits them.
func reportedBy(req *kmsg.ConsumerGroupHeartbeatRequest) consumer.Reported {
	if req.Topics == nil {
		return nil
	}
	reported := make(consumer.Reported, len(req.Topics))
	for _, t := range req.Topics {
		reported[t.TopicID] = append(reported[t.TopicID], t.Partitions...)
	}
	return reported
}

// assignmentOf is what a member has or may take now.
func assignmentOf(mem *consumer.Member) *kmsg.ConsumerGroupHeartbeatResponseAssignment {
	a := kmsg.NewConsumerGroupHeartbeatResponseAssignment()
	a.Topics = []kmsg.ConsumerGroupHeartbeatResponseAssignmentTopic{}
	for _, topic := range assignor.SortedTopics(mem.Assigned) {
		t := kmsg.NewConsumerGroupHeartbeatResponseAssignmentTopic()
		t.TopicID = topic
		t.Partitions = slices.Sorted(maps.Keys(mem.Assigned[topic]))
		a.Topics = append(a.Topics, t)
	}
	return &a
}

// consumerLeave removes a member, or suspends a static member that will return.
func (m *Machine) consumerLeave(now time.Time, req *kmsg.ConsumerGroupHeartbeatRequest, out *Effects) (*kmsg.ConsumerGroupHeartbeatResponse, error) {
	g, err := lookup[*consumerGroup](m, grouprecord.ConsumerGroup, req.Group)
	if err != nil {
		return nil, err
	}
	mem, err := g.Find(req.MemberID, req.InstanceID)
	if err != nil {
		return nil, err
	}
	if req.InstanceID != nil && req.MemberEpoch == membership.StaticLeaveEpoch {
		m.suspendMember(now, g, g.CurrentRecord(mem.Suspended()), out)
	} else {
		m.removeMembers(now, g, []string{mem.ID}, "left the group", out)
	}
	resp := kmsg.NewPtrConsumerGroupHeartbeatResponse()
	resp.MemberID = &mem.ID
	resp.MemberEpoch = req.MemberEpoch
	return resp, nil
}

// remove removes members and finishes the change. If only classic members remain, the group becomes a classic group.
func (g *consumerGroup) remove(c *change, ids []string, out *Effects) {
	if c.m.canDowngrade(g, ids) {
		g.downgrade(c, ids, "", "members have left", out)
		return
	}
	c.remove(ids...)
	for _, expression := range slices.Sorted(maps.Keys(g.Resolved)) {
		if g.Counts.Regexes[expression] == 0 {
			c.write(g.Record(grouprecord.TypeConsumerRegex, expression, nil))
		}
	}
	c.finish(out)
}
