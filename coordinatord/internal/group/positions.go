package group

import (
	"maps"
	"slices"
	"strings"

	"chancery.example/chancery.git/coordinatord/internal/membership"
	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka"
)

// maxAwaited is how many of the members that hold up a rebalance are named in the lag report.
const maxAwaited = 5

// ListPositions asks where groups stand, answered with []Positions.
type ListPositions struct {
	// IDs are distinct; nil means all groups.
	IDs                        []string
	SelectsGroup, SelectsTopic func(string) bool
	// OnlyReaders leaves out the groups without offsets for a selected topic.
	OnlyReaders bool
	// WithSubscriptions asks for Positions.Subscribed. A subscription then also makes a group a reader.
	WithSubscriptions bool
}

func (*ListPositions) command() {}

// Positions is a group's row in the lag report before the leaders have been asked.
type Positions struct {
	report.GroupLag
	Offsets []Position
	// Subscribed has the selected topics that the members consume, with offsets or without.
	Subscribed []string
	// Shared are the partitions of a share group, whose offsets the share coordinators hold.
	Shared []kafka.TopicIDPartition
	// ReadUncommitted is known only of share groups, whose isolation level is a config of the group.
	ReadUncommitted bool
	// FromEarliest means that the group starts at the beginning of a partition in which it has no offset. That too is known only of
	// share groups.
	FromEarliest bool
}

// Position is a committed offset, or the start offset of a share-partition.
type Position struct {
	kafka.TopicPartition
	Offset int64
	// MovedMs is when the offset last changed; 0 if unknown.
	MovedMs      int64
	Unsubscribed bool
	// Completed counts the offsets after Offset that a share group is done with.
	Completed int64
}

// listPositions collects the durable offsets and the state of the selected groups. Package lag turns them into the lag report.
func (m *Machine) listPositions(c *ListPositions) (list []Positions) {
	ids := slices.Values(c.IDs)
	if c.IDs == nil {
		ids = maps.Keys(m.groups)
	}
	for id := range ids {
		s := m.groups[id]
		if s == nil || s.durable == nil || !c.SelectsGroup(id) {
			continue
		}
		g := s.durable
		p := Positions{GroupLag: report.GroupLag{Group: id, Type: g.typeName(), State: g.State(), Members: g.Size(), WaitingFor: awaited(g)}}
		if classic, ok := g.(*Group); ok {
			p.RefusedAssignmentBytes = classic.refusedBytes
		}
		for k, v := range m.offsets.AllDurable(id) {
			if c.SelectsTopic(k.Topic) {
				p.Offsets = append(p.Offsets, Position{
					TopicPartition: k, Offset: v.Offset.Offset, MovedMs: m.offsets.MovedMs(id, k), Unsubscribed: p.Members > 0 && !g.SubscribedTo(k.Topic),
				})
			}
		}
		if c.WithSubscriptions {
			p.Subscribed = lists.Filter(g.Topics(), func(topic string) bool { return c.SelectsTopic(topic) && g.SubscribedTo(topic) })
		}
		if hasShareState(g) {
			for _, t := range m.listSharePartitions(&ListSharePartitions{Group: id}).List() {
				for _, n := range t.Partitions {
					p.Shared = append(p.Shared, kafka.TopicIDPartition{TopicID: t.TopicID, Partition: n})
				}
			}
		}
		if !c.OnlyReaders || len(p.Offsets)+len(p.Shared)+len(p.Subscribed) > 0 {
			list = append(list, p)
		}
	}
	return list
}

// awaited names the members that have to rejoin, assign or revoke before a rebalance can finish.
func awaited(g anyGroup) (names []string) {
	add := func(clientID, host string) {
		if len(names) < maxAwaited {
			names = append(names, clientID+" at "+strings.TrimPrefix(host, "/"))
		}
	}
	switch g := g.(type) {
	case *Group:
		var none Ticket
		for _, m := range g.order {
			if g.state == preparingRebalance && m.join == none || g.state == completingRebalance && m.id == g.leader {
				add(m.clientID, m.clientHost)
			}
		}
	case modernGroup:
		for m := range g.All {
			if m.State == membership.Unrevoked {
				add(m.ClientID, m.ClientHost)
			}
		}
	}
	return names
}
