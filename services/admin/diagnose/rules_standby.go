package diagnose

import (
	"cmp"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/extensions/tenantname"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// This file has the findings about whole tenants that links copy, and about the users that a link of topics cannot copy. A link copies
// from another cluster, its source: either single topics, or tenants with their topics, users and settings. This cluster is then the
// tenant's standby, and takes it over by a promotion or a failover. The cluster that a tenant has left keeps it fenced, which means
// that it takes no writes.

// wholeTenant returns the state of a stored name's tenant, or nil. Only the operator is told.
func (f *facts) wholeTenant(name string) *mirror.Tenant {
	prefix := tenant.PrefixOf(name)
	for i := range f.mirroredTenants {
		if t := &f.mirroredTenants[i]; t.Prefix == prefix {
			return &t.Tenant
		}
	}
	return nil
}

// isToldWithTenant reports whether a topic only shares the state of its tenant, which has a finding of its own.
func (f *facts) isToldWithTenant(m *kafkaadmin.Mirror) bool {
	whole := f.wholeTenant(m.Name)
	return whole.Is(mirror.Fenced, mirror.Promoting) && whole.State == m.State || whole.IsCopied() && whole.SourceDeleted
}

func checkMirroredTenants(f *facts, c *findings) {
	checkStandbys(f, c)
	for _, t := range f.mirroredTenants {
		if !f.concerns(t.Prefix) {
			continue
		}
		add := func(finding Finding, format string, args ...any) {
			c.add(finding, "tenant", "%s: "+format, append([]any{plain(t.Name)}, args...)...)
		}
		seconds := f.secondsSince(t.SinceMs)
		switch {
		case t.IsCopied() && t.SourceDeleted:
			add(Finding{
				Severity: Warning, Check: "tenant-deleted-at-source", Summary: "deleted at the source",
				Cause: "The link has suspended the copy here, which may be the last one.",
				Next:  "Delete it here too. To keep it, fail it over with 'chancery mirrors failover --tenant', and resume it.",
			}, "copied by the link %s", plain(t.Link))
		case t.State == mirror.Fenced:
			add(Finding{
				Severity: Warning, Check: "tenant-fenced", Summary: "fenced",
				Cause: "Another cluster has taken over, and this one is not its standby. Producers wait here, and only revocations are accepted.",
				Next:  "Move the clients there. Then delete the tenant, or make this its standby with 'chancery mirrors reverse'.",
			}, "for %s", durationText(seconds))
		case t.State == mirror.Promoting && t.Hold:
			add(heldPromotion("tenant"), "for %s", durationText(seconds))
		case t.State == mirror.Promoting && seconds >= slowEndingSeconds:
			add(Finding{
				Severity: Critical, Check: "promotion-waits", Summary: "not open for writes yet", Commands: command("links describe", t.Link),
				Cause: "Producers and groups wait until the whole tenant has arrived.", Next: afterSlowEnding,
			}, "for %s it waits for %s", durationText(seconds), tenantname.Message(plain(cmp.Or(t.WaitsFor, "a mirroring instance"))))
		}
	}
}

// checkOwnTenantElsewhere tells a tenant why its changes fail.
func checkOwnTenantElsewhere(f *facts, c *findings) {
	for _, t := range f.ownTenant {
		if t.Mirror.IsElsewhere() && !t.Mirror.IsAt(mirror.TrialOpen) {
			c.add(Finding{
				Severity: f.ifAsked(), Check: "tenant-elsewhere", Summary: "Another cluster serves the tenant",
				Cause: "This cluster is its standby, or it has moved. It can only read here.",
				Next:  "Connect to the cluster that serves it. The operator has the address.",
			}, "", "%s: %s", plain(t.Name), plain(string(t.Mirror.State)))
		}
	}
}

// checkStandbys names the tenants that a failover would lack, in whole or in part. How far the others are behind is told by topic.
func checkStandbys(f *facts, c *findings) {
	for _, s := range f.standbys {
		state := f.wholeTenant(string(s.Prefix))
		hasOwnFinding := state.Is(mirror.Fenced) || state.IsCopied() && state.SourceDeleted
		if s.Problem == "" || hasOwnFinding {
			continue
		}
		c.add(Finding{
			Severity: Warning, Check: "tenant-left-out", Summary: "without a standby", Commands: command("links describe", s.Link),
			Cause: "A link selects them, but a failover would lack them, or what they write from now on.",
			Next:  "Remove the obstacle, or exclude them from the link.",
		}, "tenant", "%s: %s", plain(s.Name), tenantname.Message(plain(s.Problem)))
	}
}

// checkPartsOfTenants names the settings that copied tenants would lack after a failover.
func checkPartsOfTenants(f *facts, c *findings, l report.MirrorLink) {
	finding := Finding{
		Severity: f.inProduction(), Check: "tenant-incomplete", Summary: "left out of copied tenants", Commands: command("links describe", l.Name),
		Cause: "They cannot follow from the source, or have another value here.",
		Next:  "Provide them here, unless the tenants can do without them after a failover.",
	}
	for _, s := range l.Skipped {
		if s.Kind == report.SkippedOfTenant {
			c.add(finding, "thing", "%s: %s", plain(s.Name), tenantname.Message(plain(s.Reason)))
		}
	}
}

// checkLinkUsers compares who has a password in the two clusters. A user may log in otherwise, so neither list proves a fault.
func checkLinkUsers(f *facts, c *findings, l report.MirrorLink) {
	finding := Finding{
		Severity: f.inProduction(), Check: "user-missing", Summary: "without a password here", Commands: command("links describe", l.Name),
		Cause: "A link of topics copies no passwords, so they could not log in after a failover.",
		Next:  "Set their passwords here, unless they log in by other means.",
	}
	for _, user := range l.UsersWithoutLogin {
		c.add(finding, "user", "%s: of the link %s", tenantname.Name(plain(user)), plain(l.Name))
	}
	finding.Check = "user-only-here"
	finding.Summary = "without a password at the source"
	finding.Cause = "The source may have deleted them, and they can still log in here."
	finding.Next = "Delete them here, unless they are this cluster's own."
	for _, user := range l.UsersOnlyHere {
		c.add(finding, "user", "%s: of the link %s", tenantname.Name(plain(user)), plain(l.Name))
	}
}
