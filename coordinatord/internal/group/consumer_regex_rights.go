package group

import (
	"slices"

	"chancery.example/chancery.git/services/kafka/acl"
)

// regexRights tracks who subscribes to a group's regular expressions. All subscribers of an expression share its result, so it
// matches only the topics that all of them may describe. This is soft state: after a failover, heartbeats rebuild it.
type regexRights struct {
	// subjects has the members that sent a heartbeat with an expression; nil stands for one that ACLs do not apply to.
	subjects map[string]*acl.Subject
	// restricted means that ACLs applied to the last match, and acls are those it used.
	restricted bool
	acls       *acl.Index
	// stale means that the last match did not take every subscriber into account.
	stale bool
}

// note records who has sent a member's heartbeat. It never clears stale: only a match does.
func (r *regexRights) note(member string, s *acl.Subject, newExpression bool) {
	if r.subjects == nil {
		r.subjects = map[string]*acl.Subject{}
	}
	switch old := r.subjects[member]; {
	case old == nil && s == nil:
	// ACLs did not apply to the member and still do not, so it narrows no expression.
	case old == nil || s == nil || *old != *s:
		// The last match has not used the rights that the member has now.
		r.stale = true
	case newExpression:
		// The expression may already have a result for other members, with topics that this one must not see.
		r.stale = true
	}
	r.subjects[member] = s
}

// rightsChanged reports whether the subscribers or their ACLs differ from those of the last match.
func (g *consumerGroup) rightsChanged(acls *acl.Index) bool {
	subscribers := 0
	for _, n := range g.Counts.Regexes {
		subscribers += n
	}
	r := &g.rights
	// Only a match removes subjects. So if there are more of them than subscribers, one has left, and the others may now see more.
	return r.stale || r.restricted && (r.acls != acls || subscribers < len(r.subjects))
}

// subscribers starts a match: it returns the distinct subjects of each expression. An expression whose subscribers have not sent a
// heartbeat since a failover is left out, and keeps its topics until they do.
func (g *consumerGroup) subscribers(acls *acl.Index) map[string][]acl.Subject {
	r := &g.rights
	r.acls = acls
	r.restricted = false
	byExpression := map[string][]acl.Subject{}
	for id, s := range r.subjects {
		mem := g.Members[id]
		if mem == nil || mem.Regex == "" {
			delete(r.subjects, id)
			continue
		}
		list := byExpression[mem.Regex]
		if s != nil && !slices.Contains(list, *s) {
			list = append(list, *s)
			r.restricted = true
		}
		byExpression[mem.Regex] = list
	}
	r.stale = len(byExpression) < len(g.Counts.Regexes)
	return byExpression
}
