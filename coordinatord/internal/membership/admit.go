package membership

import (
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/grouprecord"
)

// Claim is who the sender of a heartbeat says it is.
type Claim struct {
	ID         string
	InstanceID *string
	// Joining allows an unknown member.
	Joining bool
	// Classic is set for the classic protocol, in which a static member replaces its predecessor even if that has not left.
	Classic bool
}

// CheckCapacity refuses a new member of a full group.
func (g *Group[M, P, A]) CheckCapacity(c Claim, maxSize int) error {
	if len(g.Members) < maxSize || g.Members[c.ID] != nil || c.InstanceID != nil && g.StaticMember(*c.InstanceID) != nil {
		return nil
	}
	return errcode.GroupMaxSizeReached.Errorf("The %s group has reached its maximum capacity of %d members.", g.Layout.GroupType, maxSize)
}

// Find returns an existing member. With an instance id, the member id must be the one that holds the instance.
func (g *Group[M, P, A]) Find(id string, instance *string) (P, error) {
	if instance == nil {
		if m := g.Members[id]; m != nil {
			return m, nil
		}
		return nil, errcode.UnknownMemberId.Errorf("Member %s is not a member of group %s.", id, g.ID)
	}
	m := g.StaticMember(*instance)
	switch {
	case m == nil:
		return nil, errcode.UnknownMemberId.Errorf("Instance id %s is unknown.", *instance)
	case id == "": // It is no predecessor, and may be the owner, which has not got the response to its join.
		return nil, errcode.UnknownMemberId.Errorf("The member id of instance %s is missing.", *instance)
	case m.Common().ID != id:
		return nil, errcode.FencedInstanceId.Errorf("Static member %s with instance id %s was fenced by member %s.", id, *instance, m.Common().ID)
	}
	return m, nil
}

// Admit returns the member that a claim refers to, or a new one that the caller must store. If a static member replaces its
// predecessor, the records move the predecessor's assignment to the new member id.
func (g *Group[M, P, A]) Admit(c Claim, maxSize int) (P, []*grouprecord.Entry, error) {
	if err := g.CheckCapacity(c, maxSize); err != nil {
		return nil, nil, err
	}
	if !c.Joining {
		m, err := g.Find(c.ID, c.InstanceID)
		return m, nil, err
	}
	if c.InstanceID != nil && g.Members[c.ID] != nil && g.Static[*c.InstanceID] != c.ID {
		return nil, nil, errcode.InvalidRequest.Errorf(
			"Member %s cannot join with instance id %s, because it is in the group with another instance id or none.", c.ID, *c.InstanceID)
	}
	if c.InstanceID == nil || g.StaticMember(*c.InstanceID) == nil {
		return g.copyOf(c.ID), nil, nil
	}
	old := g.StaticMember(*c.InstanceID).Common()
	if !c.Classic && old.Classic == nil && old.Epoch != StaticLeaveEpoch {
		if old.ID == c.ID {
			// The holder itself joins again: it has missed the response, or its epoch was fenced.
			return g.copyOf(c.ID), nil, nil
		}
		return nil, nil, errcode.UnreleasedInstanceId.Errorf(
			"Static member %s with instance id %s cannot join the group because the instance id is owned by %s member.", c.ID, *c.InstanceID, old.ID)
	}
	m := g.copyOf(old.ID)
	b := m.Common()
	b.ID = c.ID
	b.Epoch = JoinEpoch
	b.PreviousEpoch = JoinEpoch
	return m, append(g.MemberTombstones(old.ID), g.MetadataRecord(m), g.TargetRecord(c.ID, g.Target[old.ID]), g.CurrentRecord(m)), nil
}

// CheckEpoch fences a member that sends the wrong epoch. A member that missed its last response may send the previous epoch,
// provided that it owns nothing outside its current assignment.
func (h *Header) CheckEpoch(m *Base, epoch int32, ownsOnlyAssigned bool) error {
	relation := "smaller"
	switch {
	case epoch == JoinEpoch, epoch == m.Epoch:
		return nil
	case epoch > m.Epoch:
		relation = "greater"
	case epoch == m.PreviousEpoch && ownsOnlyAssigned:
		return nil
	}
	return errcode.FencedMemberEpoch.Errorf("The %s group member has a %s member epoch (%d) than the one known by the group coordinator (%d). "+
		"The member must abandon all its partitions and rejoin.", h.Layout.GroupType, relation, epoch, m.Epoch)
}
