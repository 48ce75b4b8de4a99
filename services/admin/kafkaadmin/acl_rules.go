package kafkaadmin

import (
	"fmt"
	"net"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/kafka/tenant"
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
	return "User:" + name
}

// ResourceTenant returns the prefix that the name of the rule's resource has; empty for none.
func (r ACL) ResourceTenant() tenant.Prefix {
	if r.ResourceType == kmsg.ACLResourceTypeUser {
		return tenant.PrefixOfPrincipal(r.ResourceName)
	}
	return tenant.PrefixOf(r.ResourceName)
}

// WithinTenant returns the rule that the operator means by naming a tenant in both the principal and the resource. A rule belongs to
// its principal's tenant, and names resources as that tenant does. With a prefix there it would never apply, not even as a denial.
func (r ACL) WithinTenant() ACL {
	prefix := tenant.PrefixOfPrincipal(r.Principal)
	if prefix == "" || prefix != r.ResourceTenant() {
		return r
	}
	switch {
	case r.ResourceType == kmsg.ACLResourceTypeUser:
		r.ResourceName = prefix.CutFromPrincipal(r.ResourceName)
	case r.ResourceName != string(prefix): // The name must not become empty, which in a filter matches everything.
		r.ResourceName = prefix.Cut(r.ResourceName)
	case r.Pattern == kmsg.ACLResourcePatternTypePrefixed:
		r.ResourceName, r.Pattern = "*", kmsg.ACLResourcePatternTypeLiteral
	}
	return r
}

// CheckMatchable finds the rules that brokers accept, but that are unlikely ever to apply.
func (r ACL) CheckMatchable() error {
	kind, _, _ := strings.Cut(r.Principal, ":")
	address, _, _ := strings.Cut(r.Host, "/")
	switch {
	case kind != "User" && strings.EqualFold(kind, "User"):
		return fmt.Errorf(`principal %q matches no user: the type is spelled "User"`, r.Principal)
	case kind != "Group" && strings.EqualFold(kind, "Group"):
		return fmt.Errorf(`principal %q matches no group: the type is spelled "Group"`, r.Principal)
	case tenant.PrefixOf(kind) != "":
		return fmt.Errorf("principal %q matches nobody: the type comes first, as in Group:@TENANT/ops", r.Principal)
	case r.Principal == "Group:*":
		return fmt.Errorf("the * in %q is no wildcard: expected a group's name, or User:* for everybody", r.Principal)
	case tenant.PrefixOfPrincipal(r.Principal) != "" && r.ResourceTenant() != "":
		return fmt.Errorf("%q matches nothing for %q, who sees only its own tenant: expected the name that the tenant uses", r.ResourceName, r.Principal)
	case r.Host != "" && r.Host != "*" && net.ParseIP(address) == nil:
		return fmt.Errorf("host %q matches no client: expected an IP address", r.Host)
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
