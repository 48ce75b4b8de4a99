package metadata

import (
	"iter"
	"slices"

	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/scram"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// This file keeps, in each image, a running count of what every tenant has in the metadata: its topics, partitions, ACLs, users and so
// on, and their bytes. The controller checks the tenant's limits against it. For each entry that a delta touches, the old version's
// Charge is subtracted and the new one's is added.

// holding is what the metadata has under one tenant's prefix; immutable. With it, neither a limit nor a tenant's listing has to look
// at the entries of others.
type holding struct {
	usage tenant.Amounts
	// topics are sorted names.
	topics []string
}

// TenantUsage returns what a tenant uses of the limits that the controller counts.
func (i *Image) TenantUsage(p tenant.Prefix) tenant.Amounts {
	if h := i.holdings.get(p); h != nil {
		return h.usage
	}
	return tenant.Amounts{}
}

// TopicsOf returns the topics that a prefix owns, in no order. The empty prefix owns all.
func (i *Image) TopicsOf(p tenant.Prefix) iter.Seq[*Topic] {
	if p == "" {
		return i.Topics()
	}
	return func(yield func(*Topic) bool) {
		h := i.holdings.get(p)
		for n, ok := 0, h != nil; ok && n < len(h.topics); n++ {
			ok = yield(i.TopicByName(h.topics[n]))
		}
	}
}

// Charge is what an entry of the metadata counts towards the limits of its tenant.
type Charge struct {
	// Tenant is empty if the entry is no tenant's.
	Tenant tenant.Prefix
	tenant.Amounts
}

func chargeOf(p tenant.Prefix, l tenant.Limit, bytes int) Charge {
	c := Charge{Tenant: p}
	c.Amounts[l] = 1
	c.Amounts[tenant.MetadataBytes] = int64(bytes)
	return c
}

// TopicCharge is the charge of a topic without its configs. Its name is short, and so is left out.
func TopicCharge(name string, partitions int) Charge {
	c := chargeOf(tenant.PrefixOf(name), tenant.Topics, 0)
	c.Amounts[tenant.Partitions] = int64(partitions)
	return c
}

// ConfigCharge is the charge of a resource's configs. Each key is stored with the resource's name.
func ConfigCharge(r ConfigResource, configs map[string]string) (c Charge) {
	if r.Type != ResourceTopic && r.Type != ResourceGroup && r.Type != ResourceClientMetrics {
		return c
	}
	c.Tenant = tenant.PrefixOf(r.Name)
	if c.Tenant == "" || len(configs) == 0 {
		return c
	}
	for key, value := range configs {
		c.Amounts[tenant.MetadataBytes] += int64(len(r.Name) + len(key) + len(value))
	}
	switch r.Type {
	case ResourceGroup:
		c.Amounts[tenant.GroupConfigs] = 1
	case ResourceClientMetrics:
		c.Amounts[tenant.MetricsSubscriptions] = 1
	default:
	}
	return c
}

// ACLCharge is the charge of an ACL.
func ACLCharge(r *metarecord.AccessControlEntryRecord) Charge {
	return chargeOf(tenant.PrefixOfPrincipal(r.Principal), tenant.ACLs, len(r.ResourceName)+len(r.Principal)+len(r.Host))
}

// UserCharge is the charge of a SCRAM user, with however many mechanisms. Salts are short, and so are left out.
func UserCharge(name string) Charge { return chargeOf(tenant.PrefixOf(name), tenant.Users, len(name)) }

// TokenCharge is the charge of a delegation token.
func TokenCharge(r *metarecord.DelegationTokenRecord) Charge {
	const stringHeaderBytes = 16 // A token may name thousands of short renewers.
	bytes := len(r.Owner) + len(r.Requester)
	for _, renewer := range r.Renewers {
		bytes += stringHeaderBytes + len(renewer)
	}
	return chargeOf(tenant.PrefixOfPrincipal(r.Owner), tenant.Tokens, bytes)
}

// QuotaCharge is the charge of an entity that has quotas, whichever they are.
func QuotaCharge(e QuotaEntity) Charge {
	p := tenant.PrefixOf(e.User.Name)
	if p == "" {
		p = tenant.PrefixOf(e.ClientID.Name)
	}
	return chargeOf(p, tenant.Quotas, len(e.User.Name)+len(e.ClientID.Name))
}

// HasScramUser reports whether a user has a credential for any mechanism.
func (i *Image) HasScramUser(name string) bool {
	return i.ScramCredential(name, int8(scram.SHA256)) != nil || i.ScramCredential(name, int8(scram.SHA512)) != nil
}

// recount collects the holdings that a delta changes.
type recount struct {
	base    *Image
	changed map[tenant.Prefix]*holding
	// relisted are the tenants that gained or lost a topic, with the names that they gained.
	relisted map[tenant.Prefix][]string
}

func (r *recount) add(c Charge, sign int64) {
	if c.Tenant == "" {
		return
	}
	h := r.changed[c.Tenant]
	if h == nil {
		h = &holding{}
		if old := r.base.holdings.get(c.Tenant); old != nil {
			*h = *old
		}
		r.changed[c.Tenant] = h
	}
	h.usage.Add(&c.Amounts, sign)
}

// countHoldings brings the holdings of the next image up to date. It takes time only for what the delta has touched.
func (d *Delta) countHoldings() {
	r := recount{base: d.base, changed: map[tenant.Prefix]*holding{}, relisted: map[tenant.Prefix][]string{}}
	for c := range d.Topics() {
		r.topic(c)
	}
	d.countEntries(&r, d.base, -1)
	d.countEntries(&r, d.next, 1)
	holdings := shardMapEditor[tenant.Prefix, *holding]{shardMap: d.base.holdings}
	for p, h := range r.changed {
		if gained, ok := r.relisted[p]; ok {
			h.topics = slices.DeleteFunc(slices.Concat(h.topics, gained), func(name string) bool { return d.next.TopicByName(name) == nil })
			slices.Sort(h.topics)
			h.topics = slices.Compact(h.topics)
		}
		if h.usage == (tenant.Amounts{}) {
			holdings.remove(p)
		} else {
			holdings.set(p, h)
		}
	}
	d.next.holdings = holdings.shardMap
}

func (r *recount) topic(c TopicChange) {
	p := tenant.PrefixOf(c.Name())
	switch {
	case p == "":
	case c.Old == nil:
		r.add(TopicCharge(c.New.Name, len(c.New.Partitions)), 1)
		r.relisted[p] = append(r.relisted[p], c.New.Name)
	case c.New == nil:
		r.add(TopicCharge(c.Old.Name, len(c.Old.Partitions)), -1)
		r.relisted[p] = slices.Clip(r.relisted[p]) // This only makes sure that the key exists.
	case len(c.Old.Partitions) != len(c.New.Partitions):
		r.add(TopicCharge(c.Old.Name, len(c.Old.Partitions)), -1)
		r.add(TopicCharge(c.New.Name, len(c.New.Partitions)), 1)
	}
}

// countEntries counts the touched entries other than topics, as one of the two images has them.
func (d *Delta) countEntries(r *recount, in *Image, sign int64) {
	for resource := range d.configs.touched {
		r.add(ConfigCharge(resource, in.Config(resource.Type, resource.Name)), sign)
	}
	for id := range d.acls.touched {
		if a := in.ACL(id); a != nil {
			r.add(ACLCharge(a), sign)
		}
	}
	counted := map[string]bool{}
	for id := range d.scram.touched {
		if !counted[id.User] && in.HasScramUser(id.User) {
			counted[id.User] = true
			r.add(UserCharge(id.User), sign)
		}
	}
	for id := range d.tokens.touched {
		if t := in.DelegationToken(id); t != nil {
			r.add(TokenCharge(t), sign)
		}
	}
	for e := range d.quotas.touched {
		if in.ClientQuota(e) != nil {
			r.add(QuotaCharge(e), sign)
		}
	}
}
