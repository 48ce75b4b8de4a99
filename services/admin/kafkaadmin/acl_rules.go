package kafkaadmin

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/extensions/tenantname"
	"chancery.example/chancery.git/services/kafka/acl"
)

// Word spells one of Kafka's constants as people write it: describe-configs for DESCRIBE_CONFIGS.
func Word(constant fmt.Stringer) string {
	return strings.ReplaceAll(strings.ToLower(constant.String()), "_", "-")
}

// OperationNames lists the operations as people write them.
func OperationNames() []string {
	return strings.Fields("all read write create delete alter describe describe-configs alter-configs cluster-action " +
		"idempotent-write create-tokens describe-tokens")
}

// Principal takes a name without a type for that of a user.
func Principal(name string) string {
	if strings.Contains(name, ":") {
		return name
	}
	return userType + name
}

// Binding returns the rule in the authorizer's form.
func (r ACL) Binding() acl.Binding {
	return acl.Binding{
		Pattern:   acl.Pattern{Type: r.ResourceType, Name: r.ResourceName, PatternType: r.Pattern},
		Principal: r.Principal, Host: r.Host, Operation: r.Operation, Permission: r.Permission,
	}
}

func aclOf(b acl.Binding) ACL {
	return ACL{b.Principal, b.Host, b.Permission, b.Operation, b.Type, b.Name, b.PatternType}
}

// ReportedACL returns the rule in a report.
func ReportedACL(r report.ACL) ACL {
	return ACL{
		r.Principal, r.Host, kmsg.ACLPermissionType(r.Permission), kmsg.ACLOperation(r.Operation),
		kmsg.ACLResourceType(r.ResourceType), r.ResourceName, kmsg.ACLResourcePatternType(r.Pattern),
	}
}

// Resolved returns a rule that somebody has written in the form in which it applies.
func (r ACL) Resolved(resolve tenantname.Func) (ACL, error) {
	b, err := resolve.ACL(r.Binding())
	return aclOf(b), err
}

// WithinTenant drops the tenant's prefix from the resource of a rule whose principal belongs to the same tenant. Such a rule must name
// its resource as the tenant does, or it would never apply.
func (r ACL) WithinTenant() ACL { return aclOf(tenantname.WithinTenant(r.Binding())) }

// checkMatchable finds the rules that brokers accept, but that are unlikely ever to apply.
func (r ACL) checkMatchable() error {
	kind, _, _ := strings.Cut(r.Principal, ":")
	_, notARange := netip.ParsePrefix(r.Host)
	switch {
	case kind != "User" && strings.EqualFold(kind, "User"):
		return fmt.Errorf(`principal %q matches no user: the type is spelled "User"`, r.Principal)
	case kind != "Group" && strings.EqualFold(kind, "Group"):
		return fmt.Errorf(`principal %q matches no group: the type is spelled "Group"`, r.Principal)
	case r.Principal == kind+":":
		return fmt.Errorf("principal %q matches nobody: expected a name after the colon", r.Principal)
	case r.Principal == "Group:*":
		return fmt.Errorf("the * in %q is no wildcard: expected a group's name, or User:* for everybody", r.Principal)
	case r.Host != "" && r.Host != "*" && net.ParseIP(r.Host) == nil && notARange != nil:
		return fmt.Errorf("host %q matches no client: expected an IP address, or a range such as 10.0.0.0/8", r.Host)
	case strings.Contains(r.ResourceName, "*") && (r.ResourceName != "*" || r.Pattern == kmsg.ACLResourcePatternTypePrefixed):
		return fmt.Errorf("the * in %q is no wildcard: expected '*' alone as a literal name, or a prefix without it", r.ResourceName)
	case r.ResourceType == kmsg.ACLResourceTypeTopic && strings.ContainsAny(r.ResourceName, ", "):
		return fmt.Errorf("%q matches no topic: name each by itself", r.ResourceName)
	}
	return nil
}

// RoleOperations are those of kafka-acls.sh --producer and --consumer.
func RoleOperations(kind kmsg.ACLResourceType, producer, consumer bool) (ops []kmsg.ACLOperation) {
	topic := kind == kmsg.ACLResourceTypeTopic
	writes := producer && (topic || kind == kmsg.ACLResourceTypeTransactionalId)
	for op, needed := range map[kmsg.ACLOperation]bool{
		kmsg.ACLOperationWrite:    writes,
		kmsg.ACLOperationCreate:   producer && topic,
		kmsg.ACLOperationRead:     consumer && (topic || kind == kmsg.ACLResourceTypeGroup),
		kmsg.ACLOperationDescribe: writes || consumer && topic,
	} {
		if needed {
			ops = append(ops, op)
		}
	}
	slices.Sort(ops)
	return ops
}
