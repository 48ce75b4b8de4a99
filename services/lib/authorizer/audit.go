package authorizer

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"time"

	"chancery.example/chancery.git/services/kafka/acl"
)

// These bound how much a client without any rights can write to the audit log with one request.
const (
	maxAuditedDenials = 1000
	maxAuditedBytes   = 512
)

// record counts a decision and writes its line to the audit log.
func (a *Access) record(x action, d acl.Decision) {
	message, wanted := "access granted", a.z.auditGrants
	if !d.Allowed {
		a.z.denials.Add(1)
		a.denials++
		message, wanted = "access denied", a.z.auditDenials && a.denials <= maxAuditedDenials
	}
	if !wanted {
		return
	}
	line := slog.NewRecord(time.Now(), slog.LevelInfo, message, 0)
	line.Add("principal", a.client.Principal, "host", strings.TrimPrefix(a.client.Host, "/"), "operation", x.op.String(),
		"resource_type", x.resource.String(), "resource", shorten(x.name), "api", a.spec.Name,
		"client_id", shorten(a.client.ID), "listener", a.client.Listener, "reason", a.reason(d))
	if !d.Allowed && a.denials == maxAuditedDenials {
		line.Add("further_denials_omitted", true)
	}
	// Calling the handler directly bypasses log.level: authorizer.audit alone decides what is audited. As with any log line,
	// there is nowhere to report a failed write.
	_ = a.z.audit.Handle(context.Background(), line)
}

func (a *Access) reason(d acl.Decision) string {
	switch b := d.By; {
	case a.super:
		return "super user"
	case b != nil:
		return fmt.Sprintf("ACL %s %s for %s from %s on %s %s", b.Permission, b.Operation, b.Principal, b.Host, b.PatternType, b.Name)
	case d.Allowed:
		return "allow.everyone.if.no.acl.found"
	}
	return "no matching ACL"
}

func shorten(s string) string {
	if len(s) > maxAuditedBytes {
		return s[:maxAuditedBytes] + "..."
	}
	return s
}
