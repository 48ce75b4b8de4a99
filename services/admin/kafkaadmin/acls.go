package kafkaadmin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/admin/lists"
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

// SortKey has the fields by which rules are sorted first, as one text for ByShownName.
func (r ACL) SortKey() string {
	return fmt.Sprintf("%s\x00%03d\x00%s", r.Principal, r.ResourceType, r.ResourceName)
}

func sortACLs(acls []ACL) []ACL {
	slices.SortFunc(acls, func(a, b ACL) int {
		return cmp.Or(cmp.Compare(a.Principal, b.Principal), cmp.Compare(a.ResourceType, b.ResourceType), cmp.Compare(a.ResourceName, b.ResourceName),
			cmp.Compare(a.Pattern, b.Pattern), cmp.Compare(a.Operation, b.Operation), cmp.Compare(a.Permission, b.Permission), cmp.Compare(a.Host, b.Host))
	})
	return slices.Compact(acls)
}

// ACLs returns the rules that match any of the filters, or all.
func (a *Admin) ACLs(ctx context.Context, filters ...ACL) ([]ACL, error) {
	if len(filters) == 0 {
		filters = []ACL{{}}
	}
	var acls []ACL
	for _, f := range filters {
		req := kmsg.DescribeACLsRequest{
			Principal: optional(f.Principal), Host: optional(f.Host), ResourceName: optional(f.ResourceName),
			PermissionType: cmp.Or(f.Permission, kmsg.ACLPermissionTypeAny), Operation: cmp.Or(f.Operation, kmsg.ACLOperationAny),
			ResourceType: cmp.Or(f.ResourceType, kmsg.ACLResourceTypeAny), ResourcePatternType: cmp.Or(f.Pattern, kmsg.ACLResourcePatternTypeAny),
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
				acls = append(acls, ACL{e.Principal, e.Host, e.PermissionType, e.Operation, r.ResourceType, r.ResourceName, r.ResourcePatternType})
			}
		}
	}
	return sortACLs(acls), nil
}

// CreateACLs adds rules.
func (a *Admin) CreateACLs(ctx context.Context, acls []ACL) (created []ACL, err error) {
	req := &kmsg.CreateACLsRequest{Creations: lists.Map(acls, func(r ACL) kmsg.CreateACLsRequestCreation {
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
	var errs []error
	for chunk := range slices.Chunk(acls, maxChangesPerRequest) {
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
