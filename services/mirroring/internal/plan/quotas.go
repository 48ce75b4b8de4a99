package plan

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"

	"chancery.example/chancery.git/services/cluster/metadata"
)

// defaultName is what a selection must match for the default user or client id.
const defaultName = "<default>"

// Quota is one setting of an entity.
type Quota struct {
	Entity metadata.QuotaEntity
	Key    string
}

// QuotaPlan has the quotas to set and to remove, in their stored form.
type QuotaPlan struct {
	LedgerPlan
	Set    map[Quota]float64
	Remove []Quota
}

const quotaKeyFormat = "quota:%t %t %q %t %t %q %q"

// LedgerKey returns the key by which a link remembers a quota.
func (q Quota) LedgerKey() string {
	user := q.Entity.User
	client := q.Entity.ClientID
	return fmt.Sprintf(quotaKeyFormat, user.Set, user.Default, user.Name, client.Set, client.Default, client.Name, q.Key)
}

func parseQuotaKey(key string) (q Quota, ok bool) {
	user := &q.Entity.User
	client := &q.Entity.ClientID
	_, err := fmt.Sscanf(key, quotaKeyFormat, &user.Set, &user.Default, &user.Name, &client.Set, &client.Default, &client.Name, &q.Key)
	return q, err == nil
}

func (q Quota) String() string {
	name := q.Key + " of"
	if q.Entity.User.Set {
		name += " user " + cmp.Or(q.Entity.User.Name, defaultName)
	}
	if q.Entity.ClientID.Set {
		name += " client " + cmp.Or(q.Entity.ClientID.Name, defaultName)
	}
	if q.Entity.IP.Set {
		name += " address " + cmp.Or(q.Entity.IP.Name, defaultName)
	}
	return name
}

// Quotas plans for the source's quotas. Those on addresses belong to a cluster's network, and do not follow.
func (a Access) Quotas(source map[Quota]float64) QuotaPlan {
	p := QuotaPlan{LedgerPlan: a.newLedger(), Set: map[Quota]float64{}}
	wanted := map[string]bool{}
	for q, value := range source {
		if !Visible(a.Link, q.Entity.User.Name) || !Visible(a.Link, q.Entity.ClientID.Name) {
			continue
		}
		if q.Entity.IP.Set || !a.selectsEntity(q.Entity, "") {
			p.Unselected = append(p.Unselected, q.String())
			continue
		}
		stored := a.storedQuota(q)
		wanted[stored.LedgerKey()] = true
		if q.Entity.User.Name != "" {
			p.Users[q.Entity.User.Name] = true
		}
		if p.follow(stored.LedgerKey(), q.String(), quotaText(value), a.localQuota(stored)) {
			p.Set[stored] = value
		}
	}
	for key := range p.created {
		q, isQuota := parseQuotaKey(key)
		if !isQuota || wanted[key] {
			continue
		}
		if !a.selectsEntity(q.Entity, string(a.Link.Prefix)) {
			p.StoreAfter[key] = ""
		} else if p.unfollow(key, a.Link.Prefix.CutFromText(q.String()), a.localQuota(q)) {
			p.Remove = append(p.Remove, q)
		}
	}
	for key := range a.Taken {
		q, isQuota := parseQuotaKey(key)
		if stored := a.storedQuota(q); isQuota && !wanted[stored.LedgerKey()] && a.selectsEntity(q.Entity, "") {
			p.noteMissing(stored.LedgerKey(), q.String(), a.localQuota(stored))
		}
	}
	return p
}

func quotaText(value float64) string { return strconv.FormatFloat(value, 'f', -1, 64) }

func (a Access) localQuota(stored Quota) string {
	if value, exists := a.Image.ClientQuota(stored.Entity)[stored.Key]; exists {
		return quotaText(value)
	}
	return ""
}

// selectsEntity reports whether each of an entity's names is selected, without a prefix.
func (a Access) selectsEntity(e metadata.QuotaEntity, prefix string) bool {
	selects := func(n metadata.QuotaName) bool {
		return !n.Set || a.Selects(cmp.Or(strings.TrimPrefix(n.Name, prefix), defaultName))
	}
	return selects(e.User) && selects(e.ClientID)
}

func (a Access) storedQuota(q Quota) Quota {
	return Quota{metadata.QuotaEntity{User: a.storedName(q.Entity.User), ClientID: a.storedName(q.Entity.ClientID)}, q.Key}
}

// storedName adds the prefix. A tenant's default is stored under the bare prefix.
func (a Access) storedName(n metadata.QuotaName) metadata.QuotaName {
	if !n.Set || a.Link.Prefix == "" {
		return n
	}
	return metadata.QuotaName{Set: true, Name: string(a.Link.Prefix) + n.Name}
}
