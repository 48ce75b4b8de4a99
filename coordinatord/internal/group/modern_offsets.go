package group

import (
	"chancery.example/chancery.git/coordinatord/internal/membership"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/uuid"
)

// commitMemberEpoch is the first version of OffsetCommit that carries a member epoch.
const commitMemberEpoch = 9

// committingGroup is a modern group whose members commit offsets: a consumer or a streams group.
type committingGroup interface {
	modernGroup
	// AssignedSince returns the member epoch at which a member got a partition that it still owns.
	AssignedSince(memberID string, topicID uuid.UUID, p kafka.TopicPartition) (int32, bool)
}

// staleEpoch is the error for a wrong epoch in the member's protocol.
func staleEpoch(mem *membership.Base) errcode.Code {
	if mem.Classic != nil {
		return errcode.IllegalGeneration
	}
	return errcode.StaleMemberEpoch
}

// validateModernCommit checks the committing member. An older epoch is accepted if the member has owned all the partitions
// since then; partitions that are refused for their metadata do not count.
func (m *Machine) validateModernCommit(g committingGroup, c *CommitOffsets) errcode.Code {
	if c.Generation < 0 && g.isEmpty() {
		return errcode.None
	}
	mem := g.Lookup(c.MemberID)
	switch {
	case mem == nil:
		return errcode.UnknownMemberId
	case mem.Classic == nil && c.APIVersion < commitMemberEpoch:
		return errcode.UnsupportedVersion
	case c.Generation == mem.Epoch:
		return errcode.None
	case c.Generation > mem.Epoch:
		return staleEpoch(mem)
	}
	for i := range c.Offsets {
		o := &c.Offsets[i]
		if m.metadataTooLarge(o.Metadata) {
			continue
		}
		if since, ok := g.AssignedSince(mem.ID, o.TopicID, o.Key); !ok || c.Generation < since {
			return staleEpoch(mem)
		}
	}
	return errcode.None
}

// validateFetch checks a member that fetches offsets. Admin clients name no member and may always fetch.
func validateFetch(g committingGroup, c *FetchOffsets) errcode.Code {
	if c.MemberID == nil && c.MemberEpoch < 0 {
		return errcode.None
	}
	if c.MemberID == nil {
		return errcode.UnknownMemberId
	}
	mem := g.Lookup(*c.MemberID)
	switch {
	case mem == nil:
		return errcode.UnknownMemberId
	case mem.Epoch != c.MemberEpoch:
		return staleEpoch(mem)
	}
	return errcode.None
}
