package group

import (
	"time"

	"chancery.example/chancery.git/coordinatord/internal/consumer"
	"chancery.example/chancery.git/coordinatord/internal/membership"
	"chancery.example/chancery.git/coordinatord/internal/sharegroup"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/grouprecord"
)

// This file has what the modern groups have in common: consumer, share and streams groups, as opposed to classic ones (*Group). Their
// durable state changes only by records. Their soft state, such as timers, is lost with the shard. Each group id has a slot with two
// views of its group: the newest one includes the records that are still being appended, and the durable one does not.

// anyGroup is a group of any of the four types.
type anyGroup interface {
	groupID() string
	typeName() string
	protocolTypeName() string
	isEmpty() bool
	groupView
}

// groupView is the part of anyGroup that modern groups get from their durable state.
type groupView interface {
	State() string
	Size() int
	// SubscribedTo reports whether members consume a topic.
	SubscribedTo(topic string) bool
	// Topics returns the sorted names of the topics that the assignment depends on.
	Topics() []string
}

// modernGroup is a consumer, share or streams group: members heartbeat, and the coordinator computes the assignment.
type modernGroup interface {
	anyGroup
	modernState
	soft() *softState
}

// modernState is the durable state of a modern group.
type modernState interface {
	membership.Roster
	Apply(e *grouprecord.Entry) (undo func())
	EpochRecord(epoch int32, metadataHash int64) *grouprecord.Entry
	Tombstones() []*grouprecord.Entry
}

// softState is the part of a modern group that is not in the log.
type softState struct {
	roster membership.Roster
	alarms map[string]*memberAlarms
	// hashed is the image for which the group's metadata hash is known to be current.
	hashed  metadata.Reader
	weights weights
}

func newSoftState(r membership.Roster) softState {
	return softState{roster: r, alarms: map[string]*memberAlarms{}}
}

func (s *softState) soft() *softState         { return s }
func (s *softState) groupID() string          { return s.roster.Head().ID }
func (s *softState) typeName() string         { return s.roster.Head().Layout.GroupType }
func (s *softState) protocolTypeName() string { return s.typeName() }
func (s *softState) isEmpty() bool            { return s.roster.Size() == 0 }

func newModernGroup(groupType, id string) modernGroup {
	switch groupType {
	case grouprecord.ShareGroup:
		g := sharegroup.New(id)
		return &shareGroup{Group: g, softState: newSoftState(g)}
	case grouprecord.StreamsGroup:
		return newStreamsGroup(id)
	}
	g := consumer.NewGroup(id)
	return &consumerGroup{Group: g, softState: newSoftState(g)}
}

// lookup returns an existing group of one type.
func lookup[G modernGroup](m *Machine, groupType, id string) (G, error) {
	found := m.find(id)
	g, ok := found.(G)
	switch {
	case found == nil:
		return g, errcode.GroupIdNotFound.Errorf("Group %s not found.", id)
	case !ok:
		return g, wrongGroupType(id, groupType)
	}
	return g, nil
}

func wrongGroupType(id, wanted string) error {
	return errcode.GroupIdNotFound.Errorf("Group %s is not a %s group.", id, wanted)
}

// describable is lookup for the describe APIs.
func describable[G modernGroup](m *Machine, groupType, id string) (G, error) {
	g, err := lookup[G](m, groupType, id)
	if id == "" {
		err = errcode.InvalidGroupId.Err()
	}
	return g, err
}

// errorFields returns the error code and message of a described group. The message is null unless it says more than the code.
func errorFields(err error) (int16, *string) {
	code := errcode.Of(err)
	text := errcode.Text(err)
	if text == code.Message() {
		return int16(code), nil
	}
	return int16(code), &text
}

// write makes a change that consists of the given records only.
func (m *Machine) write(now time.Time, g modernGroup, out *Effects, entries ...*grouprecord.Entry) {
	c := m.begin(now, g)
	c.write(entries...)
	c.finish(out)
}

func (m *Machine) settingsOf(g anyGroup) Settings {
	return m.config.Settings(m.image, g.typeName(), g.groupID())
}

// applyModern applies a record of a modern group. Any record but a tombstone creates its group, replacing one of another
// type: in a compacted log, offsets can precede the group's own records and will have created a classic group.
func (m *Machine) applyModern(r *Record) {
	s := m.slotOf(r.groupID)
	e := r.entry
	g, _ := r.group.(modernGroup)
	if g == nil {
		g, _ = s.newest.(modernGroup)
		if g == nil || g.typeName() != e.GroupType() {
			if e.Value == nil {
				m.tidy(r.groupID)
				return
			}
			g = newModernGroup(e.GroupType(), r.groupID)
		}
		r.group = g
	}
	r.undo = m.applyEntry(g, e)
	place(&s.newest, g, e)
}

// commitModern makes a record of a modern group durable.
func (m *Machine) commitModern(r *Record) {
	r.undo = nil
	if g, ok := r.group.(modernGroup); ok {
		place(&m.slotOf(r.groupID).durable, g, r.entry)
	}
}

// place updates one view of a slot after a record of a group.
func place(view *anyGroup, g modernGroup, e *grouprecord.Entry) {
	switch {
	case e.Value != nil:
		*view = g
	case e.Type == g.Head().Layout.Group && *view == g:
		*view = nil
	}
}

// removeMembers removes members that left or timed out.
func (m *Machine) removeMembers(now time.Time, g modernGroup, ids []string, reason string, out *Effects) {
	c := m.begin(now, g)
	for _, id := range ids {
		c.log("member removed", "member", id, "reason", reason)
	}
	if consumers, ok := g.(*consumerGroup); ok {
		consumers.remove(c, ids, out)
		return
	}
	c.remove(ids...)
	c.finish(out)
}

// suspendMember writes the current assignment of a static member that has left temporarily. Its session keeps running.
func (m *Machine) suspendMember(now time.Time, g modernGroup, current *grouprecord.Entry, out *Effects) {
	c := m.begin(now, g)
	c.log("static member left temporarily", "member", current.Name)
	c.write(current)
	c.finish(out)
}
