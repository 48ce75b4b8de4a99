package reports

import (
	"context"
	"strings"

	"chancery.example/chancery.git/services/access/naming"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/acl"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/tenant"
)

func tenantDirectory(_ context.Context, r request, q report.TenantQuery) (out report.Result[report.Directory], _ error) {
	image := r.from.Image()
	name := q.TenantName
	mayList := r.Access.Allows(acl.DescribeConfigs, acl.Cluster, acl.ClusterName)
	hasListeners := len(configdef.TenantListenerNames.Of(r.from.Node)) > 0
	d := report.Directory{Prefixes: map[string]tenant.Prefix{}, ForTenants: hasListeners || len(image.Tenants().All()) > 0}
	for _, t := range image.Tenants().All() {
		switch {
		case t.Prefix == r.Tenant:
			d.Inside = t.Name
		case r.Tenant == "" && (t.Name == name || name == "" && mayList):
			d.Prefixes[t.Name] = t.Prefix
		}
	}
	if name != "" && (mayList || r.Access.Allows(acl.Describe, acl.Cluster, acl.ClusterName)) {
		d.Users = naming.NewScope(image, r.Tenant, hasListeners).LiteralUsers(name)
	}
	out.Rows = []report.Directory{d}
	return out, nil
}

func tenantACLs(_ context.Context, r request, q report.TenantQuery) (out report.Result[report.ACL], _ error) {
	image := r.from.Image()
	var selected tenant.Prefix
	if name := q.TenantName; name != "" {
		t := image.Tenants().Named(name)
		if t == nil {
			return out, errcode.ResourceNotFound.Errorf("there is no tenant %.100q", name)
		}
		selected = t.Prefix
	}
	out.Rows = []report.ACL{}
	for record := range image.ACLs() {
		switch owner := tenant.PrefixOfPrincipal(record.Principal); {
		case owner == "" || !selected.Owns(string(owner)):
		case q.Limit > 0 && len(out.Rows) == q.Limit:
			out.Omitted++
		default:
			out.Rows = append(out.Rows, naming.ReportedACL(acl.FromRecord(record)))
		}
	}
	return out, nil
}

func literalNames(_ context.Context, r request, _ report.Query) (out report.Result[report.LiteralName], _ error) {
	seesConfigs := r.Access.Allows(acl.DescribeConfigs, acl.Cluster, acl.ClusterName)
	out.Rows = keep(naming.LiteralNames(r.from.Image()), func(row *report.LiteralName) bool {
		switch row.Kind {
		case report.UserRule, report.ACLRule:
			return true
		case report.GroupRule, report.DeadLetterRule:
			return seesConfigs && r.Access.Allows(acl.DescribeConfigs, acl.Group, strings.Replace(row.Stored.Name, "@@", "@", 1))
		case report.TokenRule:
			return seesConfigs && r.Access.Allows(acl.Describe, acl.DelegationToken, row.Stored.Name)
		default:
			return seesConfigs
		}
	})
	return out, nil
}
