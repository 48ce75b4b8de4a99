package authorizer

import (
	"fmt"
	"log/slog"
	"slices"
	"strings"

	"chancery.example/chancery.git/services/access/audit"
	"chancery.example/chancery.git/services/kafka/acl"
)

// record counts a decision and writes its line to the audit log.
func (a *Access) record(x action, d acl.Decision) {
	message := "access granted"
	wanted := a.z.auditGrants
	if !d.Allowed {
		a.z.denials.Add(1)
		a.denials++
		message = "access denied"
		wanted = a.denials <= audit.MaxFailures
	}
	if !wanted {
		return
	}
	fields := []slog.Attr{
		audit.Text("operation", x.op.String()), audit.Text("resource_type", x.resource.String()), audit.Text("resource", x.name),
		audit.Text("reason", a.reason(x, d)),
	}
	if a.client.Groups != "" {
		fields = append(fields, audit.Text("groups", strings.Join(slices.Collect(a.client.Groups.All()), ",")))
	}
	if !d.Allowed && a.denials == audit.MaxFailures {
		fields = append(fields, slog.Bool("further_denials_omitted", true))
	}
	a.z.audit.Write(message, a.client.Client, a.spec.Name, fields...)
}

func (a *Access) reason(x action, d acl.Decision) string {
	switch b := d.By; {
	case a.changesSharedTopic(x):
		return "a shared topic is read-only"
	case a.shutOut:
		return "this listener has no login, and this process's file lacks the cluster's authorizer.class.name and super.users"
	case a.super:
		return "super user"
	case b != nil:
		return fmt.Sprintf("ACL %s %s for %s from %s on %s %s", b.Permission, b.Operation, b.Principal, b.Host, b.PatternType, b.Name)
	case d.Allowed:
		return "allow.everyone.if.no.acl.found"
	}
	return "no matching ACL"
}
