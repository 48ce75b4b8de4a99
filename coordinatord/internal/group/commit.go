package group

import (
	"time"
	"unicode/utf8"

	"chancery.example/chancery.git/coordinatord/internal/offsets"
	"chancery.example/chancery.git/services/base/saturate"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/grouprecord"
)

// Upper bounds of the bytes that a record and a batch need apart from strings.
const (
	recordOverhead = 96
	batchOverhead  = 61
)

// commitGroupNotFound is the first version of OffsetCommit that returns GROUP_ID_NOT_FOUND instead of ILLEGAL_GENERATION.
const commitGroupNotFound = 9

// commitOffsets checks who commits, and writes the offsets. Around the end of a mirror, a commit can be accepted although it is no
// member's; see checkMirroredCommit.
func (m *Machine) commitOffsets(now time.Time, c *CommitOffsets, out *Effects) CommitReply {
	if m.isFenced(c.Group) {
		return CommitReply{Code: errcode.CoordinatorLoadInProgress}
	}
	code, accepted := m.checkMirroredCommit(now, c)
	if code != errcode.None {
		return CommitReply{Code: code}
	}
	g := m.find(c.Group)
	if g == nil {
		if c.Generation >= 0 && !accepted {
			if c.APIVersion >= commitGroupNotFound {
				return CommitReply{Code: errcode.GroupIdNotFound}
			}
			return CommitReply{Code: errcode.IllegalGeneration}
		}
		// A commit from a non-member creates a simple group, which only holds offsets.
		g = m.create(now, c.Group)
	}
	if !accepted {
		if code := m.validateCommitTo(now, g, c); code != errcode.None {
			return CommitReply{Code: code}
		}
	}
	expireMs := grouprecord.NoTimestamp
	if c.RetentionMs != -1 {
		expireMs = saturate.Add(now.UnixMilli(), c.RetentionMs)
	}
	return m.appendOffsets(now, c, Record{kind: offsetRecord, groupID: c.Group, producerID: noProducer, group: g}, expireMs, out)
}

// appendOffsets has offsets written, each by a copy of a record, and returns a code for each.
func (m *Machine) appendOffsets(now time.Time, c *CommitOffsets, like Record, expireMs int64, out *Effects) CommitReply {
	if batchOverhead+commitBytes(c) > m.config.MaxBatchBytes() {
		return CommitReply{Code: errcode.InvalidCommitOffsetSize}
	}
	codes := make([]errcode.Code, len(c.Offsets))
	records := make([]Record, len(c.Offsets))
	var grown commitGrowth
	for i := range c.Offsets {
		o := &c.Offsets[i]
		if m.metadataTooLarge(o.Metadata) {
			codes[i] = errcode.OffsetMetadataTooLarge
			continue
		}
		codes[i] = m.checkMirroredOffset(now, c, o)
		if codes[i] != errcode.None || m.isOvertaken(c, o) {
			continue
		}
		// Each value is allocated alone: one that is not replaced must not keep the others of its commit alive.
		value := &offsets.Value{RecordOffset: -1, Offset: grouprecord.Offset{
			Offset:            o.Offset,
			LeaderEpoch:       o.LeaderEpoch,
			Metadata:          o.Metadata,
			CommitTimestampMs: now.UnixMilli(),
			ExpireTimestampMs: expireMs,
			TopicID:           o.TopicID,
		}}
		records[i] = like
		records[i].key = o.Key
		records[i].offset = value
		if !c.Mirrored || !m.isCopied(c.Group) {
			codes[i] = errcode.Of(m.checkOffset(&records[i], &grown))
		}
		if codes[i] == errcode.None {
			out.Append(&records[i])
		}
	}
	return CommitReply{Codes: codes}
}

// validateCommitTo checks who commits to a group of whatever type.
func (m *Machine) validateCommitTo(now time.Time, g anyGroup, c *CommitOffsets) errcode.Code {
	switch g := g.(type) {
	case *Group:
		return m.validateCommit(now, g, c)
	case committingGroup:
		return m.validateModernCommit(g, c)
	}
	return errcode.GroupIdNotFound // a share group has no committed offsets
}

// validateCommit checks who commits. A member's commit shows that it is alive.
func (m *Machine) validateCommit(now time.Time, g *Group, c *CommitOffsets) errcode.Code {
	if c.Generation < 0 && g.state == empty {
		return errcode.None
	}
	if c.Generation < 0 && c.MemberID == "" && c.InstanceID == nil {
		return errcode.UnknownMemberId
	}
	mem, code := g.validateMember(c.MemberID, c.InstanceID)
	switch {
	case code != errcode.None:
		return code
	case c.Generation != g.generation:
		return errcode.IllegalGeneration
	case g.state == completingRebalance:
		return errcode.RebalanceInProgress
	}
	m.keepAlive(now, mem)
	return errcode.None
}

// commitBytes is about what the records of a commit take; never less.
func commitBytes(c *CommitOffsets) int {
	n := 0
	for i := range c.Offsets {
		n += recordOverhead + len(c.Group) + len(c.Offsets[i].Key.Topic) + len(c.Offsets[i].Metadata)
	}
	return n
}

// metadataTooLarge counts UTF-16 units, as Kafka does.
func (m *Machine) metadataTooLarge(s string) bool {
	if len(s) <= m.config.OffsetMetadataMaxBytes {
		return false
	}
	units := utf8.RuneCountInString(s)
	for _, r := range s {
		if r > 0xffff {
			units++
		}
	}
	return units > m.config.OffsetMetadataMaxBytes
}

// fetchOffsets answers with the durable offsets at once. With RequireStable it reads the newest ones instead, and the answer waits until
// they are durable.
func (m *Machine) fetchOffsets(t Ticket, c *FetchOffsets, out *Effects) {
	if m.holdsFetch(c) {
		out.AnswerNow(t, FetchReply{Code: errcode.CoordinatorLoadInProgress})
		return
	}
	if g, ok := m.find(c.Group).(committingGroup); ok {
		if code := validateFetch(g, c); code != errcode.None {
			out.Answer(t, FetchReply{Code: code})
			return
		}
	}
	find := m.offsets.Durable
	all := m.offsets.AllDurable
	if c.RequireStable {
		find = m.offsets.Newest
		all = m.offsets.AllNewest
	}
	var reply FetchReply
	if c.All {
		for k, v := range all(c.Group) {
			reply.Offsets = append(reply.Offsets, m.fetched(c, PartitionToFetch{Key: k}, v))
		}
	} else {
		reply.Offsets = make([]FetchedOffset, len(c.Partitions))
		for i, p := range c.Partitions {
			reply.Offsets[i] = m.fetched(c, p, find(c.Group, p.Key))
		}
	}
	if c.RequireStable {
		out.Answer(t, reply)
		return
	}
	out.AnswerNow(t, reply)
}

// fetched is the answer for one partition. An offset that was committed for another topic of the same name is none.
func (m *Machine) fetched(c *FetchOffsets, p PartitionToFetch, v *offsets.Value) FetchedOffset {
	f := FetchedOffset{Key: p.Key, TopicID: p.TopicID, Offset: -1, LeaderEpoch: -1}
	if c.RequireStable && m.offsets.IsOpen(c.Group, p.Key) {
		f.Code = errcode.UnstableOffsetCommit
		return f
	}
	if v == nil || !v.TopicID.IsZero() && !p.TopicID.IsZero() && v.TopicID != p.TopicID {
		return f
	}
	f.Offset = v.Offset.Offset
	f.LeaderEpoch = v.LeaderEpoch
	f.Metadata = v.Metadata
	return f
}

// deleteOffsets deletes a group's offsets in the topics to which no member subscribes, also those in open transactions.
func (m *Machine) deleteOffsets(c *DeleteOffsets, out *Effects) CommitReply {
	g := m.find(c.Group)
	if g == nil || isShareGroup(g) {
		return CommitReply{Code: errcode.GroupIdNotFound}
	}
	if classic, ok := g.(*Group); ok && !g.isEmpty() && classic.protocolType != consumerProtocolType {
		return CommitReply{Code: errcode.NonEmptyGroup}
	}
	out.Split()
	codes := make([]errcode.Code, len(c.Partitions))
	deleted := map[kafka.TopicPartition]bool{}
	for i, k := range c.Partitions {
		switch {
		case g.SubscribedTo(k.Topic):
			codes[i] = errcode.GroupSubscribedToTopic
		case deleted[k]: // What a request writes is bounded by what the group has, however often it names a partition.
		case m.offsets.Newest(c.Group, k) != nil || m.offsets.IsOpen(c.Group, k):
			deleted[k] = true
			out.Append(offsetTombstone(g, k))
		}
	}
	if n := len(deleted); n > 0 {
		m.config.Logger.Info("deleting offsets at a client's request", "group", c.Group, "offsets", n)
	}
	return CommitReply{Codes: codes}
}
