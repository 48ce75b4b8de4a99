package adminport

import (
	"maps"
	"net/http"
	"regexp"
	"slices"
	"strings"

	"chancery.example/chancery.git/services/access/audit"
	"chancery.example/chancery.git/services/access/mtls"
	"chancery.example/chancery.git/services/kafka/principal"
)

// auditedWriter notes what the audit log needs to know of a response.
type auditedWriter struct {
	http.ResponseWriter
	status int
	dryRun bool
}

func (w *auditedWriter) WriteHeader(status int) {
	w.status = status
	w.ResponseWriter.WriteHeader(status)
}

// MarkDryRun keeps the request that w answers out of the audit log. Its handler must change nothing.
func MarkDryRun(w http.ResponseWriter) {
	if audited, ok := w.(*auditedWriter); ok {
		audited.dryRun = true
	}
}

// auditedAPI names the admin port in the audit log.
const auditedAPI = "AdminPort"

// secretName matches parameters that no route has, but that somebody may try.
var secretName = regexp.MustCompile(`(?i)password|secret|token|jaas`)

func callerOf(r *http.Request) audit.Client {
	caller := audit.Client{Principal: principal.Anonymous, Host: hostOf(r.RemoteAddr), ID: r.UserAgent(), Listener: "admin"}
	if c, ok := r.Context().Value(connKey{}).(*mtls.Conn); ok && c.Subject() != "" {
		caller.Principal = principal.User(c.Subject())
	}
	return caller
}

func (a *Server) auditDenial(r *http.Request, reason string) {
	a.config.Audit.Denial(callerOf(r), auditedAPI, reason, audit.Text("request", r.Method+" "+r.URL.Path))
}

// audit logs a change. Each parameter has a line, so that a long one cannot push another out. Refused ones may be secrets, and get none.
func (a *Server) audit(r *http.Request, w *auditedWriter) {
	if w.dryRun {
		return
	}
	caller := callerOf(r)
	status := w.status
	request := audit.Text("request", r.Method+" "+r.URL.Path)
	params := r.URL.Query()
	result := audit.Status(status)
	if len(params) == 0 || status == http.StatusForbidden || status == http.StatusBadRequest {
		a.config.Audit.Change(caller, auditedAPI, result, request)
		return
	}
	for _, name := range slices.Sorted(maps.Keys(params)) {
		value := strings.Join(params[name], ",")
		if secretName.MatchString(name) {
			value = audit.Hidden
		}
		a.config.Audit.Change(caller, auditedAPI, result, request, audit.Text("name", name), audit.Text("value", value))
	}
}
