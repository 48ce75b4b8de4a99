package authorizer

import (
	"cmp"
	"errors"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/acl"
	"chancery.example/chancery.git/services/kafka/api"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// errUnknownElement closes the connection, as Kafka treats such a request as malformed.
var errUnknownElement = errors.New("an ACL or a filter has the resource type, pattern type, operation or permission UNKNOWN")

// Answer handles an authorized DescribeAcls, CreateAcls or DeleteAcls as far as a listener can. It returns nil for a request
// that goes on to the active controller, and an error for a malformed one.
func (z *Authorizer) Answer(image metadata.Reader, client tenant.Prefix, req kmsg.Request) (kmsg.Response, error) {
	unknown := false
	switch q := req.(type) {
	case *kmsg.DescribeACLsRequest:
		return z.describeACLs(image, client, q)
	case *kmsg.CreateACLsRequest:
		unknown = slices.ContainsFunc(q.Creations, func(c kmsg.CreateACLsRequestCreation) bool {
			return c.ResourceType == 0 || c.ResourcePatternType == 0 || c.Operation == 0 || c.PermissionType == 0
		})
	case *kmsg.DeleteACLsRequest:
		unknown = slices.ContainsFunc(q.Filters, hasUnknown)
	}
	switch {
	case unknown:
		return nil, errUnknownElement
	case z == nil:
		return api.ErrorResponse(req, errcode.SecurityDisabled.Errorf("No Authorizer is configured.")), nil
	}
	return nil, nil
}

func hasUnknown(f kmsg.DeleteACLsRequestFilter) bool {
	return f.ResourceType == 0 || f.ResourcePatternType == 0 || f.Operation == 0 || f.PermissionType == 0
}

func (z *Authorizer) describeACLs(image metadata.Reader, client tenant.Prefix, q *kmsg.DescribeACLsRequest) (kmsg.Response, error) {
	filter := acl.Filter{
		ResourceType: q.ResourceType, ResourceName: q.ResourceName, ResourcePatternType: q.ResourcePatternType,
		Principal: q.Principal, Host: q.Host, Operation: q.Operation, PermissionType: q.PermissionType,
	}
	switch {
	case hasUnknown(kmsg.DeleteACLsRequestFilter(filter)):
		return nil, errUnknownElement
	case z == nil:
		return api.ErrorResponse(q, errcode.SecurityDisabled.Errorf("No Authorizer is configured on the broker")), nil
	}
	var found []acl.Binding
	for r := range image.ACLs() {
		if b := acl.FromRecord(r); filter.Matches(&b) && filter.Reaches(client, &b) {
			found = append(found, b)
		}
	}
	slices.SortFunc(found, func(a, b acl.Binding) int {
		return cmp.Or(cmp.Compare(a.Type, b.Type), cmp.Compare(a.Name, b.Name), cmp.Compare(a.PatternType, b.PatternType),
			cmp.Compare(a.Principal, b.Principal), cmp.Compare(a.Host, b.Host), cmp.Compare(a.Operation, b.Operation), cmp.Compare(a.Permission, b.Permission))
	})
	resp := &kmsg.DescribeACLsResponse{Version: q.Version, ErrorMessage: new("")}
	for i, b := range found {
		if i == 0 || b.Pattern != found[i-1].Pattern {
			resp.Resources = append(resp.Resources, kmsg.DescribeACLsResponseResource{ResourceType: b.Type, ResourceName: b.Name, ResourcePatternType: b.PatternType})
		}
		r := &resp.Resources[len(resp.Resources)-1]
		r.ACLs = append(r.ACLs, kmsg.DescribeACLsResponseResourceACL{Principal: b.Principal, Host: b.Host, Operation: b.Operation, PermissionType: b.Permission})
	}
	return resp, nil
}
