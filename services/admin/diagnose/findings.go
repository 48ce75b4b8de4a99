package diagnose

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"chancery.example/chancery.git/services/base/phrase"
	"chancery.example/chancery.git/services/extensions/tenantname"
)

// maxListed bounds each list in a finding.
const maxListed = 5

// findings collects observations by cause, so that a node that is down is one finding and not thousands.
type findings struct {
	tenants *tenantname.Tenants
	all     []*draft
	byCause map[[2]string]*draft
}

// draft is a finding that still collects observations. count is their number, and noun is what they are about, such as "partition".
type draft struct {
	Finding
	noun  string
	count int
}

// judge applies the rules, and returns their findings, the most severe first. Findings of one severity keep the order of the rules, so
// the rules about causes are listed before those about consequences.
func judge(f *facts) []Finding {
	c := &findings{tenants: f.Tenants, byCause: map[[2]string]*draft{}}
	for _, rule := range []func(*facts, *findings){
		checkServices, checkDownNodes, checkPools, checkLinks, checkMissing, checkPauses, checkDisks, checkHungDisks, checkDamages, checkStrays,
		checkOffline, checkTierWaits, checkLeftBehind, checkLostPartitions, checkTruncations, checkMinISR, checkRefusals, checkReplicas, checkAckWaits,
		checkTransactions, checkGroups, checkTiering, checkRecovery, checkThrottles, checkHotPartitions, checkVoters, checkDialed, checkUnanswered,
		checkFullStore, checkDemoted, checkSchemaCollisions,
		checkOverload, checkReadOnlyTenant, checkTenantLimits, checkClientVersions, checkZones, checkRacks, checkBalancer, checkMirrorLinks, checkMirrors,
		checkMirroredTenants, checkOwnTenantElsewhere,
		checkStores, checkObjects, checkCompaction, checkSettings, checkIgnoredConfigs, checkAddresses,
		checkRestoredBackup, checkExposedProducers, checkLiteralNames, checkOwnAddresses, checkOpenPorts, checkHostACLs, checkCertificates,
		checkProduction,
	} {
		rule(f, c)
	}
	out := make([]Finding, len(c.all))
	for i, d := range c.all {
		if d.noun != "" {
			d.Summary = phrase.Count(d.count, d.noun) + " " + d.Summary
		}
		if d.count > maxListed {
			d.Proof = append(d.Proof, fmt.Sprintf("and %d more", d.count-maxListed))
		}
		if d.Runbook == "" {
			d.Runbook = runbookOf(d.Check)
		}
		if d.Runbook != "" && !strings.Contains(d.Runbook, ".md") {
			d.Runbook = "docs/runbooks/" + d.Runbook + ".md"
		}
		out[i] = d.Finding
	}
	order := []Severity{Critical, Warning, Info}
	slices.SortStableFunc(out, func(a, b Finding) int {
		return cmp.Compare(slices.Index(order, a.Severity), slices.Index(order, b.Severity))
	})
	return out
}

// add records an observation under the finding with the same Check and Cause, which it creates if needed. The format gives its line of
// proof. Unless the noun is empty, the summary will be preceded by the number of observations: "3 partitions".
func (c *findings) add(f Finding, noun, format string, args ...any) *draft {
	key := [2]string{f.Check, f.Cause}
	d := c.byCause[key]
	if d == nil {
		d = &draft{Finding: f, noun: noun}
		c.all = append(c.all, d)
		c.byCause[key] = d
	}
	d.count++
	if d.count <= maxListed {
		d.Proof = append(d.Proof, tenantname.Textf(format, args...).Show(c.tenants))
		for _, command := range f.Commands {
			d.Commands = include(d.Commands, command)
		}
	}
	return d
}

// about notes a topic that is affected.
func (d *draft) about(topic string) { d.Topics = include(d.Topics, topic) }

func (c *findings) partition(f Finding, p topicPartition, format string, args ...any) {
	c.add(f, "partition", "%s:%d: "+format, append([]any{tenantname.Name(p.Topic), p.Partition}, args...)...).about(p.Topic)
}

func (c *findings) group(f Finding, name, format string, args ...any) {
	d := c.add(f, "group", "%.200q: "+format, append([]any{tenantname.Name(name)}, args...)...)
	d.Groups = include(d.Groups, name)
}

func include(list []string, item string) []string {
	if len(list) >= maxListed || slices.Contains(list, item) {
		return list
	}
	return append(list, item)
}
