package group

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/coordinatord/internal/membership"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/sharestate"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/kafka/uuid"
)

// This file has what groups do when a mirror ends. A mirror is a read-only copy of a topic of another cluster, the source. The link to
// that cluster may also follow a group: while the group has no members here, the mirroring service commits the source's offsets for it.
// Such a command is marked as Mirrored.
//
// A promotion makes the mirror an ordinary topic, in the states Promoting, Sealed and Promoted. Meanwhile the consumers move here, which
// is the cutover. A consumer that joined before the group's last offsets had come would start from stale ones, and its membership would
// keep them from coming. So joins, fetches and commits are held: they get a retriable error until the promotion has ended. That is decided
// here, with the membership, so that no member can join between the check and the mirroring service's commit.
//
// Two other states also restrict commits. A fenced topic is being taken over by another cluster, which needs its offsets to stand still.
// A cut drops a partition's records from some offset on, because they differ from the source's, and no offset may stay beyond it.

// linkMatcher is the compiled Groups of one version of a link.
type linkMatcher struct {
	link    *mirror.Link
	matcher mirror.Matcher
}

// follows reports whether a link, which may be nil, copies a group's offsets.
func (m *Machine) follows(link *mirror.Link, group string) bool {
	if link != nil && link.TenantOf(group) != "" {
		state := m.image.Mirrors().Tenant(link.TenantOf(group))
		return state != nil && state.Link == link.Name
	}
	if link == nil || link.Prefix != tenant.PrefixOf(group) {
		return false
	}
	i := slices.IndexFunc(m.links, func(l linkMatcher) bool { return l.link == link })
	if i < 0 {
		matcher, _ := link.Groups.Compile() // The controller has checked it.
		m.links = slices.DeleteFunc(m.links, func(l linkMatcher) bool { return m.image.Mirrors().Link(l.link.Name) != l.link })
		i = len(m.links)
		m.links = append(m.links, linkMatcher{link, matcher})
	}
	selected, _ := m.links[i].matcher.Selects(context.Background(), link.Prefix.Cut(group))
	return selected
}

// mirrorOf returns the state of a topic that a group names.
func (m *Machine) mirrorOf(group, topic string) *mirror.Topic {
	if m.image.Mirrors() == nil {
		return nil
	}
	if t := metadata.ReadableTopic(m.image, topic); t != nil {
		return m.mirrorByID(group, t.ID)
	}
	return nil
}

// mirrorByID returns the state of a topic as a group sees it. A topic that another tenant shares with the group's is special: the group's
// offsets in it move to another cluster with the group's own tenant, and not with the topic. So the group sees its tenant's state in
// place of the topic's. Only the topic's cuts and its state Sealed concern all readers, whose offsets are then checked against the log.
func (m *Machine) mirrorByID(group string, id uuid.UUID) *mirror.Topic {
	state := m.image.Mirrors().Topic(id)
	reader := tenant.PrefixOf(group)
	whole := m.image.Mirrors().Tenant(reader)
	isSealed := state != nil && state.State == mirror.Sealed
	if m.image.SharedWith(reader).Topic(id) == nil || isSealed && !whole.Is(mirror.Promoting) {
		return state
	}
	seen := cmp.Or(whole, &mirror.Tenant{}).AsTopic()
	if state != nil {
		seen.Partitions = state.Partitions
	}
	return seen
}

// isCopied reports whether a group's whole tenant is copied from another cluster. That cluster has checked the tenant's limits already.
func (m *Machine) isCopied(group string) bool {
	return m.image.Mirrors().Tenant(tenant.PrefixOf(group)).IsCopied()
}

// leavesTrial reports whether the link is giving the groups of a group's tenant the offsets that they had before its trial. It deletes each
// group for that, so members are removed, and clients can neither join nor commit.
func (m *Machine) leavesTrial(group string) bool {
	return m.image.Mirrors().Tenant(tenant.PrefixOf(group)).IsAt(mirror.TrialRestoring)
}

// mayBeFollowed is false for a group with members here, which a link leaves alone, and in a cluster without links.
func (m *Machine) mayBeFollowed(group string) bool {
	if m.image.Mirrors() == nil {
		return false
	}
	g := m.find(group)
	return g == nil || g.isEmpty()
}

// awaitsOffsets reports whether a group's last offsets in a topic are yet to come from the source.
func (m *Machine) awaitsOffsets(group string, state *mirror.Topic) bool {
	return state != nil && (state.State == mirror.Promoting || state.State == mirror.Sealed) && m.follows(m.image.Mirrors().Link(state.Link), group)
}

// interest is what a request shows of the topics that a group reads.
type interest struct {
	topics []string
	// pattern means that it may read any topic.
	pattern bool
}

// mustWait reports whether a group would start from stale offsets. The topics in which it has offsets count too: once it has a
// member, none of them can be brought up to date.
func (m *Machine) mustWait(group string, i interest) bool {
	if m.image.Mirrors().Tenant(tenant.PrefixOf(group)).Is(mirror.Promoting) || m.leavesTrial(group) {
		return true
	}
	if slices.ContainsFunc(i.topics, func(topic string) bool { return m.awaitsOffsets(group, m.mirrorOf(group, topic)) }) {
		return true
	}
	if i.pattern {
		for id, state := range m.image.Mirrors().Topics() {
			if t := m.image.Topic(id); t != nil && state.HoldsClients() && tenant.PrefixOf(group).Owns(t.Name) && m.awaitsOffsets(group, state) {
				return true
			}
		}
	}
	if g, ok := m.find(group).(*shareGroup); ok {
		for id := range g.Partitions {
			if m.awaitsOffsets(group, m.mirrorByID(group, id)) {
				return true
			}
		}
	}
	for key := range m.offsets.AllNewest(group) {
		if m.awaitsOffsets(group, m.mirrorOf(group, key.Topic)) {
			return true
		}
	}
	return false
}

// holdsJoin reports whether a JoinGroup must wait for the group's last offsets from the source.
func (m *Machine) holdsJoin(req *kmsg.JoinGroupRequest) bool {
	if !m.mayBeFollowed(req.Group) {
		return false
	}
	var i interest
	if req.ProtocolType == consumerProtocolType && len(req.Protocols) > 0 {
		if subscription, err := readSubscription(tenant.PrefixOf(req.Group), req.Protocols[0].Metadata); err == nil {
			i.topics = subscription.Topics
		}
	}
	return m.mustWait(req.Group, i)
}

// holdsFetch reports whether an OffsetFetch must wait for the group's last offsets from the source. The mirroring service's own never
// does.
func (m *Machine) holdsFetch(c *FetchOffsets) bool {
	if c.Mirrored || !m.mayBeFollowed(c.Group) {
		return false
	}
	if c.All || m.leavesTrial(c.Group) {
		return m.mustWait(c.Group, interest{})
	}
	return slices.ContainsFunc(c.Partitions, func(p PartitionToFetch) bool { return m.awaitsOffsets(c.Group, m.mirrorOf(c.Group, p.Key.Topic)) })
}

// checkCutover makes the heartbeat of a modern group wait for a promotion. Afterwards it tells a member of the source's group to
// join, where an unknown group would be a fatal error for its client.
func (m *Machine) checkCutover(group string, epoch int32, i interest) error {
	switch {
	case epoch < membership.JoinEpoch || !m.mayBeFollowed(group):
	case m.mustWait(group, i):
		return errAwaitsOffsets(group)
	case epoch > membership.JoinEpoch && m.hasFollowingLink(group):
		return errcode.UnknownMemberId.Errorf("Group %s has no members in this cluster. Join it again.", group)
	}
	return nil
}

func errAwaitsOffsets(group string) error {
	return errcode.CoordinatorLoadInProgress.Errorf("Group %s waits for its offsets, because the mirror of one of its topics is ending.", group)
}

func (m *Machine) hasFollowingLink(group string) bool {
	return slices.ContainsFunc(m.image.Mirrors().Links(), func(link *mirror.Link) bool { return m.follows(link, group) })
}

func consumerInterest(req *kmsg.ConsumerGroupHeartbeatRequest) interest {
	return interest{topics: req.SubscribedTopicNames, pattern: req.SubscribedTopicRegex != nil && *req.SubscribedTopicRegex != ""}
}

func streamsInterest(req *kmsg.StreamsGroupHeartbeatRequest) (i interest) {
	if req.Topology != nil {
		for _, s := range req.Topology.Subtopologies {
			i.topics = append(i.topics, s.SourceTopics...)
			i.pattern = i.pattern || len(s.SourceTopicRegex) > 0
		}
	}
	return i
}

// pendingCut returns the offset from which a partition is dropping its records, or nil.
func pendingCut(state *mirror.Topic, partition int32) *int64 {
	if state == nil {
		return nil
	}
	return state.Partitions[partition].CutOffset
}

// movesBackToCuts reports whether a commit only takes offsets out of dropped records. That is done to a group with members too: they
// may have died with the old primary, and the group would skip the records that replace the dropped ones.
func (m *Machine) movesBackToCuts(c *CommitOffsets) bool {
	return !isShareGroup(m.find(c.Group)) && !slices.ContainsFunc(c.Offsets, func(o OffsetToCommit) bool {
		cut := pendingCut(m.mirrorOf(c.Group, o.Key.Topic), o.Key.Partition)
		old := m.offsets.Newest(c.Group, o.Key)
		return cut == nil || old == nil || o.Offset != *cut || old.Offset.Offset < *cut
	})
}

// resetsAtCuts is movesBackToCuts for a share group, whose state also has the records that were acknowledged beyond its start.
func (m *Machine) resetsAtCuts(c *AlterShareOffsets) bool {
	return c.Mirrored && !slices.ContainsFunc(c.Entries, func(e sharestate.Entry) bool {
		cut := pendingCut(m.image.Mirrors().Topic(e.TopicID), e.Partition)
		return cut == nil || e.StartOffset > *cut
	})
}

// checkMirroredCommit returns the code for a whole commit that must wait, or that comes from a member of the source's group.
// Accepted is true if it can be written without being a member's.
func (m *Machine) checkMirroredCommit(now time.Time, c *CommitOffsets) (code errcode.Code, accepted bool) {
	if c.Mirrored {
		return errcode.None, m.movesBackToCuts(c)
	}
	if m.leavesTrial(c.Group) {
		return errcode.CoordinatorLoadInProgress, false
	}
	if !m.mayBeFollowed(c.Group) && (c.Generation < 0 || !m.mayBeOfSource(c.Group, c.MemberID)) {
		return errcode.None, false
	}
	if c.Generation >= 0 {
		m.noteArrival(c.Group)
	}
	// carriesOn means that the commit is accepted from a member of the source's group, although that is no member here. It has read the
	// same records at the same offsets, so its progress is worth keeping. That holds only during and shortly after a promotion: after a
	// failover its offset may be beyond the end of the log. The commit cannot wait for the promotion to end, because a Java group's
	// leader rejoins as soon as it notices the new cluster, and tries its last commit only once.
	carriesOn := c.Generation >= 0 && !isShareGroup(m.find(c.Group))
	waits := false
	for _, o := range c.Offsets {
		state := m.mirrorOf(c.Group, o.Key.Topic)
		old := m.offsets.Newest(c.Group, o.Key)
		awaited := m.awaitsOffsets(c.Group, state)
		waits = waits || awaited
		carriesOn = carriesOn && (old == nil || old.Offset.Offset <= o.Offset) &&
			(awaited && state.State == mirror.Promoting || m.sincePromotion(now, c.Group, state) < cutoverGrace)
	}
	if waits && !carriesOn {
		return errcode.CoordinatorLoadInProgress, false
	}
	if !carriesOn && c.Generation >= 0 && m.find(c.Group) == nil && m.hasFollowingLink(c.Group) {
		return errcode.UnknownMemberId, false
	}
	return errcode.None, carriesOn
}

// checkMirroredOffset refuses the mirroring service's offset after the mirror has ended, and a client's that would move in a
// fenced topic: the other cluster's promotion waits until they stand still. Nobody commits into records that are being dropped.
func (m *Machine) checkMirroredOffset(now time.Time, c *CommitOffsets, o *OffsetToCommit) errcode.Code {
	state := m.mirrorOf(c.Group, o.Key.Topic)
	switch cut := pendingCut(state, o.Key.Partition); {
	case state == nil:
	case cut != nil && o.Offset > *cut:
		return errcode.CoordinatorLoadInProgress
	case c.Mirrored && cut != nil: // The mirroring service moves the offset back to the cut.
	case c.Mirrored && !state.IsReadOnly():
		return errcode.PolicyViolation
	case state.StandsStill(now):
		if old := m.offsets.Newest(c.Group, o.Key); old == nil || old.Offset.Offset != o.Offset {
			return errcode.CoordinatorLoadInProgress
		}
	}
	return errcode.None
}

// holdsTransactional reports whether a commit in a transaction must wait. Unlike other commits it gets no mirror.FenceGrace in a fenced
// topic: if the other cluster missed the offset, a committed transaction would be repeated there.
func (m *Machine) holdsTransactional(c *CommitOffsets) bool {
	return m.leavesTrial(c.Group) || slices.ContainsFunc(c.Offsets, func(o OffsetToCommit) bool {
		state := m.mirrorOf(c.Group, o.Key.Topic)
		return state != nil && state.State == mirror.Fenced || m.mayBeFollowed(c.Group) && m.awaitsOffsets(c.Group, state)
	})
}

// checkMirroredShareOffsets refuses the mirroring service's start offsets for a share group after the mirror has ended, and makes a
// client's wait during a promotion.
func (m *Machine) checkMirroredShareOffsets(c *AlterShareOffsets) error {
	for _, e := range c.Entries {
		switch state := m.mirrorByID(c.Group, e.TopicID); {
		case c.Mirrored && state != nil && !state.IsReadOnly() && pendingCut(state, e.Partition) == nil:
			return errcode.PolicyViolation.Errorf("The mirror of the topic with the id %s has ended.", e.TopicID)
		case !c.Mirrored && (m.leavesTrial(c.Group) || m.mayBeFollowed(c.Group) && m.awaitsOffsets(c.Group, state)):
			return errAwaitsOffsets(c.Group)
		}
	}
	return nil
}
