package group

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/coordinatord/internal/assignor"
	"chancery.example/chancery.git/coordinatord/internal/consumer"
	"chancery.example/chancery.git/coordinatord/internal/membership"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/grouprecord"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// Members of a consumer group that use the classic protocol: JoinGroup is a heartbeat that takes a step towards the target,
// the generation is the member's epoch, SyncGroup gives the assignment, and Heartbeat tells when the next step is due.

// joinConsumer is the JoinGroup of a member of a consumer group.
func (m *Machine) joinConsumer(now time.Time, t Ticket, g *consumerGroup, c *Join, out *Effects) {
	resp, err := m.classicStep(now, g, c, out)
	if err != nil {
		resp = JoinError("", errcode.Of(err))
	}
	out.Answer(t, resp)
}

// classicStep admits the member that sends a JoinGroup, and moves it one step towards its target assignment. Unlike in a classic group,
// the request does not wait for the other members.
func (m *Machine) classicStep(now time.Time, g *consumerGroup, join *Join, out *Effects) (*kmsg.JoinGroupResponse, error) {
	req := join.Request
	if policy := m.config.Consumer; !policy.Upgrade && !policy.Downgrade {
		return nil, errcode.InconsistentGroupProtocol.Errorf("group %s does not accept classic members: group.consumer.migration.policy is disabled", g.ID)
	}
	id := req.MemberID
	isNew := req.MemberID == ""
	if isNew {
		id = m.config.NewID()
	}
	claim := membership.Claim{ID: id, InstanceID: req.InstanceID, Joining: req.InstanceID == nil || isNew, Classic: true}
	if err := g.CheckCapacity(claim, m.config.Consumer.MaxSize); err != nil {
		return nil, err
	}
	protocols := protocolsOf(req)
	if !g.supportsProtocols(req.ProtocolType, protocols) {
		return nil, errcode.InconsistentGroupProtocol.Errorf("member %s supports no assignor that all other members support", id)
	}
	if isNew && req.InstanceID == nil && req.Version >= joinMemberIDRequired {
		return JoinError(id, errcode.MemberIdRequired), nil
	}
	before, replacement, err := g.Admit(claim, m.config.Consumer.MaxSize)
	if err != nil {
		return nil, err
	}
	sub, err := readSubscription(tenantOf(m.image, g.ID), protocols[0].Metadata)
	if err != nil {
		return nil, errcode.InconsistentGroupProtocol.Wrap(err)
	}
	downgrade := req.InstanceID != nil && m.canReplaceLast(g, g.StaticMember(*req.InstanceID))
	c := m.begin(now, g)
	defer c.discard()
	c.write(replacement...)
	mem, voted, err := g.rejoin(c, before, classicMember(before, join, sub, protocols), m.reportedByName(sub.OwnedPartitions), downgrade, out)
	if err != nil {
		return nil, err
	}
	resp := kmsg.NewPtrJoinGroupResponse()
	protocolType := consumerProtocolType
	resp.MemberID = id
	resp.Generation = mem.Epoch
	resp.ProtocolType = &protocolType
	resp.Protocol = new(cmp.Or(voted, protocols[0].Name))
	return resp, nil
}

// rejoin runs the steps of a heartbeat for a JoinGroup and finishes the change. With downgrade, the member replaces the last
// one that used the consumer protocol, and the group becomes a classic group. voted is then the assignor that the member's SyncGroup must name.
func (g *consumerGroup) rejoin(
	c *change, before, mem *consumer.Member, reported consumer.Reported, downgrade bool, out *Effects,
) (_ *consumer.Member, voted string, _ error) {
	resubscribed, assignorName, err := g.subscribe(c, before, mem, nil)
	if err != nil {
		return nil, "", err
	}
	if downgrade {
		reason := "the consumer group's target assignment was outdated"
		if g.TargetEpoch >= g.Epoch {
			mem = g.reconcile(c, mem, resubscribed, reported)
			reason = ""
		}
		return mem, g.downgrade(c, nil, mem.ID, reason, out), nil
	}
	if err := g.assign(c, assignorName); err != nil {
		return nil, "", err
	}
	mem = g.reconcile(c, mem, resubscribed, reported)
	c.finish(out)
	a := c.m.alarmsOf(g, mem.ID)
	c.m.alarms.cancel(&a.join)
	c.m.alarms.cancel(&a.revoke)
	c.m.alarms.set(&a.session, c.now.Add(millis(mem.Classic.SessionTimeoutMs)))
	c.m.alarms.set(&a.sync, c.now.Add(millis(mem.RebalanceTimeoutMs)))
	return mem, "", nil
}

// supportsProtocols reports whether a member with these assignors can take part together with the others of the classic protocol.
func (g *consumerGroup) supportsProtocols(protocolType string, protocols []protocol) bool {
	return protocolType == consumerProtocolType && slices.ContainsFunc(protocols, func(p protocol) bool {
		return len(g.Members) == 0 || g.Counts.Protocols[p.Name] == g.Counts.Classic
	})
}

// classicMember applies a JoinGroup request to a member.
func classicMember(before *consumer.Member, c *Join, sub *kmsg.ConsumerMemberMetadata, protocols []protocol) *consumer.Member {
	req := c.Request
	mem := *before
	if req.InstanceID != nil {
		mem.InstanceID = req.InstanceID
	}
	if sub.Rack != nil && *sub.Rack != "" {
		mem.RackID = sub.Rack
	}
	if ms := rebalanceTimeoutMs(req); ms != -1 {
		mem.RebalanceTimeoutMs = ms
	}
	mem.Topics = membership.SortedSet(sub.Topics)
	mem.Regex = ""
	mem.ClientID = c.ClientID
	mem.ClientHost = c.ClientHost
	mem.Classic = &grouprecord.ClassicMember{SessionTimeoutMs: req.SessionTimeoutMillis, Protocols: protocols}
	return &mem
}

// reportedByName converts a classic member's owned partitions to topic ids, dropping unknown topics.
func (m *Machine) reportedByName(owned []kmsg.ConsumerMemberMetadataOwnedPartition) consumer.Reported {
	reported := consumer.Reported{}
	for _, o := range owned {
		if t := metadata.ReadableTopic(m.image, o.Topic); t != nil {
			reported[t.ID] = append(reported[t.ID], o.Partitions...)
		}
	}
	return reported
}

// classicMemberOf finds who asks in the classic protocol at a generation.
func (g *consumerGroup) classicMemberOf(id string, instance *string, generation int32) (*consumer.Member, errcode.Code) {
	mem, err := g.Find(id, instance)
	switch {
	case err != nil:
		return nil, errcode.Of(err)
	case mem.Classic == nil:
		return nil, errcode.UnknownMemberId
	case mem.Epoch != generation:
		return nil, errcode.IllegalGeneration
	}
	return mem, errcode.None
}

// syncConsumer returns a classic member's current assignment.
func (m *Machine) syncConsumer(now time.Time, g *consumerGroup, req *kmsg.SyncGroupRequest) *kmsg.SyncGroupResponse {
	mem, code := g.classicMemberOf(req.MemberID, req.InstanceID, req.Generation)
	if code != errcode.None {
		return SyncError(code)
	}
	name := mem.Classic.Protocols[0].Name
	if req.ProtocolType != nil && *req.ProtocolType != consumerProtocolType || req.Protocol != nil && *req.Protocol != name {
		return SyncError(errcode.InconsistentGroupProtocol)
	}
	if g.TargetEpoch > mem.Epoch && mem.State != membership.Unrevoked {
		m.awaitJoin(now, g, mem)
		return SyncError(errcode.RebalanceInProgress)
	}
	a := m.alarmsOf(g, mem.ID)
	m.alarms.cancel(&a.sync)
	m.alarms.set(&a.session, now.Add(millis(mem.Classic.SessionTimeoutMs)))
	resp := kmsg.NewPtrSyncGroupResponse()
	resp.ProtocolType = req.ProtocolType
	resp.Protocol = req.Protocol
	resp.MemberAssignment = writeAssignment(m.image, g.ID, mem.Assigned.Partitions(), mem.Classic.Protocols[0].Metadata)
	return resp
}

// awaitJoin bounds the time in which a member must join again.
func (m *Machine) awaitJoin(now time.Time, g *consumerGroup, mem *consumer.Member) {
	if a := m.alarmsOf(g, mem.ID); a.join.due.IsZero() {
		m.alarms.set(&a.join, now.Add(millis(mem.RebalanceTimeoutMs)))
	}
}

// heartbeatConsumer renews a classic member's session. It asks the member to rejoin if there is a new target, a pending
// revocation, or newly released partitions.
func (m *Machine) heartbeatConsumer(now time.Time, g *consumerGroup, c *Heartbeat) errcode.Code {
	mem, code := g.classicMemberOf(c.MemberID, c.InstanceID, c.Generation)
	if code != errcode.None {
		return code
	}
	m.alarms.set(&m.alarmsOf(g, mem.ID).session, now.Add(millis(mem.Classic.SessionTimeoutMs)))
	hasStep := mem.Epoch < g.TargetEpoch || mem.State == membership.Unrevoked || mem.State == membership.Unreleased && !g.WaitsForOthers(mem)
	if hasStep || m.targetAwaitsRejoin(now, g) {
		m.awaitJoin(now, g, mem)
		return errcode.RebalanceInProgress
	}
	return errcode.None
}

// targetAwaitsRejoin reports whether the target is outdated and only a JoinGroup can renew it, because no member sends the heartbeats
// of the consumer protocol.
func (m *Machine) targetAwaitsRejoin(now time.Time, g *consumerGroup) bool {
	if g.Counts.Classic < len(g.Members) {
		return false
	}
	c := m.begin(now, g)
	defer c.discard()
	if c.metadataHash(false) != g.MetadataHash {
		return true
	}
	g.hashed = m.image
	return c.assignmentDue()
}

// leaveConsumer removes members of a consumer group by LeaveGroup.
func (m *Machine) leaveConsumer(now time.Time, g *consumerGroup, c *Leave, out *Effects) LeaveReply {
	reply := LeaveReply{Found: true, Codes: make([]errcode.Code, len(c.Members))}
	var leaving, reasons []string
	for i, who := range c.Members {
		if who.MemberID == "" && who.InstanceID != nil {
			who.MemberID = g.Static[*who.InstanceID]
		}
		_, err := g.Find(who.MemberID, who.InstanceID)
		reply.Codes[i] = errcode.Of(err)
		if err == nil {
			leaving = append(leaving, who.MemberID)
			reasons = append(reasons, *cmp.Or(who.Reason, new("")))
		}
	}
	if len(leaving) > 0 {
		m.removeMembers(now, g, membership.SortedSet(leaving), cmp.Or(cmp.Or(reasons...), "left the group"), out)
	}
	return reply
}

var errProtocol = errors.New("the embedded consumer protocol is malformed")

// tenantOf returns the prefix of a group's tenant, which is empty if the id only looks like that of a tenant's group.
func tenantOf(image metadata.Reader, group string) tenant.Prefix {
	if p := tenant.PrefixOf(group); p != "" && image.Tenants().Get(p) != nil {
		return p
	}
	return ""
}

// readSubscription reads what a member of the classic protocol subscribes to. Gateways do not translate these bytes, so the
// prefix of the group's tenant is added here.
func readSubscription(prefix tenant.Prefix, b []byte) (*kmsg.ConsumerMemberMetadata, error) {
	sub := kmsg.NewConsumerMemberMetadata()
	if len(b) < 2 {
		return nil, errProtocol
	}
	if err := sub.ReadFrom(b); err != nil {
		return nil, fmt.Errorf("%w: %w", errProtocol, err)
	}
	for i, name := range sub.Topics {
		sub.Topics[i] = prefix.Add(name)
	}
	for i, owned := range sub.OwnedPartitions {
		sub.OwnedPartitions[i].Topic = prefix.Add(owned.Topic)
	}
	return &sub, nil
}

// writeAssignment writes what a member gets, in the version in which it subscribes.
func writeAssignment(image metadata.Reader, group string, p assignor.Partitions, subscription []byte) []byte {
	a := kmsg.NewConsumerMemberAssignment()
	if sub, err := readSubscription("", subscription); err == nil {
		a.Version = sub.Version
	}
	for topic, partitions := range p {
		if t := metadata.ReadByGroup(image, group).Topic(topic); t != nil {
			a.Topics = append(a.Topics, kmsg.ConsumerMemberAssignmentTopic{Topic: tenantOf(image, group).Cut(t.Name), Partitions: partitions})
		}
	}
	slices.SortFunc(a.Topics, func(x, y kmsg.ConsumerMemberAssignmentTopic) int { return cmp.Compare(x.Topic, y.Topic) })
	return a.AppendTo(nil)
}
