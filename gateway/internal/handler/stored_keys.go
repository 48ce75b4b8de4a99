package handler

import (
	"log/slog"

	"chancery.example/chancery.git/services/access/audit"
	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/acl"
	"chancery.example/chancery.git/services/kafka/errcode"
)

// storedKeys implements reports.Keys for one request.
type storedKeys struct {
	h *Handlers
	r *Request
}

// Check wants the rights to change a tenant, with which the client could replace every password anyway. Those prove nothing where
// everybody has them.
func (k storedKeys) Check() error {
	const what = "Copying tenants reveals their users' stored keys, so it "
	refuse := errcode.ClusterAuthorizationFailed.Errorf
	rights := []acl.Operation{acl.Alter, acl.AlterConfigs}
	switch access := k.r.Access; {
	case k.r.Conn.Tenant != "":
		return refuse(what + "is only for the operator of the cluster.")
	case access == nil:
		return refuse(what + "needs a source with an authorizer.")
	case access.Denies(rights[0], acl.Cluster, acl.ClusterName) || access.Denies(rights[1], acl.Cluster, acl.ClusterName):
		return refuse(what + "needs Alter and AlterConfigs permission on the cluster.")
	case access.AnybodyMay(rights...):
		return refuse(what + "is refused while anybody may change tenants. Let the link log in, and allow Alter and AlterConfigs on the " +
			"cluster only to named users.")
	case !k.r.Conn.Encrypted:
		return refuse(what+"needs TLS, which listener %s does not have.", k.r.Conn.Listener)
	}
	return nil
}

// Note writes the audit log.
func (k storedKeys) Note(c *mirror.TenantCopy) {
	what := slog.GroupAttrs("what", audit.Text("report", string(report.TenantCopies)), audit.Text("tenant", c.Name), slog.Int("users", len(c.Users)))
	k.h.Audit.Write("stored keys read", k.r.Sender(), k.h.API(k.r.Key).Name, what)
}
