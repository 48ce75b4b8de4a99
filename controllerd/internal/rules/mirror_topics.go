package rules

import (
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/controllerd/internal/batchlimit"
	"chancery.example/chancery.git/controllerd/internal/mirrors"
	"chancery.example/chancery.git/controllerd/internal/tenantlimit"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/services/planner"
)

// mirrors returns the rules of links and mirrors for one request.
func (m *Manager) mirrors() *mirrors.Rules {
	topics := mirrorTopics{m: m, granted: m.newGrants(), planned: map[string]string{}}
	return &mirrors.Rules{
		Image: m.image, Now: m.now, Node: m.settings.Node, Logger: m.logger, Room: m.balancing.room, NewID: m.newID,
		Topics: topics, Tenants: m.tenants(), Grants: topics.granted, LeaveSharedProducerIDs: m.leaveSharedProducerIDs,
	}
}

// mirrorTopics implements mirrors.Topics.
type mirrorTopics struct {
	m       *Manager
	granted *tenantlimit.Grants
	// planned has the names of the request's new topics, by collision key.
	planned map[string]string
}

func (r mirrorTopics) Create(t mirrors.NewTopic, newID func() uuid.UUID) (uuid.UUID, []metarecord.Record, error) {
	asked := &kmsg.CreateTopicsRequestTopic{Topic: t.Name, NumPartitions: t.Partitions, ReplicationFactor: int16(t.Replicas)}
	for _, key := range slices.Sorted(maps.Keys(t.Configs)) {
		asked.Configs = append(asked.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: key, Value: new(t.Configs[key])})
	}
	from := ownRequest()
	from.choosesConfigs = t.HasChosenConfigs
	identify := func(string, []*metadata.Partition) (uuid.UUID, error) { return newID(), nil }
	result, records, err := r.m.createTopic(from, asked, nil, r.granted, r.planned, identify)
	return result.TopicID, records, err
}

func (r mirrorTopics) Grow(name string, partitions int32) ([]metarecord.Record, error) {
	return r.m.growTopic(ownRequest(), &kmsg.CreatePartitionsRequestTopic{Topic: name, Count: partitions}, r.granted, batchlimit.MaxPartitions)
}

func (r mirrorTopics) Place(topic planner.Topic, partitions int32, replicas int16) ([]*metadata.Partition, error) {
	return r.m.placePartitions(topic, partitions, replicas)
}

func (r mirrorTopics) HasNodesFor(name string, replicas int16) bool {
	_, err := r.m.newPlacer(name, replicas)
	return err == nil
}

func (r mirrorTopics) MeetsPolicies(t mirrors.NewTopic) bool {
	return r.m.checkPolicies(ownRequest(), t.Name, nil, r.m.policyTopic(t.Name, int(t.Partitions), t.Replicas, t.Configs)) == nil
}

func (r mirrorTopics) CheckConfigs(t *metadata.Topic, before, after map[string]string) error {
	return r.m.checkConfigChange(ownRequest(), t, before, after, nil)
}

func (r mirrorTopics) ClearELR(records []metarecord.Record) []metarecord.Record {
	return r.m.clearELR(records)
}

func (r mirrorTopics) CheckDeletable(t *metadata.Topic) error { return r.m.checkDeletable(t) }
