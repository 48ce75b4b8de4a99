package rules

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/controllerd/internal/batchlimit"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/api"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/metarecord"
)

// This file has the elections that a client or a timer asks for. Those that a node's trouble causes are in node_events.go.

const (
	// maxElections limits the elections in one periodic check; the rest follow immediately afterwards.
	maxElections = 1000

	// ElectionTypePreferred is the kind of ElectLeaders that may replace a working leader.
	ElectionTypePreferred = 0
	electionTypeUnclean   = 1
)

// refuseAll refuses a request as a whole.
func refuseAll(req kmsg.Request, err error) Decision {
	return Decision{Reply: api.ErrorResponse(req, err)}
}

// ElectLeaders elects leaders at a client's request. A leader that is fit is replaced only after its notice, so the reply to a
// preferred election is provisional; see ElectionOutcome.
func (m *Manager) ElectLeaders(req *kmsg.ElectLeadersRequest) Decision {
	if req.TimeoutMillis <= 0 {
		return refuseAll(req, errcode.RequestTimedOut.Errorf("The timeout is %d ms; an election needs a positive one.", req.TimeoutMillis))
	}
	var kind election
	switch req.ElectionType {
	case ElectionTypePreferred:
		kind = electPreferred
	case electionTypeUnclean:
		kind = electForced
	default:
		return refuseAll(req, errcode.InvalidRequest.Errorf("Unknown election type %d", req.ElectionType))
	}
	// A request without a list means all partitions. Its reply leaves out those that need no election.
	asksForAll := req.Topics == nil
	topics := req.Topics
	if asksForAll {
		topics = allPartitions(m.image)
	}
	resp := req.ResponseKind().(*kmsg.ElectLeadersResponse)
	var records []metarecord.Record
	for _, asked := range topics {
		results := kmsg.ElectLeadersResponseTopic{Topic: asked.Topic}
		for _, partition := range asked.Partitions {
			record, err := m.electLeader(asked.Topic, partition, kind)
			if asksForAll && errcode.Of(err) == errcode.ElectionNotNeeded {
				continue
			}
			records = appendRecord(records, record)
			result := kmsg.ElectLeadersResponseTopicPartition{Partition: partition}
			result.ErrorCode, result.ErrorMessage = errcode.Fields(err)
			results.Partitions = append(results.Partitions, result)
		}
		if !asksForAll || len(results.Partitions) > 0 {
			resp.Topics = append(resp.Topics, results)
		}
	}
	if err := batchlimit.Check(records); err != nil {
		return refuseAll(req, err)
	}
	return Decision{Records: records, Reply: resp}
}

func allPartitions(image *metadata.Image) (all []kmsg.ElectLeadersRequestTopic) {
	for t := range image.Topics() {
		partitions := make([]int32, len(t.Partitions))
		for i := range partitions {
			partitions[i] = int32(i)
		}
		all = append(all, kmsg.ElectLeadersRequestTopic{Topic: t.Name, Partitions: partitions})
	}
	return all
}

// electLeader returns the record of one election. With neither a record nor an error, the election waits for a notice.
func (m *Manager) electLeader(topic string, partition int32, kind election) (metarecord.Record, error) {
	t := m.image.TopicByName(topic)
	switch {
	case t == nil:
		return nil, errcode.UnknownTopicOrPartition.Errorf("No such topic as %s", topic)
	case partition < 0 || int(partition) >= len(t.Partitions):
		return nil, errcode.UnknownTopicOrPartition.Errorf("No such partition as %s-%d", topic, partition)
	}
	p := t.Partitions[partition]
	isNeeded := leaderless(p) // An unclean election never replaces a leader.
	if kind == electPreferred {
		isNeeded = isNeeded || metadata.LacksPreferredLeader(m.image, p)
	}
	if !isNeeded {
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
	case kind == electPreferred:
		return nil, errcode.PreferredLeaderNotAvailable.Err()
	}
	return nil, errcode.EligibleLeadersNotAvailable.Err()
}

// BalanceLeaders moves leaders back to the preferred replicas; more reports whether there are more to move.
func (m *Manager) BalanceLeaders() (d Decision, more bool) {
	if !configdef.AutoLeaderRebalanceEnable.Of(m.node()) {
		return Decision{}, false
	}
	all := m.newChanges(noEvent())
	lacksPreferredLeader := func(p *metadata.Partition) bool { return metadata.LacksPreferredLeader(m.image, p) }
	m.partitionsWhere(lacksPreferredLeader, func(t *metadata.Topic, partition int32) {
		begun := len(all.records) + len(m.notices) // Most of these elections begin with a notice, and have no record yet.
		if begun >= maxElections {
			more = true
			return
		}
		c := all.begin(t, partition)
		c.election = electPreferred
		all.records = appendRecord(all.records, c.decide())
	})
	return Decision{Records: all.records}, more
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
