package diagnose

import (
	"slices"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/extensions/tenantname"
)

// checkOpenPorts finds the ports that bypass the ACLs. A firewall or a service mesh may guard them, which cannot be seen from here.
func checkOpenPorts(f *facts, c *findings) {
	if f.narrowed() || !f.Production && !slices.ContainsFunc(f.processes, func(p report.Process) bool { return p.EnforcesACLs }) {
		return
	}
	services := Finding{
		Severity: f.inProduction(), Check: "open-port", Summary: "The services' ports bypass logins and ACLs",
		Cause: "They accept plaintext, so whoever reaches them can read and change everything.",
		Next:  "Give them certificates and cluster.ssl.mode=require, unless a firewall or a service mesh admits only the services.",
	}
	for _, p := range f.processes {
		if p.PlaintextAddress != "" && !p.Fenced {
			c.add(services, "", "%s at %s", processText(p), plain(p.PlaintextAddress))
		}
	}
}

func checkListeners(f *facts, c *findings) {
	finding := Finding{
		Severity: Warning, Check: "open-listener", Summary: "A listener lacks TLS or logins",
		Cause: "Others on the network can read its traffic, or connect without a name.", Next: "Move its clients to a listener with SASL_SSL, and remove it.",
	}
	for _, p := range f.running(gatewayKind) {
		for _, l := range p.Listeners {
			switch {
			case l.IsLocal, !p.Described:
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
		Severity: Warning, Check: "open-access", Summary: "Clients have rights that no ACL gives them",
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

// checkHostACLs finds the rules that were added while the gateways saw the clients, or with other tools.
func checkHostACLs(f *facts, c *findings) {
	for _, r := range f.aclsBehindBalancer {
		c.add(Finding{
			Severity: Warning, Check: "hidden-clients", Summary: "for a host will not hold",
			Cause: "The gateways see only the address of the load balancer.", Next: "To let them see the clients, " + kafkaadmin.ShowClients + ".",
		}, "ACL", "%s %s from %s", kafkaadmin.Word(r.Permission), tenantname.Principal(r.Principal), plain(r.Host))
	}
}
