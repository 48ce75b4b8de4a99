package group

import (
	"cmp"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/coordinatord/internal/membership"
	"chancery.example/chancery.git/services/kafka/consumerprotocol"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/grouprecord"
	"chancery.example/chancery.git/services/kafka/hash"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// consumerProtocolType is the protocol type of consumers, whose subscriptions the coordinator can read.
const consumerProtocolType = consumerprotocol.Type

// state is the state of a classic group.
//
//	Empty -> PreparingRebalance -> CompletingRebalance -> Stable
//	  ^            |  ^  ^                 |                 |
//	  +------------+  |  +-----------------+                 |
//	                  +--------------------------------------+
type state int8

const (
	// empty: no members; there may be offsets.
	empty state = iota
	// preparingRebalance: waits for the members to join.
	preparingRebalance
	// completingRebalance: everyone has joined; waits for the leader's assignment.
	completingRebalance
	// stable: everyone has its assignment.
	stable
)

// stateDead is the state reported for a group that does not exist.
const stateDead = "Dead"

func (s state) String() string {
	return [...]string{"Empty", "PreparingRebalance", "CompletingRebalance", "Stable"}[s]
}

// protocol is an assignment strategy that a member supports, with its metadata.
type protocol = grouprecord.ClassicProtocol

// member is a member of a classic group.
type member struct {
	id         string
	instanceID *string
	clientID   string
	clientHost string
	// The timeouts are in milliseconds, as the client gave them and as they are stored.
	rebalanceTimeoutMs int32
	sessionTimeoutMs   int32
	protocols          []protocol
	assignment         []byte

	// join and sync are the requests that wait; zero when there is none.
	join, sync Ticket
	// isNew is set while the member waits in its first JoinGroup. A waiting request keeps other members alive, but a new member expires
	// after newMemberJoinTimeout, because its client may have gone.
	isNew bool
	// session fires when the member's session times out.
	session alarm
}

func (m *member) isStatic() bool { return m.instanceID != nil }

// hasJoined reports whether the member's JoinGroup waits for the end of the join phase.
func (m *member) hasJoined() bool { return m.join != 0 }

// metadata returns the member's metadata for a protocol, or nil if it does not support it.
func (m *member) metadata(protocol string) []byte {
	for _, p := range m.protocols {
		if p.Name == protocol {
			return p.Metadata
		}
	}
	return nil
}

// matches reports whether the member's protocols and their metadata are unchanged.
func (m *member) matches(protocols []protocol) bool {
	return slices.EqualFunc(m.protocols, protocols, func(a, b protocol) bool {
		return a.Name == b.Name && string(a.Metadata) == string(b.Metadata)
	})
}

// vote returns the first of the member's protocols that is among the candidates.
func (m *member) vote(candidates map[string]bool) string {
	for _, p := range m.protocols {
		if candidates[p.Name] {
			return p.Name
		}
	}
	return ""
}

// Group is a classic group: a consumer group, a Connect cluster, or only a name under which offsets are committed.
type Group struct {
	id       string
	state    state
	previous state
	// sinceMs is when the state began, -1 when that is not known.
	sinceMs int64

	// protocolType is empty for a group that never had members.
	protocolType string
	// protocol is the assignment strategy that was chosen for the generation; nil when there is none.
	protocol   *string
	generation int32
	// assigning is the generation for which the leader has sent its assignment, which is accepted only once.
	assigning int32
	// refusedBytes is the size of the last assignment's record, if that was too large for the log.
	refusedBytes int
	// leader is a member's id; empty when there are no members.
	leader string
	// stored is the group's newest record if that has static members, or else nil. It is immutable.
	stored *kmsg.GroupMetadataValue
	// loadedOutdated means that the group was loaded from a record with members but no leader, whose assignment is outdated.
	loadedOutdated bool

	members map[string]*member
	// order is the members in the order in which they came.
	order []*member
	// static has the static members by their instance ids.
	static map[string]*member
	// pendingJoin holds the member ids that were handed out but not used yet, with their expiry.
	pendingJoin map[string]*alarm
	// pendingSync are the members that have not asked for their assignment in this generation.
	pendingSync map[string]struct{}
	// awaitingJoin counts the members that wait in JoinGroup.
	awaitingJoin int
	// supported counts for each protocol the members that support it.
	supported map[string]int
	// subscribed are the topics of a consumer group's members; nil when it is not known.
	subscribed map[string]struct{}
	// newMemberAdded means that the initial rebalance may wait longer for more members.
	newMemberAdded bool

	joinAlarm alarm
	syncAlarm alarm
}

func newGroup(id string, nowMs int64) *Group {
	return &Group{
		id:          id,
		assigning:   -1,
		sinceMs:     nowMs,
		members:     map[string]*member{},
		static:      map[string]*member{},
		pendingJoin: map[string]*alarm{},
		pendingSync: map[string]struct{}{},
		supported:   map[string]int{},
	}
}

// groupFromRecord is the group that a metadata record describes.
func groupFromRecord(id string, v *kmsg.GroupMetadataValue) *Group {
	g := newGroup(id, v.CurrentStateTimestamp)
	g.protocolType = v.ProtocolType
	g.protocol = v.Protocol
	g.generation = v.Generation
	g.loadedOutdated = v.Leader == nil && len(v.Members) > 0
	if v.Leader != nil {
		g.leader = *v.Leader
	}
	for i := range v.Members {
		from := &v.Members[i]
		m := &member{
			id:                 from.MemberID,
			instanceID:         from.InstanceID,
			clientID:           from.ClientID,
			clientHost:         from.ClientHost,
			rebalanceTimeoutMs: from.RebalanceTimeoutMillis,
			sessionTimeoutMs:   from.SessionTimeoutMillis,
			protocols:          []protocol{{Name: g.chosenProtocol(), Metadata: from.Subscription}},
			assignment:         from.Assignment,
		}
		if m.rebalanceTimeoutMs == -1 {
			m.rebalanceTimeoutMs = m.sessionTimeoutMs
		}
		g.insert(m)
		g.state = stable
	}
	g.subscribed = g.subscriptions()
	return g
}

// record is the metadata record of the group as it is, with the given assignments by member.
func (g *Group) record(assignments map[string][]byte) *Record {
	v := kmsg.NewGroupMetadataValue()
	v.ProtocolType = g.protocolType
	v.Generation = g.generation
	v.Protocol = g.protocol
	v.CurrentStateTimestamp = g.sinceMs
	if g.leader != "" {
		leader := g.leader
		v.Leader = &leader
	}
	chosen := g.chosenProtocol()
	for _, m := range g.order {
		to := kmsg.NewGroupMetadataValueMember()
		to.MemberID = m.id
		to.InstanceID = m.instanceID
		to.ClientID = m.clientID
		to.ClientHost = m.clientHost
		to.RebalanceTimeoutMillis = m.rebalanceTimeoutMs
		to.SessionTimeoutMillis = m.sessionTimeoutMs
		to.Subscription = m.metadata(chosen)
		to.Assignment = assignments[m.id]
		v.Members = append(v.Members, to)
	}
	return g.recordOf(&v)
}

// creationRecord returns the record of a new group without members, even if members have joined it in memory since.
func (g *Group) creationRecord() *Record {
	v := kmsg.NewGroupMetadataValue()
	v.CurrentStateTimestamp = g.sinceMs
	return g.recordOf(&v)
}

func (g *Group) recordOf(v *kmsg.GroupMetadataValue) *Record {
	return &Record{kind: groupRecord, groupID: g.id, producerID: noProducer, metadata: v, group: g}
}

// noteStored sets g.stored when a record of the group is applied, and returns a function that undoes that.
func (g *Group) noteStored(v *kmsg.GroupMetadataValue) (undo func()) {
	isStatic := func(m kmsg.GroupMetadataValueMember) bool { return m.InstanceID != nil }
	if !slices.ContainsFunc(v.Members, isStatic) {
		v = nil
	}
	return membership.Set(&g.stored, v)
}

func (g *Group) chosenProtocol() string {
	if g.protocol == nil {
		return ""
	}
	return *g.protocol
}

func (g *Group) transition(to state, nowMs int64) {
	g.previous = g.state
	g.state = to
	g.sinceMs = nowMs
}

// insert adds a member. The first one leads.
func (g *Group) insert(m *member) {
	g.leader = cmp.Or(g.leader, m.id)
	g.members[m.id] = m
	g.order = append(g.order, m)
	if m.instanceID != nil {
		g.static[*m.instanceID] = m
	}
	g.countProtocols(m, 1)
	if m.join != 0 {
		g.awaitingJoin++
	}
}

func (g *Group) countProtocols(m *member, by int) {
	var names []string
	for _, p := range m.protocols {
		names = append(names, p.Name)
	}
	g.supported = membership.CountAll(g.supported, names, by)
}

// drop takes a member out of the group's lists. If it was the leader, the member that has been there longest takes over.
func (g *Group) drop(m *member) {
	delete(g.members, m.id)
	g.order = slices.DeleteFunc(g.order, func(o *member) bool { return o == m })
	if m.instanceID != nil && g.static[*m.instanceID] == m {
		delete(g.static, *m.instanceID)
	}
	delete(g.pendingSync, m.id)
	g.countProtocols(m, -1)
	if m.join != 0 {
		g.awaitingJoin--
	}
	if g.leader == m.id {
		g.leader = ""
		if len(g.order) > 0 {
			g.leader = g.order[0].id
		}
	}
}

// allJoined reports whether every member has rejoined.
func (g *Group) allJoined() bool {
	return len(g.members) == g.awaitingJoin && len(g.pendingJoin) == 0
}

// supports reports whether a member with these protocols can take part together with the others.
func (g *Group) supports(protocolType string, protocols []protocol) bool {
	if g.state == empty {
		return protocolType != "" && len(protocols) > 0
	}
	return g.protocolType == protocolType && slices.ContainsFunc(protocols, func(p protocol) bool {
		return g.supported[p.Name] == len(g.members)
	})
}

// selectProtocol returns the protocol with the most votes. Each member votes for its first choice among the protocols that all support. A
// tie is decided as in Apache Kafka, which takes the first in the iteration order of its HashMap of votes.
func (g *Group) selectProtocol() string {
	candidates := map[string]bool{}
	for name, n := range g.supported {
		if n == len(g.members) {
			candidates[name] = true
		}
	}
	votes := map[string]int{}
	best := ""
	for _, m := range g.order {
		votes[m.vote(candidates)]++
	}
	for _, m := range g.order {
		v := m.vote(candidates)
		winsTie := votes[v] == votes[best] && hash.TableSlot(v, len(votes)) < hash.TableSlot(best, len(votes))
		if best == "" || votes[v] > votes[best] || winsTie {
			best = v
		}
	}
	return best
}

// nextGeneration begins a generation with the members that are there.
func (g *Group) nextGeneration(nowMs int64) {
	g.generation++
	if len(g.members) == 0 {
		g.protocol = nil
		g.transition(empty, nowMs)
	} else {
		chosen := g.selectProtocol()
		g.protocol = &chosen
		g.transition(completingRebalance, nowMs)
	}
	g.subscribed = g.subscriptions()
	clear(g.pendingSync)
}

// rebalanceTimeout is the longest that a member asks for.
func (g *Group) rebalanceTimeout() time.Duration {
	longest := int32(0)
	for _, m := range g.order {
		longest = max(longest, m.rebalanceTimeoutMs)
	}
	return time.Duration(longest) * time.Millisecond
}

// validateMember returns the member that has sent a request. For a static member, the member id must be the current one of its instance id.
func (g *Group) validateMember(memberID string, instanceID *string) (*member, errcode.Code) {
	if instanceID != nil {
		owner := g.static[*instanceID]
		// A client without a member id is not fenced, which would be fatal. It may be the instance's current member, which has not got the
		// response to its join.
		if owner == nil || memberID == "" {
			return nil, errcode.UnknownMemberId
		}
		if owner.id != memberID {
			return nil, errcode.FencedInstanceId
		}
	}
	m := g.members[memberID]
	if m == nil {
		return nil, errcode.UnknownMemberId
	}
	return m, errcode.None
}

// SubscribedTo reports whether members consume a topic. A group of consumers whose subscriptions cannot be read counts as consuming every
// topic.
func (g *Group) SubscribedTo(topic string) bool {
	if g.subscribed == nil {
		return g.protocolType == consumerProtocolType
	}
	_, ok := g.subscribed[topic]
	return ok
}

// Topics returns the sorted names of the subscribed topics, as far as the subscriptions can be read.
func (g *Group) Topics() []string { return slices.Sorted(maps.Keys(g.subscribed)) }

// subscriptions collects the topics that the members subscribe to; nil when that cannot be known.
func (g *Group) subscriptions() map[string]struct{} {
	if g.protocolType != consumerProtocolType {
		return nil
	}
	topics := map[string]struct{}{}
	if len(g.members) == 0 {
		return topics
	}
	if g.protocol == nil {
		return nil
	}
	for _, m := range g.order {
		names, err := subscribedTopics(m.metadata(*g.protocol))
		if err != nil {
			return nil
		}
		for _, name := range names {
			// A tenant's members name topics without the tenant's prefix. Without the image it is unknown whether the group's prefix is
			// really a tenant's, so both forms count.
			topics[name] = struct{}{}
			topics[tenant.PrefixOf(g.id).Add(name)] = struct{}{}
		}
	}
	return topics
}

var errSubscription = errors.New("not a consumer's subscription")

// subscribedTopics reads the topics of a ConsumerProtocolSubscription. They come first in every version: int16 version,
// int32 count, strings with int16 lengths.
func subscribedTopics(b []byte) ([]string, error) {
	r := kbin.Reader{Src: b}
	version := r.Int16()
	count := r.Int32()
	if version < 0 || count < 0 || int(count) > len(r.Src)/2 {
		return nil, errSubscription
	}
	topics := make([]string, count)
	for i := range topics {
		topics[i] = r.String()
	}
	return topics, r.Complete()
}

func (g *Group) groupID() string          { return g.id }
func (g *Group) typeName() string         { return grouprecord.ClassicGroup }
func (g *Group) protocolTypeName() string { return g.protocolType }
func (g *Group) isEmpty() bool            { return g.state == empty }

// State returns the group's state as clients see it.
func (g *Group) State() string { return g.state.String() }

// Size returns the number of members.
func (g *Group) Size() int { return len(g.members) }
