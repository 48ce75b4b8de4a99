package manifest

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
	"go.yaml.in/yaml/v3"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/kafka/acl"
)

const anyHost = "*"

// aclResources are the keys that name a rule's resources, as the flags of 'chancery acls' do.
var aclResources = []struct {
	key  string
	kind kmsg.ACLResourceType
}{
	{"topic", kmsg.ACLResourceTypeTopic}, {"group", kmsg.ACLResourceTypeGroup}, {"transactional-id", kmsg.ACLResourceTypeTransactionalId},
	{"delegation-token", kmsg.ACLResourceTypeDelegationToken}, {"token-owner", kmsg.ACLResourceTypeUser}, {"cluster", kmsg.ACLResourceTypeCluster},
}

// aclName spells out a rule. Names are quoted, so that two rules never have the same.
func aclName(a kafkaadmin.ACL) string {
	name := fmt.Sprintf("%s %s %s on %s",
		plainOrQuoted(a.Principal), kafkaadmin.Word(a.Permission), kafkaadmin.Word(a.Operation), kafkaadmin.Word(a.ResourceType))
	if a.Pattern != kmsg.ACLResourcePatternTypeLiteral {
		name += " prefix"
	}
	if a.ResourceType != kmsg.ACLResourceTypeCluster {
		name += " " + plainOrQuoted(a.ResourceName)
	}
	if a.Host != anyHost {
		name += " from " + plainOrQuoted(a.Host)
	}
	return name
}

func plainOrQuoted(name string) string {
	if strings.ContainsAny(name, ` "`) {
		return fmt.Sprintf("%q", name)
	}
	return name
}

// acls reads an entry, which stands for every combination of its principals, resources, operations and hosts.
func (p *parser) acls(n *yaml.Node) {
	const what = "an ACL"
	known := []string{"principal", "operations", "role", "permission", "pattern", "host"}
	for _, r := range aclResources {
		known = append(known, r.key)
	}
	mistakes := len(p.errs)
	o := p.object(n, what, known...)
	permission := o.choice("permission", "allow", "deny")
	pattern := o.choice("pattern", "literal", "prefixed")
	operations := o.choices("operations", kafkaadmin.OperationNames()...)
	roles := o.choices("role", "producer", "consumer")
	principals := o.names("principal")
	hosts := o.names("host", anyHost)
	var targets []kafkaadmin.ACL
	for _, r := range aclResources {
		for _, name := range o.names(r.key) {
			targets = append(targets, p.aclTarget(o.at(r.key), r.kind, name))
		}
	}
	switch {
	case len(p.errs) > mistakes:
		return
	case len(principals) == 0 || len(targets) == 0 || len(operations)+len(roles) == 0:
		p.fail(n, "%s needs a principal, a resource such as topic, and operations or a role", what)
	}
	for _, rule := range targets {
		// The pattern is meant for the other resources of an entry, if it has any.
		if pattern == "prefixed" && (rule.ResourceType != kmsg.ACLResourceTypeCluster || len(targets) == 1) {
			rule.Pattern = kmsg.ACLResourcePatternTypePrefixed
		}
		rule.Permission, _ = kmsg.ParseACLPermissionType(cmp.Or(permission, "allow"))
		wanted := kafkaadmin.RoleOperations(rule.ResourceType, slices.Contains(roles, "producer"), slices.Contains(roles, "consumer"))
		wanted = append(wanted, parseOperations(operations)...)
		if len(wanted) == 0 {
			p.fail(n, "%s: the role needs nothing on %s %q; give operations for it",
				what, kafkaadmin.Word(rule.ResourceType), rule.ResourceName)
		}
		p.combine(n, rule, principals, hosts, wanted)
	}
}

// parseOperations is for names that have been checked.
func parseOperations(names []string) []kmsg.ACLOperation {
	operations, _ := lists.Try(names, kmsg.ParseACLOperation)
	return operations
}

func (p *parser) aclTarget(n *yaml.Node, kind kmsg.ACLResourceType, name string) kafkaadmin.ACL {
	if kind == kmsg.ACLResourceTypeCluster {
		if !strings.EqualFold(name, "true") {
			p.fail(n, "an ACL: expected cluster: true")
		}
		name = acl.ClusterName
	}
	return kafkaadmin.ACL{ResourceType: kind, ResourceName: name, Pattern: kmsg.ACLResourcePatternTypeLiteral}
}

// combine declares rules. The same one may come up several times, as when two roles overlap.
func (p *parser) combine(n *yaml.Node, rule kafkaadmin.ACL, principals, hosts []string, operations []kmsg.ACLOperation) {
	// A rule takes much more memory than the values that it is made of.
	const valuesPerRule = 4
	for _, principal := range principals {
		for _, rule.Host = range hosts {
			for _, rule.Operation = range operations {
				for range valuesPerRule {
					if !p.count(n) {
						return
					}
				}
				rule.Principal = kafkaadmin.Principal(principal)
				r := p.declared.add(ACL, aclName(rule))
				r.acl = rule
				r.at = cmp.Or(r.at, p.place(n))
			}
		}
	}
}
