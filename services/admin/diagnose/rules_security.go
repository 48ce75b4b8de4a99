package diagnose

import (
	"slices"
	"time"

	"chancery.example/chancery.git/services/extensions/report"
)

const (
	securityPage = "docs/production/security.md"
	// renewalTime is how long before its end a certificate is reported.
	renewalTime = 14 * 24 * time.Hour
)

// checkOpenPorts finds the ports that bypass the ACLs. A firewall or a service mesh may guard them, which cannot be seen from here.
func checkOpenPorts(f *facts, c *findings) {
	if !f.Production && !slices.ContainsFunc(f.processes, func(p report.Process) bool { return p.EnforcesACLs }) {
		return
	}
	services := Finding{
		Severity: f.inProduction(), Check: "open-port", Summary: "The services' ports bypass logins and ACLs", Runbook: securityPage,
		Cause: "They accept plaintext, so whoever reaches them can read and change everything.",
		Next:  "Give them certificates and cluster.ssl.mode=require, unless a firewall or a service mesh admits only the services.",
	}
	controllers := Finding{
		Severity: f.inProduction(), Check: "open-port", Summary: "A controller's listener bypasses the ACLs", Runbook: securityPage,
		Cause: "In release 1.0 it follows that controller's file, which has no authorizer.", Next: "Upgrade the controller.",
	}
	for _, p := range f.processes {
		if p.PlaintextAddress != "" && !p.Fenced {
			c.add(services, "", "%s at %s", processText(p), plain(p.PlaintextAddress))
		}
		for _, name := range p.ListenersWithoutACLs {
			c.add(controllers, "", "%s: listener %s", processText(p), plain(name))
		}
	}
}

func checkListeners(f *facts, c *findings) {
	finding := Finding{
		Severity: Warning, Check: "open-listener", Summary: "A listener lacks TLS or logins", Runbook: securityPage,
		Cause: "Others on the network can read its traffic, or connect without a name.", Next: "Move its clients to a listener with SASL_SSL, and remove it.",
	}
	for _, p := range f.running(gatewayKind) {
		for _, l := range p.Listeners {
			switch {
			case l.IsLocal:
			case !l.Authenticates:
				c.add(finding, "", "%s: listener %s admits anonymous clients", processText(p), plain(l.Name))
			case l.CertificateExpiry.IsZero():
				c.add(finding, "", "%s: listener %s has no TLS", processText(p), plain(l.Name))
			}
		}
	}
}

func checkAccess(f *facts, c *findings) {
	finding := Finding{
		Severity: Warning, Check: "open-access", Summary: "Clients have rights that no ACL gives them", Runbook: securityPage,
		Cause: "The authorizer is off, or a setting from its introduction is left.", Next: "Give the applications ACLs, and then correct the gateways' files.",
	}
	if f.setting("allow.everyone.if.no.acl.found") == "true" {
		c.add(finding, "", "allow.everyone.if.no.acl.found is true")
	}
	for _, p := range f.running(gatewayKind) {
		switch {
		case p.Described && !p.EnforcesACLs:
			c.add(finding, "", "%s has no authorizer", processText(p))
		case p.TrustsAnonymous:
			c.add(finding, "", "%s has User:ANONYMOUS as a super user", processText(p))
		}
	}
}

func checkCertificates(f *facts, c *findings) {
	check := func(p report.Process, purpose string, expiry time.Time) {
		if !p.Fenced && !expiry.IsZero() && expiry.Sub(f.now) < renewalTime {
			c.add(Finding{
				Severity: Warning, Check: "certificate-expiring", Summary: "with less than 14 days left", Runbook: securityPage,
				Cause: "New connections fail once it has expired.", Next: "Replace the file. If you have, the process's log says why it keeps the old one.",
			}, "certificate", "%s, for %s: valid until %s", processText(p), purpose, expiry.UTC().Format(time.RFC3339))
		}
	}
	for _, p := range f.processes {
		check(p, "other services", p.CertificateExpiry)
		for _, l := range p.Listeners {
			check(p, "listener "+plain(l.Name), l.CertificateExpiry)
		}
	}
}
