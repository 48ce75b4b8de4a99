package console

import (
	"cmp"
	"errors"
	"net/http"

	"chancery.example/chancery.git/services/access/audit"
	"chancery.example/chancery.git/services/kafka/principal"
)

// auditedAPI names the console in the audit log.
const auditedAPI = "Console"

// audit logs the console's own denials, and each form that is sent to a route that changes something. The requests that the console
// makes as its user have their own lines, but a sent record has none. A form's fields may be secrets, and stay out.
func (r *request) audit(rt route, p *page) {
	log := r.console.deps.Audit
	user := audit.Client{
		Principal: cmp.Or(r.principal, principal.Anonymous), Host: r.origin.Address.String(), ID: clientID,
		Listener: r.site.kafka.Name(), Tenant: r.tenant,
	}
	request := audit.Text("request", r.Method+" "+r.URL.Path)
	if own, ok := errors.AsType[*refusal](p.Problem); ok && own.status == http.StatusForbidden {
		log.Denial(user, auditedAPI, own.text, request)
	}
	if rt.access == changes && r.posted() && r.principal != "" {
		log.Change(user, auditedAPI, audit.Status(statusOf(p.Problem)), request, audit.Text("change", p.Notice))
	}
}
