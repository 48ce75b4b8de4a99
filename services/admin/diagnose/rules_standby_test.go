package diagnose

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/tenant"
)

func TestStandbyFindings(t *testing.T) {
	const prefix = "_t4k3x9q-"
	now := time.UnixMilli(1_000_000)
	copied := mirror.Tenant{State: mirror.Mirroring}
	skipped := func(kind, name string) report.MirrorLink {
		return report.MirrorLink{Skipped: []report.Skipped{{Kind: kind, Name: name, Reason: "why"}}}
	}
	for _, c := range []struct {
		state mirror.Tenant
		link  report.MirrorLink
		want  string
	}{
		{state: copied},
		{state: mirror.Tenant{State: mirror.FailedOver}},
		{mirror.Tenant{State: mirror.Mirroring, SourceDeleted: true}, skipped(report.SkippedTenant, "acme"), "warning tenant-deleted-at-source acme: copied by the link east"},
		{state: mirror.Tenant{State: mirror.Fenced}, want: "warning tenant-fenced acme: for 1m0s"},
		{state: mirror.Tenant{State: mirror.Promoting}, want: "critical promotion-waits acme: for 1m0s it waits for the fence"},
		{state: mirror.Tenant{State: mirror.Promoting, Hold: true}, want: "warning promotion-waits acme: for 1m0s"},
		{copied, skipped(report.SkippedTenant, "globex"), "warning tenant-left-out globex: why"},
		{state: mirror.Tenant{State: mirror.Mirroring, Trial: mirror.TrialOpen}, want: "warning tenant-left-out acme: it is in a trial, and gets no records " +
			"until 'chancery mirrors discard --tenant acme'"},
		{copied, skipped(report.SkippedOfTenant, "@acme listeners"), "info tenant-incomplete @acme listeners: why"},
		{copied, report.MirrorLink{UsersWithoutLogin: []string{"alice"}}, "info user-missing alice: of the link east"},
		{copied, report.MirrorLink{UsersOnlyHere: []string{"bob"}}, "info user-only-here bob: of the link east"},
	} {
		c.state.Link = "east"
		c.state.SinceMs = now.UnixMilli() - 60_000
		c.link.Name = "east"
		topic := report.Mirror{Name: prefix + "t", Topic: *c.state.AsTopic(), Copies: make([]report.Copy, 1)}
		if c.state.SourceDeleted {
			topic.Copies[0].Stop = &mirror.Stop{Reason: mirror.Deleted}
		}
		f := &facts{
			Options: Options{OlderThan: DefaultOlderThan}, now: now, services: []report.Service{{Kind: "coordinator"}, {Kind: "mirroring instance"}},
			mirrorLinks: []report.MirrorLink{c.link}, mirrors: []kafkaadmin.Mirror{kafkaadmin.SummarizeMirror(topic)},
			mirroredTenants: []report.MirroredTenant{{Name: "acme", Prefix: prefix, Tenant: c.state, WaitsFor: "the fence"}},
		}
		round := report.Round{Link: "east", Tenants: lists.Pick(c.link.Skipped, func(s report.Skipped) (report.SelectedTenant, bool) {
			owner := map[string]tenant.Prefix{"acme": prefix, "globex": "_t9globe-"}[s.Name]
			return report.SelectedTenant{Name: s.Name, Prefix: owner, Skipped: s.Reason}, s.Kind == report.SkippedTenant
		})}
		f.standbys = kafkaadmin.Standbys([]report.Round{round}, f.mirroredTenants, f.mirrors)
		var got []string
		for _, finding := range judge(f) {
			got = append(got, fmt.Sprint(finding.Severity, " ", finding.Check, " ", strings.Join(finding.Proof, "; ")))
		}
		if strings.Join(got, "\n") != c.want {
			t.Errorf("%+v: got %q, want %q", c.state, got, c.want)
		}
	}
}
