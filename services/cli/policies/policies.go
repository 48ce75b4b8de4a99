package policies

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"net/url"
	"slices"

	"github.com/spf13/pflag"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/base/phrase"
	"chancery.example/chancery.git/services/base/units"
	"chancery.example/chancery.git/services/cli/output"
	"chancery.example/chancery.git/services/cli/session"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/extensions/tenantname"
	"chancery.example/chancery.git/services/extensions/topicpolicy"
)

// A topic policy is a rule that topics must obey when they are created or changed. Its subject is what it limits: the name, the
// partitions, the replicas or one config. A rule is for the whole cluster, or for one tenant. The commands use Kafka's protocol, or
// with --admin a gateway's admin port.

// changeRule sets a rule in its stored form, or removes it, and returns the rules afterwards.
func changeRule(ctx context.Context, s *session.Session, tenant, subject, rule string) (rules []report.TopicRule, err error) {
	if !s.Port.Used() {
		return s.Admin.ChangePolicy(ctx, tenant, subject, rule)
	}
	q := url.Values{"tenant": {tenant}, "subject": {subject}, "rule": {rule}}
	err = s.Port.Ask(ctx, http.MethodPost, s.Port.Addresses[0], report.RulesPath, q, &rules)
	return rules, err
}

func checkRuleExists(ctx context.Context, s *session.Session, tenant, subject string) error {
	rules, err := session.PortRows(ctx, s, report.TopicRules, report.RulesPath, report.TenantQuery{TenantName: tenant})
	if err == nil && !slices.ContainsFunc(rules, func(r report.TopicRule) bool { return r.Subject == subject && r.Tenant == tenant }) {
		return fmt.Errorf("there is no such policy for %q: see 'chancery policies list'", subject)
	}
	return err
}

func ruleOwner(r report.TopicRule) string { return cmp.Or(r.Tenant, "(cluster)") }

func printRules(s *session.Session, rules []report.TopicRule, err error) error {
	return session.List(s, "policies", append([]report.TopicRule{}, rules...), err, "SUBJECT TENANT MUST-BE MESSAGE", func(r report.TopicRule) output.Row {
		return output.Row{r.Subject, ruleOwner(r), kafkaadmin.Demand(r), r.Message}
	})
}

// printViolations returns how many there are.
func printViolations(ctx context.Context, s *session.Session, tenant string, rule *topicpolicy.Rule) (int, error) {
	const header = "TOPIC SUBJECT VALUE MUST-BE RULE-OF"
	rows, err := session.PortRows(ctx, s, report.Violations, report.ViolationsPath, report.ViolationsQuery{TenantName: tenant, Rule: rule})
	session.SortByShownName(s, rows, func(v report.Violation) string { return v.Topic })
	return len(rows), session.List(s, "violations", append([]report.Violation{}, rows...), err, header, func(v report.Violation) output.Row {
		return output.Row{tenantname.Name(v.Topic), v.Rule.Subject, units.Readable(v.Rule.Subject, v.Value), kafkaadmin.Demand(v.Rule), ruleOwner(v.Rule)}
	})
}

func policiesList(f *pflag.FlagSet) session.Command {
	tenant := f.String("tenant", "", "only the policies that apply to the tenant `NAME`")
	return session.Command{
		Use: "list", Short: "List the policies", Examples: []string{"policies list --tenant acme"}, AdminPort: true,
		Run: func(ctx context.Context, s *session.Session, _ []string) error {
			rules, err := session.PortRows(ctx, s, report.TopicRules, report.RulesPath, report.TenantQuery{TenantName: *tenant})
			return printRules(s, rules, err)
		},
	}
}

func policiesSet(f *pflag.FlagSet) session.Command {
	var rule topicpolicy.Rule
	f.StringVar(&rule.Min, "min", "", "the lowest `NUMBER`, or forever")
	f.StringVar(&rule.Max, "max", "", "the highest `NUMBER`, or forever")
	f.StringSliceVar(&rule.Allowed, "allow", nil, "the allowed `VALUE,...`")
	f.BoolVar(&rule.Forbidden, "forbid", false, "topics may not set the config")
	f.StringVar(&rule.Pattern, "pattern", "", "a `REGEXP` that the whole name must match")
	f.StringVar(&rule.Except, "except", "", "exempt the topics whose whole name matches a `REGEXP`")
	f.BoolVar(&rule.OrDefault, "or-default", false, "also allow the cluster's default value")
	f.StringVar(&rule.Message, "message", "", "the `TEXT` that a refused client gets")
	tenant := f.String("tenant", "", "set it for the tenant `NAME` instead of the cluster")
	return session.Command{
		Use: "set SUBJECT", Short: "Set the policy for a subject, replacing its last one", Risky: true,
		Long: "SUBJECT is name, partitions, replicas or a topic config. Existing topics are not changed; --dry-run lists those that break the policy.",
		Examples: []string{
			"policies set replicas --min 3", "policies set retention.ms --max 30d --dry-run",
			"policies set name --pattern '[a-z0-9.-]+' --tenant acme --message 'Use lower case.'",
		},
		AdminPort:    true,
		RequiredRole: kafkaadmin.TenantAdmin,
		Run: func(ctx context.Context, s *session.Session, args []string) error {
			rule.Subject = args[0]
			rule, err := kafkaadmin.PlainRule(rule)
			if err != nil {
				return session.AsUsage(err)
			}
			if s.DryRun {
				_, err := printViolations(ctx, s, *tenant, &rule)
				return err
			}
			rules, err := changeRule(ctx, s, *tenant, rule.Subject, rule.Encode())
			other := func(r report.TopicRule) bool { return r.Subject != rule.Subject || r.Tenant != *tenant }
			rules = slices.DeleteFunc(rules, other)
			return printRules(s, rules, err)
		},
	}
}

func policiesRemove(f *pflag.FlagSet) session.Command {
	tenant := f.String("tenant", "", "remove it from the tenant `NAME` instead of the cluster")
	return session.Command{
		Use: "remove SUBJECT", Short: "Remove the policy for a subject", Risky: true,
		Examples: []string{"policies remove flush.messages --tenant acme"}, AdminPort: true,
		RequiredRole: kafkaadmin.TenantAdmin,
		Run: func(ctx context.Context, s *session.Session, args []string) error {
			if s.DryRun {
				return s.DoneUnless(checkRuleExists(ctx, s, *tenant, args[0]), "SUBJECT", session.StatusValid, args[0])
			}
			_, err := changeRule(ctx, s, *tenant, args[0], "")
			return s.DoneUnless(err, "SUBJECT", "removed", args[0])
		},
	}
}

func policiesCheck(f *pflag.FlagSet) session.Command {
	tenant := f.String("tenant", "", "only the topics of the tenant `NAME`")
	return session.Command{
		Use: "check", Short: "List the topics that break a policy; the exit code is 3 if there are any", Examples: []string{"policies check"},
		AdminPort: true,
		Run: func(ctx context.Context, s *session.Session, _ []string) error {
			n, err := printViolations(ctx, s, *tenant, nil)
			if err == nil && n > 0 {
				return fmt.Errorf("%w %s of topic policies", session.ErrFound, phrase.Count(n, "violation"))
			}
			return err
		},
	}
}
