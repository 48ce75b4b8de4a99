// Package diagnose explains what is wrong with a cluster: cause, proof and next step. It works with any Kafka, and says more where
// the broker provides reports.
//
// It owns the gathering of facts and the pure rules over them. It must never change the cluster, nor fail because a part of it does.
package diagnose

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/extensions/tenantname"
)

// DefaultOlderThan is the default of Options.OlderThan.
const DefaultOlderThan = 5 * time.Minute

// Options narrows a diagnosis. With topics or groups it covers only what affects them, and also explains harmless states.
type Options struct {
	Topics, Groups []string
	// Production adds the checklist for production. It is for the whole cluster.
	Production bool
	// OlderThan is how long a group must stand still, or a transaction stay open, to be reported.
	OlderThan time.Duration
	// Tenants shows the names in causes and proofs. Commands, topics and groups always have the stored names.
	Tenants *tenantname.Tenants
}

// Severity is how urgent a finding is.
type Severity string

// The severities.
const (
	// Critical means that clients are failing now, or that data is being lost or exposed.
	Critical Severity = "critical"
	// Warning means that clients are delayed, or that data is at risk.
	Warning Severity = "warning"
	// Info explains a state that may well be intended.
	Info Severity = "info"
)

// Finding is one cause with everything that it affects. Its texts quote the names that users chose.
type Finding struct {
	Severity Severity `json:"severity"`
	// Check is a stable name for the symptom, such as "under-replicated".
	Check   string `json:"check"`
	Summary string `json:"summary"`
	Cause   string `json:"cause"`
	// Proof has the first few observations.
	Proof []string `json:"proof"`
	// Next is the next step in words. Commands, if any, carry it out in a POSIX shell.
	Next     string   `json:"next"`
	Commands []string `json:"commands,omitempty"`
	// Runbook is a page of the manual, such as "docs/runbooks/stuck-group.md".
	Runbook string `json:"runbook,omitempty"`
	// Topics and Groups are the first few that are affected, unquoted.
	Topics []string `json:"topics,omitempty"`
	Groups []string `json:"groups,omitempty"`
}

// Diagnosis is the outcome of Run.
type Diagnosis struct {
	// Findings are sorted, the most severe first.
	Findings []Finding `json:"findings"`
	// Unchecked says what could not be examined, and why.
	Unchecked []string `json:"unchecked,omitempty"`
	// The counts are of what was examined.
	Nodes      int `json:"nodes"`
	Topics     int `json:"topics"`
	Partitions int `json:"partitions"`
	Groups     int `json:"groups"`
	// RemoteCheck says how recent tiering's check of the object store is.
	RemoteCheck report.CheckSummary `json:"remote_check,omitzero"`
	// Lags and Loads are the rows of the reports that were examined, which are too costly to request twice.
	Lags  []report.GroupLag      `json:"-"`
	Loads []report.PartitionLoad `json:"-"`
	// LagsIncomplete and LoadsIncomplete mean that a part of the cluster has not contributed to them.
	LagsIncomplete, LoadsIncomplete bool `json:"-"`
	// Examined are the topics that Topics counts.
	Examined []kafkaadmin.Topic `json:"-"`
}

// Healthy reports whether there is no finding above Info.
func (d *Diagnosis) Healthy() bool {
	return !slices.ContainsFunc(d.Findings, func(f Finding) bool { return f.Severity != Info })
}

// Run diagnoses a cluster. It fails only if it is canceled, no broker returns metadata, or a named topic or group does not exist.
func Run(ctx context.Context, client *kgo.Client, o Options) (*Diagnosis, error) {
	o.OlderThan = cmp.Or(o.OlderThan, DefaultOlderThan)
	g := &gatherer{facts: facts{Options: o, now: time.Now()}, admin: kafkaadmin.New(client)}
	if err := g.gather(ctx); err != nil {
		return nil, err
	}
	g.unchecked = append(g.unchecked, uncheckedObjects(&g.facts)...)
	if o.Production {
		g.unchecked = append(g.unchecked, uncheckedProduction(&g.facts)...)
	}
	slices.Sort(g.unchecked)
	d := &Diagnosis{Findings: judge(&g.facts), Unchecked: slices.Compact(g.unchecked), Nodes: len(g.nodes), Topics: len(g.topics), Groups: len(g.groups)}
	d.Lags = g.groups
	d.Loads = g.loads
	d.LagsIncomplete = slices.Contains(g.incomplete, string(report.Lag))
	d.LoadsIncomplete = slices.Contains(g.incomplete, string(report.HotPartitions))
	d.Examined = g.topics
	d.RemoteCheck = report.SummarizeChecks(g.tiers)
	d.Partitions = lists.Sum(g.topics, func(t kafkaadmin.Topic) int { return len(t.Partitions) })
	return d, nil
}
