package plan

import (
	"slices"
	"strings"

	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/kafka/acl"
)

// onlyThere is the reason for an ACL that a primary does not take from its standby.
const onlyThere = "only the source has it; it follows" + untilSwap

// FenceACL returns the ACL that denies all writes to a topic.
func FenceACL(topic string) acl.Binding {
	return acl.Binding{
		Pattern:   acl.Pattern{Type: acl.Topic, Name: topic, PatternType: acl.Literal},
		Principal: acl.Everyone, Host: acl.Wildcard, Operation: acl.Write, Permission: acl.Deny,
	}
}

// SourceACLs is what a source says of its ACLs.
type SourceACLs struct {
	Bindings []acl.Binding
	// TookOver is set if the source has ended a mirror of this cluster. Revoked then has the keys of the rights that both clusters
	// had, and that it has deleted.
	TookOver bool
	Revoked  map[string]bool
	// Users have a password at the source. It is nil if the source does not tell.
	Users map[string]bool
}

// ACLPlan has the ACLs to create and to delete, in their stored form.
type ACLPlan struct {
	LedgerPlan
	Create, Delete []acl.Binding
}

// knownACL is an ACL that the source, this cluster or the link's ledger has, by the source's names.
type knownACL struct {
	acl.Binding
	stored      acl.Binding
	key         string
	there, here bool
}

// aclPlanner makes one ACLPlan.
type aclPlanner struct {
	Access
	ACLPlan
	source SourceACLs
	// allEnded says that all of the link's mirrors have ended.
	allEnded bool
	// following are the ALLOWs that follow, and stranded those that stay here although the source lacks them.
	following, stranded []acl.Binding
	// lost are the DENYs that cannot be copied.
	lost []acl.Binding
	// deleted has the principals whose passwords the source has deleted.
	deleted map[string]bool
}

// ACLs plans for the source's ACLs. Only the principal gets a tenant's prefix: that alone confines an ACL to the tenant, with its
// wildcards.
func (a Access) ACLs(source SourceACLs) ACLPlan {
	p := aclPlanner{Access: a, ACLPlan: ACLPlan{LedgerPlan: a.newLedger()}, source: source, allEnded: a.Mirrors.AllEnded()}
	all := p.known()
	p.noteUsers(all)
	for _, k := range all {
		if k.Permission == acl.Deny && k.there && len(k.key) > maxKeyBytes {
			p.lost = append(p.lost, k.Binding)
		}
	}
	for _, k := range all {
		if k.Permission != acl.Deny {
			p.planAllow(k)
		}
	}
	for _, k := range all {
		if k.Permission == acl.Deny {
			p.planDeny(k)
		}
	}
	return p.ACLPlan
}

func (p *aclPlanner) known() (all []knownACL) {
	seen := map[acl.Binding]bool{}
	add := func(stored acl.Binding, there bool) {
		if _, user, _ := strings.Cut(stored.Principal, ":"); seen[stored] || !p.Link.Prefix.Owns(user) || p.Link.TenantOf(user) != "" {
			return
		}
		k := knownACL{stored, stored, mirror.ACLKey(stored), there, p.Image.ACLIndex().Contains(stored)}
		k.Principal = p.Link.Prefix.CutFromPrincipal(stored.Principal)
		all = append(all, k)
		seen[stored] = true
	}
	for _, b := range p.source.Bindings {
		if _, user, _ := strings.Cut(b.Principal, ":"); Visible(p.Link, user) {
			b.Principal = p.Link.Prefix.AddToPrincipal(b.Principal)
			add(b, true)
		}
	}
	for key := range p.created {
		if b, isACL := mirror.ParseACLKey(key); isACL {
			add(b, false)
		}
	}
	for record := range p.Image.ACLs() {
		add(acl.FromRecord(record), false)
	}
	return all
}

// planAllow decides on one ALLOW. A right that is revoked in either cluster must end, and the ledger tells a revocation from a new grant. An
// ALLOW that only the source has is new if the ledger lacks it, and was deleted here if the ledger has it. An ALLOW that only this cluster has
// was revoked at the source if the ledger has it, and is the operator's own if not.
func (p *aclPlanner) planAllow(k knownACL) {
	entry := p.created[k.key]
	name := k.String()
	unfit := p.whyNotCopied(k)
	switch {
	case !p.Selects(k.Principal):
		p.forget(k)
		if k.there {
			p.Unselected = append(p.Unselected, name)
		}
	case p.isFrozen(k.Binding):
		// The ledger keeps the entry while either cluster has the ALLOW. If it is deleted here and the source later becomes a mirror of this
		// cluster, the entry tells the source that the right was revoked.
		if !k.there && !k.here {
			p.forget(k)
		}
	case k.there && p.deleted[k.Principal]:
		p.Skipped[name] = "the source has deleted its user; if that logs in another way now, add the ACL here"
		if entry != "" {
			p.remove(k)
		}
	case k.there && unfit != "":
		p.Skipped[name] = unfit
		if entry != "" && entry != mirror.ACLAdopted {
			p.remove(k)
		} else {
			p.forget(k)
		}
	case k.there:
		p.followAllow(k)
	case entry != "", unfit == "" && p.source.Revoked[mirror.ACLKey(k.Binding)]:
		if p.remove(k) {
			return
		}
	case p.source.TookOver:
		p.Skipped[name] = p.onlyHere()
	}
	if k.here && !k.there {
		p.stranded = append(p.stranded, k.Binding)
	}
}

// followAllow handles a selected ALLOW that the source has. It creates the ALLOW here, unless it exists, was deleted here, or this cluster is the
// primary.
func (p *aclPlanner) followAllow(k knownACL) {
	switch entry := p.created[k.key]; {
	case k.here && entry == "":
		p.StoreAfter[k.key] = mirror.ACLAdopted
	case entry == "" && p.LedgerPlan.taken(k.key) != "":
		p.Skipped[k.String()] = "the source took it from here, where it was deleted; delete it there too, or add it here again"
		return
	case p.primary && !k.here && (entry == "" || entry == mirror.ACLCreating):
		p.Skipped[k.String()] = onlyThere
		return
	case entry == "":
		p.Create = append(p.Create, k.stored)
		p.StoreBefore[k.key] = mirror.ACLCreating
		p.StoreAfter[k.key] = mirror.ACLCreated
	case entry == mirror.ACLCreating:
		p.StoreAfter[k.key] = mirror.ACLCreated
		if !k.here {
			p.Create = append(p.Create, k.stored)
		}
	case !k.here:
		p.Skipped[k.String()] = "it was deleted here; delete it at the source too, or add it here again"
		return
	}
	p.following = append(p.following, k.Binding)
	if user, isUser := strings.CutPrefix(k.Principal, "User:"); isUser && user != acl.Wildcard {
		p.Users[user] = true
	}
}

// planDeny copies and keeps a DENY for as long as an ALLOW that it limits, whether or not the link selects it.
func (p *aclPlanner) planDeny(k knownACL) {
	entry := p.created[k.key]
	name := k.String()
	unfit := p.whyNotCopied(k)
	limited := func(allow acl.Binding) bool { return limits(k.Binding, allow) }
	selected := p.Selects(k.Principal)
	frozen := p.isFrozen(k.Binding)
	needed := !isFence(k.Binding) && len(k.key) <= maxKeyBytes && slices.ContainsFunc(p.following, limited)
	switch {
	case k.there && (needed || selected && !frozen && unfit == ""):
		p.followDeny(k)
	case !selected && !needed:
		p.forget(k)
		if k.there {
			p.Unselected = append(p.Unselected, name)
		}
	case !k.there && !k.here:
		p.forget(k)
	case frozen:
	case k.there:
		p.Skipped[name] = unfit
	case entry == "":
		if p.source.TookOver && unfit == "" {
			p.Skipped[name] = p.onlyHere()
		}
	case slices.ContainsFunc(p.stranded, limited):
		p.Skipped[name] = "the source has deleted it, but it limits an ALLOW that only this cluster has"
	default:
		p.remove(k)
	}
}

func (p *aclPlanner) followDeny(k knownACL) {
	switch {
	case k.here:
	case p.primary:
		p.Skipped[k.String()] = onlyThere
	default:
		p.Create = append(p.Create, k.stored)
		if p.created[k.key] == "" {
			p.StoreBefore[k.key] = mirror.ACLCreated
		}
	}
}

func (p *aclPlanner) forget(k knownACL) {
	if p.created[k.key] != "" {
		p.StoreAfter[k.key] = ""
	}
}

// remove plans to delete an ACL here and from the ledger, and reports whether it does. A primary does not take deletions from its standby, except
// for an ALLOW on a topic that it has reversed.
func (p *aclPlanner) remove(k knownACL) bool {
	ofReversed := k.Permission == acl.Allow && isOneTopic(k.Binding) && p.Roles.Reversed[k.Name]
	if k.here && p.primary && !ofReversed {
		p.Skipped[k.String()] = "it would be deleted here" + untilSwap
		return false
	}
	p.forget(k)
	if k.here {
		p.Delete = append(p.Delete, k.stored)
	}
	return true
}

// isFrozen reports whether an ACL stays as it is, because the mirrors that it is about have ended.
func (p *aclPlanner) isFrozen(b acl.Binding) bool {
	isOnEndedMirror := isOneTopic(b) && p.Mirrors[b.Name].Local != nil && !p.Mirrors[b.Name].IsMirror()
	return p.allEnded || isOnEndedMirror
}

func (p *aclPlanner) whyNotCopied(k knownACL) string {
	switch {
	case isFence(k.Binding):
		return "it is what fences a source"
	case isOneTopic(k.Binding) && p.Mirrors[k.Name].Local == nil && p.Image.TopicByName(p.Link.Prefix.Add(k.Name)) != nil:
		return "the topic of that name here is not the link's"
	case len(k.key) > maxKeyBytes:
		return "its names are too long"
	case slices.ContainsFunc(p.lost, func(deny acl.Binding) bool { return limits(deny, k.Binding) }):
		return "a DENY that limits it cannot be copied"
	}
	return ""
}

func isOneTopic(b acl.Binding) bool {
	return b.Type == acl.Topic && b.PatternType == acl.Literal && b.Name != acl.Wildcard
}

func isFence(b acl.Binding) bool { return isOneTopic(b) && b == FenceACL(b.Name) }

// limits reports whether a DENY may refuse a request that an ALLOW permits. It takes all hosts to overlap, and every operation to
// imply describing.
func limits(deny, allow acl.Binding) bool {
	if deny.Principal != allow.Principal && deny.Principal != acl.Everyone && allow.Principal != acl.Everyone {
		return false
	}
	resources := deny.Type == allow.Type && (deny.Covers(allow.Name) || allow.Covers(deny.Name))
	operations := []acl.Operation{acl.All, acl.Describe, acl.DescribeConfigs, allow.Operation}
	return resources && (allow.Operation == acl.All || slices.Contains(operations, deny.Operation))
}
