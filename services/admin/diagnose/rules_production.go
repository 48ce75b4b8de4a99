package diagnose

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/extensions/tenantname"
	"chancery.example/chancery.git/services/kafka/tenant"
)

const (
	coordinatorKind = "coordinator"
	// With these, an acknowledged record survives the loss of a node, and writes go on.
	safeReplicas = 3
	safeMinISR   = 2
)

// checkProduction goes through the checklist for production. Its rules find risks and not faults, so they run only with
// Options.Production.
func checkProduction(f *facts, c *findings) {
	if !f.Production {
		return
	}
	for _, rule := range []func(*facts, *findings){
		checkReplicaCounts, checkRedundancy, checkZoneSpread, checkListeners, checkAccess,
		checkHasPoints, checkUnlimitedTenants, checkQuotaScope, checkVersions,
	} {
		rule(f, c)
	}
}

// uncheckedProduction says what checkProduction cannot know.
func uncheckedProduction(f *facts) (unchecked []string) {
	if len(f.processes) == 0 {
		return []string{"services, zones, ports, certificates and versions: the broker does not list its processes for this user"}
	}
	unknown := lists.Pick(f.processes, func(p report.Process) (string, bool) { return processText(p), !p.Described && !p.Fenced })
	if len(unknown) > 0 {
		names := strings.Join(unknown[:min(len(unknown), maxListed)], ", ")
		unchecked = append(unchecked, "ports and certificates of "+names+": only separate services report them")
	}
	return unchecked
}

func processText(p report.Process) string {
	if p.Machine == "" {
		return fmt.Sprint(p.Kind, " ", p.ID)
	}
	return fmt.Sprintf("%s %d on %s", p.Kind, p.ID, plain(p.Machine))
}

func (f *facts) running(kind string) []report.Process {
	return lists.Filter(f.processes, func(p report.Process) bool { return p.Kind == kind && !p.Fenced })
}

// setting is empty if it is unknown.
func (f *facts) setting(name string) string {
	for _, s := range f.settings {
		if s.Name == name {
			return s.Value
		}
	}
	return ""
}

func isBelow(value string, least int) bool {
	n, err := strconv.Atoi(value)
	return err == nil && n < least
}

func checkReplicaCounts(f *facts, c *findings) {
	replicas := Finding{
		Severity: Warning, Check: "few-replicas", Summary: "Topics have fewer than three replicas",
		Cause: "The loss of one node stops their writes, or loses their records.",
		Next:  "Set default.replication.factor=3 in the controllers' files, and give existing topics more replicas.",
	}
	minISR := Finding{
		Severity: Warning, Check: "low-min-isr", Summary: "A record can be acknowledged by a single replica",
		Cause: "With min.insync.replicas=1, acks=all needs only the leader while its followers are away.",
		Next:  "Set min.insync.replicas=2 for the cluster with `chancery configs set`, and remove lower values from topics.",
	}
	if isBelow(f.setting("default.replication.factor"), safeReplicas) {
		c.add(replicas, "", "new topics: default.replication.factor is %s", f.setting("default.replication.factor"))
	}
	if isBelow(f.setting("min.insync.replicas"), safeMinISR) {
		c.add(minISR, "", "new topics")
	}
	for _, t := range f.topics {
		switch {
		case len(t.Partitions) == 0:
		case t.ReplicationFactor < safeReplicas:
			c.add(replicas, "", "%s has %d", tenantname.Name(t.Name), t.ReplicationFactor).about(t.Name)
		case isBelow(f.config(t.Name, "min.insync.replicas"), safeMinISR):
			c.add(minISR, "", "%s", tenantname.Name(t.Name)).about(t.Name)
		}
	}
}

// redundancy is how many processes, and zones, a service needs to survive the loss of one.
type redundancy struct {
	kind  string
	least int
}

func (f *facts) neededRedundancy() []redundancy {
	if len(f.processes) == 0 {
		return nil
	}
	needed := []redundancy{{report.ControllerKind, 3}, {report.NodeKind, safeReplicas}, {coordinatorKind, 2}, {gatewayKind, 2}}
	if f.usesTiering {
		needed = append(needed, redundancy{tieringKind, 2})
	}
	if len(f.mirrorLinks) > 0 {
		needed = append(needed, redundancy{"mirroring instance", 2})
	}
	return needed
}

func checkRedundancy(f *facts, c *findings) {
	for _, r := range f.neededRedundancy() {
		running := len(f.running(r.kind))
		if running < r.least {
			c.add(Finding{
				Severity: Warning, Check: "few-processes", Summary: "without a process to spare",
				Cause: "A restart or a failure of one process stops the service, or leaves it without redundancy.", Next: "Run more, on other machines.",
			}, "service", "%s: %d of at least %d", r.kind, running, r.least)
		}
	}
}

func checkZoneSpread(f *facts, c *findings) {
	finding := Finding{
		Severity: Warning, Check: "few-zones", Summary: "The cluster may not survive the loss of a zone",
		Cause: "A service runs in too few zones, or its processes do not say where they are.",
		Next:  "Spread the processes over three zones. Give each machine a zone in cluster.yaml, or without that file each process a broker.rack.",
	}
	for _, r := range f.neededRedundancy() {
		running := f.running(r.kind)
		zones := lists.Distinct(lists.Pick(running, func(p report.Process) (string, bool) { return p.Zone, p.Zone != "" }))
		// Replicas and clients are placed by the zones of these two. The others work as well without knowing theirs.
		mustKnow := r.kind == report.NodeKind || r.kind == gatewayKind
		withoutZone := lists.Filter(running, func(p report.Process) bool { return p.Zone == "" })
		switch {
		case len(withoutZone) > 0 && mustKnow:
			c.add(finding, "", "%s: %d of %d have no zone", r.kind, len(withoutZone), len(running))
		case len(withoutZone) == 0 && len(zones) < min(r.least, len(running)):
			c.add(finding, "", "%s: only in %s", r.kind, plain(strings.Join(zones, " and ")))
		}
	}
}

func checkHasPoints(f *facts, c *findings) {
	if len(f.services) > 0 && !slices.ContainsFunc(f.services, func(s report.Service) bool { return s.KeepsPoints }) {
		c.add(Finding{
			Severity: Warning, Check: "no-recovery-points", Summary: "The cluster has no recovery points",
			Cause: "Replicas do not help against a wrong deletion, or the loss of all disks.",
			Next:  "Give the cluster a bucket, turn recovery points on, and keep their key outside the cluster.",
		}, "", "no tiering instance has recovery.points.enable=true")
	}
}

func checkUnlimitedTenants(f *facts, c *findings) {
	needed := []string{tenant.ProduceByteRate.Key(), tenant.FetchByteRate.Key(), tenant.Connections.Key(), tenant.LocalBytes.Key()}
	lacking := map[string][]string{}
	for _, u := range f.tenantUsage {
		if u.Limit == 0 && slices.Contains(needed, u.Key) {
			lacking[u.Tenant] = append(lacking[u.Tenant], u.Key)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(lacking)) {
		c.add(Finding{
			Severity: Warning, Check: "tenant-unlimited", Summary: "without limits on rates, connections or disks",
			Cause: "Those limits have no defaults, so one tenant can fill what all share.", Next: "Set them with `chancery tenants alter`.",
		}, "tenant", "%s lacks %s", plain(name), strings.Join(lacking[name], ", "))
	}
}

func checkQuotaScope(f *facts, c *findings) {
	if f.setting("quota.scope") == "broker" && len(f.running(gatewayKind)) > 1 {
		c.add(Finding{
			Severity: Info, Check: "quotas-per-broker", Summary: "Client quotas do not hold for the whole cluster",
			Cause: "A client gets more than its quota if it uses several gateways.", Next: "Set quota.scope=cluster in the gateways' files.",
		}, "", "quota.scope is broker")
	}
}

func checkVersions(f *facts, c *findings) {
	// In `chancery all`, which has one version, nothing is described.
	anyDescribed := slices.ContainsFunc(f.processes, func(p report.Process) bool { return p.Described })
	byVersion := map[string][]report.Process{}
	for _, p := range f.processes {
		if !p.Fenced && (p.Version != "" || anyDescribed) {
			version := cmp.Or(p.Version, "before 1.0")
			byVersion[version] = append(byVersion[version], p)
		}
	}
	if len(byVersion) < 2 {
		return
	}
	for _, version := range slices.Sorted(maps.Keys(byVersion)) {
		c.add(Finding{
			Severity: Warning, Check: "mixed-versions", Summary: "The processes run different versions",
			Cause: "An upgrade has not reached all of them.", Next: "Finish it.", Commands: []string{"chancery nodes processes"},
		}, "", "%s: %d, such as %s", plain(version), len(byVersion[version]), processText(byVersion[version][0]))
	}
}
