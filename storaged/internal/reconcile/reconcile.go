// Package reconcile decides what a metadata image means for one storage node: which replicas to remove, open and
// reconfigure, and which of them lead or follow.
//
// It owns the last planned image and the node's effective configuration. It is pure and must never touch a replica or a
// file: package replicaset executes its plans, and so does the simulator.
package reconcile

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/internaltopic"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/storaged/internal/partition"
)

// Machine turns a sequence of images into a sequence of plans. It is not safe for concurrent use.
type Machine struct {
	// defaults is the config that all topics without overrides share; nil until it is needed.
	defaults *configdef.Topic

	self   int32
	config *configdef.Node
	image  *metadata.Image
	// hosted counts this node's replicas of each topic in image.
	hosted map[uuid.UUID]int
}

// New returns the machine of a node that has no replicas yet.
func New(self int32, static *configdef.Node) *Machine {
	return &Machine{self: self, config: static, hosted: map[uuid.UUID]int{}}
}

// Plan takes a node from one image to the next. Its steps must be executed in field order; Remove precedes Open because
// a new topic may reuse the name of a deleted one. Lists are sorted, so that a simulation is repeatable.
type Plan struct {
	// NodeConfig is the node's new configuration, or nil if it has not changed.
	NodeConfig *configdef.Node
	// Remove lists the replicas to close and delete.
	Remove []kafka.TopicIDPartition
	// Configure has the new configs of the remaining replicas, by topic id.
	Configure map[uuid.UUID]*configdef.Topic
	// Open lists the replicas to load from disk or create.
	Open []NewReplica
	// Roles lists the replicas whose leader, ISR, assignment or state as a mirror has changed, including those in Open.
	Roles []Role
	// Notices lists the replicas whose notice has begun or ended.
	Notices []Notice
	// Brokers lists the nodes that were fenced, unfenced, restarted or unregistered, or whose path to this one has changed. See Affects.
	Brokers []int32
	// First marks the node's first plan: replicas on disk that it does not open are strays.
	First bool
	// InvalidConfigs describes topic config values that were ignored because they cannot be parsed.
	InvalidConfigs error
}

// Role is the state that the controller has assigned to one replica.
type Role struct {
	Key       kafka.TopicIDPartition
	Partition *metadata.Partition
	// Dir is the log directory that the controller has on record, or uuid.UnassignedDir.
	Dir uuid.UUID
	// Mirror is nil unless the topic is or was a mirror, or is fenced.
	Mirror *mirror.Topic
}

// Notice tells a leader that it is about to be replaced, or with the zero Stamp that this no longer holds.
type Notice struct {
	Key   kafka.TopicIDPartition
	Stamp metadata.Stamp
}

// RoleIn returns the role of a node's replica in an image.
func RoleIn(image *metadata.Image, k kafka.TopicIDPartition, node int32) Role {
	p := image.Partition(k.TopicID, k.Partition)
	return Role{Key: k, Partition: p, Dir: AssignedDir(p, node), Mirror: image.Mirrors().Topic(k.TopicID)}
}

// NewReplica is a replica that is not open yet.
type NewReplica struct {
	Role
	Name   kafka.TopicPartition
	Config *configdef.Topic
	// AtStart marks the replicas of the node's first plan.
	AtStart bool
	// Unconfirmed means that the controller has no word from this node that it has ever opened the replica.
	Unconfirmed bool
}

// IsLost reports whether a replica that is not on disk should have been there. dir is where it is created instead, and
// evidence means that the log directories themselves show signs of a loss.
func (r *NewReplica) IsLost(self int32, dir uuid.UUID, evidence bool) bool {
	p := r.Partition
	eligible := slices.Contains(p.ISR, self) || slices.Contains(p.ELR, self) || slices.Contains(p.LastKnownELR, self)
	wasElsewhere := r.Dir != uuid.UnassignedDir && r.Dir != dir
	return r.AtStart && (evidence || eligible || wasElsewhere)
}

// Affects reports whether the leader of a partition with these replicas must re-evaluate its ISR.
func (p *Plan) Affects(replicas []int32) bool {
	return slices.ContainsFunc(p.Brokers, func(id int32) bool { return slices.Contains(replicas, id) })
}

// Next returns the plan that leads to image, or nil if there is nothing to do yet. delta is optional; it saves a diff
// when it starts at the previously planned image. brokerEpoch is -1 while the node is not registered.
func (m *Machine) Next(image *metadata.Image, delta *metadata.Delta, brokerEpoch int64) *Plan {
	if image == m.image {
		return nil
	}
	plan := &Plan{First: m.image == nil}
	if plan.First {
		// An image from before this registration describes the previous incarnation. It may name this node the leader of
		// records that a crash has lost. A broker epoch is the offset of its registration.
		if brokerEpoch < 0 || image.Offset() < brokerEpoch {
			return nil
		}
		m.image = metadata.Empty(image.ClusterID())
	}
	if delta == nil || delta.Base() != m.image {
		delta = metadata.Diff(m.image, image)
	}
	m.image = image
	m.planConfigs(plan, delta)
	for topic := range delta.Topics() {
		m.planTopic(plan, topic)
	}
	m.planMirrors(plan, delta.Base().Mirrors())
	m.planNotices(plan, delta.Base())
	for b := range delta.Brokers() {
		plan.Brokers = append(plan.Brokers, cmp.Or(b.New, b.Old).ID)
	}
	plan.Brokers = append(plan.Brokers, m.changedPaths(delta.Base().Reachability(), image.Reachability())...)
	slices.SortFunc(plan.Remove, compare)
	slices.SortFunc(plan.Open, func(a, b NewReplica) int { return compare(a.Key, b.Key) })
	slices.SortFunc(plan.Roles, func(a, b Role) int { return compare(a.Key, b.Key) })
	plan.Roles = slices.Compact(plan.Roles)
	return plan
}

// planMirrors adds the configs and roles of the topics whose state as a mirror has changed.
func (m *Machine) planMirrors(plan *Plan, before *metadata.Mirrors) {
	after := m.image.Mirrors()
	if before == after {
		return
	}
	for id := range m.hosted {
		if before.Topic(id) == after.Topic(id) {
			continue
		}
		if before.Topic(id).IsReadOnly() || after.Topic(id).IsReadOnly() {
			plan.Configure[id] = m.topicConfig(plan, m.image.Topic(id))
		}
		for i, p := range m.image.Topic(id).Partitions {
			if m.hosts(p) {
				plan.Roles = append(plan.Roles, RoleIn(m.image, kafka.TopicIDPartition{TopicID: id, Partition: int32(i)}, m.self))
			}
		}
	}
}

func (m *Machine) planNotices(plan *Plan, base *metadata.Image) {
	before := metadata.Notices(base)
	after := metadata.Notices(m.image)
	for k, stamp := range after {
		p := m.image.Partition(k.TopicID, k.Partition)
		if stamp != before[k] && p != nil && p.Leader == m.self {
			plan.Notices = append(plan.Notices, Notice{k, stamp})
		}
	}
	for k := range before {
		if _, lasts := after[k]; !lasts && m.hosts(m.image.Partition(k.TopicID, k.Partition)) {
			plan.Notices = append(plan.Notices, Notice{Key: k})
		}
	}
	slices.SortFunc(plan.Notices, func(a, b Notice) int { return compare(a.Key, b.Key) })
}

// changedPaths returns the nodes whose path to this one has changed its state.
func (m *Machine) changedPaths(before, after metadata.Reachability) (nodes []int32) {
	for _, b := range m.image.Brokers() {
		if before.Replication(b.ID, m.self) != after.Replication(b.ID, m.self) {
			nodes = append(nodes, b.ID)
		}
	}
	return nodes
}

func compare(a, b kafka.TopicIDPartition) int {
	return cmp.Or(bytes.Compare(a.TopicID[:], b.TopicID[:]), cmp.Compare(a.Partition, b.Partition))
}

func (m *Machine) planConfigs(plan *Plan, delta *metadata.Delta) {
	self := strconv.Itoa(int(m.self))
	var changed []*metadata.Topic
	for res := range delta.Configs() {
		switch {
		case res.IsDefaults(), res.Type == metadata.ResourceBroker && res.Name == self, res.IsRestoreState():
			m.config = metadata.BrokerConfigs(m.image, m.config, m.self)
			plan.NodeConfig = m.config
			m.defaults = nil
		case res.Type == metadata.ResourceTopic:
			changed = append(changed, m.image.TopicByName(res.Name))
		}
	}
	if plan.NodeConfig != nil {
		// Broker configs are the defaults of every topic.
		changed = changed[:0]
		for id := range m.hosted {
			changed = append(changed, m.image.Topic(id))
		}
	}
	plan.Configure = map[uuid.UUID]*configdef.Topic{}
	for _, topic := range changed {
		if topic != nil && m.hosted[topic.ID] > 0 {
			plan.Configure[topic.ID] = m.topicConfig(plan, topic)
		}
	}
}

func (m *Machine) topicConfig(plan *Plan, topic *metadata.Topic) *configdef.Topic {
	// The configs that an internal topic requires are enforced here, because a controller of an older release lets users change them.
	overrides := internaltopic.WithRequired(topic.Name, m.image.Config(metadata.ResourceTopic, topic.Name))
	state := m.image.Mirrors().Topic(topic.ID)
	plain := len(overrides) == 0 && state == nil
	if plain && m.defaults != nil {
		return m.defaults
	}
	config, err := m.config.Topic(overrides)
	if internaltopic.Is(topic.Name) {
		config.MaxMessageBytes = max(config.MaxMessageBytes, internaltopic.MinMessageBytes)
	}
	config = state.Retaining(config, overrides)
	if metadata.RetentionWaits(m.image) {
		config.LocalRetentionMs, config.LocalRetentionBytes = config.LocalRetention()
		config.RetentionMs = -1
		config.RetentionBytes = -1
	}
	if plain {
		m.defaults = &config
	}
	if err != nil {
		plan.InvalidConfigs = errors.Join(plan.InvalidConfigs, fmt.Errorf("topic %s: %w", topic.Name, err))
	}
	return &config
}

func (m *Machine) planTopic(plan *Plan, topic metadata.TopicChange) {
	var config *configdef.Topic
	id := topic.ID()
	for p := range topic.Partitions() {
		key := kafka.TopicIDPartition{TopicID: id, Partition: p.Partition}
		if !m.hosts(p.New) {
			if m.hosts(p.Old) {
				plan.Remove = append(plan.Remove, key)
				m.hosted[id]--
			}
			continue
		}
		role := RoleIn(m.image, key, m.self)
		plan.Roles = append(plan.Roles, role)
		if m.hosts(p.Old) {
			continue
		}
		if config == nil {
			config = m.topicConfig(plan, topic.New)
		}
		plan.Open = append(plan.Open, NewReplica{
			Role: role, Name: kafka.TopicPartition{Topic: topic.New.Name, Partition: p.Partition}, Config: config, AtStart: plan.First,
			Unconfirmed: role.Dir == uuid.UnassignedDir && !m.isRestored(p.New),
		})
		m.hosted[id]++
	}
	if m.hosted[id] == 0 {
		delete(m.hosted, id)
	}
}

// isRestored reports whether a partition comes from a backup of the metadata. A backup keeps no directories, so an unassigned one
// does not show that this node has never opened the replica.
func (m *Machine) isRestored(p *metadata.Partition) bool {
	epoch := metadata.RestoreEpoch(m.image)
	return epoch > 0 && p.LeaderEpoch >= epoch
}

func (m *Machine) hosts(p *metadata.Partition) bool {
	return p != nil && slices.Contains(p.Replicas, m.self)
}

// AssignedDir returns the log directory that the controller has on record for a node's replica, or uuid.UnassignedDir.
func AssignedDir(p *metadata.Partition, node int32) uuid.UUID {
	i := slices.Index(p.Replicas, node)
	if i < 0 || i >= len(p.Directories) || p.Directories[i] == uuid.MigratingDir {
		return uuid.UnassignedDir
	}
	return p.Directories[i]
}

// BrokerState returns what a partition leader needs to know about a node, or false if the node is not registered.
func BrokerState(image *metadata.Image, self, id int32) (partition.BrokerState, bool) {
	b := image.Broker(id)
	if b == nil {
		return partition.BrokerState{}, false
	}
	path := image.Reachability().Replication(id, self)
	return partition.BrokerState{
		Epoch: b.Epoch, Fenced: b.Fenced, ShuttingDown: b.InControlledShutdown, Path: path, Directories: b.Directories,
	}, true
}
