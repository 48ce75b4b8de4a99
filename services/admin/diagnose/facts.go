package diagnose

import (
	"slices"
	"strconv"
	"time"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/extensions/balance"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/extensions/tenantname"
	"chancery.example/chancery.git/services/kafka/tenant"
)

type topicPartition = report.TopicPartition

// facts is all that the rules know. What could not be gathered is empty, and a rule must not take that for a fault. The embedded
// Options have the Topics and Groups that the user has named; topics and groups are what the cluster says.
type facts struct {
	Options
	now time.Time
	// reports means that the broker provides Chancery's reports, which Apache Kafka does not.
	reports bool
	// usesTiering means that some topic, named or not, is or was tiered.
	usesTiering bool
	// prefixes are those of the tenants, by name. A tenant's own client has none.
	prefixes map[string]tenant.Prefix

	nodes  []kafkaadmin.Node
	dialed []dialed
	topics []kafkaadmin.Topic
	// configs covers the named and the under-replicated topics, and those that the relay is for. For production it covers all.
	configs   map[string][]kafkaadmin.Config
	dirs      []kafkaadmin.LogDir
	balancer  balance.Status
	services  []report.Service
	processes []report.Process
	settings  []report.Setting
	quorum    []kafkaadmin.QuorumMember
	paths     []report.Path
	pools     kafkaadmin.Pools
	pinned    []report.Pinned
	// pauses has what each process has lost during the diagnosis, but only if one of them may be slow.
	pauses []report.Paused
	// aclsBehindBalancer has all ACLs, if the load balancer hides the clients' addresses.
	aclsBehindBalancer []kafkaadmin.ACL
	// quorumFailure is set if no controller answered.
	quorumFailure string
	// unanswered has the probes that timed out, and the processes that a gateway could not ask.
	unanswered []string

	hungDisks     []report.HungDisk
	strays        []report.Stray
	damages       []report.Damage
	fullDisks     []report.FullDisk
	replicas      []report.ReplicaLag
	ackWaits      []report.AckWait
	refusals      []report.Refusal
	truncations   []report.Truncation
	tierWaits     []report.TierWait
	loads         []report.PartitionLoad
	tiers         []report.TierState
	stores        []report.Store
	backups       []report.BackupRestore
	ignored       []report.IgnoredConfig
	disagreements []report.Disagreement
	addresses     []report.SharedAddress
	unsupported   []report.UnsupportedClient
	exposed       []report.Identity
	relays        []report.Relay
	recovery      []report.RecoveryState
	zoneFlows     []report.ZoneFlow
	throttles     []report.Throttle
	saturations   []report.Saturation
	tenantUsage   []report.Usage
	literalNames  []report.LiteralName
	transactions  []transaction
	mirrors       []kafkaadmin.Mirror
	mirrorLinks   []report.MirrorLink
	// mirroredTenants and standbys are known only to the operator.
	mirroredTenants []report.MirroredTenant
	standbys        []report.Standby
	// ownTenant has the client's tenant, if it has one.
	ownTenant []report.Tenant
	// schemaCollisions are known only to the operator.
	schemaCollisions []report.SchemaCollision
	// groups have the lag of each partition only if they are named, or have members and are far behind. The others may have only
	// totals.
	groups []report.GroupLag
}

// transaction has been open for long. hanging means that no coordinator will end it, and owner is the coordinator's view of it
// otherwise. Neither is set if its coordinator did not answer, or hides it from this user.
type transaction struct {
	report.OpenTransaction
	hanging bool
	owner   *kafkaadmin.Transaction
}

// narrowed reports whether the user has asked about certain topics or groups, and not about the whole cluster.
func (o Options) narrowed() bool { return len(o.Topics)+len(o.Groups) > 0 }

// shown returns a stored name as the reader knows it.
func (o Options) shown(name string) string { return tenantname.Name(name).Show(o.Tenants) }

// said prepares a sentence from the cluster for the reader: it shows tenants' names as the reader knows them, and makes the text safe
// for a terminal.
func (o Options) said(sentence string) string {
	return plain(tenantname.Message(sentence).Show(o.Tenants))
}

// ifAsked is the severity of a state that may be intended: whoever names its subject suspects that it is not.
func (o Options) ifAsked() Severity {
	if o.narrowed() {
		return Warning
	}
	return Info
}

// inProduction is the severity of a state that works, but that the checklist rules out.
func (o Options) inProduction() Severity {
	if o.Production {
		return Warning
	}
	return Info
}

func (o Options) tooLong(seconds float64) bool {
	return seconds > 0 && seconds >= o.OlderThan.Seconds()
}

func (f *facts) partitions(yield func(topicPartition, *kafkaadmin.Partition) bool) {
	for _, t := range f.topics {
		for i := range t.Partitions {
			if p := &t.Partitions[i]; !yield(topicPartition(p.TopicPartition), p) {
				return
			}
		}
	}
}

// down includes nodes that are not listed: before version 4.0 Kafka omits the fenced ones.
func (f *facts) down(node int32) bool {
	return len(f.nodes) > 0 && !slices.ContainsFunc(f.nodes, func(n kafkaadmin.Node) bool { return n.ID == node && !n.Fenced })
}

func (f *facts) config(topic, key string) string { return kafkaadmin.Values(f.configs[topic])[key] }

// minISR is 0 if unknown. Brokers cap it at the number of replicas.
func (f *facts) minISR(p *kafkaadmin.Partition) int {
	n, _ := strconv.Atoi(f.config(p.Topic, "min.insync.replicas"))
	return min(n, len(p.Replicas))
}

// lacks reports whether a service is known to have no running instance.
func (f *facts) lacks(kind string) bool {
	return len(f.services) > 0 && !slices.ContainsFunc(f.services, func(s report.Service) bool { return s.Kind == kind && !s.Fenced })
}
