package consumer

import (
	"maps"
	"slices"

	"chancery.example/chancery.git/coordinatord/internal/assignor"
	"chancery.example/chancery.git/coordinatord/internal/membership"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/grouprecord"
	"chancery.example/chancery.git/services/kafka/uuid"
)

// Regex holds the sorted topics that match a regular expression.
type Regex = grouprecord.ConsumerRegex

// Group is the state that a consumer group's records describe. Only Apply changes it.
type Group struct {
	membership.Group[Member, *Member, assignor.Partitions]
	// OutdatedPartitions means that the log has a record of the group that brokers before 4.1 have written.
	OutdatedPartitions bool
	// Resolved are the regular expressions whose topics are known.
	Resolved map[string]*Regex
	// Counts summarizes the members.
	Counts Counts
	// owners maps assigned partitions, and those pending revocation, to member ids.
	owners map[uuid.UUID]map[int32]string
}

// Counts aggregates the members' metadata.
type Counts struct {
	Members int
	// Classic are those that use the classic protocol, Protocols the assignors that these know.
	Classic   int
	Protocols map[string]int
	// Topics, Regexes and Assignors are those that members name.
	Topics, Regexes, Assignors map[string]int
}

// NewGroup is a group without members.
func NewGroup(id string) *Group {
	return &Group{
		Group:    membership.NewGroup[Member, *Member, assignor.Partitions](grouprecord.ConsumerGroup, id),
		Resolved: map[string]*Regex{},
		Counts:   Counts{Protocols: map[string]int{}, Topics: map[string]int{}, Regexes: map[string]int{}, Assignors: map[string]int{}},
		owners:   map[uuid.UUID]map[int32]string{},
	}
}

func (c *Counts) add(m *Member, by int) {
	c.Members += by
	c.Topics = membership.CountAll(c.Topics, m.Topics, by)
	if m.Regex != "" {
		membership.Count(c.Regexes, m.Regex, by)
	}
	if m.Assignor != nil {
		membership.Count(c.Assignors, *m.Assignor, by)
	}
	if m.Classic != nil {
		c.Classic += by
		var names []string
		for _, p := range m.Classic.Protocols {
			names = append(names, p.Name)
		}
		c.Protocols = membership.CountAll(c.Protocols, names, by)
	}
}

// PreferredAssignor returns the configured assignor that most members ask for. A tie goes to the first.
func (c Counts) PreferredAssignor(configured []string) string {
	return slices.MaxFunc(configured, func(a, b string) int { return c.Assignors[a] - c.Assignors[b] })
}

// Homogeneous reports whether all members subscribe to the same topics.
func (c Counts) Homogeneous() bool {
	if len(c.Regexes) > 0 {
		for _, n := range c.Regexes {
			if n == c.Members {
				return len(c.Topics) == 0
			}
		}
		return false
	}
	for _, n := range c.Topics {
		if n != c.Members {
			return false
		}
	}
	return true
}

// Topics returns the sorted names of all subscribed topics.
func (g *Group) Topics() []string {
	names := slices.Collect(maps.Keys(g.Counts.Topics))
	for regex := range g.Counts.Regexes {
		if r := g.Resolved[regex]; r != nil {
			names = append(names, r.Topics...)
		}
	}
	return membership.SortedSet(names)
}

// AssignedSince returns the member epoch at which a member got a partition that it still owns.
func (g *Group) AssignedSince(memberID string, topicID uuid.UUID, p kafka.TopicPartition) (int32, bool) {
	m := g.Members[memberID]
	since, ok := m.Assigned[topicID][p.Partition]
	if !ok {
		since, ok = m.PendingRevocation[topicID][p.Partition]
	}
	return since, ok
}

// Assignments are computed in the shard's loop, at a cost for each pair of a member and a topic that it subscribes to. The cost is
// lower if all members subscribe to the same topics.
const maxSubscriptions, maxEqualSubscriptions = 2_000_000, 10_000_000

// CheckSize refuses a group whose assignment would take too long to compute.
func (g *Group) CheckSize() error {
	n := 0
	limit := maxSubscriptions
	for _, m := range g.Members {
		n += len(m.Topics)
		if g.Resolved[m.Regex] != nil {
			n += len(g.Resolved[m.Regex].Topics)
		}
	}
	if g.Counts.Homogeneous() {
		limit = maxEqualSubscriptions
	}
	if n > limit {
		return errcode.GroupMaxSizeReached.Errorf("The group's members subscribe to %d topics, counted for each member; the limit is %d.", n, limit)
	}
	return nil
}

// Assign computes a target assignment.
func (g *Group) Assign(image metadata.Reader, assign assignor.Assignor) (map[string]assignor.Partitions, error) {
	spec := assignor.Group{Homogeneous: g.Counts.Homogeneous(), PartitionCount: map[uuid.UUID]int{}}
	var names []string
	var topics map[uuid.UUID]struct{}
	for _, m := range g.AssignmentOrder() {
		if own := g.TopicsOf(m); topics == nil || !slices.Equal(own, names) {
			names = own
			topics = membership.IDs(image, own)
			for id := range topics {
				spec.PartitionCount[id] = len(image.Topic(id).Partitions)
			}
		}
		spec.Members = append(spec.Members, assignor.Member{ID: m.ID, InstanceID: m.InstanceID, Topics: topics, Target: g.Target[m.ID]})
	}
	return assign(spec)
}

// SubscribedTo reports whether any member subscribes to a topic.
func (g *Group) SubscribedTo(topic string) bool {
	if g.Counts.Topics[topic] > 0 {
		return true
	}
	for regex := range g.Counts.Regexes {
		if r := g.Resolved[regex]; r != nil {
			if _, ok := slices.BinarySearch(r.Topics, topic); ok {
				return true
			}
		}
	}
	return false
}

// TopicsOf are the names that a member subscribes to by name or by its expression.
func (g *Group) TopicsOf(m *Member) []string {
	r := g.Resolved[m.Regex]
	if m.Regex == "" || r == nil {
		return m.Topics
	}
	if len(m.Topics) == 0 {
		return r.Topics
	}
	return membership.SortedSet(slices.Concat(m.Topics, r.Topics))
}

// Owned reports whether a partition is assigned to a member or pending revocation.
func (g *Group) Owned(topic uuid.UUID, partition int32) bool {
	_, ok := g.owners[topic][partition]
	return ok
}

// WaitsForOthers reports whether another member still owns part of a member's target assignment.
func (g *Group) WaitsForOthers(m *Member) bool {
	for topic, partitions := range g.Target[m.ID] {
		for _, p := range partitions {
			if !m.Assigned.Has(topic, p) && g.Owned(topic, p) {
				return true
			}
		}
	}
	return false
}

func (g *Group) own(m *Member) {
	for _, o := range []Owned{m.Assigned, m.PendingRevocation} {
		for topic, partitions := range o {
			owners := g.owners[topic]
			if owners == nil {
				owners = make(map[int32]string, len(partitions))
				g.owners[topic] = owners
			}
			for p := range partitions {
				owners[p] = m.ID
			}
		}
	}
}

func (g *Group) disown(m *Member) {
	for _, o := range []Owned{m.Assigned, m.PendingRevocation} {
		for topic, partitions := range o {
			owners := g.owners[topic]
			for p := range partitions {
				if owners[p] == m.ID {
					delete(owners, p)
				}
			}
			if len(owners) == 0 {
				delete(g.owners, topic)
			}
		}
	}
}
