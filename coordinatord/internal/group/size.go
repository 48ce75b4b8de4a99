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
	case *DeleteOffsets:
		for _, p := range c.Partitions {
			bytes += recordBytes + len(c.Group) + len(p.Topic)
		}
		return c.Group, bytes
	case *Sync:
		// Only the leader sends assignments. The group's record also has the subscriptions, which are about as large.
		for _, a := range c.Request.GroupAssignment {
			bytes += recordBytes + len(a.MemberID) + 2*len(a.MemberAssignment)
		}
		return c.Request.Group, bytes
	case *ConsumerHeartbeat:
		bytes = namesBytes(c.Request.SubscribedTopicNames)
		if regex := c.Request.SubscribedTopicRegex; regex != nil {
			bytes += len(*regex)
		}
		return memberWrite(c, c.Request.Group, bytes)
	case *ShareHeartbeat:
		return memberWrite(c, c.Request.GroupID, namesBytes(c.Request.SubscribedTopicNames))
	case *StreamsHeartbeat:
		return memberWrite(c, c.Request.Group, namesBytes(streamsInterest(c.Request).topics))
	}
	return "", 0
}

// memberWrite counts a heartbeat that joins or has a subscription. Clients leave out a subscription that has not changed.
func memberWrite(heartbeat Command, group string, subscriptionBytes int) (id string, bytes int) {
	if subscriptionBytes == 0 && MayCreate(heartbeat) == "" {
		return "", 0
	}
	return group, recordBytes + len(group) + subscriptionBytes
}

func namesBytes(names []string) (bytes int) {
	for _, name := range names {
		bytes += 1 + len(name)
	}
	return bytes
}

// batchBytes is about what a batch of one record takes without compression; never less.
func batchBytes(r *Record) int {
	encoded, _, _ := Codec{}.Encode(nil, r)
	return batchOverhead + recordOverhead + len(encoded)
}
