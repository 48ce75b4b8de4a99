package plan

import (
	"strings"

	"chancery.example/chancery.git/services/kafka/acl"
)

// A source keeps the ACLs of a user that it deletes, and the standby keeps the password. So the ledger has each user with ACLs whose
// password the link has seen there. Only that tells a deleted user from one that logs in another way.
const (
	userKey     = "user:"
	userSeen    = "seen"
	userDeleted = "deleted"
)

// noteUsers finds the deleted users among those that the source allows something. They stay so while the source does not tell.
func (p *aclPlanner) noteUsers(all []knownACL) {
	p.deleted = map[string]bool{}
	wanted := map[string]string{}
	for _, k := range all {
		user, isUser := strings.CutPrefix(k.Principal, "User:")
		if !k.there || !isUser || k.Permission != acl.Allow || len(user) > maxKeyBytes/2 || !p.Selects(k.Principal) {
			continue
		}
		entry := p.created[userKey+user]
		if p.source.Users[user] {
			entry = userSeen
		} else if p.source.Users != nil && entry != "" {
			entry = userDeleted
		}
		wanted[userKey+user] = entry
		p.deleted[k.Principal] = entry == userDeleted
	}
	for key, entry := range wanted {
		if p.created[key] != entry && !p.allEnded {
			p.StoreAfter[key] = entry
		}
	}
	for key := range p.created {
		if strings.HasPrefix(key, userKey) && wanted[key] == "" {
			p.StoreAfter[key] = ""
		}
	}
}
