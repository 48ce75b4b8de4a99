package naming

import (
	"cmp"
	"slices"
	"strconv"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/extensions/tenantname"
	"chancery.example/chancery.git/services/extensions/topicpolicy"
	"chancery.example/chancery.git/services/kafka/acl"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/quota/clientquota"
)

// survey finds the literal names in an image. It resolves each stored name as if a client wrote it today. If the result differs, as for
// an ACL that has the principal @acme/alice literally, the rule probably does not do what its author meant, and gets a row.
type survey struct {
	image    metadata.Reader
	operator tenantname.Resolver
	// members are the stored names of the users in tenants' principals, whom the operator has named on purpose.
	members map[string]bool
	rows    []report.LiteralName
}

// LiteralNames returns the rows of report.LiteralNames.
func LiteralNames(image metadata.Reader) []report.LiteralName {
	if len(image.Tenants().All()) == 0 {
		return nil
	}
	s := &survey{image: image, operator: tenantname.ForOperator(image.Tenants()), members: map[string]bool{}}
	for _, t := range image.Tenants().All() {
		for _, member := range t.Principals {
			s.members[clientquota.User(member)] = true
			s.members[t.Prefix.Add(clientquota.User(member))] = true
		}
	}
	for _, find := range []func(){s.users, s.acls, s.quotas, s.superUsers, s.groups, s.tokens, s.expressions} {
		find()
	}
	slices.SortStableFunc(s.rows, func(a, b report.LiteralName) int {
		return cmp.Or(cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Stored.Name, b.Stored.Name),
			cmp.Compare(a.Stored.ACL.Principal, b.Stored.ACL.Principal))
	})
	return s.rows
}

// meant resolves a stored name as if its owner wrote it today.
func (s *survey) meant(kind tenantname.Kind, stored string) (string, error) {
	t := s.image.Tenants().Get(tenant.PrefixOf(stored))
	switch {
	case kind == tenantname.User && s.members[stored]:
		return stored, nil
	case t == nil:
		return s.operator.Resolve(kind, stored)
	}
	name, _ := tenantname.Resolver{Inside: t}.Resolve(kind, t.Prefix.Cut(stored)) // Other names are the tenant's own affair.
	return t.Prefix.Add(name), nil
}

// escaped returns what the operator must write to address a stored name literally, such as @@acme/alice. It has the signature of a
// tenantname.Func, and never fails.
func (s *survey) escaped(kind tenantname.Kind, stored string) (string, error) {
	return s.operator.Escape(kind, stored), nil
}

// add appends the row of a literal rule. meant is how the rule would be stored today, unless it would get a refusal.
func (s *survey) add(row report.LiteralName, meant report.NamedRule, refusal error) {
	if refusal == nil {
		row.Meant = &meant
	}
	row.MayBeIntended = row.MayBeIntended || refusal != nil
	s.rows = append(s.rows, row)
}

// users reports the SCRAM users whose names would be resolved or refused today. If the meant user exists too, the row proposes no new
// name.
func (s *survey) users() {
	seen := map[string]bool{}
	for _, c := range s.image.ScramCredentials() {
		meant, err := s.meant(tenantname.User, c.Name)
		if (meant == c.Name && err == nil) || seen[c.Name] {
			continue
		}
		seen[c.Name] = true
		row := report.LiteralName{Kind: report.UserRule, Stored: report.NamedRule{Name: s.operator.Escape(tenantname.User, c.Name)}}
		if err == nil && s.image.HasScramUser(meant) {
			s.rows = append(s.rows, row)
		} else {
			s.add(row, report.NamedRule{Name: meant}, err)
		}
	}
}

// ReportedACL returns a rule as reports have it.
func ReportedACL(b acl.Binding) report.ACL {
	return report.ACL{
		Principal: b.Principal, Host: b.Host, Permission: int8(b.Permission), Operation: int8(b.Operation),
		ResourceType: int8(b.Type), ResourceName: b.Name, Pattern: int8(b.PatternType),
	}
}

// acls reports the ACLs that would be stored differently or refused today. In a tenant's own ACLs, a group or a transactional id such as
// @acme/app is an ordinary name.
func (s *survey) acls() {
	written := func(b acl.Binding) report.NamedRule {
		b.Principal, _ = tenantname.Func(s.escaped).Principal(b.Principal)
		b.Name, _ = tenantname.Func(s.escaped).Resource(b.Type, b.Name)
		return report.NamedRule{ACL: ReportedACL(b)}
	}
	for r := range s.image.ACLs() {
		stored := acl.FromRecord(r)
		meant, err := tenantname.Func(func(kind tenantname.Kind, name string) (string, error) {
			if mayBeLiteral(stored) && kind == tenantname.Other && tenant.PrefixOfPrincipal(stored.Principal) != "" {
				return name, nil
			}
			return s.meant(kind, name)
		}).ACL(stored)
		if meant != stored || err != nil {
			row := report.LiteralName{Kind: report.ACLRule, Stored: written(stored)}
			row.MayBeIntended = meant.Principal == stored.Principal && mayBeLiteral(stored)
			s.add(row, written(meant), err)
		}
	}
}

// quotas reports the quotas whose entities would be stored differently or refused today. That includes incomplete ones; see quotas.go.
func (s *survey) quotas() {
	var operator Scope
	for entity, limits := range s.image.ClientQuotas() {
		stored := tenantname.Entity{}
		for _, part := range entity.Parts() {
			stored[part.Type] = part.Name
		}
		meant, err := tenantname.Func(s.meant).Entity(stored)
		if err == nil {
			meant, err = tenantname.CompleteEntity(meant)
		}
		if err == nil && operator.storedEntity(meant) == entity {
			continue
		}
		values := map[string]string{}
		for key, limit := range limits {
			values[key] = strconv.FormatFloat(limit, 'f', -1, 64)
		}
		stored, _ = tenantname.Func(s.escaped).Entity(stored)
		row := report.LiteralName{Kind: report.QuotaRule, Stored: report.NamedRule{Entity: stored, Values: values}}
		row.MayBeIntended = entity.User.Name == "" && tenantname.TenantIn(entity.ClientID.Name) != ""
		s.add(row, report.NamedRule{Entity: meant, Values: values}, err)
	}
}

func setting(name, key, value string) report.NamedRule {
	return report.NamedRule{Name: name, Values: map[string]string{key: value}}
}

func (s *survey) superUsers() {
	for _, t := range s.image.Tenants().All() {
		stored := metadata.TenantConfigs(s.image, t.Name)[tenant.SuperUsersKey]
		meant, err := tenantname.Func(func(kind tenantname.Kind, name string) (string, error) {
			user, err := s.meant(kind, t.Prefix.Add(name))
			return t.Prefix.Cut(user), err
		}).Principals(stored)
		if meant != stored {
			row := report.LiteralName{Kind: report.SuperUsersRule, Stored: setting(t.Name, tenant.SuperUsersKey, stored)}
			s.add(row, setting(t.Name, tenant.SuperUsersKey, meant), err)
		}
	}
}

// groups reports the group configs that are stored under a literal group name, and those that name their dead-letter topic literally.
func (s *survey) groups() {
	const key = configdef.DeadLetterTopicConfig
	for _, group := range s.image.ConfigResources(metadata.ResourceGroup) {
		configs := s.image.Config(metadata.ResourceGroup, group)
		if meant, err := s.meant(tenantname.Other, group); meant != group {
			stored := report.NamedRule{Name: s.operator.Escape(tenantname.Other, group), Values: configs}
			s.add(report.LiteralName{Kind: report.GroupRule, Stored: stored, MayBeIntended: true}, report.NamedRule{Name: meant, Values: configs}, err)
		}
		if meant, err := tenantname.Func(s.operator.Resolve).DeadLetterTopic(group, configs[key]); meant != configs[key] || err != nil {
			s.add(report.LiteralName{Kind: report.DeadLetterRule, Stored: setting(group, key, configs[key])}, setting(group, key, meant), err)
		}
	}
}

func (s *survey) tokens() {
	for id, token := range s.image.DelegationTokens() {
		if meant, _ := tenantname.Func(s.meant).Principal(token.Owner); meant != token.Owner {
			owner, _ := tenantname.Func(s.escaped).Principal(token.Owner)
			s.add(report.LiteralName{Kind: report.TokenRule, Stored: setting(id, "owner", owner)}, setting("", "owner", meant), nil)
		}
	}
}

// expressions reports the regular expressions of topic policies and of links that name a tenant in a way that can never match.
func (s *survey) expressions() {
	cache := topicpolicy.Cache{}
	for _, t := range append([]*tenant.Tenant{{}}, s.image.Tenants().All()...) {
		for _, rule := range cache.Rules(metadata.Policy(s.image, t.Prefix)) {
			for _, expression := range deadInPolicy(rule.Rule) {
				s.rows = append(s.rows, report.LiteralName{Kind: report.PolicyRule, Stored: setting(t.Name, rule.Subject, expression)})
			}
		}
	}
	for _, link := range s.image.Mirrors().Links() {
		for _, dead := range deadInLink(s.image.Tenants(), link) {
			stored := setting(link.Name, dead.setting, dead.expression)
			s.rows = append(s.rows, report.LiteralName{Kind: report.LinkRule, Stored: stored, MayBeIntended: dead.setting != "topics"})
		}
	}
}
