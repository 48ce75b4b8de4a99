package naming

import (
	"slices"

	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/extensions/tenantname"
	"chancery.example/chancery.git/services/extensions/topicpolicy"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// deadInPolicy returns the regular expressions of a rule that name a tenant, such as @acme/.*. They are dead, which means that they
// can never match: a rule is matched against a topic's name without its tenant.
func deadInPolicy(rule topicpolicy.Rule) []string {
	return slices.DeleteFunc([]string{rule.Pattern, rule.Except}, func(expression string) bool {
		names, hasPrefix := tenantname.InExpression(expression)
		return names == nil && !hasPrefix
	})
}

// CheckPolicy refuses the expressions of a rule for topics that can never match, unless the rule that it replaces has them.
func CheckPolicy(rule topicpolicy.Rule, stored []*topicpolicy.Compiled) error {
	var old topicpolicy.Rule
	for _, other := range stored {
		if other.Subject == rule.Subject {
			old = other.Rule
		}
	}
	for _, expression := range deadInPolicy(rule) {
		if !slices.Contains(deadInPolicy(old), expression) {
			return errcode.InvalidConfig.Errorf("%.200q names a tenant, but rules see a topic's name without its tenant: "+
				"leave the tenant out of the expression, and set the rule for that tenant", expression)
		}
	}
	return nil
}

// selector is one expression of a link.
type selector struct{ setting, expression string }

// deadInLink returns the expressions of a link that name a tenant, although they are matched against the names that the source lists.
func deadInLink(tenants *tenant.Set, link *mirror.Link) (dead []selector) {
	add := func(setting string, s mirror.Selection, isDead func(tenantName string) bool) {
		for i, expression := range slices.Concat(s.Include, s.Exclude) {
			names, hasPrefix := tenantname.InExpression(expression)
			hidden := hasPrefix && link.Tenant != "" && i < len(s.Include) // A link into a tenant takes nothing of other tenants.
			if hidden || slices.ContainsFunc(names, isDead) {
				dead = append(dead, selector{setting, expression})
			}
		}
	}
	exists := func(name string) bool { return tenants.Named(name) != nil }
	// The cluster that a tenant comes from may well have groups and client ids that begin with the tenant's name.
	isOther := func(name string) bool { return exists(name) && name != link.Tenant }
	add("topics", link.Topics, func(string) bool { return true })
	add("acls", link.ACLs, exists)
	add("groups", link.Groups, isOther)
	add("quotas", link.Quotas, isOther)
	return dead
}

// CheckLink refuses the expressions of a link that cannot match what they name, unless it has had them before. Old may be nil.
func CheckLink(tenants *tenant.Set, link, old *mirror.Link) error {
	var kept []selector
	if old != nil {
		kept = deadInLink(tenants, old)
	}
	for _, s := range deadInLink(tenants, link) {
		if !slices.Contains(kept, s) {
			return errcode.InvalidConfig.Errorf("Among the link's %s, %.200q names a tenant, but a link selects by the names that its source "+
				"lists. Give the link that tenant's credentials, and leave the tenant out of the expression. For a real @, write [@].",
				s.setting, s.expression)
		}
	}
	return nil
}
