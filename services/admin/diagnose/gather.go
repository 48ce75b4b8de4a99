package diagnose

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/extensions/balance"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/internaltopic"
)

// This file collects the facts that the rules judge. Some come from Kafka's own requests, and the rest from reports, which are
// Chancery's addition to the protocol. A probe is one such question to the cluster, with a time limit of its own.
//
// A diagnosis is needed most when a part of the cluster is broken, so a probe that fails does not end it. The facts of that probe stay
// empty or partial, and the failure is noted in up to three lists:
//   - unchecked tells the reader what could not be examined, for whatever reason, such as a missing right.
//   - unanswered has only the failures that are themselves a sign of trouble: timeouts, and processes that a gateway could not reach.
//     checkUnanswered makes a finding of them.
//   - incomplete names the reports that lack rows, so that the caller of Run does not take those rows for all.
//
// Two pairs of fields differ only in case. Topics and Groups are the names that the user has asked about, from Options. topics and
// groups are what the cluster has answered.

// probeTimeout is longer than a gateway waits for the parts of a report.
const probeTimeout = 5 * time.Second

// gatherer fills in the facts. It runs one probe at a time: a broker answers a connection's requests in order, so a probe that hangs
// would otherwise make those behind it fail too.
type gatherer struct {
	facts
	admin *kafkaadmin.Admin
	// scope is the topics to examine, sorted; empty means all.
	scope []string
	// unchecked has a sentence for each thing that could not be examined. It becomes Diagnosis.Unchecked.
	unchecked []string
	// incomplete has the names of the reports that lack rows.
	incomplete []string
	// brokerHangs is set if a report timed out. A gateway that works answers in time, whatever the state of the other services.
	brokerHangs bool
	// firstPauses is the reading with which the processes have begun to watch for pauses.
	firstPauses   []report.Paused
	firstPausesAt time.Time
}

// gather runs all probes. It fails only if it is canceled, if the cluster returns no topics' metadata, or if a topic or a group that
// the user has named does not exist.
func (g *gatherer) gather(ctx context.Context) (err error) {
	if len(g.Topics) > 0 {
		// Only the error matters here: it says that a named topic does not exist, or may not be described.
		if _, err := g.admin.Topics(ctx, g.Topics...); err != nil {
			return err
		}
	}
	g.topics, err = g.admin.Topics(ctx)
	if err != nil && len(g.topics) == 0 {
		return err
	}
	g.skip("topics", err)
	g.nodes = probe(ctx, g, "nodes", g.admin.Cluster).Nodes
	g.gatherAddresses(ctx)
	if err := g.gatherGroups(ctx); err != nil {
		return err
	}
	// Tiering's internal topic is looked for before narrow drops the topics that were not asked about.
	g.usesTiering = slices.ContainsFunc(g.topics, func(t kafkaadmin.Topic) bool { return t.Name == internaltopic.RemoteLogShard.Topic() })
	g.narrow()
	if g.reports {
		g.gatherReports(ctx)
	} else {
		g.unchecked = append(g.unchecked, "throttling, refused appends, slow replicas, hot partitions and tiering: the broker does not report them")
	}
	g.gatherTransactions(ctx)
	g.dirs = probe(ctx, g, "log directories", g.admin.LogDirs)
	g.refreshServices(ctx)
	g.refreshMetadata(ctx)
	g.gatherConfigs(ctx)
	g.gatherFromController(ctx)
	g.gatherPauses(ctx)
	if errors.Is(ctx.Err(), context.Canceled) {
		return ctx.Err()
	}
	return nil
}

// refreshMetadata reads the topics and nodes again if the probes so far were slow. The node that they waited for has often been fenced
// meanwhile, and the rules should see it as down.
func (g *gatherer) refreshMetadata(ctx context.Context) {
	if time.Since(g.now) < probeTimeout {
		return
	}
	topics := probe(ctx, g, "topics", func(ctx context.Context) ([]kafkaadmin.Topic, error) { return g.admin.Topics(ctx) })
	if nodes := probe(ctx, g, "nodes", g.admin.Cluster).Nodes; topics != nil && nodes != nil {
		g.topics = topics
		g.nodes = nodes
		g.narrow()
	}
}

// skip records why something could not be examined.
func (g *gatherer) skip(what string, err error) {
	if err != nil {
		first, _, _ := strings.Cut(err.Error(), "\n")
		g.unchecked = append(g.unchecked, what+": "+plain(first))
	}
}

// probe asks one question within probeTimeout, and notes a failure under the heading what. It returns whatever has arrived, even if
// that came with an error.
func probe[T any](ctx context.Context, g *gatherer, what string, ask func(context.Context) (T, error)) T {
	limited, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	out, err := ask(limited)
	// The probe's own time has run out, and not that of the whole diagnosis.
	if err != nil && limited.Err() != nil && ctx.Err() == nil {
		g.timedOut(what)
	} else {
		g.skip(what, err)
	}
	return out
}

func (g *gatherer) timedOut(what string) {
	text := fmt.Sprintf("%s: no answer within %s", what, probeTimeout)
	g.unchecked = append(g.unchecked, text)
	g.unanswered = append(g.unanswered, text)
}

// newReports are the reports that the last release does not have. A broker that lacks one is merely not upgraded yet, so rows does not
// list it as unchecked.
var newReports = []string{string(report.RestoredBackup), string(report.ExposedProducers), string(report.Pauses)}

// rows is probe for a report: it returns the rows that have arrived, and notes what is missing.
func rows[Q report.Querier, T any](ctx context.Context, g *gatherer, kind report.Kind[Q, T], q Q) []T {
	limited, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	result, err := kind.Get(limited, g.admin.Client(), q)
	switch {
	case err == nil:
	case errors.Is(err, report.ErrUnsupported) && string(kind) == string(report.Lag):
		// Lag is the first report that is asked for. A broker without it, such as Apache Kafka, has no reports at all.
		g.reports = false
	case errors.Is(err, report.ErrUnsupported) && slices.Contains(newReports, string(kind)):
	case limited.Err() != nil && ctx.Err() == nil:
		g.brokerHangs = true
		g.timedOut(string(kind) + " report")
	default:
		result.Missing = []string{err.Error()}
	}
	if err != nil || len(result.Missing) > 0 {
		g.incomplete = append(g.incomplete, string(kind))
	}
	g.addGaps(result.Gaps)
	return result.Rows
}

// addGaps notes the parts that a gateway could not collect for a report. A process that is only too old to answer is no fault.
func (g *gatherer) addGaps(gaps report.Gaps) {
	g.unchecked = append(g.unchecked, lists.Map(gaps.Missing, plain)...)
	for _, u := range gaps.Unanswered {
		if u.Why.IsFault() {
			g.unanswered = append(g.unanswered, plain(u.String()))
		}
	}
}

// narrow sets the scope if the user has named topics or groups, and drops all other topics. The scope has the named topics, and those
// on which the named groups depend: the topics that they read, and __consumer_offsets.
func (g *gatherer) narrow() {
	if !g.narrowed() {
		return
	}
	g.scope = slices.Clone(g.Topics)
	if len(g.Groups) > 0 {
		g.scope = append(g.scope, internaltopic.ConsumerOffsets)
		for _, group := range g.groups {
			for _, t := range group.Topics {
				g.scope = append(g.scope, t.Topic)
			}
		}
	}
	slices.Sort(g.scope)
	g.topics = slices.DeleteFunc(g.topics, func(t kafkaadmin.Topic) bool {
		_, found := slices.BinarySearch(g.scope, t.Name)
		return !found
	})
}

// gatherConfigs reads only the topic configs that some rule needs, since a cluster may have very many topics. min.insync.replicas
// matters for under-replicated topics, and in the checklist for production for all. The relay's key matters for topics with much
// traffic between zones. The keys of tiering explain why a named topic is not tiered.
func (g *gatherer) gatherConfigs(ctx context.Context) {
	names := lists.Pick(g.topics, func(t kafkaadmin.Topic) (string, bool) {
		return t.Name, g.Production || t.UnderReplicated > 0 || slices.Contains(g.Topics, t.Name)
	})
	keys := []string{"min.insync.replicas"}
	if busy := g.busyWriters(); len(busy) > 0 {
		keys = append(keys, relayKey)
		names = lists.Distinct(append(names, lists.Map(busy, func(flow report.ZoneFlow) string { return flow.Topic })...))
	}
	if len(g.Topics) > 0 {
		keys = append(keys, "remote.storage.enable", "segment.bytes", "segment.ms")
	}
	g.configs = probe(ctx, g, "topic configs", func(ctx context.Context) (map[string][]kafkaadmin.Config, error) {
		return g.admin.ConfigsOf(ctx, kafkaadmin.TopicResource, names, keys...)
	})
}

// gatherReports asks for each report that the user may see and that can matter. Most conditions are one of these:
//   - len(g.services) > 0 means that the user is the operator, since nobody else is told the services.
//   - len(g.tenantUsage) > 0 means that there are tenants, or that the user belongs to one.
//   - !g.narrowed() guards reports about the whole cluster, which are left out if the user has named topics or groups.
func (g *gatherer) gatherReports(ctx context.Context) {
	q := report.TopicsQuery{Topics: g.scope}
	g.services = rows(ctx, g, report.Services, report.Query{})
	g.firstPauses = g.readPauses(ctx)
	g.firstPausesAt = time.Now()
	if len(g.services) > 0 { // Only an operator sees either.
		g.pools = rows(ctx, g, report.Pools, report.Query{})
	}
	if len(g.pools) > 1 {
		// Connections can be on the gateways of a wrong pool only if there are several pools.
		g.pinned = rows(ctx, g, report.PinnedConnections, report.Query{})
	}
	g.paths = rows(ctx, g, report.Reachability, report.Query{})
	g.throttles = rows(ctx, g, report.Throttles, report.ThrottlesQuery{})
	g.saturations = rows(ctx, g, report.Saturations, report.Query{})
	g.unsupported = rows(ctx, g, report.UnsupportedClients, report.Query{})
	if !g.narrowed() {
		g.exposed = rows(ctx, g, report.ExposedProducers, report.Query{})
	}
	g.tenantUsage = rows(ctx, g, report.TenantUsage, report.UsageQuery{})
	if len(g.tenantUsage) > 0 && g.narrowed() {
		// The tenants' prefixes tell which tenants own the named topics and groups.
		g.prefixes = probe(ctx, g, "tenants", func(ctx context.Context) (kafkaadmin.Directory, error) { return g.admin.Directory(ctx, "") }).Prefixes
	}
	if len(g.tenantUsage) > 0 && len(g.services) == 0 { // Only an operator sees the services.
		g.ownTenant = rows(ctx, g, report.Tenants, report.TenantQuery{})
	}
	g.tiers = rows(ctx, g, report.Tiering, q)
	g.tierWaits = rows(ctx, g, report.TierWaits, q)
	g.replicas = rows(ctx, g, report.LaggingReplicas, q)
	g.ackWaits = rows(ctx, g, report.SlowReplicas, report.Query{})
	g.hungDisks = rows(ctx, g, report.HungDisks, report.Query{})
	g.strays = rows(ctx, g, report.Strays, report.Query{})
	g.damages = rows(ctx, g, report.Damages, q)
	g.fullDisks = rows(ctx, g, report.FullDisks, report.Query{})
	g.refusals = rows(ctx, g, report.Refusals, q)
	g.truncations = rows(ctx, g, report.Truncations, q)
	g.loads = rows(ctx, g, report.HotPartitions, q)
	g.gatherMirrors(ctx)
	if len(g.services) > 0 && (!g.narrowed() || len(g.scope) > 0) { // Only an operator sees the services.
		// An empty scope would ask about all topics, which a narrowed diagnosis must not.
		g.schemaCollisions = rows(ctx, g, report.SchemaCollisions, report.CollisionsQuery{Topics: g.scope})
	}
	if len(g.services) > 0 && !g.narrowed() {
		g.stores = rows(ctx, g, report.Stores, report.HistoryQuery{})
		g.literalNames = rows(ctx, g, report.LiteralNames, report.Query{})
		g.ignored = rows(ctx, g, report.IgnoredConfigs, report.Query{})
		g.disagreements = rows(ctx, g, report.Disagreements, report.Query{})
		g.addresses = rows(ctx, g, report.SharedAddresses, report.Query{})
	}
	if len(g.services) > 0 {
		g.processes = rows(ctx, g, report.Processes, report.Query{})
		g.backups = rows(ctx, g, report.RestoredBackup, report.Query{})
	}
	if g.Production {
		g.settings = rows(ctx, g, report.Settings, report.SettingsQuery{})
	}
	if !g.narrowed() {
		g.gatherACLs(ctx)
	}
	if len(g.storageZones()) > 0 {
		g.zoneFlows = rows(ctx, g, report.CrossZone, q)
	}
	if slices.ContainsFunc(g.services, func(s report.Service) bool { return s.Kind == tieringKind && s.Rack != "" && !s.Fenced }) {
		// The relay runs in tiering instances that have a zone.
		g.relays = rows(ctx, g, report.Relays, report.Query{})
	}
	if slices.ContainsFunc(g.services, func(s report.Service) bool { return s.Kind == tieringKind && s.KeepsPoints }) {
		g.recovery = rows(ctx, g, report.Recovery, report.Query{})
	}
}

// gatherACLs reads the ACLs for hosts, but only if a gateway sees its load balancer's address in place of its clients'. Such ACLs then
// do not work as meant.
func (g *gatherer) gatherACLs(ctx context.Context) {
	if !slices.ContainsFunc(g.running(gatewayKind), func(p report.Process) bool { return len(p.HidingListeners()) > 0 }) {
		return
	}
	g.aclsBehindBalancer = probe(ctx, g, "ACLs", g.admin.HostACLs)
}

// gatherFromController asks for the controllers' quorum, and then for the balancer's status, which only an active controller has.
func (g *gatherer) gatherFromController(ctx context.Context) {
	g.quorum = probe(ctx, g, "controllers", func(limited context.Context) ([]kafkaadmin.QuorumMember, error) {
		quorum, err := g.settledQuorum(limited)
		// The controllers are to blame if the broker says so, or if the probe has timed out although the broker answers other requests.
		// That becomes a finding, so the error is cleared and is not also listed as unchecked.
		if err != nil && ctx.Err() == nil && (limited.Err() != nil && !g.brokerHangs || errors.Is(err, kerr.RequestTimedOut) || errors.Is(err, kerr.NotController)) {
			g.quorumFailure = fmt.Sprintf("DescribeQuorum failed within %s: %s", probeTimeout, plain(err.Error()))
			err = nil
		}
		return quorum, err
	})
	if g.quorumFailure == "" && g.reports {
		g.balancer = probe(ctx, g, "balancer", func(ctx context.Context) (balance.Status, error) {
			status, err := g.admin.Balancer(ctx, nil, 1)
			if errors.Is(err, report.ErrUnsupported) {
				return status, nil
			}
			return status, err
		})
	}
}
