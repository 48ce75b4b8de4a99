package cli

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"net/url"
	"slices"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/kafka/report"
	"chancery.example/chancery.git/services/kafka/topicpolicy"
)

func (e Env) policies() *cobra.Command {
	c := noun("policies", "Set rules for the topics of the cluster or of a tenant",
		e.policiesList(), e.policiesSet(), e.policiesRemove(), e.policiesCheck())
	c.Aliases = []string{"policy"}
	return c
}

// policyScope is the cluster or a tenant, and the way to it.
type policyScope struct {
	adminPort
	tenant string
}

func (e Env) buildPolicy(p *policyScope, tenantHelp string, spec command) *cobra.Command {
	run := spec.run
	spec.addFlags(func(f *pflag.FlagSet) {
		f.StringVar(&p.tenant, "tenant", "", tenantHelp)
	})
	spec.run = func(ctx context.Context, s *session, args []string) error {
		if p.json {
			s.format = formatJSON
		}
		return run(ctx, s, args)
	}
	return e.buildWith(&p.adminPort, spec)
}

func policyRows[T any](ctx context.Context, s *session, p *policyScope, kind report.Kind[T], path string, rule *topicpolicy.Rule) ([]T, error) {
	if !p.used() {
		return reportRows(ctx, s, kind, report.Query{TenantName: p.tenant, Rule: rule})
	}
	q := url.Values{"tenant": {p.tenant}}
	if rule != nil {
		q.Set("rule", rule.Encode())
	}
	var rows []T
	err := p.Ask(ctx, http.MethodGet, p.addresses[0], path, q, &rows)
	return rows, err
}

// change sets a rule in its stored form, or removes it, and returns the rules afterwards.
func (p *policyScope) change(ctx context.Context, s *session, subject, rule string) (rules []report.TopicRule, err error) {
	if !p.used() {
		return s.admin.ChangePolicy(ctx, p.tenant, subject, rule)
	}
	q := url.Values{"tenant": {p.tenant}, "subject": {subject}, "rule": {rule}}
	err = p.Ask(ctx, http.MethodPost, p.addresses[0], report.RulesPath, q, &rules)
	return rules, err
}

func ruleOwner(r report.TopicRule) string { return cmp.Or(r.Tenant, "(cluster)") }

func (p *policyScope) printRules(s *session, rules []report.TopicRule, err error) error {
	if p.json && err == nil {
		return s.printLine(append([]report.TopicRule{}, rules...))
	}
	return list(s, "rules", rules, err, "SUBJECT TENANT MUST-BE MESSAGE", func(r report.TopicRule) row {
		return row{r.Subject, ruleOwner(r), r.Demand(), r.Message}
	})
}

// printViolations returns how many there are.
func (p *policyScope) printViolations(ctx context.Context, s *session, rule *topicpolicy.Rule) (int, error) {
	rows, err := policyRows(ctx, s, p, report.Violations, report.ViolationsPath, rule)
	if p.json && err == nil {
		return len(rows), s.printLine(append([]report.Violation{}, rows...))
	}
	return len(rows), list(s, "violations", rows, err, "TOPIC SUBJECT VALUE MUST-BE RULE-OF", func(v report.Violation) row {
		return row{v.Topic, v.Rule.Subject, v.Value, v.Rule.Demand(), ruleOwner(v.Rule)}
	})
}

func (e Env) policiesList() *cobra.Command {
	var p policyScope
	return e.buildPolicy(&p, "only the rules that apply to the tenant `NAME`", command{
		use: "list", short: "List the rules", examples: []string{"policies list --tenant acme"},
		run: func(ctx context.Context, s *session, _ []string) error {
			rules, err := policyRows(ctx, s, &p, report.TopicRules, report.RulesPath, nil)
			return p.printRules(s, rules, err)
		},
	})
}

func (e Env) policiesSet() *cobra.Command {
	var p policyScope
	var rule topicpolicy.Rule
	var dryRun bool
	return e.buildPolicy(&p, "set it for the tenant `NAME` instead of the cluster", command{
		use: "set SUBJECT", short: "Set the rule for a subject, replacing its last one", risky: true,
		long: "SUBJECT is name, partitions, replicas or a topic config. Existing topics are not changed.",
		examples: []string{
			"policies set replicas --min 3", "policies set retention.ms --max 30d --dry-run",
			"policies set name --pattern '[a-z0-9.-]+' --tenant acme --message 'Use lower case.'",
		},
		flags: func(f *pflag.FlagSet) {
			f.StringVar(&rule.Min, "min", "", "the lowest `NUMBER`, or forever")
			f.StringVar(&rule.Max, "max", "", "the highest `NUMBER`, or forever")
			f.StringSliceVar(&rule.Allowed, "allow", nil, "the allowed `VALUE,...`")
			f.BoolVar(&rule.Forbidden, "forbid", false, "topics may not set the config")
			f.StringVar(&rule.Pattern, "pattern", "", "a `REGEXP` that the whole name must match")
			f.BoolVar(&rule.OrDefault, "or-default", false, "also allow the cluster's default value")
			f.StringVar(&rule.Message, "message", "", "the `TEXT` that a refused client gets")
			f.BoolVar(&dryRun, "dry-run", false, "only list the existing topics that break the rule")
		},
		run: func(ctx context.Context, s *session, args []string) error {
			rule.Subject = args[0]
			rule, err := kafkaadmin.PlainRule(rule)
			if err != nil {
				return usageError{err}
			}
			if dryRun {
				_, err := p.printViolations(ctx, s, &rule)
				return err
			}
			rules, err := p.change(ctx, s, rule.Subject, rule.Encode())
			other := func(r report.TopicRule) bool { return r.Subject != rule.Subject || r.Tenant != p.tenant }
			return p.printRules(s, slices.DeleteFunc(rules, other), err)
		},
	})
}

func (e Env) policiesRemove() *cobra.Command {
	var p policyScope
	return e.buildPolicy(&p, "remove it from the tenant `NAME` instead of the cluster", command{
		use: "remove SUBJECT", short: "Remove the rule for a subject", risky: true,
		examples: []string{"policies remove flush.messages --tenant acme"},
		run: func(ctx context.Context, s *session, args []string) error {
			if _, err := p.change(ctx, s, args[0], ""); err != nil {
				return err
			}
			if p.json {
				return s.printLine(outcome{args[0], "removed"})
			}
			return s.done("SUBJECT", "removed", nil, args[0])
		},
	})
}

func (e Env) policiesCheck() *cobra.Command {
	var p policyScope
	return e.buildPolicy(&p, "only the topics of the tenant `NAME`", command{
		use: "check", short: "List the topics that break a rule; the exit code is 3 if there are any", examples: []string{"policies check"},
		run: func(ctx context.Context, s *session, _ []string) error {
			n, err := p.printViolations(ctx, s, nil)
			if err == nil && n > 0 {
				return fmt.Errorf("%w %s of topic policies", ErrFound, count(n, "violation"))
			}
			return err
		},
	})
}
