package rules

import (
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/metarecord"
)

// A leader that is fit is replaced only after a notice, because it may have acknowledged records with acks=1 that no follower has yet.
// It then acknowledges nothing more on its own, and its heartbeat says when the in-sync replicas have the rest.

// notices are the changes of leader that wait.
type notices map[kafka.TopicIDPartition]*notice

type notice struct {
	// Stamp has no offset until the notice is stored.
	metadata.Stamp
	// successor is NoLeader if the leader is just to lose its replica.
	successor int32
	deadline  time.Time
	// confirmed means that the in-sync replicas have all that the leader has acknowledged.
	confirmed bool
}

// resumeNotices continues the handovers of an earlier controller. It may have ended before it stored a reassignment's notice.
func resumeNotices(image *metadata.Image, now time.Time) notices {
	n := notices{}
	for t := range image.Topics() {
		for i, p := range t.Partitions {
			if slices.Contains(p.RemovingReplicas, p.Leader) && containsAll(p.ISR, p.SettledReplicas()) {
				n.give(kafka.TopicIDPartition{TopicID: t.ID, Partition: int32(i)}, p, metadata.NoLeader, now)
			}
		}
	}
	for k, stamp := range metadata.Notices(image) {
		n[k] = &notice{Stamp: stamp, successor: metadata.NoLeader, deadline: now.Add(metadata.HandoverTimeout)}
		if p := image.Partition(k.TopicID, k.Partition); p != nil && p.LeaderEpoch == stamp.LeaderEpoch {
			n[k].successor = p.Replicas[0]
		}
	}
	return n
}

// give notes that a leader is to be replaced. Asking again does not prolong the wait.
func (n notices) give(k kafka.TopicIDPartition, p *metadata.Partition, successor int32, now time.Time) {
	if n[k] == nil || n[k].LeaderEpoch != p.LeaderEpoch {
		n[k] = &notice{Stamp: metadata.Stamp{LeaderEpoch: p.LeaderEpoch}, deadline: now.Add(metadata.HandoverTimeout)}
	}
	n[k].successor = successor
}

// confirm takes the offsets of the notices that a heartbeat reports.
func (n notices) confirm(offsets []int64) {
	if len(offsets) == 0 {
		return
	}
	slices.Sort(offsets)
	for _, given := range n {
		_, reported := slices.BinarySearch(offsets, given.Offset)
		given.confirmed = given.confirmed || reported
	}
}

// due returns the partitions whose notices are to be stored, or have run their course.
func (n notices) due(image *metadata.Image, now time.Time) (keys []kafka.TopicIDPartition) {
	for k, given := range n {
		isNew := given.Offset == 0
		hasEnded := given.confirmed || !given.holds(image.Partition(k.TopicID, k.Partition)) || !now.Before(given.deadline)
		if isNew || hasEnded {
			keys = append(keys, k)
		}
	}
	return keys
}

// holds reports whether the leader that got the notice still leads.
func (n *notice) holds(p *metadata.Partition) bool { return p != nil && p.LeaderEpoch == n.LeaderEpoch }

// needsNotice reports whether the leader may be replaced only after a notice. One that is in trouble is replaced at once.
func (c *change) needsNotice() bool {
	return !c.noticeServed && !leaderless(c.was) && c.isWorkingLeader(c.was.Leader)
}

// giveNotice leaves the change of leader to advanceNotices.
func (c *change) giveNotice(successor int32) {
	c.awaitsNotice = true
	c.m.notices.give(c.key(), c.was, successor, c.m.now)
}

// advanceNotices returns the records that store new notices, and that replace the leaders whose notices have run their course.
// They must be the first of their decision.
func (m *Manager) advanceNotices() (records []metarecord.Record) {
	due := m.notices.due(m.image, m.now)
	slices.SortFunc(due, comparePartitions)
	for _, k := range due {
		given := m.notices[k]
		p := m.image.Partition(k.TopicID, k.Partition)
		if given.Offset == 0 && given.holds(p) {
			given.Offset = m.next + int64(len(records))
			records = append(records, metadata.NoticeRecord(k, given.Stamp))
			continue
		}
		delete(m.notices, k)
		if p != nil && !leaderless(p) {
			records = appendRecord(records, m.replaceLeader(k, given))
		}
		// The leader must not learn that the notice has ended before it learns of its successor.
		records = append(records, metadata.NoticeRecord(k, metadata.Stamp{}))
	}
	return records
}

// replaceLeader returns the change that has waited for a notice, as far as it is still possible. If the leader has not confirmed the
// notice in time, or another leader epoch has begun, only a reassignment goes on, with a new notice.
func (m *Manager) replaceLeader(k kafka.TopicIDPartition, given *notice) metarecord.Record {
	t := m.image.Topic(k.TopicID)
	c := m.activeChange(t, k.Partition)
	c.noticeServed = given.holds(c.was) && given.confirmed
	if given.holds(c.was) && !given.confirmed {
		m.logger.Warn("a leader stays for now, because its followers lack records that it has acknowledged",
			"topic", t.Name, "partition", k.Partition, "leader", c.was.Leader, "waited", metadata.HandoverTimeout)
	}
	if c.noticeServed && c.isFitLeader(given.successor) {
		return c.electOnly(given.successor)
	}
	return c.electOnly(metadata.NoLeader)
}

// ElectionOutcome returns the answer to a preferred election as it stands now, given the answer with which it began. The partitions
// whose leaders are still handing over have timed out in it, and waiting reports whether there are any.
func (m *Manager) ElectionOutcome(began *kmsg.ElectLeadersResponse) (_ *kmsg.ElectLeadersResponse, waiting bool) {
	resp := *began
	resp.Topics = slices.Clone(began.Topics)
	for i := range resp.Topics {
		topic := &resp.Topics[i]
		topic.Partitions = slices.Clone(topic.Partitions)
		for j := range topic.Partitions {
			if p := &topic.Partitions[j]; p.ErrorCode == 0 {
				err := m.checkElected(topic.Topic, p.Partition)
				p.ErrorCode, p.ErrorMessage = errcode.Fields(err)
				waiting = waiting || errcode.Of(err) == errcode.RequestTimedOut
			}
		}
	}
	return &resp, waiting
}

func (m *Manager) checkElected(topic string, partition int32) error {
	t := m.image.TopicByName(topic)
	if t == nil || int(partition) >= len(t.Partitions) {
		return errcode.UnknownTopicOrPartition.Errorf("No such partition as %s-%d", topic, partition)
	}
	switch p := t.Partitions[partition]; {
	case p.Leader == p.Replicas[0]:
		return nil
	case m.notices[kafka.TopicIDPartition{TopicID: t.ID, Partition: partition}] != nil:
		return errcode.RequestTimedOut.Errorf("Node %d is still handing over; the election goes on.", p.Leader)
	case !leaderless(p):
		return errcode.PreferredLeaderNotAvailable.Errorf("Node %d stays the leader, because node %d or another follower has not caught up with it. "+
			"Try again when all replicas keep up.", p.Leader, p.Replicas[0])
	}
	return errcode.PreferredLeaderNotAvailable.Err()
}
