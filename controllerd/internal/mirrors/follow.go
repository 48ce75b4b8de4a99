package mirrors

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"strconv"

	"chancery.example/chancery.git/controllerd/internal/batchlimit"
	"chancery.example/chancery.git/controllerd/internal/topicids"
	"chancery.example/chancery.git/services/cluster/clustersettings"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/internaltopic"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/kafka/uuid"
)

// maxFollowedBytes keeps a topic's state within mirror.MaxValueBytes, even if JSON must escape every byte.
const maxFollowedBytes = 4096

// follow creates a mirror topic, or brings its partitions, epochs and configs up to the source's.
func (m *Rules) follow(q *request, c *mirror.Change) ([]metarecord.Record, error) {
	link, err := m.linkOfTopic(q, c)
	if err != nil {
		return nil, err
	}
	size := 0
	for key, value := range c.Configs {
		size += len(key) + len(value)
	}
	if size > maxFollowedBytes {
		return nil, errcode.InvalidRequest.Errorf("The source's configs have %d bytes, expected at most %d.", size, maxFollowedBytes)
	}
	t := m.Image.TopicByName(c.Topic)
	if t == nil && metadata.LedgerOf(m.Image, link.Name).HasDeletedTopic(link.Prefix.Cut(c.Topic), c.SourceID) {
		return nil, errcode.PolicyViolation.Errorf("Topic '%s' was deleted here after its mirror had ended. Exclude it from the link; "+
			"selecting it afterwards mirrors it again.", c.Topic)
	}
	if t == nil {
		return m.createMirror(q, link, c)
	}
	switch state := m.Image.Mirrors().Topic(t.ID); {
	case state == nil || state.Link == "":
		return nil, errcode.TopicAlreadyExists.Errorf("Topic '%s' exists here and is not a mirror.", c.Topic)
	case !state.IsMirror():
		return nil, errcode.TopicAlreadyExists.Errorf("The mirror of topic '%s' has ended; it is %s.", c.Topic, state.State)
	case state.Link != link.Name:
		return nil, errcode.TopicAlreadyExists.Errorf("Topic '%s' is a mirror of link %s.", c.Topic, state.Link)
	case c.TopicID != "" && c.TopicID != t.ID.String():
		return nil, otherTopic(t, c.TopicID)
	case state.SourceID != "" && c.SourceID != "" && state.SourceID != c.SourceID:
		return nil, errcode.InconsistentTopicId.Errorf("Topic '%s' mirrors the source's topic %s, which was replaced by %s.", c.Topic, state.SourceID, c.SourceID)
	}
	return m.updateMirror(m.editTopic(t), c)
}

// linkOfChange returns the stored link that a change names or, in a dry run, the link that the change brings along.
func (m *Rules) linkOfChange(q *request, c *mirror.Change) (*mirror.Link, error) {
	if q.triesLink(c) {
		return c.Link, nil
	}
	if slices.Contains(q.links[c.LinkName], mirror.DeleteLink) {
		return nil, errcode.InvalidRequest.Errorf("The same request deletes link %s.", c.LinkName)
	}
	return m.link(c.LinkName)
}

func checkSourceID(c *mirror.Change) error {
	if _, err := uuid.Parse(c.SourceID); err != nil && c.SourceID != "" {
		return errcode.InvalidRequest.Errorf("%.40q is not a topic id.", c.SourceID)
	}
	return nil
}

// linkOfTopic returns the link of a change that makes a topic a mirror, if the topic can be one of that link's.
func (m *Rules) linkOfTopic(q *request, c *mirror.Change) (*mirror.Link, error) {
	link, err := m.linkOfChange(q, c)
	if err := cmp.Or(err, checkSourceID(c)); err != nil {
		return nil, err
	}
	whole := link.TenantOf(c.Topic)
	m.Grants.ExpectsTenants = whole != "" && q.triesLink(c) && m.Image.Tenants().Get(whole) == nil
	switch name := link.Prefix.Cut(c.Topic); {
	case m.Grants.ExpectsTenants || m.Image.Mirrors().Tenant(whole).IsCopiedBy(link.Name):
	case whole != "":
		return nil, errcode.InvalidTopicException.Errorf("Topic '%s' belongs to a tenant that link %s does not copy.", name, link.Name)
	case !link.Prefix.Owns(c.Topic):
		return nil, errcode.InvalidTopicException.Errorf("Topic '%s' is outside tenant %s, into which link %s leads.", c.Topic, link.Tenant, link.Name)
	case tenant.PrefixOf(name) != "": // A link from the cluster to itself would otherwise mirror its own mirrors without end.
		return nil, errcode.InvalidTopicException.Errorf("Topic '%s' is named like a tenant's. Copy the whole tenant, with --tenants.", name)
	case internaltopic.IsReserved(name):
		return nil, errcode.InvalidTopicException.Errorf("Topic '%s' is internal, and cannot be mirrored.", name)
	}
	return link, nil
}

func (m *Rules) createMirror(q *request, link *mirror.Link, c *mirror.Change) ([]metarecord.Record, error) {
	if c.PartitionCount < 1 || c.PartitionCount > batchlimit.MaxPartitions {
		return nil, errcode.InvalidPartitions.Errorf("A new mirror can have 1 to %d partitions, not %d.", batchlimit.MaxPartitions, c.PartitionCount)
	}
	if err := checkListedPartitions(c, int(c.PartitionCount)); err != nil {
		return nil, err
	}
	if err := CheckServedHere(m.Image, c.Topic); err != nil && link.TenantOf(c.Topic) == "" {
		return nil, err
	}
	// The source's configs come first. If this cluster cannot compact in its store, a compacted topic stays on the disks.
	valid := func(configs map[string]string) error { return m.checkConfigs(configs, nil) }
	followed := withAccepted(nil, c.Configs, valid)
	configs := withAccepted(followed, link.Configs, valid)
	tiering, forget := m.recallTiering(link, c.Topic)
	if err := m.checkMayDecide(c.Configs, link.Configs, tiering); err != nil {
		return nil, err
	}
	configs = withAccepted(configs, tiering, valid)
	isHistory := c.Configs[string(configdef.RemoteStorageEnable)] == "true" && !configdef.AsksForRemoteCompaction(c.Configs)
	if isHistory && !configdef.RemoteLogStorageSystemEnable.Of(m.node()) {
		return nil, errcode.PolicyViolation.Errorf("Its history is tiered, and this cluster has no object store to hold it. Add one, or give "+
			"the link -c %s=false to keep it all on disks.", configdef.RemoteStorageEnable)
	}
	state := &mirror.Topic{
		State: mirror.Mirroring, SinceMs: m.Now.UnixMilli(), Link: link.Name, SourceID: c.SourceID, Followed: followed,
		BeganMs: m.Now.UnixMilli(), WithTenant: link.TenantOf(c.Topic) != "", Partitions: map[int32]mirror.Partition{},
	}
	if whole := m.Image.Mirrors().Tenant(link.TenantOf(c.Topic)); whole.Is(mirror.Promoting) {
		state.State = mirror.Promoting
		state.Hold = whole.Hold
	}
	fitting := m.mirrorReplicas(c, configs)
	replicas := cmp.Or(int(link.ReplicationFactor), fitting)
	configs = m.withMinISR(c, replicas, configs)
	if !configdef.RemoteStorageEnable.In(configs) {
		state.TableBytes = max(c.TableBytes, 0)
	}
	if err := m.checkRoom(q, c, state, replicas); err != nil {
		return nil, err
	}
	// A config that both the link and the source set is an override from the start, even if the two values are equal.
	for _, key := range slices.Sorted(maps.Keys(configs)) {
		if value, ok := link.Configs[key]; ok && value == configs[key] && followed[key] != "" {
			state.Overridden = append(state.Overridden, key)
		}
	}
	id, records, err := m.Topics.Create(newMirror(c, replicas, configs), func() uuid.UUID { return m.mirrorTopicID(q, link, c.SourceID) })
	if err != nil {
		return nil, err
	}
	q.ids[id] = true
	q.claimedBytes[metadata.TopicPool(m.Image, c.Topic)] += state.TableBytes * int64(replicas)
	q.created[c.Topic] = outcomeOf(records, followed)
	startPartitions(records, state, c)
	return slices.Concat(records, forget, metadata.StoreMirrorTopic(m.Image, id, state)), nil
}

func newMirror(c *mirror.Change, replicas int, configs map[string]string) NewTopic {
	return NewTopic{Name: c.Topic, Partitions: c.PartitionCount, Replicas: replicas, Configs: configs, HasChosenConfigs: configdef.AsksForRemoteCompaction(configs)}
}

// outcomeOf describes a new mirror by the records that create its topic.
func outcomeOf(records []metarecord.Record, followed map[string]string) mirror.Outcome {
	o := mirror.Outcome{Configs: map[string]string{}}
	if len(followed) > 0 {
		o.Followed = followed
	}
	for _, record := range records {
		switch r := record.(type) {
		case *metarecord.PartitionRecord:
			o.Replicas = len(r.Replicas)
		case *metarecord.ConfigRecord:
			o.Configs[r.Name] = *r.Value
		}
	}
	return o
}

// mirrorReplicas returns as many of the source's replicas as the nodes and policies allow, and at least the default.
func (m *Rules) mirrorReplicas(c *mirror.Change, configs map[string]string) int {
	least := configdef.DefaultReplicationFactor.Of(m.node())
	for n := min(c.SourceReplicas, math.MaxInt16); n > least; n-- {
		if m.Topics.HasNodesFor(c.Topic, int16(n)) && m.Topics.MeetsPolicies(newMirror(c, n, m.withMinISR(c, n, configs))) {
			return n
		}
	}
	return least
}

// withMinISR adds the source's min.insync.replicas, unless the link sets one, the default is as high, or a policy is against it.
func (m *Rules) withMinISR(c *mirror.Change, replicas int, configs map[string]string) map[string]string {
	minISR := mirror.MinISR(c.SourceMinISR, c.SourceReplicas, replicas)
	if _, set := configs[mirror.MinISRConfig]; set || minISR <= configdef.MinInsyncReplicas.Of(m.node()) {
		return configs
	}
	safer := map[string]string{mirror.MinISRConfig: strconv.Itoa(minISR)}
	maps.Copy(safer, configs)
	if !m.Topics.MeetsPolicies(newMirror(c, replicas, safer)) {
		return configs
	}
	return safer
}

// mirrorTopicID keeps the source's topic id if it can, so that running clients need no restart at the cutover. It generates an id if the source
// has none, if Kafka reserves it, if this cluster uses or has used it, or if the link leads to this cluster itself.
func (m *Rules) mirrorTopicID(q *request, link *mirror.Link, sourceID string) uuid.UUID {
	id, err := uuid.Parse(sourceID)
	reserved := [15]byte(id[:15]) == [15]byte{}
	if err != nil || reserved || q.ids[id] || topicids.IsUsed(m.Image, id) || link.SourceClusterID == m.Image.ClusterID() {
		return topicids.New(m.Image, m.NewID())
	}
	return id
}

// startPartitions gives the new partitions among records their leader epochs, and notes their start offsets.
func startPartitions(records []metarecord.Record, state *mirror.Topic, c *mirror.Change) {
	listed := listedPartitions(c)
	for _, record := range records {
		if r, ok := record.(*metarecord.PartitionRecord); ok {
			r.LeaderEpoch = max(listed[r.PartitionID].SourceEpoch, 0) + mirror.EpochLead
			state.Partitions[r.PartitionID] = mirror.Partition{StartOffset: listed[r.PartitionID].StartOffset}
		}
	}
}

func (m *Rules) updateMirror(e *topicEdit, c *mirror.Change) ([]metarecord.Record, error) {
	have := len(e.topic.Partitions)
	if err := checkListedPartitions(c, max(have, int(c.PartitionCount))); err != nil {
		return nil, err
	}
	if int(c.PartitionCount) > have {
		added, err := m.Topics.Grow(c.Topic, c.PartitionCount)
		if err != nil {
			return nil, err
		}
		startPartitions(added, &e.state, c)
		e.records = added
	}
	e.state.SourceID = cmp.Or(e.state.SourceID, c.SourceID)
	e.raiseEpochs(c)
	if len(c.Configs) > 0 {
		m.followConfigs(e, c.Configs)
	}
	return e.finish(), nil
}

// followConfigs copies the source's configs, except those that are overridden here or that this cluster rejects.
func (m *Rules) followConfigs(e *topicEdit, source map[string]string) {
	resource := metadata.ConfigResource{Type: metadata.ResourceTopic, Name: e.topic.Name}
	local := m.Image.Config(metadata.ResourceTopic, e.topic.Name)
	wanted := map[string]string{}
	followed := map[string]string{}
	var overridden []string
	for _, key := range slices.Sorted(maps.Keys(source)) {
		if e.state.Overrides(key, local) {
			overridden = append(overridden, key)
			followed[key] = source[key]
		} else {
			wanted[key] = source[key]
		}
	}
	after := withAccepted(local, wanted, func(after map[string]string) error {
		if configdef.AsksForRemoteCompaction(after) && !configdef.RemoteStorageEnable.In(local) {
			return errcode.InvalidConfig.Errorf("Only the operator tiers a compacted mirror that is on the disks.")
		}
		if err := m.checkConfigs(after, local); err != nil {
			return err
		}
		return m.Topics.CheckConfigs(e.topic, local, after)
	})
	if m.Grants.GrantConfigs(resource, local, after) != nil {
		after = local
	}
	var records []metarecord.Record
	for _, key := range slices.Sorted(maps.Keys(wanted)) {
		value, set := after[key]
		if !set {
			continue
		}
		followed[key] = value
		if old, had := local[key]; !had || old != value {
			records = append(records, &metarecord.ConfigRecord{ResourceType: int8(resource.Type), ResourceName: resource.Name, Name: key, Value: &value})
		}
	}
	records = append(records, clustersettings.NoteRemoteCompaction(m.Image, after)...)
	e.state.Followed = followed
	e.state.Overridden = overridden
	e.records = slices.Concat(e.records, records, m.Topics.ClearELR(records))
}

// withAccepted returns base with as many of the changes as check accepts. It first tries all of them together, since some configs are valid only
// in combination, and then one by one. So a value that this cluster rejects is left out, and cannot stop the topic.
func withAccepted(base, changes map[string]string, check func(map[string]string) error) map[string]string {
	with := func(configs, more map[string]string) map[string]string {
		merged := make(map[string]string, len(configs)+len(more))
		maps.Copy(merged, configs)
		maps.Copy(merged, more)
		return merged
	}
	if all := with(base, changes); maps.Equal(all, base) || check(all) == nil {
		return all
	}
	for _, key := range slices.Sorted(maps.Keys(changes)) {
		if next := with(base, map[string]string{key: changes[key]}); check(next) == nil {
			base = next
		}
	}
	return base
}
