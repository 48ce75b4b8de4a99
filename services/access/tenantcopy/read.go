// Package tenantcopy reads from the metadata what a link copies of a tenant: its settings, users, ACLs and quotas. What is copied is
// said to follow. The source cluster answers the link with such a copy, and the standby compares it with the copy of its own tenant.
//
// It is pure. Its results have the users' stored keys if the image has them, and must never be logged.
package tenantcopy

import (
	"cmp"
	"encoding/json"
	"slices"
	"strconv"
	"strings"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/kafka/acl"
	"chancery.example/chancery.git/services/kafka/principal"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// Copies has tenants by their prefixes.
type Copies map[tenant.Prefix]*mirror.TenantCopy

// Read returns the copies of some tenants, in one pass over the metadata.
func Read(image metadata.Reader, tenants []*tenant.Tenant) Copies {
	all := make(Copies, len(tenants))
	for _, t := range tenants {
		all[t.Prefix] = ofTenant(image, t)
	}
	if len(all) == 0 {
		return all
	}
	all.addACLs(image)
	all.addUsers(image)
	all.addQuotas(image)
	all.addConfigs(image, metadata.ResourceGroup, mirror.GroupConfig)
	all.addConfigs(image, metadata.ResourceClientMetrics, mirror.Subscription)
	for _, token := range image.DelegationTokens() {
		if c := all[tenant.PrefixOfPrincipal(token.Owner)]; c != nil {
			c.Stays["delegation tokens"] = "they are valid only in the cluster that has issued them, so their clients need new ones"
		}
	}
	for _, c := range all {
		finish(c, LedgerOf(image, c.Prefix))
	}
	return all
}

// TenantCopy.Stays lists what a link cannot copy. These are its keys for what the operator of a standby can set up there instead.
const (
	Listeners   = "listeners"
	ServerNames = "server.names"
	// PasswordOf is followed by a principal.
	PasswordOf = "password of "
)

func ofTenant(image metadata.Reader, t *tenant.Tenant) *mirror.TenantCopy {
	c := &mirror.TenantCopy{Name: t.Name, Prefix: t.Prefix, ClusterID: t.ClusterID, Stays: map[string]string{}}
	for key, value := range metadata.TenantConfigs(image, t.Name) {
		if Follows(key) {
			add(c, mirror.TenantConfig, "", key, value)
		} else if key == Listeners || key == ServerNames {
			c.Stays[key] = "the source has " + value + ", which belongs to its network; set the tenant's own here, or log in as @" + t.Name + "/USER"
		} else if tenant.IsPoolKey(key) {
			c.Stays[key] = "the source has the pool " + value + ", and pools do not follow; choose one with 'chancery tenants alter " + t.Name + " " + key + "=POOL'"
		}
	}
	for key, members := range Members(t) {
		for _, member := range members {
			add(c, mirror.TenantMember, member, key, "true")
		}
	}
	for _, member := range t.Principals {
		if image.HasScramUser(strings.TrimPrefix(member, principal.User(""))) {
			c.Stays[PasswordOf+member] = "it is the operator's user; create it here, and see that the tenant's principals have it"
		}
	}
	for subject, rule := range metadata.Policy(image, t.Prefix) {
		add(c, mirror.Policy, "", subject, rule)
	}
	c.Settings = append(c.Settings, metadata.CopiedPast(image, t.Prefix)...)
	for _, link := range image.Mirrors().Links() {
		if link.Prefix == t.Prefix {
			c.Stays["link "+link.Name] = "it leads into the tenant at the source; its mirrors follow as ordinary topics"
		}
	}
	c.Shares = sharesOf(image, t.Prefix)
	return c
}

// PrincipalsKey lists a tenant's users that are not stored under its prefix.
const PrincipalsKey = "principals"

// Members returns a tenant's lists of principals by their keys.
func Members(t *tenant.Tenant) map[string][]string {
	return map[string][]string{PrincipalsKey: t.Principals, tenant.SuperUsersKey: t.SuperUsers}
}

// Follows reports whether a link copies a tenant's config as a mirror.TenantConfig. It does not for those that name a cluster's addresses
// or machines, for the tenant's identity and its closed mark, and for the lists of Members, which are copied entry by entry.
func Follows(key string) bool {
	own := []string{tenant.PrefixKey, tenant.ClusterIDKey, tenant.ClosedKey, Listeners, ServerNames, PrincipalsKey, tenant.SuperUsersKey}
	return !slices.Contains(own, key) && !tenant.IsPoolKey(key)
}

func sharesOf(image metadata.Reader, reader tenant.Prefix) (shares []mirror.Share) {
	for _, t := range image.SharedWith(reader).All() {
		share := mirror.Share{As: reader.Cut(t.Name), Topic: image.Topic(t.ID).Name, TopicID: t.ID.String()}
		if state := image.Mirrors().Topic(t.ID); state != nil {
			share.SourceID = state.SourceID
		}
		shares = append(shares, share)
	}
	return shares
}

func add(c *mirror.TenantCopy, kind mirror.SettingKind, of, key, value string) {
	c.Settings = append(c.Settings, mirror.Setting{SettingName: mirror.SettingName{Kind: kind, Of: of, Key: key}, Value: value})
}

func (all Copies) addACLs(image metadata.Reader) {
	for record := range image.ACLs() {
		if c := all[tenant.PrefixOfPrincipal(record.Principal)]; c != nil {
			c.ACLs = append(c.ACLs, mirror.ACLKey(acl.FromRecord(record)))
		}
	}
}

func (all Copies) addUsers(image metadata.Reader) {
	credentials := map[string][]mirror.Credential{}
	for id, record := range image.ScramCredentials() {
		if all[tenant.PrefixOf(id.User)] != nil {
			credentials[id.User] = append(credentials[id.User], mirror.Credential(*record))
		}
	}
	for name, own := range credentials {
		slices.SortFunc(own, func(a, b mirror.Credential) int { return cmp.Compare(a.Mechanism, b.Mechanism) })
		c := all[tenant.PrefixOf(name)]
		c.Users = append(c.Users, mirror.User{Name: name, Credentials: own, Revoked: metadata.LastRevocation(image, name)})
	}
}

func (all Copies) addQuotas(image metadata.Reader) {
	for entity, quotas := range image.ClientQuotas() {
		c := all[metadata.QuotaCharge(entity).Tenant]
		if c == nil {
			continue
		}
		parts, _ := json.Marshal(entity.Parts()) // They hold only strings.
		for key, value := range quotas {
			add(c, mirror.Quota, string(parts), key, strconv.FormatFloat(value, 'f', -1, 64))
		}
	}
}

func (all Copies) addConfigs(image metadata.Reader, resource metadata.ResourceType, kind mirror.SettingKind) {
	for _, name := range image.ConfigResources(resource) {
		if c := all[tenant.PrefixOf(name)]; c != nil {
			for key, value := range image.Config(resource, name) {
				add(c, kind, name, key, value)
			}
		}
	}
}

// finish sorts a copy, and marks its overrides.
func finish(c *mirror.TenantCopy, ledger Ledger) {
	slices.SortFunc(c.Settings, func(a, b mirror.Setting) int { return CompareNames(a.SettingName, b.SettingName) })
	slices.SortFunc(c.Users, func(a, b mirror.User) int { return cmp.Compare(a.Name, b.Name) })
	slices.Sort(c.ACLs)
	if len(ledger) == 0 {
		return
	}
	for i, u := range c.Users {
		c.Users[i].CopiedRevocation = ledger.Revocation(u.Name)
	}
	for i, s := range c.Settings {
		c.Settings[i].Override = ledger.HasOverride(s.SettingName, s.Value)
	}
}

// CompareNames orders settings.
func CompareNames(a, b mirror.SettingName) int {
	return cmp.Or(cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Of, b.Of), cmp.Compare(a.Key, b.Key))
}
