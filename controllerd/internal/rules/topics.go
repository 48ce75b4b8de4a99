package rules

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/controllerd/internal/batchlimit"
	"chancery.example/chancery.git/controllerd/internal/mirrors"
	"chancery.example/chancery.git/controllerd/internal/tenantlimit"
	"chancery.example/chancery.git/controllerd/internal/topicids"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/topicpolicy"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/services/planner"
)

// doomed is what a DeleteTopics request says of one topic: by name, by id, or wrongly.
type doomed struct {
	name *string
	id   uuid.UUID
}

// deleteTopics deletes topics, given by name or by id.
func (m *Manager) deleteTopics(from request, req *kmsg.DeleteTopicsRequest) Decision {
	resp := req.ResponseKind().(*kmsg.DeleteTopicsResponse)
	wanted := make([]doomed, 0, len(req.TopicNames)+len(req.Topics))
	for i := range req.TopicNames {
		wanted = append(wanted, doomed{name: &req.TopicNames[i]})
	}
	for i := range req.Topics {
		wanted = append(wanted, doomed{req.Topics[i].Topic, req.Topics[i].TopicID})
	}
	add := func(name *string, id uuid.UUID, err error) {
		t := kmsg.DeleteTopicsResponseTopic{Topic: name, TopicID: id}
		t.ErrorCode, t.ErrorMessage = errcode.Fields(err)
		resp.Topics = append(resp.Topics, t)
	}
	if !configdef.DeleteTopicEnable.Of(m.node()) {
		err := errcode.TopicDeletionDisabled.Err()
		if req.Version < 3 {
			err = errcode.InvalidRequest.Errorf("This version does not support topic deletion.")
		}
		for _, w := range wanted {
			add(w.name, w.id, err)
		}
		return Decision{Reply: resp}
	}
	d := Decision{Reply: resp, Atomic: true}
	var deleted []uuid.UUID
	for _, t := range m.resolveDeletions(wanted, add) {
		name := t.Name
		err := m.checkDeletable(t)
		if err == nil {
			err = mirrors.CheckNotMirroredAgain(m.image, t)
		}
		if err == nil {
			err = from.meter.Charge(name, len(t.Partitions))
		}
		add(&name, t.ID, err)
		if err != nil {
			continue
		}
		d.Records = append(d.Records, &metarecord.RemoveTopicRecord{TopicID: t.ID})
		d.Records = append(d.Records, mirrors.NoteDeleted(m.image, t)...)
		deleted = append(deleted, t.ID)
		m.logger.Info("deleting a topic at a client's request", "topic", t.Name, "id", t.ID.String(), "partitions", len(t.Partitions))
	}
	if err := batchlimit.Check(d.Records); err != nil {
		resp.Topics = nil
		for _, w := range wanted {
			add(w.name, w.id, err)
		}
		return Decision{Reply: resp}
	}
	d.Records = append(d.Records, topicids.Retire(m.image, m.now, deleted)...)
	return d
}

// resolveDeletions returns the topics to delete, and adds errors for the others.
func (m *Manager) resolveDeletions(wanted []doomed, refuse func(*string, uuid.UUID, error)) []*metadata.Topic {
	byName := map[string]int{}
	byID := map[uuid.UUID]int{}
	for _, w := range wanted {
		switch {
		case w.name != nil && w.id.IsZero():
			byName[*w.name]++
		case w.name == nil && !w.id.IsZero():
			byID[w.id]++
		}
	}
	var topics []*metadata.Topic
	for _, w := range wanted {
		switch {
		case w.name == nil && w.id.IsZero():
			refuse(nil, uuid.Zero, errcode.InvalidRequest.Errorf("Neither topic name nor id were specified."))
		case w.name != nil && !w.id.IsZero():
			refuse(w.name, w.id, errcode.InvalidRequest.Errorf("You may not specify both topic name and topic id."))
		case w.name != nil && byName[*w.name] > 1:
			refuse(w.name, uuid.Zero, errcode.InvalidRequest.Errorf("Duplicate topic name."))
			byName[*w.name] = -1
		case w.name == nil && byID[w.id] > 1:
			refuse(nil, w.id, errcode.InvalidRequest.Errorf("Duplicate topic id."))
			byID[w.id] = -1
		case w.name != nil && byName[*w.name] < 0 || w.name == nil && byID[w.id] < 0:
			// One error per topic is enough.
		case w.name != nil:
			t := m.image.TopicByName(*w.name)
			if t == nil {
				refuse(w.name, uuid.Zero, errcode.UnknownTopicOrPartition.Err())
				continue
			}
			if byID[t.ID] != 0 {
				refuse(w.name, t.ID, errcode.InvalidRequest.Errorf("The provided topic name maps to an ID that was already supplied."))
				continue
			}
			topics = append(topics, t)
		default:
			t := m.image.Topic(w.id)
			switch {
			case t == nil:
				refuse(nil, w.id, errcode.UnknownTopicId.Err())
			case byName[t.Name] == 0:
				topics = append(topics, t)
			}
		}
	}
	return topics
}

// createPartitions adds partitions to topics.
func (m *Manager) createPartitions(from request, req *kmsg.CreatePartitionsRequest) Decision {
	resp := req.ResponseKind().(*kmsg.CreatePartitionsResponse)
	add := func(name string, err error) {
		t := kmsg.CreatePartitionsResponseTopic{Topic: name}
		t.ErrorCode, t.ErrorMessage = errcode.Fields(err)
		resp.Topics = append(resp.Topics, t)
	}
	counts := map[string]int{}
	granted := m.newGrants()
	for i := range req.Topics {
		counts[req.Topics[i].Topic]++
	}
	d := Decision{Reply: resp, Atomic: true}
	var placed placedManually
	for i := range req.Topics {
		t := &req.Topics[i]
		if counts[t.Topic] > 1 {
			add(t.Topic, errcode.InvalidRequest.Errorf("Duplicate topic name."))
			counts[t.Topic] = -1
		}
		if counts[t.Topic] < 0 {
			continue
		}
		if err := mirrors.CheckNotMirror(m.image, t.Topic); err != nil {
			add(t.Topic, err)
			continue
		}
		records, err := m.growTopic(from, t, granted, batchlimit.MaxRecords-len(d.Records))
		add(t.Topic, err)
		d.Records = append(d.Records, records...)
		if err == nil && t.Assignment != nil {
			placed.add(m.image.TopicByName(t.Topic).ID, int(t.Count)-len(records), len(records))
		}
	}
	d.Records = append(d.Records, m.balancing.pin(placed, from.tenant)...)
	if req.ValidateOnly {
		d.Records = nil
	}
	d.Leaders = leadersOf(d.Records)
	return d
}

// growTopic returns the records of a topic's new partitions, at most limit of them.
func (m *Manager) growTopic(from request, req *kmsg.CreatePartitionsRequestTopic, granted *tenantlimit.Grants, limit int) ([]metarecord.Record, error) {
	t := m.image.TopicByName(req.Topic)
	if t == nil {
		return nil, errcode.UnknownTopicOrPartition.Err()
	}
	have := len(t.Partitions)
	switch {
	case int(req.Count) == have:
		return nil, errcode.InvalidPartitions.Errorf("Topic already has %d partition(s).", have)
	case int(req.Count) < have:
		return nil, errcode.InvalidPartitions.Errorf("The topic %s currently has %d partition(s); %d would not be an increase.",
			req.Topic, have, req.Count)
	}
	if err := checkInternalGrowth(t.Name); err != nil {
		return nil, err
	}
	additional := int(req.Count) - have
	if additional > limit {
		return nil, errcode.PolicyViolation.Errorf("Unable to perform excessively large batch operation.")
	}
	if req.Assignment != nil && len(req.Assignment) != additional {
		return nil, errcode.InvalidReplicaAssignment.Errorf("Attempted to add %d additional partition(s), but only %d assignment(s) "+
			"were specified.", additional, len(req.Assignment))
	}
	factor := m.balancing.replicationFactor(t)
	if err := m.checkTopicChange(from, t, 0, func(t *topicpolicy.Topic) {
		t.Partitions = int(req.Count)
		t.Replicas = int(factor)
	}); err != nil {
		return nil, err
	}
	var placer *planner.Placer
	if req.Assignment == nil {
		var err error
		placer, err = m.newPlacer(t.Name, factor)
		if err != nil {
			return nil, err
		}
	}
	records := make([]metarecord.Record, 0, additional)
	for i := range additional {
		index := int32(have + i)
		var p *metadata.Partition
		if placer != nil {
			p = m.newPartition(placer.Place())
			if p == nil {
				return nil, allFenced(factor)
			}
		} else {
			replicas := m.confine(from, t.Name, req.Assignment[i].Replicas, nil)
			if err := checkAssignment(m.image, t.Name, replicas, int(factor)); err != nil {
				return nil, err
			}
			p = m.newPartition(replicas)
			if p == nil {
				return nil, assignedFenced(index)
			}
		}
		p.LeaderEpoch = firstEpoch(t)
		records = append(records, p.Record(t.ID, index))
	}
	if err := granted.GrantPartitions(t.Name, additional); err != nil {
		return nil, err
	}
	if err := from.meter.Charge(t.Name, additional); err != nil {
		return nil, err
	}
	return records, nil
}

// partitionsWhere calls visit for each partition that a condition holds for, topic by topic.
func (m *Manager) partitionsWhere(condition func(*metadata.Partition) bool, visit func(t *metadata.Topic, partition int32)) {
	for t := range m.image.Topics() {
		for i, p := range t.Partitions {
			if condition(p) {
				visit(t, int32(i))
			}
		}
	}
}

// hasLeaderships reports whether a node leads any partition.
func (m *Manager) hasLeaderships(node int32) bool {
	for t := range m.image.Topics() {
		if slices.ContainsFunc(t.Partitions, func(p *metadata.Partition) bool { return p.Leader == node }) {
			return true
		}
	}
	return false
}
