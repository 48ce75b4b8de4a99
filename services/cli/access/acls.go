package access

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
	"chancery.example/chancery.git/services/base/phrase"
	"chancery.example/chancery.git/services/cli/flags"
	"chancery.example/chancery.git/services/cli/output"
	"chancery.example/chancery.git/services/cli/session"
	"chancery.example/chancery.git/services/extensions/tenantname"
	"chancery.example/chancery.git/services/kafka/acl"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/tenant"
)

const aclHeader = "PRINCIPAL PERMISSION OPERATION RESOURCE NAME PATTERN HOST"

func aclRow(a kafkaadmin.ACL) output.Row {
	return output.Row{tenantname.Principal(a.Principal), a.Permission, a.Operation, a.ResourceType, a.Resource(), a.Pattern, a.Host}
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
	flags.Choice(f, &a.pattern, "pattern", "", "the `TYPE` of the names", patterns...)
	f.StringArrayVar(&a.operations, "operation", nil, "`OPERATION,...`: "+flags.OneOf(kafkaadmin.OperationNames()))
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
	names := output.Map(a.resources, func(r kafkaadmin.ACL) string { return r.ResourceName })
	if slices.Contains(slices.Concat(names, a.principals, a.hosts), "") { // it would match everything
		return nil, session.Usagef("a principal, host or resource name is empty")
	}
	var base kafkaadmin.ACL
	base.Pattern, _ = kmsg.ParseACLResourcePatternType(a.pattern)
	switch {
	case a.allow && a.deny:
		return nil, session.Usagef("--allow and --deny cannot be combined")
	case a.allow:
		base.Permission = kmsg.ACLPermissionTypeAllow
	case a.deny:
		base.Permission = kmsg.ACLPermissionTypeDeny
	}
	var operations []kmsg.ACLOperation
	for _, name := range lists.Flat(a.operations, lists.Split) {
		op, err := kmsg.ParseACLOperation(name)
		if err != nil {
			return nil, session.Usagef("unknown operation %q: expected %s", name, flags.OneOf(kafkaadmin.OperationNames()))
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
func (a *aclFlags) noteTenantACLs(ctx context.Context, s *session.Session) {
	if len(a.principals) == 0 && s.Admin.HasTenantACLs(ctx) {
		s.Say("This leaves out tenants. %s", tenantACLsHelp)
	}
}

const aclFilterHelp = "A flag that is left out matches everything. --pattern match finds all ACLs that apply to a name, prefixes and '*' included.\n" +
	tenantACLsHelp

func aclsList(f *pflag.FlagSet) session.Command {
	var flags aclFlags
	flags.add(f, "literal", "prefixed", "match")
	owner := f.String("tenant", "", "the ACLs of the tenant `NAME`, or with '*' of all tenants, in place of the operator's")
	return session.Command{
		Use: "list", Short: "List ACLs", Long: aclFilterHelp,
		Examples: []string{"acls list --principal alice", "acls list --topic orders --pattern match", "acls list --tenant acme"},
		Run: func(ctx context.Context, s *session.Session, _ []string) error {
			filters, err := flags.filters()
			if err != nil {
				return err
			}
			var acls []kafkaadmin.ACL
			switch *owner {
			case "":
				acls, err = s.Admin.ACLs(ctx, filters...)
			case "*":
				acls, err = s.Admin.TenantACLs(ctx, "", filters...)
			default:
				acls, err = s.Admin.TenantACLs(ctx, *owner, filters...)
			}
			if err == nil && *owner == "" {
				defer flags.noteTenantACLs(ctx, s)
			}
			kafkaadmin.SortACLsAsShown(s.OutputTenants(), acls)
			return session.List(s, "ACLs", acls, err, aclHeader, aclRow)
		},
	}
}

func aclsAdd(f *pflag.FlagSet) session.Command {
	flags := aclFlags{pattern: "literal"}
	flags.add(f, "literal", "prefixed")
	producer := f.Bool("producer", false, "write and describe the topics and transactional ids, and create the topics")
	consumer := f.Bool("consumer", false, "read and describe the topics, and read the groups")
	return session.Command{
		Use: "add --principal PRINCIPAL", Short: "Add ACLs", Aliases: []string{"create"}, Risky: true,
		Long: "There is an ACL for each combination of principal, resource, operation and host. By default they allow, from any host.",
		Examples: []string{
			"acls add --principal alice --consumer --topic orders --group billing",
			"acls add --principal shop --producer --topic shop. --pattern prefixed", "acls add --principal ops --cluster --operation describe,alter",
		},
		RequiredRole: kafkaadmin.AccessAdmin,
		Run: func(ctx context.Context, s *session.Session, _ []string) error {
			given, err := flags.rules()
			if err != nil {
				return err
			}
			if err := s.Require("principal"); err != nil {
				return err
			}
			if err := s.Exclusive("operation", "producer", "consumer"); err != nil {
				return err
			}
			given = output.Map(given, kafkaadmin.ACL.WithinTenant)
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
					return session.Usagef("expected a resource: --topic, --group, --transactional-id or --cluster")
				case r.Operation == 0 && len(operations) == 0:
					return session.Usagef("no operation for %s %q: expected --operation, or a role that uses it (--producer, --consumer)", r.ResourceType, r.ResourceName)
				case r.ResourceType == kmsg.ACLResourceTypeTopic && r.ResourceName != "*" && strings.Contains(r.ResourceName, "*"):
					return session.Usagef("no topic can match %q: give the prefix alone, with --pattern prefixed", r.ResourceName)
				}
				rules = append(rules, cross([]kafkaadmin.ACL{r}, operations, setOperation)...)
			}
			names := s.Admin.NameCheck(ctx)
			objections := output.Map(rules, func(r kafkaadmin.ACL) kafkaadmin.Objection { return names.ACL(r, rules...) })
			if err := s.HandleObjections(append(objections, s.Admin.CheckHosts(ctx, rules...))...); err != nil {
				return err
			}
			if s.DryRun {
				if err := precheckACLs(ctx, s, rules); err != nil {
					return err
				}
				return session.List(s, "ACLs", rules, nil, aclHeader, aclRow)
			}
			created, err := s.Admin.CreateACLs(ctx, rules)
			return session.List(s, "ACLs", created, err, aclHeader, aclRow)
		},
	}
}

// precheckACLs fails if ACLs are off, or if a tenant is served elsewhere or has no room for those of the rules that are new.
func precheckACLs(ctx context.Context, s *session.Session, rules []kafkaadmin.ACL) error {
	principals := lists.Distinct(output.Map(rules, func(r kafkaadmin.ACL) string { return r.Principal }))
	counted, err := s.Admin.ACLs(ctx, output.Map(principals, func(p string) kafkaadmin.ACL { return kafkaadmin.ACL{Principal: p} })...)
	if err != nil {
		return err
	}
	growth := kafkaadmin.Growth{}
	for _, r := range rules {
		if !slices.Contains(counted, r) {
			counted = append(counted, r)
			growth.Add(s.Admin.TenantOf(ctx, tenant.PrefixOfPrincipal(r.Principal)), tenant.ACLs, 1)
		}
	}
	precheck := s.Admin.PrecheckServedACLs(ctx, true, rules)
	precheck.Add(s.Admin.PrecheckGrowth(ctx, growth, nil))
	return s.HandlePrecheck(precheck)
}

func aclsDelete(f *pflag.FlagSet) session.Command {
	var flags aclFlags
	flags.add(f, "literal", "prefixed", "match")
	force := f.Bool("force", false, "even if allow.everyone.if.no.acl.found then opens a resource to everybody")
	return session.Command{
		Use: "delete", Short: "Delete the ACLs that match, after a preview", Long: aclFilterHelp, Destructive: true,
		Examples:     []string{"acls delete --principal alice", "acls delete --principal alice --topic orders --execute"},
		Previews:     true,
		RequiredRole: kafkaadmin.AccessAdmin,
		Run: func(ctx context.Context, s *session.Session, _ []string) error {
			filters, err := flags.filters()
			if err != nil {
				return err
			}
			if filters[0] == (kafkaadmin.ACL{}) {
				return session.Usagef("expected at least one filter, such as --principal or --topic")
			}
			acls, err := s.Admin.ACLs(ctx, filters...)
			if err == nil && !*force {
				err = s.HandleObjectionsInPreview(kafkaadmin.Objection{Refusal: s.Admin.CheckOpening(ctx, acls, nil)})
			}
			if err == nil && s.DryRun {
				err = s.HandlePrecheck(s.Admin.PrecheckServedACLs(ctx, false, acls))
			}
			if err == nil && s.Execute {
				err = s.Admin.DeleteACLs(ctx, acls)
			}
			if err != nil {
				return err
			}
			kafkaadmin.SortACLsAsShown(s.OutputTenants(), acls)
			defer flags.noteTenantACLs(ctx, s)
			err = s.Print(output.Changes[kafkaadmin.ACL]{Executed: s.Execute, Changes: acls}, output.TableOf(acls, aclHeader, aclRow))
			if s.Execute || len(acls) == 0 {
				s.Note("Deleted %s.", phrase.Count(len(acls), "ACL"))
			} else {
				s.PreviewNote(false)
			}
			return err
		},
	}
}
