package group

// MayCreate returns the id of the group that a command creates if it is missing; empty for all other commands.
func MayCreate(command Command) string {
	var id string
	var creates bool
	switch c := command.(type) {
	case *CommitOffsets:
		id = c.Group
		creates = c.Generation < 0
	case *CommitInTransaction:
		id = c.Group
		creates = c.Generation < 0
	case *Join:
		id = c.Request.Group
		creates = c.Request.MemberID == ""
	case *ConsumerHeartbeat:
		id = c.Request.Group
		creates = c.Request.MemberEpoch == 0
	case *ShareHeartbeat:
		id = c.Request.GroupID
		creates = c.Request.MemberEpoch == 0
	case *StreamsHeartbeat:
		id = c.Request.Group
		creates = c.Request.MemberEpoch == 0
	case *AlterShareOffsets:
		id = c.Group
		creates = true
	}
	if !creates {
		return ""
	}
	return id
}

// IsMirrored reports whether a command is the mirroring service's.
func IsMirrored(command Command) bool {
	switch c := command.(type) {
	case *CommitOffsets:
		return c.Mirrored
	case *AlterShareOffsets:
		return c.Mirrored
	}
	return false
}

func (m *Machine) announce(id string, exists bool) {
	if m.config.OnGroup != nil {
		m.config.OnGroup(id, exists)
	}
}
