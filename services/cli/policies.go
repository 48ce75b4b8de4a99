package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"

	"github.com/spf13/pflag"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/base/units"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/extensions/tenantname"
	"chancery.example/chancery.git/services/extensions/topicpolicy"
)

// changeRule sets a rule in its stored form, or removes it, and returns the rules afterwards.
func (s *session) changeRule(ctx context.Context, tenant, subject, rule string) (rules []report.TopicRule, err error) {
	if !s.port.used() {
		return s.admin.ChangePolicy(ctx, tenant, subject, rule)
	}
	q := url.Values{"tenant": {tenant}, "subject": {subject}, "rule": {rule}}
	err = s.port.Ask(ctx, http.MethodPost, s.port.addresses[0], report.RulesPath, q, &rules)
	return rules, err
}

func (s *session) checkRuleExists(ctx context.Context, tenant, subject string) error {
	rules, err := portRows(ctx, s, report.TopicRules, report.RulesPath, report.Query{TenantName: tenant})
	if err == nil && !slices.ContainsFunc(rules, func(r report.TopicRule) bool { return r.Subject == subject && r.Tenant == tenant }) {
		return fmt.Errorf("there is no such policy for %q: see 'chancery policies list'", subject)
	}
	return err
}

func ruleOwner(r report.TopicRule) string { return cmp.Or(r.Tenant, "(cluster)") }

func (s *session) printRules(rules []report.TopicRule, err error) error {
	return list(s, "policies", append([]report.TopicRule{}, rules...), err, "SUBJECT TENANT MUST-BE MESSAGE", func(r report.TopicRule) row {
		return row{r.Subject, ruleOwner(r), kafkaadmin.Demand(r), r.Message}
	})
}

// printViolations returns how many there are.
func (s *session) printViolations(ctx context.Context, tenant string, rule *topicpolicy.Rule) (int, error) {
	const header = "TOPIC SUBJECT VALUE MUST-BE RULE-OF"
	rows, err := portRows(ctx, s, report.Violations, report.ViolationsPath, report.Query{TenantName: tenant, Rule: rule})
	sortByShownName(s, rows, func(v report.Violation) string { return v.Topic })
	return len(rows), list(s, "violations", append([]report.Violation{}, rows...), err, header, func(v report.Violation) row {
		return row{tenantname.Name(v.Topic), v.Rule.Subject, units.Readable(v.Rule.Subject, v.Value), kafkaadmin.Demand(v.Rule), ruleOwner(v.Rule)}
	})
}

func policiesList(f *pflag.FlagSet) command {
	tenant := f.String("tenant", "", "only the policies that apply to the tenant `NAME`")
	return command{
		use: "list", short: "List the policies", examples: []string{"policies list --tenant acme"}, adminPort: true,
		run: func(ctx context.Context, s *session, _ []string) error {
			return s.printRules(portRows(ctx, s, report.TopicRules, report.RulesPath, report.Query{TenantName: *tenant}))
		},
	}
}

func policiesSet(f *pflag.FlagSet) command {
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
	return command{
		use: "set SUBJECT", short: "Set the policy for a subject, replacing its last one", risky: true,
		long: "SUBJECT is name, partitions, replicas or a topic config. Existing topics are not changed; --dry-run lists those that break the policy.",
		examples: []string{
			"policies set replicas --min 3", "policies set retention.ms --max 30d --dry-run",
			"policies set name --pattern '[a-z0-9.-]+' --tenant acme --message 'Use lower case.'",
		},
		adminPort: true,
		run: func(ctx context.Context, s *session, args []string) error {
			rule.Subject = args[0]
			rule, err := kafkaadmin.PlainRule(rule)
			if err != nil {
				return usageError{err}
			}
			if s.dryRun {
				_, err := s.printViolations(ctx, *tenant, &rule)
				return err
			}
			rules, err := s.changeRule(ctx, *tenant, rule.Subject, rule.Encode())
			other := func(r report.TopicRule) bool { return r.Subject != rule.Subject || r.Tenant != *tenant }
			rules = slices.DeleteFunc(rules, other)
			if err == nil && len(rules) == 1 && rules[0].Except != rule.Except {
				err = errors.New("the policy may apply to all topics, because release 0.7 ignores --except: set it again after the upgrade")
			}
			return s.printRules(rules, err)
		},
	}
}

func policiesRemove(f *pflag.FlagSet) command {
	tenant := f.String("tenant", "", "remove it from the tenant `NAME` instead of the cluster")
	return command{
		use: "remove SUBJECT", short: "Remove the policy for a subject", risky: true,
		examples: []string{"policies remove flush.messages --tenant acme"}, adminPort: true,
		run: func(ctx context.Context, s *session, args []string) error {
			if s.dryRun {
				return s.doneUnless(s.checkRuleExists(ctx, *tenant, args[0]), "SUBJECT", statusValid, args[0])
			}
			_, err := s.changeRule(ctx, *tenant, args[0], "")
			return s.doneUnless(err, "SUBJECT", "removed", args[0])
		},
	}
}

func policiesCheck(f *pflag.FlagSet) command {
	tenant := f.String("tenant", "", "only the topics of the tenant `NAME`")
	return command{
		use: "check", short: "List the topics that break a policy; the exit code is 3 if there are any", examples: []string{"policies check"},
		adminPort: true,
		run: func(ctx context.Context, s *session, _ []string) error {
			n, err := s.printViolations(ctx, *tenant, nil)
			if err == nil && n > 0 {
				return fmt.Errorf("%w %s of topic policies", ErrFound, count(n, "violation"))
			}
			return err
		},
	}
}
