package plan

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"chancery.example/chancery.git/services/kafka/acl"
	"chancery.example/chancery.git/services/kafka/mirror"
	"chancery.example/chancery.git/services/lib/metadata"
)

// maxKeyBytes is the longest key that mirror.Remember takes.
const maxKeyBytes = 4000

// Access is what the decisions about ACLs and quotas need.
type Access struct {
	Image   metadata.Reader
	Link    *mirror.Link
	Mirrors Mirrors
	// Selects applies the link's selection of ACLs, or of quotas.
	Selects func(name string) bool
}

// Created returns what a link has made here or at its source, and so may remove.
func Created(image metadata.Reader, link *mirror.Link) map[string]string {
	return image.Config(metadata.ResourceMirror, mirror.CreatedResource(link.Name))
}

// Over reports whether all of a link's mirrors have ended. Nothing follows then, because the source is about to be taken apart.
func (all Mirrors) Over() bool { return len(all) > 0 && len(all.Running()) == 0 }

// Ledger is the part of a plan that is about the link itself. Remember is stored before the plan is carried out and Settle after it,
// so that a crash in between leaves nothing that the link has made but does not know.
type Ledger struct {
	Remember, Settle map[string]string
	Skipped          map[string]string
	// Users are those that have something which follows.
	Users map[string]bool
}

func newLedger() Ledger {
	return Ledger{map[string]string{}, map[string]string{}, map[string]string{}, map[string]bool{}}
}

// FenceACL returns the ACL that denies all writes to a topic.
func FenceACL(topic string) acl.Binding {
	return acl.Binding{
		Pattern:   acl.Pattern{Type: acl.Topic, Name: topic, PatternType: acl.Literal},
		Principal: acl.Everyone, Host: acl.Wildcard, Operation: acl.Write, Permission: acl.Deny,
	}
}

// ACLPlan has the ACLs to create and to delete, in their stored form.
type ACLPlan struct {
	Ledger
	Create, Delete []acl.Binding
}

const aclKeyFormat = "acl:%d %d %d %d %q %q %q"

// ACLKey returns the key by which a link remembers an ACL.
func ACLKey(b acl.Binding) string {
	return fmt.Sprintf(aclKeyFormat, b.Permission, b.Operation, b.Type, b.PatternType, b.Name, b.Principal, b.Host)
}

func parseACLKey(key string) (b acl.Binding, ok bool) {
	_, err := fmt.Sscanf(key, aclKeyFormat, &b.Permission, &b.Operation, &b.Type, &b.PatternType, &b.Name, &b.Principal, &b.Host)
	return b, err == nil
}

// ACLName names an ACL for people.
func ACLName(b acl.Binding) string {
	return fmt.Sprintf("%s %s %s from %s on %s %s %s", b.Permission, b.Operation, b.Principal, b.Host, b.PatternType, b.Type, b.Name)
}

// ACLs plans for the source's ACLs. Only the principal gets a tenant's prefix: that alone confines an ACL to the tenant, with its
// wildcards.
func (a Access) ACLs(source []acl.Binding) ACLPlan {
	p := ACLPlan{Ledger: newLedger()}
	created, wanted := Created(a.Image, a.Link), map[string]bool{}
	for _, b := range source {
		_, user, _ := strings.Cut(b.Principal, ":")
		if !Visible(a.Link, user) || a.hasEnded(b) {
			continue
		}
		if !a.Selects(b.Principal) {
			if b.Principal == acl.Everyone && b.Permission == acl.Deny && b != FenceACL(b.Name) && len(a.Link.ACLs.Include) > 0 {
				p.Skipped[ACLName(b)] = "it limits the selected principals too, but the link does not select " + acl.Everyone
			}
			continue
		}
		stored := b
		stored.Principal = a.Link.Prefix.AddToPrincipal(b.Principal)
		key := ACLKey(stored)
		if why := a.unfit(b, key); why != "" {
			p.Skipped[ACLName(b)] = why
			continue
		}
		if wanted[key] = true; strings.HasPrefix(b.Principal, "User:") && user != acl.Wildcard {
			p.Users[user] = true
		}
		if !a.Image.ACLIndex().Contains(stored) {
			if p.Create = append(p.Create, stored); created[key] == "" {
				p.Remember[key] = "created"
			}
		}
	}
	for _, key := range slices.Sorted(maps.Keys(created)) {
		b, isACL := parseACLKey(key)
		if !isACL || wanted[key] {
			continue
		}
		// What the link no longer follows stays as it is.
		if p.Settle[key] = ""; a.Selects(a.Link.Prefix.CutFromPrincipal(b.Principal)) && !a.hasEnded(b) && a.Image.ACLIndex().Contains(b) {
			p.Delete = append(p.Delete, b)
		}
	}
	return p
}

func isOneTopic(b acl.Binding) bool {
	return b.Type == acl.Topic && b.PatternType == acl.Literal && b.Name != acl.Wildcard
}

func (a Access) hasEnded(b acl.Binding) bool {
	return isOneTopic(b) && a.Mirrors[b.Name].Local != nil && !a.Mirrors[b.Name].IsMirror()
}

func (a Access) unfit(b acl.Binding, key string) string {
	switch {
	case isOneTopic(b) && b == FenceACL(b.Name):
		return "it is what fences a source"
	case isOneTopic(b) && a.Mirrors[b.Name].Local == nil && a.Image.TopicByName(a.Link.Prefix.Add(b.Name)) != nil:
		return "the topic of that name here is not the link's"
	case len(key) > maxKeyBytes:
		return "its names are too long"
	}
	return ""
}
