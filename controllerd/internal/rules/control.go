// Package rules decides what the active controller does: which records answer a request, a silence or an election.
//
// It owns Kafka's rules for topics, partitions, storage nodes, configs and features, and ours for the members and shards that
// Kafka does not know. It is pure: it reads an image and the time that it is given, and returns records and replies. It must
// never do IO, start a goroutine, read a clock, or change the image: records do that, when they are applied.
//
// Rules with a state of their own are in packages that do not know the Manager: sessions, reachability, tokens, mutationquota and
// tenantlimit. So are those that need little but the image: mirrors, tenants, shares, users, acls, quotas, policies and shards.
package rules

import (
	"time"

	"chancery.example/chancery.git/controllerd/internal/mutationquota"
	"chancery.example/chancery.git/controllerd/internal/policies"
	"chancery.example/chancery.git/controllerd/internal/reachability"
	"chancery.example/chancery.git/controllerd/internal/sessions"
	"chancery.example/chancery.git/controllerd/internal/tenantlimit"
	"chancery.example/chancery.git/controllerd/internal/tokens"
	"chancery.example/chancery.git/services/cluster/backup"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/feature"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/services/planner"
)

// Settings are what an operator sets.
type Settings struct {
	// Node has the static configs: defaults of topics and of requests.
	Node *configdef.Node
	// SessionTimeout is how long a member may be silent before it is fenced.
	SessionTimeout time.Duration
	// ControllerID is the id of this controller.
	ControllerID int32
	// BootstrapUsers are the SCRAM users of a new cluster.
	BootstrapUsers []*metarecord.UserScramCredentialRecord
	// Backup, if set, is what an empty log starts with.
	Backup *metadata.Image
	// Point has an image once the controller has found its log empty, if it is to restore the cluster from the bucket.
	Point *backup.Point
	// Takeover has the topics that keep the identity they had in another cluster, by name.
	Takeover map[string]configdef.TakeoverTopic
	// SingleProcess is set when all members run in the controller's own process.
	SingleProcess bool
	// DefaultListener is set when nobody has written that process's listeners.
	DefaultListener bool
	Refused         tenantlimit.Refused
}

// Decision is the outcome of a request. Its records are appended to the log and applied; the reply is sent once they and all
// earlier records are durable.
type Decision struct {
	Records []metarecord.Record
	// Atomic means that the records must take effect together.
	Atomic bool
	Reply  any
	// Leaders are the nodes that lead new partitions: the reply waits until each of them has taken its role.
	Leaders []int32
	// Mutations are the partitions that were charged to the caller's controller_mutation_rate.
	Mutations int64
}

// Manager decides. It belongs to one goroutine.
//
// In addition to the image it holds what is not in the log, such as the members' sessions and the history of broken paths.
type Manager struct {
	settings Settings
	random   planner.Random
	newID    func() uuid.UUID
	logger   Logger

	now time.Time
	// image is the state after all records decided so far, next the offset of the next record.
	image *metadata.Image
	next  int64
	// epoch is the controller epoch in which the records will be written.
	epoch int32

	sessions  *sessions.Table
	outages   map[kafka.TopicIDPartition]outage
	balancing balancing
	handOvers handOvers
	// undemoted has the nodes that have yet to get their leaderships back. After a failover the periodic balancing does that.
	undemoted  map[int32]bool
	notices    notices
	removals   removals
	membership membership
	presence   presence
	paths      *reachability.Tracker
	// badlyLed is the rest of a scan for partitions whose leaders have broken paths, which may take many decisions.
	badlyLed  []kafka.TopicIDPartition
	tokens    *tokens.Table
	mutations mutationquota.Quotas
	writes    tenantlimit.Writes
	names     topicNames
	// topicDefaults are the resolved configs of a topic that sets none.
	topicDefaults configdef.Topic
	haveDefaults  bool
	policies      *policies.Table
	// shardsChanged means that shards may have to change owners.
	shardsChanged bool
	addressing    addressing
	// electionsWait means that some partition without a leader may get one when nodes report their logs or time out.
	electionsWait bool
	// minISRChanged is an offset after which no partition's minimum of in-sync replicas has risen.
	minISRChanged int64
}

// Logger receives events for operators; *slog.Logger implements it.
type Logger = reachability.Logger

// New creates a manager without a state; Reset gives it one.
func New(s Settings, random planner.Random, newID func() uuid.UUID, logger Logger) *Manager {
	return &Manager{settings: s, random: random, newID: newID, logger: logger}
}

// Reset starts from the image at the end of the log. Every unfenced member gets a full session timeout to send its next heartbeat.
func (m *Manager) Reset(image *metadata.Image, next int64, now time.Time) {
	m.image = image
	m.next = next
	m.now = now
	m.names = topicNames{}
	m.balancing = balancing{image: image, held: map[int32]planner.Holding{}}
	for t := range image.Topics() {
		m.names.add(t.Name)
		for _, p := range t.Partitions {
			m.balancing.countHeld(p, 1)
		}
	}
	m.haveDefaults = false
	m.policies = policies.New()
	m.shardsChanged = true
	m.addressing = addressing{membersChanged: true}
	m.outages = map[kafka.TopicIDPartition]outage{}
	m.electionsWait = true
	m.handOvers = handOvers{}
	m.undemoted = map[int32]bool{}
	m.minISRChanged = image.Offset()
	m.notices = resumeNotices(image, now)
	m.removals = nil
	m.sessions = sessions.New(image, now, m.settings.SessionTimeout, configdef.BrokerHeartbeatIntervalMs.Duration(m.settings.Node))
	m.resetPaths()
	m.presence = presence{heard: map[int32]time.Time{}}
	m.noteMembersChanged()
	m.tokens = tokens.New(image, m.settings.Node)
	m.mutations = mutationquota.Quotas{}
}

// At sets the time of what is decided next.
func (m *Manager) At(now time.Time) { m.now = now }

// Image is the state after all decisions so far.
func (m *Manager) Image() *metadata.Image { return m.image }

// Apply advances the manager by a delta; next is the offset of the next record.
func (m *Manager) Apply(delta *metadata.Delta, next int64) {
	m.next = next
	if delta == nil {
		return
	}
	m.image = delta.Image()
	m.balancing.image = delta.Image()
	for change := range delta.Topics() {
		switch {
		case change.Old == nil:
			m.names.add(change.New.Name)
		case change.New == nil:
			m.names.remove(change.Old.Name)
		}
		for p := range change.Partitions() {
			m.balancing.countHeld(p.Old, -1)
			m.balancing.countHeld(p.New, 1)
			m.noteVouched(change.New, p)
			m.noteUnconfirmed(change.New, p)
		}
		m.removals.note(change)
		m.shardsChanged = m.shardsChanged || isShardTopic(change.Name())
	}
	m.shardsChanged = m.shardsChanged || metadata.RestoreStage(delta.Base()) != metadata.RestoreStage(m.image)
	for range delta.Services() {
		m.shardsChanged = true
		break
	}
	for resource := range delta.Configs() {
		m.haveDefaults = m.haveDefaults && !resource.IsDefaults()
	}
	if changesMinISR(delta) {
		m.minISRChanged = m.image.Offset()
	}
	if changesMembers(delta) {
		m.noteMembersChanged()
		m.addressing.membersChanged = true
	}
	if delta.Base().Tenants() != m.image.Tenants() && len(metadata.MovedTenants(m.image)) > 0 {
		m.addressing.membersChanged = true
	}
	m.sessions.Apply(delta, m.now)
	m.forgetOutages()
	m.tokens.Apply(delta)
}

// FollowUpIsDue reports whether FollowUp has anything to do.
func (m *Manager) FollowUpIsDue(now time.Time) bool {
	return len(m.removals) > 0 || len(m.notices.due(m.image, now)) > 0
}

// FollowUp does what earlier decisions have left to do: it advances handovers, and puts removed replicas on record.
func (m *Manager) FollowUp() Decision {
	records := m.advanceNotices()
	removed := m.removals.store(m.image, m.next+int64(len(records)))
	return Decision{Records: append(records, removed...)}
}

// RemoveExpiredTokens removes a batch of expired delegation tokens, and reports whether there are more.
func (m *Manager) RemoveExpiredTokens() (d Decision, more bool) {
	d.Records, more = m.tokens.RemoveExpired(m.now)
	return d, more
}

// elrEnabled reports whether eligible leader replicas are kept (KIP-966).
func (m *Manager) elrEnabled() bool {
	return m.image.FeatureLevel(feature.EligibleLeaderReplicasVersion) >= 1
}

// topicConfig resolves the configs of a topic, with those of all brokers behind them.
func (m *Manager) topicConfig(name string) configdef.Topic {
	own := m.image.Config(metadata.ResourceTopic, name)
	if len(own) > 0 {
		t, _ := m.node().Topic(own) // A value that cannot be parsed counts as not set.
		return t
	}
	if !m.haveDefaults {
		m.topicDefaults, _ = m.node().Topic(nil)
		m.haveDefaults = true
	}
	return m.topicDefaults
}

// minISR is how many replicas a partition must have in sync.
func minISR(p *metadata.Partition, c configdef.Topic) int {
	return min(c.MinInsyncReplicas, highestMinISR(p))
}
