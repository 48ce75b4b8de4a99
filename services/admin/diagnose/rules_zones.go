package diagnose

import (
	"cmp"
	"fmt"
	"slices"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/base/phrase"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/extensions/tenantname"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/internaltopic"
)

// This file looks for records that cross between availability zones, which clouds bill, although they need not. A flow is one topic's
// traffic between two zones for one purpose, such as consuming. The relay is an option that sends produced and replicated records
// through the object store instead.

const (
	// notableZoneRate, in bytes per second, is about 250 GiB a month. Less is reported only for a topic that was named.
	notableZoneRate = 100 << 10
	// relayZoneRate is what a topic's producers and followers send between zones from about 3 MiB/s on. Below that, the relay's
	// requests to the store cost about as much as they save.
	relayZoneRate = 8 << 20

	relayKey    = string(configdef.RelayEnable)
	gatewayKind = "gateway"
	tieringKind = "tiering instance"
)

// checkZones says what would lower the traffic between zones. Such traffic harms only the bill, so only a relay in trouble is more than Info.
func checkZones(f *facts, c *findings) {
	zones := f.storageZones()
	if len(zones) > 1 && !f.narrowed() {
		checkZoneLayout(f, c, zones)
	}
	byName := lists.Index(f.topics, func(t kafkaadmin.Topic) (string, *kafkaadmin.Topic) { return t.Name, &t })
	for _, flow := range f.zoneFlows {
		if flow.BytesPerSecond < notableZoneRate && !slices.Contains(f.Topics, flow.Topic) {
			continue
		}
		if finding := whyItCrosses(f, flow, byName[flow.Topic], zones); finding.Cause != "" {
			finding.Severity = Info
			finding.Check = "cross-zone"
			c.add(finding, "", "%s: %s/s between %q and %q",
				tenantname.Name(flow.Topic), phrase.Size(flow.BytesPerSecond), flow.Zone, flow.PeerZone).about(flow.Topic)
		}
	}
	checkRelay(f, c)
	checkRelayHealth(f, c)
}

// checkZoneLayout finds gateways and tiering instances that do not know their zone, and zones that have storage nodes but no gateway.
func checkZoneLayout(f *facts, c *findings, zones []string) {
	for _, s := range f.services {
		if s.Rack == "" && !s.Fenced && (s.Kind == gatewayKind || s.Kind == tieringKind && f.usesTiering) {
			c.add(Finding{
				Severity: Info, Check: "cross-zone", Summary: "without a zone",
				Cause: "The storage nodes are in several zones, but a process without broker.rack neither stays in its zone nor counts what crosses.",
				Next:  "Give each machine a zone in cluster.yaml, or without that file every service a broker.rack, as docs/production/zones.md describes.",
			}, "instance", "%s %d", s.Kind, s.ID)
		}
	}
	if !slices.ContainsFunc(f.services, func(s report.Service) bool { return s.Kind == gatewayKind && s.Rack != "" }) {
		return
	}
	for _, zone := range zones {
		if !f.runsIn(gatewayKind, zone) {
			c.add(Finding{
				Severity: Info, Check: "cross-zone", Summary: "without a gateway",
				Cause: "Clients in a zone without a gateway send and receive all records through another zone.", Next: "Run a gateway in each zone that has clients.",
			}, "zone", "%q", zone)
		}
	}
}

// whyItCrosses explains a flow. The finding has no cause for produced and replicated records, which checkRelay judges.
func whyItCrosses(f *facts, flow report.ZoneFlow, topic *kafkaadmin.Topic, zones []string) (out Finding) {
	switch flow.Purpose {
	case report.ZoneConsume:
		out.Summary = "Consumers are served from another zone"
		out.Cause, out.Next = whyConsumersCross(f, flow.Zone, topic, zones)
	case report.ZoneClient:
		out.Summary = "Consumers use a gateway in another zone"
		out.Cause = "Their client.rack names a zone that has a gateway, but their address does not lead to it."
		out.Next = "Make the address prefer the client's zone (trafficDistribution in Kubernetes), as docs/production/zones.md describes."
		if !f.runsIn(gatewayKind, flow.PeerZone) {
			out.Cause = fmt.Sprintf("Their zone %q has no gateway.", flow.PeerZone)
			out.Next = "Run a gateway there."
		}
	case report.ZoneCopy, report.ZoneColdRead:
		zone := flow.Zone
		work := "reads"
		out.Summary = "Remote records are read through another zone"
		if flow.Purpose == report.ZoneCopy {
			out.Summary = "Segments are copied through another zone"
			zone = flow.PeerZone
			work = "copies"
		}
		out.Cause = fmt.Sprintf("The tiering instances of zone %q leave the %s to others: they fail, or are older than release 0.5.", zone, work)
		out.Next = "Read their logs, or finish the upgrade."
		if !f.runsIn(tieringKind, zone) {
			out.Cause = fmt.Sprintf("Zone %q has no tiering instance for the %s.", zone, work)
			out.Next = "Run one there; it needs no data of its own."
		}
	case report.ZoneShare:
		out.Summary = "Share groups are served from another zone"
		out.Cause = "Only a partition's leader holds the record locks."
		out.Next = "Where records need no acknowledgement of their own, a consumer group reads them in its zone."
	default:
	}
	return out
}

func whyConsumersCross(f *facts, zone string, topic *kafkaadmin.Topic, zones []string) (cause, next string) {
	if !slices.Contains(zones, zone) {
		return fmt.Sprintf("Zone %q has a gateway, but no storage node.", zone), "Add a storage node there, or move the consumers and the gateway."
	}
	here := lists.Pick(f.nodes, func(n kafkaadmin.Node) (int32, bool) { return n.ID, n.Rack == zone })
	lacks := func(replicas func(kafkaadmin.Partition) []int32) bool {
		return topic != nil && slices.ContainsFunc(topic.Partitions, func(p kafkaadmin.Partition) bool {
			return !slices.ContainsFunc(replicas(p), func(id int32) bool { return slices.Contains(here, id) })
		})
	}
	switch {
	case lacks(func(p kafkaadmin.Partition) []int32 { return p.Replicas }):
		return fmt.Sprintf("Partitions have no replica in zone %q.", zone),
			"Give the topic a replica in each zone. That costs one crossing, so it pays from the second group of consumers there."
	case lacks(func(p kafkaadmin.Partition) []int32 { return p.ISR }):
		return fmt.Sprintf("The replicas in zone %q are out of sync.", zone), "See the finding about them; reads return to the zone with them."
	}
	return fmt.Sprintf("The gateways of zone %q do not use its replicas, or did not within the last minute.", zone),
		"Check that fetch.in.zone.enable is true on them, and `chancery nodes reachability`."
}

// checkRelay finds the topics with much produced and replicated traffic between zones. Either their relay is off, or it is on and is
// bypassed.
func checkRelay(f *facts, c *findings) {
	for _, busy := range f.busyWriters() {
		finding := Finding{Severity: Info, Check: "cross-zone", Runbook: "docs/production/relay.md"}
		// The key is listed only if it is set on the topic.
		switch on := f.config(busy.Topic, relayKey) == "true"; {
		case len(f.configs[busy.Topic]) == 0:
			continue
		case !on:
			finding.Summary = "that the relay would make cheaper"
			finding.Cause = "Records cross zones on their way to the leader and to the followers."
			finding.Next = "If its producers can wait half a second longer, send the records through the object store. " +
				"docs/production/relay.md has the conditions, which also matter if log.relay.enable is set already."
			for _, line := range command("configs set topic", busy.Topic) {
				finding.Commands = append(finding.Commands, line+" "+relayKey+"=true")
			}
		default:
			finding.Summary = "whose records bypass the relay"
			finding.Cause = "The relay is on, but records are sent as bytes."
			finding.Next = "Check the object store, that each zone has a tiering instance, and the size of the batches; see docs/production/relay.md."
		}
		c.add(finding, "topic", "%s: %s/s between zones", tenantname.Name(busy.Topic), phrase.Size(busy.BytesPerSecond)).about(busy.Topic)
	}
}

// checkRelayHealth finds a relay that does not work, or that fills the store.
func checkRelayHealth(f *facts, c *findings) {
	for _, r := range f.relays {
		add := func(proof, summary, cause, next string) {
			if proof != "" {
				finding := Finding{Severity: Warning, Check: "relay", Summary: summary, Cause: cause, Next: next}
				c.add(finding, "instance", "%s %d in zone %q: %s", tieringKind, r.Instance, r.Zone, plain(proof))
			}
		}
		add(r.Suspended, "whose relay is suspended", "The object store fails or is slow, so records cross zones directly, and are billed.",
			"Restore the store, or raise relay.timeout.ms on all services; the relay then resumes by itself.")
		add(r.Undeleted, "that cannot delete the relay's objects", "Every relayed byte stays in the object store, and is billed.",
			"Remove the failure that the proof names; the old objects are then deleted.")
		add(r.KeptVersions, "whose relay leaves old versions in the bucket",
			"The bucket is versioned and refuses to delete a version, so every relayed byte is kept and billed.",
			"Grant s3:DeleteObjectVersion, and expire the noncurrent versions under relay/ with a lifecycle rule. "+
				"If Object Lock retains them, turn the relay off.")
	}
}

// busyWriters sums what is produced and replicated between zones, and returns the topics for which the relay pays, the heaviest first.
func (f *facts) busyWriters() (busy []report.ZoneFlow) {
	rates := map[string]float64{}
	for _, flow := range f.zoneFlows {
		if flow.Purpose == report.ZoneProduce || flow.Purpose == report.ZoneReplication {
			rates[flow.Topic] += flow.BytesPerSecond
		}
	}
	for topic, rate := range rates {
		if rate >= relayZoneRate && !internaltopic.Is(topic) {
			busy = append(busy, report.ZoneFlow{Topic: topic, BytesPerSecond: rate})
		}
	}
	slices.SortFunc(busy, func(a, b report.ZoneFlow) int {
		return cmp.Or(cmp.Compare(b.BytesPerSecond, a.BytesPerSecond), cmp.Compare(a.Topic, b.Topic))
	})
	return busy
}

// storageZones returns the zones of the storage nodes, sorted.
func (f *facts) storageZones() []string {
	return lists.Distinct(lists.Pick(f.nodes, func(n kafkaadmin.Node) (string, bool) { return n.Rack, n.Rack != "" }))
}

// runsIn reports whether a zone has a live instance of a service. A client that may not list the services is told that it has.
func (f *facts) runsIn(kind, zone string) bool {
	return len(f.services) == 0 || slices.ContainsFunc(f.services, func(s report.Service) bool { return s.Kind == kind && s.Rack == zone && !s.Fenced })
}
