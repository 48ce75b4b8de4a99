package diagnose

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/base/shell"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/extensions/tenantname"
	"chancery.example/chancery.git/services/kafka/acl"
)

// This file reports the users, ACLs, quotas and other rules with a name such as @acme/alice that was stored as it was written. Such a
// literal name looks like that of alice in the tenant acme, but does not apply to that tenant. The finding has the commands that
// replace the stored rule by the one that was meant.

func checkLiteralNames(f *facts, c *findings) {
	for _, l := range f.literalNames {
		kind := plain(string(l.Kind))
		finding := Finding{
			Severity: Warning, Check: "literal-name", Summary: "with a tenant's name that is taken literally",
			Cause: fmt.Sprintf("The %s is stored as it was written, so it does not apply to the tenant that it names.", kind),
			Next:  "Replace it with the one that was meant, which then takes effect.",
		}
		if l.Kind == report.UserRule {
			finding.Cause = "The user really has a name that begins with a tenant's. A login with that name may mean this user in place of " +
				"the tenant's, and the password of a user outside all tenants works on the operator's listeners."
		}
		if l.MayBeIntended {
			finding.Severity = Info
			finding.Cause = fmt.Sprintf("The %s is stored as it was written. That is right only if a client really has such a name.", kind)
			finding.Next = "If it was meant for a tenant, replace it."
		}
		d := c.add(finding, kind, "%s", plain(strings.Join(slices.Concat(identifiers(l.Kind, l.Stored), assignments(l.Stored)), " ")))
		if d.count <= maxListed { // Half of a correction could do harm, so the usual bound on commands does not apply.
			d.Commands = append(d.Commands, commandLines(correction(l))...)
		}
	}
}

// identifiers returns the arguments by which commands name a user or a rule.
func identifiers(kind report.RuleKind, r report.NamedRule) (args []string) {
	switch kind {
	case report.ACLRule:
		a := kafkaadmin.ReportedACL(r.ACL)
		resource := []string{"--" + kafkaadmin.Word(a.ResourceType), a.ResourceName}
		switch a.ResourceType {
		case acl.Cluster:
			resource = resource[:1]
		case acl.User:
			resource[0] = "--token-owner"
		default:
		}
		args = []string{"--principal", a.Principal, "--" + kafkaadmin.Word(a.Permission), "--operation", kafkaadmin.Word(a.Operation)}
		return slices.Concat(args, resource, []string{"--pattern", kafkaadmin.Word(a.Pattern), "--host", a.Host})
	case report.QuotaRule:
		for _, part := range []string{tenantname.UserPart, tenantname.ClientIDPart} {
			if name, isSet := r.Entity[part]; name != nil {
				args = append(args, "--"+part, *name)
			} else if isSet {
				args = append(args, "--default-"+part)
			}
		}
		return args
	case report.PolicyRule:
		if r.Name == "" {
			return nil
		}
		return []string{"--tenant", r.Name}
	default:
		return []string{r.Name}
	}
}

func assignments(r report.NamedRule) []string {
	return lists.Map(slices.Sorted(maps.Keys(r.Values)), func(key string) string { return key + "=" + r.Values[key] })
}

// correction returns the commands that remove what is stored, and then store what was meant. The other order would not do, because
// 'acls delete' matches both spellings of a tenant's resource.
func correction(l report.LiteralName) (commands [][]string) {
	stored := identifiers(l.Kind, l.Stored)
	keys := slices.Sorted(maps.Keys(l.Stored.Values))
	run := func(words string, args ...[]string) {
		commands = append(commands, append(strings.Fields(words), slices.Concat(args...)...))
	}
	store := func(words string) {
		if l.Meant != nil {
			run(words, identifiers(l.Kind, *l.Meant), assignments(*l.Meant))
		}
	}
	switch l.Kind {
	case report.UserRule:
		run("users delete", stored)
		store("users set")
	case report.ACLRule:
		run("acls delete --execute", stored)
		store("acls add")
	case report.QuotaRule:
		run("quotas delete", stored)
		store("quotas set")
	case report.SuperUsersRule:
		store("tenants alter")
	case report.GroupRule:
		run("configs delete group", stored, keys)
		store("configs set group")
	case report.DeadLetterRule: // Without a topic, dead letters would be dropped meanwhile.
		store("configs set group")
	case report.TokenRule:
		run("tokens expire --", stored)
	case report.PolicyRule: // Only its author can say what an expression should be.
		run("policies list", stored)
	case report.LinkRule:
		run("links describe", stored)
	}
	return commands
}

// commandLines returns nothing if one of the arguments cannot be shown and pasted safely.
func commandLines(commands [][]string) []string {
	if slices.ContainsFunc(slices.Concat(commands...), isUnsafe) {
		return nil
	}
	return lists.Map(commands, func(args []string) string { return "chancery " + strings.Join(lists.Map(args, shell.Word), " ") })
}
