package group

// recordBytes is about the size of an offset's or a member's record, without its names and its assignment.
const recordBytes = 50

// EstimateWrite returns a command's group, and about how many bytes the command writes. It returns 0 for commands that must not wait
// behind other writes: reads, what keeps a member alive, and what waits for other members.
func EstimateWrite(command Command) (id string, bytes int) {
	switch c := command.(type) {
	case *CommitOffsets:
		for _, o := range c.Offsets {
			bytes += recordBytes + len(c.Group) + len(o.Key.Topic) + len(o.Metadata)
		}
		return c.Group, bytes
	case *CommitInTransaction:
		return EstimateWrite(&c.CommitOffsets)
	case *Sync:
		// Only the leader sends assignments. The group's record also has the subscriptions, which are about as large.
		for _, a := range c.Request.GroupAssignment {
			bytes += recordBytes + len(a.MemberID) + 2*len(a.MemberAssignment)
		}
		return c.Request.Group, bytes
	case *ConsumerHeartbeat, *ShareHeartbeat, *StreamsHeartbeat:
		if joined := MayCreate(c); joined != "" {
			return joined, recordBytes + len(joined)
		}
	}
	return "", 0
}
