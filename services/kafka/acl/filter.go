package acl

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// Filter selects ACLs to describe or delete. A nil string and the value ANY match everything.
type Filter kmsg.DeleteACLsRequestFilter

// Validate rejects a filter with a code that Kafka does not define.
func (f *Filter) Validate() error {
	switch {
	case f.ResourceType < kmsg.ACLResourceTypeAny || f.ResourceType > User,
		f.ResourcePatternType < kmsg.ACLResourcePatternTypeAny || f.ResourcePatternType > Prefixed:
		return errcode.InvalidRequest.Errorf("Unknown patternFilter.")
	case f.Operation < kmsg.ACLOperationAny || f.Operation > TwoPhaseCommit,
		f.PermissionType < kmsg.ACLPermissionTypeAny || f.PermissionType > Allow:
		return errcode.InvalidRequest.Errorf("Unknown entryFilter.")
	}
	return nil
}

// Reaches reports whether an ACL is within reach of a client's filter. The operator reaches a tenant's ACLs only by naming their
// principal, since their resource names look like the operator's own.
func (f *Filter) Reaches(client tenant.Prefix, b *Binding) bool {
	return b.tenant() == client || client == "" && f.Principal != nil
}

// Matches reports whether the filter selects an ACL.
func (f *Filter) Matches(b *Binding) bool {
	switch {
	case f.ResourceType != kmsg.ACLResourceTypeAny && f.ResourceType != b.Type,
		f.Operation != kmsg.ACLOperationAny && f.Operation != b.Operation,
		f.PermissionType != kmsg.ACLPermissionTypeAny && f.PermissionType != b.Permission,
		f.Principal != nil && *f.Principal != b.Principal,
		f.Host != nil && *f.Host != b.Host:
		return false
	case f.ResourcePatternType == kmsg.ACLResourcePatternTypeMatch:
		return f.ResourceName == nil || b.Covers(*f.ResourceName)
	case f.ResourcePatternType != kmsg.ACLResourcePatternTypeAny && f.ResourcePatternType != b.PatternType:
		return false
	}
	return f.ResourceName == nil || *f.ResourceName == b.Name
}
