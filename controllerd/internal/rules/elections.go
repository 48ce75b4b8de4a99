package rules

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/api"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/metarecord"
)

const (
	// maxElections limits the elections in one periodic check; the rest follow immediately afterwards.
	maxElections = 1000

	// ElectionTypePreferred is the kind of ElectLeaders that may replace a working leader.
	ElectionTypePreferred = 0
	electionTypeUnclean   = 1
)

// removal is an event on a node that changes many partitions together. Each field is a node's id, or NoLeader for none.
type removal struct {
	// gone is out of service, and leaves all ISRs.
	gone int32
	// back is being unfenced, and may lead although the image does not say so yet.
	back int32
	// unclean may have lost unflushed records, and leaves all ISRs and ELRs.
	unclean int32
}

// changes builds the partition changes for a removal. It uses the image from before the record that fences or unfences the node.
type changes struct {
	m       *Manager
	removal removal
	records []metarecord.Record
	// seen caches the configs of the last topic visited.
	topic  *metadata.Topic
	config configdef.Topic
}

func (m *Manager) newChanges(r removal) *changes { return &changes{m: m, removal: r} }

// leaving is the removal of a node that goes out of service.
func leaving(node int32) removal {
	return removal{gone: node, back: metadata.NoLeader, unclean: metadata.NoLeader}
}

// changesWhere returns the records of a removal in the selected partitions.
func (m *Manager) changesWhere(r removal, selected func(*metadata.Partition) bool) []metarecord.Record {
	c := m.newChanges(r)
	m.partitionsWhere(selected, c.visit)
	return c.records
}

func (c *changes) canLead(node int32) bool {
	if node == c.removal.gone || node == c.removal.unclean {
		return false
	}
	return node == c.removal.back || c.m.isActive(node)
}

// visit adds the record of one partition, if it changes.
func (c *changes) visit(t *metadata.Topic, partition int32) {
	if t != c.topic {
		c.topic = t
		c.config = c.m.topicConfig(t.Name)
	}
	p := c.m.newChange(t, partition, c.canLead, minISR(t.Partitions[partition], c.config))
	if c.config.UncleanLeaderElectionEnable {
		p.election = electUnclean
	}
	p.unclean = c.removal.unclean
	if p.unclean != metadata.NoLeader {
		p.noteCrash(p.unclean)
	}
	p.isr = without(p.isr, []int32{c.removal.gone, c.removal.unclean})
	c.records = appendRecord(c.records, p.decide())
}

func inISROrELR(node int32) func(*metadata.Partition) bool {
	return func(p *metadata.Partition) bool { return slices.Contains(p.ISR, node) || slices.Contains(p.ELR, node) }
}

func leaderless(p *metadata.Partition) bool { return p.Leader == metadata.NoLeader }

// withoutNode returns the records by which a node leaves the ISRs it is in.
func (m *Manager) withoutNode(node int32) []metarecord.Record {
	return m.changesWhere(leaving(node), func(p *metadata.Partition) bool { return slices.Contains(p.ISR, node) })
}

// withNode returns the records by which a node that is back leads partitions that have no leader.
func (m *Manager) withNode(node int32) []metarecord.Record {
	return m.changesWhere(removal{gone: metadata.NoLeader, back: node, unclean: metadata.NoLeader}, leaderless)
}

// afterUncleanShutdown returns the records by which a node that may have lost records leaves ISRs and ELRs.
func (m *Manager) afterUncleanShutdown(node int32) []metarecord.Record {
	return m.changesWhere(removal{gone: metadata.NoLeader, back: metadata.NoLeader, unclean: node}, inISROrELR(node))
}

// refuseAll refuses a request as a whole.
func refuseAll(req kmsg.Request, err error) Decision {
	return Decision{Reply: api.ErrorResponse(req, err)}
}

// ElectLeaders elects leaders at a client's request.
func (m *Manager) ElectLeaders(req *kmsg.ElectLeadersRequest) Decision {
	resp := req.ResponseKind().(*kmsg.ElectLeadersResponse)
	if req.TimeoutMillis <= 0 {
		return refuseAll(req, errcode.RequestTimedOut.Errorf("The timeout is %d ms; an election needs a positive one.", req.TimeoutMillis))
	}
	if req.ElectionType != ElectionTypePreferred && req.ElectionType != electionTypeUnclean {
		return refuseAll(req, errcode.InvalidRequest.Errorf("Unknown election type %d", req.ElectionType))
	}
	kind := electPreferred
	if req.ElectionType == electionTypeUnclean {
		kind = electForced
	}
	d := Decision{Reply: resp}
	elect := func(topic *kmsg.ElectLeadersResponseTopic, partition int32, all bool) {
		record, err := m.electLeader(topic.Topic, partition, kind)
		if all && errcode.Of(err) == errcode.ElectionNotNeeded {
			return
		}
		d.Records = appendRecord(d.Records, record)
		p := kmsg.ElectLeadersResponseTopicPartition{Partition: partition}
		p.ErrorCode, p.ErrorMessage = errcode.Fields(err)
		topic.Partitions = append(topic.Partitions, p)
	}
	if req.Topics == nil {
		for t := range m.image.Topics() {
			topic := kmsg.ElectLeadersResponseTopic{Topic: t.Name}
			for i := range t.Partitions {
				elect(&topic, int32(i), true)
			}
			if len(topic.Partitions) > 0 {
				resp.Topics = append(resp.Topics, topic)
			}
		}
	}
	for i := range req.Topics {
		topic := kmsg.ElectLeadersResponseTopic{Topic: req.Topics[i].Topic}
		for _, partition := range req.Topics[i].Partitions {
			elect(&topic, partition, false)
		}
		resp.Topics = append(resp.Topics, topic)
	}
	if err := tooMany(d.Records); err != nil {
		return refuseAll(req, err)
	}
	return d
}

func (m *Manager) electLeader(topic string, partition int32, kind election) (metarecord.Record, error) {
	unclean := kind != electPreferred
	t := m.image.TopicByName(topic)
	switch {
	case t == nil:
		return nil, errcode.UnknownTopicOrPartition.Errorf("No such topic as %s", topic)
	case partition < 0 || int(partition) >= len(t.Partitions):
		return nil, errcode.UnknownTopicOrPartition.Errorf("No such partition as %s-%d", topic, partition)
	}
	p := t.Partitions[partition]
	if !unclean && p.Leader == p.Replicas[0] || unclean && p.Leader != metadata.NoLeader {
		return nil, errcode.ElectionNotNeeded.Err()
	}
	c := m.activeChange(t, partition)
	c.election = kind
	r := c.record()
	switch {
	case r != nil:
		return r, nil
	case c.awaitsNotice:
		return nil, nil
	case unclean:
		return nil, errcode.EligibleLeadersNotAvailable.Err()
	}
	return nil, errcode.PreferredLeaderNotAvailable.Err()
}

// BalanceLeaders moves leaders back to the preferred replicas; more reports whether there are more to move.
func (m *Manager) BalanceLeaders() (d Decision, more bool) {
	if !configdef.AutoLeaderRebalanceEnable.Of(m.node()) {
		return Decision{}, false
	}
	c := m.newChanges(removal{metadata.NoLeader, metadata.NoLeader, metadata.NoLeader})
	misplaced := func(p *metadata.Partition) bool { return p.Leader != p.Replicas[0] }
	m.partitionsWhere(misplaced, func(t *metadata.Topic, partition int32) {
		if len(c.records)+len(m.notices) >= maxElections {
			more = true
			return
		}
		if t != c.topic {
			c.topic = t
			c.config = m.topicConfig(t.Name)
		}
		p := m.newChange(t, partition, m.isActive, minISR(t.Partitions[partition], c.config))
		p.election = electPreferred
		c.records = appendRecord(c.records, p.decide())
	})
	return Decision{Records: c.records}, more
}

// ElectUncleanLeaders elects leaders for leaderless partitions whose topics allow unclean election; more reports whether
// any remain.
func (m *Manager) ElectUncleanLeaders() (d Decision, more bool) {
	m.partitionsWhere(leaderless, func(t *metadata.Topic, partition int32) {
		if len(d.Records) >= maxElections {
			more = true
			return
		}
		if !m.topicConfig(t.Name).UncleanLeaderElectionEnable {
			return
		}
		if r, err := m.electLeader(t.Name, partition, electUnclean); err == nil {
			d.Records = append(d.Records, r)
		}
	})
	return d, more
}
