package manifest

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/base/lists"
)

// leaveOthersACLs takes the rules of other teams out of live, and says why for each. A rule for one team's principal on another
// team's topic or group may be in the files of either, so it is pruned only if these files also answer for the resource.
func (m *Manifest) leaveOthersACLs(live resources) (left []string) {
	// Files that give a principal rights on a resource say which rights those are.
	grant := func(a kafkaadmin.ACL) kafkaadmin.ACL {
		a.Operation = 0
		a.Host = ""
		return a
	}
	granted := lists.Index(m.declared.of(ACL), func(r *resource) (kafkaadmin.ACL, bool) { return grant(r.acl), true })
	for _, r := range live.of(ACL) {
		if !granted[grant(r.acl)] && !m.claims[id{ACL, r.owner()}] && m.onOthersResource(r.acl) {
			delete(live, r.id)
			left = append(left, "the files do not manage its resource: acl "+r.name)
		}
	}
	return left
}

// onOthersResource reports whether the files limit themselves to some topics or groups, and a rule reaches beyond those.
func (m *Manifest) onOthersResource(a kafkaadmin.ACL) bool {
	kind := map[kmsg.ACLResourceType]Kind{kmsg.ACLResourceTypeTopic: Topic, kmsg.ACLResourceTypeGroup: Group}[a.ResourceType]
	if kind == "" || len(m.manages[Topic])+len(m.manages[Group]) == 0 {
		return false
	}
	prefixed := a.Pattern == kmsg.ACLResourcePatternTypePrefixed
	if !prefixed && m.declared[id{kind, a.ResourceName}] != nil {
		return false
	}
	return !slices.ContainsFunc(m.manages[kind], func(pattern string) bool {
		open := pattern != "" && pattern[len(pattern)-1] == '*' // Only such a pattern matches all names with a prefix.
		return (open || !prefixed) && matcher(kind, []string{pattern})(a.ResourceName)
	})
}

// leavesToOthers reports whether the files manage the rules of some principals, and a rule is for another one.
func (m *Manifest) leavesToOthers(rule *resource) bool {
	return len(m.manages[ACL]) > 0 && !matcher(ACL, m.manages[ACL])(rule.owner())
}
