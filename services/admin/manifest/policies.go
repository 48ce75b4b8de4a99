package manifest

import (
	"context"
	"errors"
	"slices"
	"strings"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/base/units"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/extensions/topicpolicy"
)

// ruleKey is a policy's only setting, because a rule is replaced as a whole. Its value is the rule as files have it.
const ruleKey = "rule"

// splitPolicy reads a name of the form SUBJECT or TENANT/SUBJECT.
func splitPolicy(name string) (owner, subject string) {
	i := strings.Index(name, "/")
	return name[:max(0, i)], name[i+1:]
}

func (p *parser) policy(r *resource, e entry) {
	mistakes := len(p.errs)
	o := p.object(e.value, r.String(), "min", "max", "allow", "forbid", "pattern", "or-default", "except", "message")
	_, subject := splitPolicy(r.name)
	rule, err := kafkaadmin.PlainRule(topicpolicy.Rule{
		Subject: subject, Min: o.text("min"), Max: o.text("max"), Allowed: o.texts("allow"),
		Pattern: o.text("pattern"), Except: o.text("except"), Message: o.text("message"),
		Forbidden: o.choice("forbid", "true", "false") == "true", OrDefault: o.choice("or-default", "true", "false") == "true",
	})
	if strings.HasPrefix(r.name, "/") {
		err = errors.New("the tenant's name before the / is empty")
	}
	if err != nil && len(p.errs) == mistakes {
		p.fail(e.key, "%s: %v", r, err)
	}
	r.rule = rule
	r.settings[ruleKey] = value{text: formatRule(rule), at: r.at}
}

func formatRule(r topicpolicy.Rule) string {
	var parts []string
	for _, part := range [][2]string{
		{"min", scalar(units.Readable(r.Subject, r.Min))}, {"max", scalar(units.Readable(r.Subject, r.Max))}, {"allow", list(r.Allowed)},
		{"pattern", scalar(r.Pattern)}, {"except", scalar(r.Except)}, {"message", scalar(r.Message)},
		{"forbid", map[bool]string{true: "true"}[r.Forbidden]}, {"or-default", map[bool]string{true: "true"}[r.OrDefault]},
	} {
		if !slices.Contains([]string{"", "[]"}, part[1]) && (part[1] != `""` || part[0] == "allow") {
			parts = append(parts, part[0]+": "+part[1])
		}
	}
	return "{" + strings.Join(parts, ", ") + "}"
}

// firstRule returns the rule that a policy has when its tenant is new, in the stored form. It is empty if there is none.
func firstRule(name string) string {
	owner, subject := splitPolicy(name)
	for _, rule := range topicpolicy.ForNewTenants() {
		if owner != "" && rule.Subject == subject {
			return rule.Encode()
		}
	}
	return ""
}

// listPolicies leaves out the rules that a tenant has started with, unless they are named. They protect other tenants.
func (t Target) listPolicies(ctx context.Context, found resources, s selection) error {
	rules, err := report.TopicRules.Get(ctx, t.Admin.Client(), report.TenantQuery{})
	for _, row := range rules.Rows {
		if name := strings.TrimPrefix(row.Tenant+"/"+row.Subject, "/"); s.names[name] || row.Encode() != firstRule(name) {
			found.add(Policy, name).settings[ruleKey] = value{text: formatRule(row.Rule)}
		}
	}
	return err
}

func (r run) policy(ctx context.Context, c *Change) (err error) {
	owner, subject := splitPolicy(c.Name)
	switch {
	case r.checkOnly && !r.created[id{Tenant, owner}]: // It fails for an unknown tenant.
		_, err = report.TopicRules.Get(ctx, r.Admin.Client(), report.TenantQuery{TenantName: owner, Query: report.Query{Limit: 1}})
	case r.checkOnly:
	case c.Action == Delete:
		_, err = r.Admin.ChangePolicy(ctx, owner, subject, firstRule(c.Name))
	default:
		_, err = r.Admin.ChangePolicy(ctx, owner, subject, c.resource.rule.Encode())
	}
	return err
}
