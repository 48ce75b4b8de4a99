package plan

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"chancery.example/chancery.git/services/lib/metadata"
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
	Ledger
	Set    map[Quota]float64
	Remove []Quota
}

const quotaKeyFormat = "quota:%t %t %q %t %t %q %q"

// LedgerKey returns the key by which a link remembers a quota.
func (q Quota) LedgerKey() string {
	user, client := q.Entity.User, q.Entity.ClientID
	return fmt.Sprintf(quotaKeyFormat, user.Set, user.Default, user.Name, client.Set, client.Default, client.Name, q.Key)
}

func parseQuotaKey(key string) (q Quota, ok bool) {
	user, client := &q.Entity.User, &q.Entity.ClientID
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
	return name
}

// Quotas plans for the source's quotas. The link remembers the values that it has set: any other local value is an override, and
// stays. Quotas on addresses belong to a cluster's network, and do not follow.
func (a Access) Quotas(source map[Quota]float64) QuotaPlan {
	p := QuotaPlan{Ledger: newLedger(), Set: map[Quota]float64{}}
	created, wanted := Created(a.Image, a.Link), map[string]bool{}
	for q, value := range source {
		if q.Entity.IP.Set || !Visible(a.Link, q.Entity.User.Name) || !Visible(a.Link, q.Entity.ClientID.Name) || !a.selectsEntity(q.Entity, "") {
			continue
		}
		stored := Quota{metadata.QuotaEntity{User: a.storedName(q.Entity.User), ClientID: a.storedName(q.Entity.ClientID)}, q.Key}
		key := stored.LedgerKey()
		local, exists := a.Image.ClientQuota(stored.Entity)[q.Key]
		ours := exists && slices.Contains(strings.Fields(created[key]), quotaText(local))
		if wanted[key] = true; q.Entity.User.Name != "" {
			p.Users[q.Entity.User.Name] = true
		}
		switch {
		case len(key) > maxKeyBytes:
			p.Skipped[q.String()] = "its names are too long"
		case exists && local == value:
		case exists && !ours:
			p.Skipped[q.String()] = "it is set to " + quotaText(local) + " here"
		default:
			p.Set[stored], p.Remember[key], p.Settle[key] = value, quotaText(value), quotaText(value)
			if ours {
				p.Remember[key] += " " + quotaText(local)
			}
		}
	}
	for key, values := range created {
		q, isQuota := parseQuotaKey(key)
		if !isQuota || wanted[key] {
			continue
		}
		local, exists := a.Image.ClientQuota(q.Entity)[q.Key]
		ours := exists && slices.Contains(strings.Fields(values), quotaText(local))
		if p.Settle[key] = ""; ours && a.selectsEntity(q.Entity, string(a.Link.Prefix)) {
			p.Remove = append(p.Remove, q)
		}
	}
	return p
}

func quotaText(value float64) string { return strconv.FormatFloat(value, 'f', -1, 64) }

// selectsEntity reports whether each of an entity's names is selected, without a prefix.
func (a Access) selectsEntity(e metadata.QuotaEntity, prefix string) bool {
	selects := func(n metadata.QuotaName) bool {
		return !n.Set || a.Selects(cmp.Or(strings.TrimPrefix(n.Name, prefix), defaultName))
	}
	return selects(e.User) && selects(e.ClientID)
}

// storedName adds the prefix. A tenant's default is stored under the bare prefix.
func (a Access) storedName(n metadata.QuotaName) metadata.QuotaName {
	if !n.Set || a.Link.Prefix == "" {
		return n
	}
	return metadata.QuotaName{Set: true, Name: string(a.Link.Prefix) + n.Name}
}
