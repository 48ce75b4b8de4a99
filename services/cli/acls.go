package cli

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/extensions/tenantname"
	"chancery.example/chancery.git/services/kafka/acl"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/tenant"
)

const aclHeader = "PRINCIPAL PERMISSION OPERATION RESOURCE NAME PATTERN HOST"

func aclRow(a kafkaadmin.ACL) row {
	return row{tenantname.Principal(a.Principal), a.Permission, a.Operation, a.ResourceType, a.Resource(), a.Pattern, a.Host}
}

// aclFlags describe every combination of their values.
type aclFlags struct {
	principals, hosts, operations []string
	resources                     []kafkaadmin.ACL
	cluster, allow, deny          bool
	pattern                       string
}

func (a *aclFlags) add(f *pflag.FlagSet, patterns ...string) {
	f.StringArrayVar(&a.principals, "principal", nil, "a `PRINCIPAL`, such as Group:ops, User:alice or just alice; repeatable")
	resource := func(name, short, what string, kind kmsg.ACLResourceType) {
		f.FuncP(name, short, "the `NAME` of "+what+", or '*'; repeatable", func(name string) error {
			a.resources = append(a.resources, kafkaadmin.ACL{ResourceType: kind, ResourceName: name})
			return nil
		})
	}
	resource("topic", "t", "a topic", kmsg.ACLResourceTypeTopic)
	resource("group", "g", "a group", kmsg.ACLResourceTypeGroup)
	resource("transactional-id", "", "a transactional id", kmsg.ACLResourceTypeTransactionalId)
	resource("delegation-token", "", "a delegation token", kmsg.ACLResourceTypeDelegationToken)
	resource("token-owner", "", "a principal that owns tokens", kmsg.ACLResourceTypeUser)
	f.BoolVar(&a.cluster, "cluster", false, "the cluster")
	choiceFlag(f, &a.pattern, "pattern", "", "the `TYPE` of the names", patterns...)
	f.StringArrayVar(&a.operations, "operation", nil, "`OPERATION,...`: "+oneOf(kafkaadmin.OperationNames()))
	f.StringArrayVar(&a.hosts, "host", nil, "a client's `ADDRESS`, or '*'; repeatable")
	f.BoolVar(&a.allow, "allow", false, "ACLs that allow")
	f.BoolVar(&a.deny, "deny", false, "ACLs that deny")
}

// cross multiplies rules by the values of a field; no values leave it unset.
func cross[T any](rules []kafkaadmin.ACL, values []T, set func(*kafkaadmin.ACL, T)) (all []kafkaadmin.ACL) {
	if len(values) == 0 {
		return rules
	}
	for _, rule := range rules {
		for _, value := range values {
			set(&rule, value)
			all = append(all, rule)
		}
	}
	return all
}

func (a *aclFlags) rules() ([]kafkaadmin.ACL, error) {
	names := mapped(a.resources, func(r kafkaadmin.ACL) string { return r.ResourceName })
	if slices.Contains(slices.Concat(names, a.principals, a.hosts), "") { // it would match everything
		return nil, usagef("a principal, host or resource name is empty")
	}
	var base kafkaadmin.ACL
	base.Pattern, _ = kmsg.ParseACLResourcePatternType(a.pattern)
	switch {
	case a.allow && a.deny:
		return nil, usagef("--allow and --deny cannot be combined")
	case a.allow:
		base.Permission = kmsg.ACLPermissionTypeAllow
	case a.deny:
		base.Permission = kmsg.ACLPermissionTypeDeny
	}
	var operations []kmsg.ACLOperation
	for _, name := range lists.Flat(a.operations, func(list string) []string { return strings.Split(list, ",") }) {
		op, err := kmsg.ParseACLOperation(name)
		if err != nil {
			return nil, usagef("unknown operation %q: expected %s", name, oneOf(kafkaadmin.OperationNames()))
		}
		operations = append(operations, op)
	}
	resources := a.resources
	if a.cluster {
		cluster := kafkaadmin.ACL{ResourceType: kmsg.ACLResourceTypeCluster, Pattern: kmsg.ACLResourcePatternTypeLiteral}
		cluster.ResourceName = acl.ClusterName
		resources = append(resources, cluster)
	}
	rules := cross([]kafkaadmin.ACL{base}, resources, func(r *kafkaadmin.ACL, v kafkaadmin.ACL) {
		r.ResourceType = v.ResourceType
		r.ResourceName = v.ResourceName
		r.Pattern = cmp.Or(v.Pattern, base.Pattern)
	})
	rules = cross(rules, a.principals, func(r *kafkaadmin.ACL, name string) { r.Principal = kafkaadmin.Principal(name) })
	rules = cross(rules, a.hosts, func(r *kafkaadmin.ACL, host string) { r.Host = host })
	return cross(rules, operations, setOperation), nil
}

// filters are the rules as filters. A tenant's resource is sought with and without its prefix, because releases before 0.9 stored either.
func (a *aclFlags) filters() ([]kafkaadmin.ACL, error) {
	given, err := a.rules()
	spellings := lists.Flat(given, func(r kafkaadmin.ACL) []kafkaadmin.ACL { return []kafkaadmin.ACL{r, r.WithinTenant()} })
	return slices.Compact(spellings), err
}

func setOperation(r *kafkaadmin.ACL, op kmsg.ACLOperation) { r.Operation = op }

const tenantACLsHelp = "The operator reaches the ACLs of a tenant's users only with --principal, or with 'acls list --tenant'."

// noteTenantACLs says so if the filters leave out rules that tenants have.
func (a *aclFlags) noteTenantACLs(ctx context.Context, s *session) {
	if len(a.principals) == 0 && s.admin.HasTenantACLs(ctx) {
		s.say("This leaves out tenants. %s", tenantACLsHelp)
	}
}

const aclFilterHelp = "A flag that is left out matches everything. --pattern match finds all ACLs that apply to a name, prefixes and '*' included.\n" +
	tenantACLsHelp

func aclsList(f *pflag.FlagSet) command {
	var flags aclFlags
	flags.add(f, "literal", "prefixed", "match")
	owner := f.String("tenant", "", "the ACLs of the tenant `NAME`, or with '*' of all tenants, in place of the operator's")
	return command{
		use: "list", short: "List ACLs", long: aclFilterHelp,
		examples: []string{"acls list --principal alice", "acls list --topic orders --pattern match", "acls list --tenant acme"},
		run: func(ctx context.Context, s *session, _ []string) error {
			filters, err := flags.filters()
			if err != nil {
				return err
			}
			var acls []kafkaadmin.ACL
			switch *owner {
			case "":
				acls, err = s.admin.ACLs(ctx, filters...)
			case "*":
				acls, err = s.admin.TenantACLs(ctx, "", filters...)
			default:
				acls, err = s.admin.TenantACLs(ctx, *owner, filters...)
			}
			if err == nil && *owner == "" {
				defer flags.noteTenantACLs(ctx, s)
			}
			kafkaadmin.SortACLsAsShown(s.outputTenants(), acls)
			return list(s, "ACLs", acls, err, aclHeader, aclRow)
		},
	}
}

func aclsAdd(f *pflag.FlagSet) command {
	flags := aclFlags{pattern: "literal"}
	flags.add(f, "literal", "prefixed")
	producer := f.Bool("producer", false, "write and describe the topics and transactional ids, and create the topics")
	consumer := f.Bool("consumer", false, "read and describe the topics, and read the groups")
	return command{
		use: "add --principal PRINCIPAL", short: "Add ACLs", aliases: []string{"create"}, risky: true,
		long: "There is an ACL for each combination of principal, resource, operation and host. By default they allow, from any host.",
		examples: []string{
			"acls add --principal alice --consumer --topic orders --group billing",
			"acls add --principal shop --producer --topic shop. --pattern prefixed", "acls add --principal ops --cluster --operation describe,alter",
		},
		run: func(ctx context.Context, s *session, _ []string) error {
			given, err := flags.rules()
			err = cmp.Or(err, s.require("principal"), s.exclusive("operation", "producer", "consumer"))
			if err != nil {
				return err
			}
			given = mapped(given, kafkaadmin.ACL.WithinTenant)
			var rules []kafkaadmin.ACL
			for _, r := range given {
				r.Host = cmp.Or(r.Host, "*")
				r.Permission = cmp.Or(r.Permission, kmsg.ACLPermissionTypeAllow)
				if err := tenantname.CheckACL(r.Binding()); err != nil {
					return errors.New(errcode.Text(err))
				}
				operations := kafkaadmin.RoleOperations(r.ResourceType, *producer, *consumer)
				switch {
				case r.ResourceName == "":
					return usagef("expected a resource: --topic, --group, --transactional-id or --cluster")
				case r.Operation == 0 && len(operations) == 0:
					return usagef("no operation for %s %q: expected --operation, or a role that uses it (--producer, --consumer)", r.ResourceType, r.ResourceName)
				case r.ResourceType == kmsg.ACLResourceTypeTopic && r.ResourceName != "*" && strings.Contains(r.ResourceName, "*"):
					return usagef("no topic can match %q: give the prefix alone, with --pattern prefixed", r.ResourceName)
				}
				rules = append(rules, cross([]kafkaadmin.ACL{r}, operations, setOperation)...)
			}
			names := s.admin.NameCheck(ctx)
			if err := s.heedObjections(mapped(rules, func(r kafkaadmin.ACL) kafkaadmin.Objection { return names.ACL(r, rules...) })...); err != nil {
				return err
			}
			if s.dryRun {
				if err := s.foreseeACLs(ctx, rules); err != nil {
					return err
				}
				return list(s, "ACLs", rules, nil, aclHeader, aclRow)
			}
			created, err := s.admin.CreateACLs(ctx, rules)
			return list(s, "ACLs", created, err, aclHeader, aclRow)
		},
	}
}

// foreseeACLs fails if ACLs are off, or if a tenant has no room for those of the rules that are new.
func (s *session) foreseeACLs(ctx context.Context, rules []kafkaadmin.ACL) error {
	principals := lists.Distinct(mapped(rules, func(r kafkaadmin.ACL) string { return r.Principal }))
	counted, err := s.admin.ACLs(ctx, mapped(principals, func(p string) kafkaadmin.ACL { return kafkaadmin.ACL{Principal: p} })...)
	if err != nil {
		return err
	}
	growth := kafkaadmin.Growth{}
	for _, r := range rules {
		if !slices.Contains(counted, r) {
			counted = append(counted, r)
			growth.Add(s.admin.TenantOf(ctx, tenant.PrefixOfPrincipal(r.Principal)), tenant.ACLs, 1)
		}
	}
	return s.heed(s.admin.ForeseeGrowth(ctx, growth, nil))
}

func aclsDelete(f *pflag.FlagSet) command {
	var flags aclFlags
	flags.add(f, "literal", "prefixed", "match")
	force := f.Bool("force", false, "even if allow.everyone.if.no.acl.found then opens a resource to everybody")
	return command{
		use: "delete", short: "Delete the ACLs that match, after a preview", long: aclFilterHelp, destructive: true,
		examples: []string{"acls delete --principal alice", "acls delete --principal alice --topic orders --execute"},
		previews: true,
		run: func(ctx context.Context, s *session, _ []string) error {
			filters, err := flags.filters()
			if err != nil {
				return err
			}
			if filters[0] == (kafkaadmin.ACL{}) {
				return usagef("expected at least one filter, such as --principal or --topic")
			}
			acls, err := s.admin.ACLs(ctx, filters...)
			if err == nil && !*force {
				err = s.heedPreviewed(kafkaadmin.Objection{Refusal: s.admin.CheckOpening(ctx, acls, nil)})
			}
			if err == nil && s.execute {
				err = s.admin.DeleteACLs(ctx, acls)
			}
			if err != nil {
				return err
			}
			kafkaadmin.SortACLsAsShown(s.outputTenants(), acls)
			defer flags.noteTenantACLs(ctx, s)
			err = s.print(change[kafkaadmin.ACL]{s.execute, acls}, tableOf(acls, aclHeader, aclRow))
			if s.execute || len(acls) == 0 {
				s.note("Deleted %s.", count(len(acls), "ACL"))
			} else {
				s.previewNote(false)
			}
			return err
		},
	}
}
