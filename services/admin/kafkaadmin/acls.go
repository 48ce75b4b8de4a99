package kafkaadmin

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/extensions/tenantname"
	"chancery.example/chancery.git/services/kafka/acl"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// ACL is an access rule. As a filter, its zero fields match everything. In JSON the enums have Kafka's names.
type ACL struct {
	Principal    string                      `json:"principal"`
	Host         string                      `json:"host"`
	Permission   kmsg.ACLPermissionType      `json:"permission"`
	Operation    kmsg.ACLOperation           `json:"operation"`
	ResourceType kmsg.ACLResourceType        `json:"resource_type"`
	ResourceName string                      `json:"resource_name"`
	Pattern      kmsg.ACLResourcePatternType `json:"pattern"`
}

// Resource returns the name of the rule's resource.
func (r ACL) Resource() tenantname.Shower {
	if r.ResourceType == acl.User {
		return tenantname.Principal(r.ResourceName)
	}
	return tenantname.Name(r.ResourceName)
}

// SortACLsAsShown reorders sorted rules by the names that people read.
func SortACLsAsShown(t *tenantname.Tenants, acls []ACL) {
	slices.SortStableFunc(acls, func(a, b ACL) int {
		byResource := t.Compare(a.Resource(), b.Resource())
		return cmp.Or(t.Compare(tenantname.Principal(a.Principal), tenantname.Principal(b.Principal)),
			cmp.Compare(a.ResourceType, b.ResourceType), byResource)
	})
}

func sortACLs(acls []ACL) []ACL {
	slices.SortFunc(acls, func(a, b ACL) int {
		return cmp.Or(cmp.Compare(a.Principal, b.Principal), cmp.Compare(a.ResourceType, b.ResourceType), cmp.Compare(a.ResourceName, b.ResourceName),
			cmp.Compare(a.Pattern, b.Pattern), cmp.Compare(a.Operation, b.Operation), cmp.Compare(a.Permission, b.Permission), cmp.Compare(a.Host, b.Host))
	})
	return slices.Compact(acls)
}

func (r ACL) filter() *acl.Filter {
	return &acl.Filter{
		Principal: optional(r.Principal), Host: optional(r.Host), ResourceName: optional(r.ResourceName),
		PermissionType: cmp.Or(r.Permission, kmsg.ACLPermissionTypeAny), Operation: cmp.Or(r.Operation, kmsg.ACLOperationAny),
		ResourceType: cmp.Or(r.ResourceType, kmsg.ACLResourceTypeAny), ResourcePatternType: cmp.Or(r.Pattern, kmsg.ACLResourcePatternTypeAny),
	}
}

// ACLs returns the rules that match any of the filters, or all. The operator gets a tenant's only by naming their principal.
func (a *Admin) ACLs(ctx context.Context, filters ...ACL) ([]ACL, error) {
	if len(filters) == 0 {
		filters = []ACL{{}}
	}
	sent, err := a.escapeACLs(ctx, filters)
	if err != nil {
		return nil, err
	}
	var acls []ACL
	for i, f := range lists.Map(sent, ACL.filter) {
		req := kmsg.DescribeACLsRequest{
			Principal: f.Principal, Host: f.Host, PermissionType: f.PermissionType, Operation: f.Operation,
			ResourceType: f.ResourceType, ResourceName: f.ResourceName, ResourcePatternType: f.ResourcePatternType,
		}
		resp, err := req.RequestWith(ctx, a.client)
		if err == nil {
			err = codeError(resp.ErrorCode, resp.ErrorMessage)
		}
		if err != nil {
			return nil, err
		}
		for _, r := range resp.Resources {
			for _, e := range r.ACLs {
				principal := cmp.Or(filters[i].Principal, e.Principal) // The response repeats what was sent.
				acls = append(acls, ACL{principal, e.Host, e.PermissionType, e.Operation, r.ResourceType, r.ResourceName, r.ResourcePatternType})
			}
		}
	}
	return sortACLs(acls), nil
}

// escapeACLs returns the rules as they must be sent. The cluster takes a name such as @acme/alice for a tenant's, so a name that is
// resolved already is escaped against being resolved again.
func (a *Admin) escapeACLs(ctx context.Context, acls []ACL) ([]ACL, error) {
	escape := a.escape(ctx)
	return lists.Try(acls, func(r ACL) (_ ACL, err error) {
		r.Principal, err = escape.Principal(r.Principal)
		if err == nil {
			r.ResourceName, err = escape.Resource(r.ResourceType, r.ResourceName)
		}
		return r, err
	})
}

// TenantACLs returns the rules that match any of the filters among those of a tenant, or of all tenants for the empty name. It is
// for the operator of Chancery.
func (a *Admin) TenantACLs(ctx context.Context, tenantName string, filters ...ACL) ([]ACL, error) {
	result, err := report.TenantACLs.Get(ctx, a.client, report.TenantQuery{TenantName: tenantName})
	return sortACLs(lists.Filter(lists.Map(result.Rows, ReportedACL), func(r ACL) bool {
		return slices.ContainsFunc(filters, func(f ACL) bool {
			// The filter may name the principal and the resource with the tenant or without it.
			owner := tenant.PrefixOfPrincipal(r.Principal)
			f.Principal = owner.AddToPrincipal(owner.CutFromPrincipal(cmp.Or(f.Principal, r.Principal)))
			return f.WithinTenant().filter().Matches(new(r.Binding()))
		})
	})), err
}

// HasTenantACLs reports whether tenants may have rules that a list of this user's leaves out.
func (a *Admin) HasTenantACLs(ctx context.Context) bool {
	d, err := a.Directory(ctx, "")
	if err != nil || !d.ForTenants || d.Inside != "" {
		return false
	}
	result, err := report.TenantACLs.Get(ctx, a.client, report.TenantQuery{Query: report.Query{Limit: 1}})
	return err != nil || len(result.Rows) > 0
}

// CreateACLs adds rules.
func (a *Admin) CreateACLs(ctx context.Context, acls []ACL) (created []ACL, err error) {
	sent, err := a.escapeACLs(ctx, acls)
	if err != nil {
		return nil, err
	}
	req := &kmsg.CreateACLsRequest{Creations: lists.Map(sent, func(r ACL) kmsg.CreateACLsRequestCreation {
		return kmsg.CreateACLsRequestCreation{
			Principal: r.Principal, Host: r.Host, PermissionType: r.Permission, Operation: r.Operation,
			ResourceType: r.ResourceType, ResourceName: r.ResourceName, ResourcePatternType: r.Pattern,
		}
	})}
	resp, err := req.RequestWith(ctx, a.client)
	if err != nil {
		return nil, err
	}
	var errs []error
	for i, r := range resp.Results[:min(len(acls), len(resp.Results))] {
		if r.ErrorCode == 0 {
			created = append(created, acls[i])
		}
		errs = append(errs, codeError(r.ErrorCode, r.ErrorMessage))
	}
	return sortACLs(created), errors.Join(errs...)
}

// DeleteACLs deletes exactly these rules; they are not filters.
func (a *Admin) DeleteACLs(ctx context.Context, acls []ACL) error {
	sent, err := a.escapeACLs(ctx, acls)
	if err != nil {
		return err
	}
	var errs []error
	for chunk := range slices.Chunk(sent, maxChangesPerRequest) {
		req := kmsg.NewPtrDeleteACLsRequest()
		for _, r := range chunk {
			req.Filters = append(req.Filters, kmsg.DeleteACLsRequestFilter{
				Principal: &r.Principal, Host: &r.Host, PermissionType: r.Permission, Operation: r.Operation,
				ResourceType: r.ResourceType, ResourceName: &r.ResourceName, ResourcePatternType: r.Pattern,
			})
		}
		resp, err := req.RequestWith(ctx, a.client)
		if err != nil {
			return err
		}
		for _, r := range resp.Results {
			errs = append(errs, codeError(r.ErrorCode, r.ErrorMessage))
			for _, m := range r.MatchingACLs {
				errs = append(errs, codeError(m.ErrorCode, m.ErrorMessage))
			}
		}
	}
	return errors.Join(errs...)
}
