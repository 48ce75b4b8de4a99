package group

import (
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/coordinatord/internal/offsets"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// Filter is a set of names in lower case. It is built outside the shard's loop, since a client chooses its size.
type Filter map[string]bool

// TypeFilter returns the filter for some types of groups.
func TypeFilter(names ...string) Filter { return newFilter(names, strings.ToLower) }

// StateFilter returns the filter for some states, which Kafka also trims.
func StateFilter(names ...string) Filter {
	return newFilter(names, func(name string) string { return strings.ToLower(strings.TrimSpace(name)) })
}

func newFilter(names []string, normalize func(string) string) Filter {
	f := Filter{}
	for _, name := range names {
		f[normalize(name)] = true
	}
	return f
}

func (f Filter) passes(name string) bool { return len(f) == 0 || f[strings.ToLower(name)] }

func (m *Machine) listGroups(c *ListGroups) []kmsg.ListGroupsResponseGroup {
	var list []kmsg.ListGroupsResponseGroup
	for id, s := range m.groups {
		if !c.Tenant.Owns(id) || s.durable == nil || !c.Types.passes(s.durable.typeName()) {
			continue
		}
		if g, state := s.durable, s.durable.State(); c.States.passes(state) {
			list = append(list, kmsg.ListGroupsResponseGroup{
				Group: id, ProtocolType: g.protocolTypeName(), GroupState: state, GroupType: g.typeName(),
			})
		}
	}
	return list
}

func (m *Machine) describeGroups(c *DescribeGroups) []kmsg.DescribeGroupsResponseGroup {
	list := make([]kmsg.DescribeGroupsResponseGroup, len(c.IDs))
	for i, id := range c.IDs {
		missing := "Group " + id + " not found."
		if s := m.groups[id]; s != nil && s.durable != nil {
			if g, ok := s.durable.(*Group); ok {
				list[i] = describe(g)
				continue
			}
			missing = "Group " + id + " is not a classic group."
		}
		list[i] = kmsg.DescribeGroupsResponseGroup{
			Group: id, State: stateDead, ErrorCode: int16(errcode.GroupIdNotFound), ErrorMessage: &missing,
		}
	}
	return list
}

// describe describes a classic group. Subscriptions and assignments are only included while the group is stable.
func describe(g *Group) kmsg.DescribeGroupsResponseGroup {
	d := kmsg.DescribeGroupsResponseGroup{Group: g.id, State: g.state.String(), ProtocolType: g.protocolType}
	if g.state == stable {
		d.Protocol = g.chosenProtocol()
	}
	for _, mem := range g.order {
		x := kmsg.NewDescribeGroupsResponseGroupMember()
		x.MemberID = mem.id
		x.InstanceID = mem.instanceID
		x.ClientID = mem.clientID
		x.ClientHost = mem.clientHost
		if g.state == stable {
			x.MemberAssignment = mem.assignment
			x.ProtocolMetadata = mem.metadata(d.Protocol)
		}
		d.Members = append(d.Members, x)
	}
	return d
}

func (m *Machine) deleteGroups(now time.Time, c *DeleteGroups, out *Effects) []errcode.Code {
	codes := make([]errcode.Code, len(c.IDs))
	// The group's own tombstone comes last, so that a partly deleted group can be deleted again.
	out.Split()
	for i, id := range c.IDs {
		g := m.find(id)
		switch {
		case g == nil:
			codes[i] = errcode.GroupIdNotFound
		case !g.isEmpty():
			codes[i] = errcode.NonEmptyGroup
			if m.leavesTrial(id) {
				m.fence(now, m.groups[id])
			}
		case hasShareState(g):
			codes[i] = ShareStateRemains
		default:
			m.config.Logger.Info("deleting a group and its offsets at a client's request", "group", id)
			m.deleteWithOffsets(now, g, out)
		}
	}
	return codes
}

// deleteWithOffsets deletes a group without members, and also its offsets in open transactions.
func (m *Machine) deleteWithOffsets(now time.Time, g anyGroup, out *Effects) {
	id := g.groupID()
	for k := range m.offsets.AllNewest(id) {
		out.Append(offsetTombstone(g, k))
	}
	for k := range m.offsets.AllOpen(id) {
		if m.offsets.Newest(id, k) == nil {
			out.Append(offsetTombstone(g, k))
		}
	}
	m.deleteGroup(now, g, out)
}

// deleteGroup deletes a group without members, but for its offsets.
func (m *Machine) deleteGroup(now time.Time, g anyGroup, out *Effects) {
	switch g := g.(type) {
	case *Group:
		out.Append(groupTombstone(g))
	case modernGroup:
		m.write(now, g, out, g.Tombstones()...)
	}
}

func (c *TopicsGone) concerns(group string) bool {
	p := tenant.PrefixOf(group)
	return c.Tenants == nil || c.Tenants[""] || p == "" || c.Tenants[p]
}

// topicsGone deletes the offsets of deleted topics, including those in open transactions, whose commit would restore them.
func (m *Machine) topicsGone(now time.Time, c *TopicsGone, out *Effects) {
	out.Split()
	before := len(out.Records())
	m.dropShareTopics(now, c, out)
	gone := func(topic string, v *offsets.Value) bool {
		return c.Gone(topic, v.TopicID) || c.Unshared != nil && c.Unshared(topic, v.TopicID)
	}
	for id, k := range m.offsets.Having(c.concerns, gone) {
		if g := m.find(id); g != nil {
			out.Append(offsetTombstone(g, k))
		}
	}
	if n := len(out.Records()) - before; n > 0 {
		m.config.Logger.Info("deleting the offsets of topics that no longer exist", "records", n)
	}
}
