package group

// MayCreate returns the id of the group that a command creates if it is missing; empty for all other commands.
func MayCreate(command Command) string {
	var id string
	var creates bool
	switch c := command.(type) {
	case *CommitOffsets:
		id, creates = c.Group, c.Generation < 0
	case *CommitInTransaction:
		id, creates = c.Group, c.Generation < 0
	case *Join:
		id, creates = c.Request.Group, c.Request.MemberID == ""
	case *ConsumerHeartbeat:
		id, creates = c.Request.Group, c.Request.MemberEpoch == 0
	case *ShareHeartbeat:
		id, creates = c.Request.GroupID, c.Request.MemberEpoch == 0
	case *StreamsHeartbeat:
		id, creates = c.Request.Group, c.Request.MemberEpoch == 0
	case *AlterShareOffsets:
		id, creates = c.Group, true
	}
	if !creates {
		return ""
	}
	return id
}

func (m *Machine) announce(id string, exists bool) {
	if m.config.OnGroup != nil {
		m.config.OnGroup(id, exists)
	}
}
