package kafkaadmin

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// LinkedTenants are the tenants that a link copies or has copied, or that are fenced, by their prefixes. A tenant's client has its
// own under the empty one, as its names have.
type LinkedTenants map[tenant.Prefix]report.Tenant

// LinkedTenants returns none if the cluster does not tell this user, and leaves no denial in the audit log.
func (a *Admin) LinkedTenants(ctx context.Context) (LinkedTenants, error) {
	if d, _ := a.Directory(ctx, ""); !d.ForTenants && d.Inside == "" {
		return nil, nil
	}
	if _, operations := a.clusterOperations(ctx); !grants(operations, kmsg.ACLOperationDescribeConfigs) {
		return nil, nil
	}
	all, err := report.Tenants.Get(ctx, a.client, report.TenantQuery{})
	linked := LinkedTenants{}
	for _, t := range all.Rows {
		if t.Mirror != nil {
			linked[tenant.Prefix(t.Configs[tenant.PrefixKey])] = t
		}
	}
	return linked, err
}

// Refusal returns why a change of a tenant's users, ACLs or topics must be made in another cluster, or nil. A fenced tenant can still
// make one that only revokes.
func (all LinkedTenants) Refusal(p tenant.Prefix, revokes bool) error {
	switch t := all[p]; {
	case t.Mirror.IsCopied():
		return &Error{kerr.PolicyViolation, fmt.Sprintf("link %s copies tenant %s from another cluster, so make the change there", t.Mirror.Link, t.Name)}
	case t.Mirror.Is(mirror.Fenced) && !revokes:
		return &Error{kerr.PolicyViolation, fmt.Sprintf("tenant %s is fenced, so make the change in the cluster that has taken it over", t.Name)}
	}
	return nil
}

// PrecheckServed is LinkedTenants.Refusal for the tenants of stored names.
func (a *Admin) PrecheckServed(ctx context.Context, revokes bool, prefixes ...tenant.Prefix) Precheck {
	linked, err := a.LinkedTenants(ctx)
	if err != nil {
		return Unchecked("whether another cluster serves the tenant")
	}
	for _, p := range prefixes {
		if refusal := linked.Refusal(p, revokes); refusal != nil {
			return Precheck{Refusal: refusal}
		}
	}
	return Precheck{}
}

// PrecheckServedACLs is PrecheckServed for rules that are added, or else deleted.
func (a *Admin) PrecheckServedACLs(ctx context.Context, adds bool, rules []ACL) Precheck {
	revokes := true
	var prefixes []tenant.Prefix
	for _, r := range rules {
		revokes = revokes && r.Revokes(adds)
		prefixes = append(prefixes, tenant.PrefixOfPrincipal(r.Principal))
	}
	return a.PrecheckServed(ctx, revokes, prefixes...)
}

// Revokes reports whether nobody gets more if the rule is added, or else deleted.
func (a ACL) Revokes(added bool) bool { return added == (a.Permission == kmsg.ACLPermissionTypeDeny) }
