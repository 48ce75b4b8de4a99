package rules

import (
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/controllerd/internal/batchlimit"
	"chancery.example/chancery.git/controllerd/internal/mirrors"
	"chancery.example/chancery.git/controllerd/internal/tenantlimit"
	"chancery.example/chancery.git/services/cluster/clustersettings"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/internaltopic"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/services/planner"
)

// createTopics creates the valid topics of a request together. Each topic has its own result.
func (m *Manager) createTopics(from request, req *kmsg.CreateTopicsRequest) Decision {
	resp := req.ResponseKind().(*kmsg.CreateTopicsResponse)
	if err := m.checkPartitionCount(req); err != nil {
		return refuseAll(req, err)
	}
	from.choosesConfigs = true
	var d Decision
	var placed placedManually
	// The records of defaults do not count towards the request's size, so that they never make it fail.
	var ofDefaults []metarecord.Record
	counts := map[string]int{}
	for i := range req.Topics {
		counts[req.Topics[i].Topic]++
	}
	planned := map[string]string{}
	granted := m.newGrants()
	for i := range req.Topics {
		t := &req.Topics[i]
		if counts[t.Topic] > 1 || t.Topic == internaltopic.ClusterMetadata {
			continue
		}
		defaults := m.newTopicDefaults(from, t)
		result, records, err := m.createTopic(from, t, defaults.TopicDefaults, granted, planned, m.identify)
		if err == nil {
			err = mirrors.CheckMayCreate(m.image, t.Topic)
		}
		if err != nil {
			resp.Topics = append(resp.Topics, failedTopic(t.Topic, err))
			continue
		}
		resp.Topics = append(resp.Topics, result)
		d.Records = append(d.Records, records...)
		ofDefaults = append(ofDefaults, defaultRecords(t.Topic, result.TopicID, markedConfigs{}, defaults)...)
		// A topic that is taken over from Kafka names its replicas only because its logs are there, so it is not pinned to them.
		if _, takenOver := m.settings.Takeover[t.Topic]; !takenOver {
			placed.add(result.TopicID, 0, len(t.ReplicaAssignment))
		}
		if err := batchlimit.Check(d.Records); err != nil {
			return refuseAll(req, err)
		}
	}
	resp.Topics = append(resp.Topics, refusedNames(req, counts)...)
	d.Records = slices.Concat(d.Records, ofDefaults, m.balancing.pin(placed, from.tenant))
	d.Reply = resp
	d.Atomic = true
	if req.ValidateOnly {
		d.Records = nil
	}
	d.Leaders = leadersOf(d.Records)
	return d
}

// refusedNames returns the results for duplicate and reserved names.
func refusedNames(req *kmsg.CreateTopicsRequest, counts map[string]int) []kmsg.CreateTopicsResponseTopic {
	var results []kmsg.CreateTopicsResponseTopic
	told := map[string]bool{}
	for i := range req.Topics {
		name := req.Topics[i].Topic
		var err error
		switch {
		case told[name]:
			continue
		case counts[name] > 1:
			err = errcode.InvalidRequest.Errorf("Duplicate topic name.")
		case name == internaltopic.ClusterMetadata:
			err = errcode.InvalidRequest.Errorf("Creation of internal topic %s is prohibited.", internaltopic.ClusterMetadata)
		default:
			continue
		}
		told[name] = true
		results = append(results, failedTopic(name, err))
	}
	return results
}

func failedTopic(name string, err error) kmsg.CreateTopicsResponseTopic {
	t := kmsg.NewCreateTopicsResponseTopic()
	t.Topic = name
	t.ErrorCode, t.ErrorMessage = errcode.Fields(err)
	t.Configs = []kmsg.CreateTopicsResponseTopicConfig{}
	return t
}

// checkPartitionCount refuses a request that would create too many partitions.
func (m *Manager) checkPartitionCount(req *kmsg.CreateTopicsRequest) error {
	var total int64
	for i := range req.Topics {
		t := &req.Topics[i]
		switch {
		case len(t.ReplicaAssignment) > 0:
			total += int64(len(t.ReplicaAssignment))
		case t.NumPartitions == -1:
			total += int64(m.defaultPartitions())
		case t.NumPartitions > 0:
			total += int64(t.NumPartitions)
		}
	}
	if total > batchlimit.MaxPartitions {
		return errcode.PolicyViolation.Errorf("Excessively large number of partitions per request.")
	}
	return nil
}

func (m *Manager) defaultPartitions() int32 { return int32(configdef.NumPartitions.Of(m.node())) }

func (m *Manager) defaultReplicationFactor() int16 {
	return int16(configdef.DefaultReplicationFactor.Of(m.node()))
}

// createTopic returns the result and the records of one new topic. planned holds the topics created earlier in this request, by their names
// with dots as underscores, because a.b and a_b collide in metrics. identify returns the topic's id, and may set the partitions' leader
// epochs. The caller stores the defaults.
func (m *Manager) createTopic(from request, t *kmsg.CreateTopicsRequestTopic, defaults map[string]string, granted *tenantlimit.Grants,
	planned map[string]string, identify func(string, []*metadata.Partition) (uuid.UUID, error)) (kmsg.CreateTopicsResponseTopic, []metarecord.Record, error) {
	result := kmsg.NewCreateTopicsResponseTopic()
	if err := m.names.checkNew(m.image, t.Topic); err != nil {
		return result, nil, err
	}
	key, collides := unified(t.Topic)
	if other, ok := planned[key]; ok && collides {
		return result, nil, errcode.InvalidTopicException.Errorf("Topic '%s' collides with existing topic: %s", t.Topic, other)
	}
	configs, err := creationConfigs(t)
	if err != nil {
		return result, nil, err
	}
	layers := m.node().Layers(configs)
	layers.TopicDefaults = defaults
	if err := m.checkNewConfigs(from, t.Topic, layers); err != nil {
		return result, nil, err
	}
	partitions, err := m.newPartitions(from, t)
	if err != nil {
		return result, nil, err
	}
	judged := m.policyTopic(t.Topic, len(partitions), len(partitions[0].Replicas), configs)
	judged.Configs = layers
	if err := m.checkPolicies(from, t.Topic, nil, judged); err != nil {
		return result, nil, err
	}
	id, err := identify(t.Topic, partitions)
	if err != nil {
		return result, nil, err
	}
	if err := granted.GrantTopic(t.Topic, len(partitions), configs); err != nil {
		return result, nil, err
	}
	if err := from.meter.Charge(t.Topic, len(partitions)); err != nil {
		return result, nil, err
	}
	records := make([]metarecord.Record, 0, 1+len(configs)+len(partitions))
	records = append(records, &metarecord.TopicRecord{Name: t.Topic, TopicID: id})
	for _, name := range slices.Sorted(maps.Keys(configs)) {
		value := configs[name]
		records = append(records, &metarecord.ConfigRecord{
			ResourceType: int8(metadata.ResourceTopic), ResourceName: t.Topic, Name: name, Value: &value,
		})
	}
	records = append(records, m.clearELR(records)...)
	records = append(records, clustersettings.NoteRemoteCompaction(m.image, configs)...)
	for i, p := range partitions {
		records = append(records, p.Record(id, int32(i)))
	}
	result.Topic = t.Topic
	result.TopicID = id
	result.NumPartitions = int32(len(partitions))
	result.ReplicationFactor = int16(len(partitions[0].Replicas))
	result.Configs = effectiveConfigs(layers)
	if collides {
		planned[key] = t.Topic
	}
	return result, records, nil
}

func (m *Manager) checkNewConfigs(from request, topic string, configs configdef.Layers) error {
	switch {
	case len(configs.Resource) == 0:
		return nil
	case from.choosesConfigs:
		return m.checkChosenConfigs(topic, configs, nil)
	}
	return m.node().CheckTopic(configs.Stored(), nil)
}

// creationConfigs returns the configs that a new topic sets.
func creationConfigs(t *kmsg.CreateTopicsRequestTopic) (map[string]string, error) {
	configs := make(map[string]string, len(t.Configs))
	var nulls []string
	for _, c := range t.Configs {
		if c.Value == nil {
			nulls = append(nulls, c.Name)
			continue
		}
		configs[c.Name] = *c.Value
	}
	if len(nulls) > 0 {
		return nil, configdef.NullValues(nulls...)
	}
	configs = newInternalConfigs(t.Topic, configs)
	if len(configs) == 0 {
		return nil, nil
	}
	if _, err := configdef.Replace(configdef.TopicResource, nil, configs); err != nil {
		return nil, err
	}
	return configs, nil
}

// effectiveConfigs describes all configs of a new topic, for the answer.
func effectiveConfigs(layers configdef.Layers) []kmsg.CreateTopicsResponseTopicConfig {
	entries := layers.Describe(configdef.TopicResource, nil)
	described := make([]kmsg.CreateTopicsResponseTopicConfig, 0, len(entries))
	for _, e := range entries {
		c := kmsg.NewCreateTopicsResponseTopicConfig()
		c.Name = e.Name
		c.Value = e.Value
		c.ReadOnly = e.ReadOnly
		c.Source = int8(e.Source)
		c.IsSensitive = e.Sensitive
		if given, ok := layers.Resource[e.Name]; ok && !e.Sensitive {
			c.Value = &given // Kafka echoes the spelling here, and normalizes it only in DescribeConfigs
		}
		described = append(described, c)
	}
	return described
}

// newPartitions returns the partitions of a new topic: as assigned by the request, or placed.
func (m *Manager) newPartitions(from request, t *kmsg.CreateTopicsRequestTopic) ([]*metadata.Partition, error) {
	switch {
	case len(t.ReplicaAssignment) > 0:
		return m.assignedPartitions(from, t)
	case t.ReplicationFactor < -1 || t.ReplicationFactor == 0:
		return nil, errcode.InvalidReplicationFactor.Errorf("Replication factor must be larger than 0, or -1 to use the default value.")
	case t.NumPartitions < -1 || t.NumPartitions == 0:
		return nil, errcode.InvalidPartitions.Errorf("Number of partitions was set to an invalid non-positive value.")
	}
	count := t.NumPartitions
	factor := t.ReplicationFactor
	if count == -1 {
		count = m.defaultPartitions()
	}
	if factor == -1 {
		factor = m.defaultReplicationFactor()
	}
	return m.placePartitions(PlannerTopic(m.image, t.Topic), count, factor)
}

func (m *Manager) placePartitions(topic planner.Topic, count int32, factor int16) ([]*metadata.Partition, error) {
	placer, err := planner.NewPlacer(m.placement(topic, factor), m.random)
	if err != nil {
		return nil, errcode.InvalidReplicationFactor.Errorf("Unable to replicate the partition %d time(s): %s", factor, errcode.Text(err))
	}
	partitions := make([]*metadata.Partition, count)
	for i := range partitions {
		partitions[i] = m.newPartition(placer.Place())
		if partitions[i] == nil {
			return nil, allFenced(factor)
		}
	}
	return partitions, nil
}

func allFenced(factor int16) error {
	return errcode.InvalidReplicationFactor.Errorf("Unable to replicate the partition %d time(s): All brokers are currently "+
		"fenced or in controlled shutdown.", factor)
}

func (m *Manager) assignedPartitions(from request, t *kmsg.CreateTopicsRequestTopic) ([]*metadata.Partition, error) {
	if t.ReplicationFactor != -1 {
		return nil, errcode.InvalidRequest.Errorf("A manual partition assignment was specified, but replication factor was not set to -1.")
	}
	if t.NumPartitions != -1 {
		return nil, errcode.InvalidRequest.Errorf("A manual partition assignment was specified, but numPartitions was not set to -1.")
	}
	byIndex := map[int32]*metadata.Partition{}
	factor := -1
	for _, a := range t.ReplicaAssignment {
		if byIndex[a.Partition] != nil {
			return nil, errcode.InvalidReplicaAssignment.Errorf("Found multiple manual partition assignments for partition %d", a.Partition)
		}
		replicas := m.confine(from, t.Topic, a.Replicas, nil)
		if err := checkAssignment(m.image, t.Topic, replicas, factor); err != nil {
			return nil, err
		}
		factor = len(a.Replicas)
		p := m.newPartition(replicas)
		if p == nil {
			return nil, assignedFenced(a.Partition)
		}
		byIndex[a.Partition] = p
	}
	partitions := make([]*metadata.Partition, len(byIndex))
	for i := range partitions {
		partitions[i] = byIndex[int32(i)]
		if partitions[i] == nil {
			return nil, errcode.InvalidReplicaAssignment.Errorf("partitions should be a consecutive 0-based integer sequence")
		}
	}
	return partitions, nil
}

func assignedFenced(partition int32) error {
	return errcode.InvalidReplicaAssignment.Errorf("All brokers specified in the manual partition assignment for partition %d "+
		"are fenced or in controlled shutdown.", partition)
}

// newPartition returns a partition on some replicas, led by the first of them that is up and, if possible, fit; nil when none is up.
func (m *Manager) newPartition(replicas []int32) *metadata.Partition {
	isr := slices.DeleteFunc(slices.Clone(replicas), func(n int32) bool { return !m.isActive(n) })
	if len(isr) == 0 {
		return nil
	}
	directories := make([]uuid.UUID, len(replicas))
	for i, n := range replicas {
		directories[i] = m.defaultDirectory(n)
	}
	p := &metadata.Partition{Replicas: slices.Clone(replicas), ISR: isr, Directories: directories}
	firstFit := slices.IndexFunc(isr, func(n int32) bool { return !m.unfitToLead(kafka.TopicIDPartition{}, p, n) })
	p.Leader = isr[max(0, firstFit)]
	return p
}

// leadersOf returns the leaders of the partitions that the records create.
func leadersOf(records []metarecord.Record) []int32 {
	var leaders []int32
	for _, r := range records {
		if p, ok := r.(*metarecord.PartitionRecord); ok && !slices.Contains(leaders, p.Leader) {
			leaders = append(leaders, p.Leader)
		}
	}
	return leaders
}
