// Package tenantlimit holds a tenant's topics, ACLs, users and other metadata to that tenant's limits.
//
// It is pure, like package rules, which asks it before it adds anything. It must never refuse a change that only frees something.
package tenantlimit

import (
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// ordinaryConfigBytes is the size up to which a config of an existing resource can always be set, with its resource's name and its
// key. A tenant at max.metadata.bytes must still be able to lower a retention. Resources have few keys, so this is bounded too.
const ordinaryConfigBytes = 384

// Refused is called for each refusal at a tenant's limit. It may be nil.
type Refused func(t *tenant.Tenant, l tenant.Limit, used int64)

func (f Refused) report(t *tenant.Tenant, l tenant.Limit, used int64) {
	if f != nil {
		f(t, l, used)
	}
}

// Grants checks the entries of one request. The image has none of them yet, so it adds up what the earlier ones have taken.
type Grants struct {
	image   *metadata.Image
	refused Refused
	granted map[tenant.Prefix]*tenant.Amounts
	// ExpectsTenants admits the topics of tenants that do not exist, for the dry run of a link that would create them.
	ExpectsTenants bool
}

// NewGrants begins a request that is decided on an image.
func NewGrants(image *metadata.Image, refused Refused) *Grants {
	return &Grants{image: image, refused: refused, granted: map[tenant.Prefix]*tenant.Amounts{}}
}

// Grant checks that an entry's tenant has room for it, and adds it to the request's grants. Only what grows is checked, so a
// tenant above a limit can change and delete what it has. A tenant that a link copies has room for all that its source holds.
func (g *Grants) Grant(c metadata.Charge) error {
	t := g.image.Tenants().Get(c.Tenant)
	if t == nil || g.image.Mirrors().Tenant(t.Prefix).TakesRecords() {
		return nil
	}
	if g.granted[t.Prefix] == nil {
		g.granted[t.Prefix] = &tenant.Amounts{}
	}
	used := metadata.LimitedUsage(g.image, t.Prefix)
	used.Add(g.granted[t.Prefix], 1)
	for l, n := range c.Positive() {
		if limit := t.Limits[l]; limit > 0 && used[l]+n > limit {
			g.refused.report(t, l, used[l])
			return errcode.PolicyViolation.Errorf("Tenant %s would have %d %s; its %s is %d.", t.Name, used[l]+n, nounOf(l), l.Key(), limit)
		}
	}
	// What an entry frees is left out: the entry may yet fail.
	for l, n := range c.Positive() {
		g.granted[t.Prefix][l] += n
	}
	return nil
}

func nounOf(l tenant.Limit) string {
	return map[tenant.Limit]string{
		tenant.Topics: "topics", tenant.Partitions: "partitions", tenant.ACLs: "ACLs", tenant.Users: "users", tenant.Tokens: "delegation tokens",
		tenant.Quotas: "entities with quotas", tenant.GroupConfigs: "groups with configs", tenant.MetricsSubscriptions: "subscriptions to client metrics",
		tenant.MetadataBytes: "bytes of names and values in the metadata",
	}[l]
}

// GrantTopic is Grant for a new topic.
func (g *Grants) GrantTopic(name string, partitions int, configs map[string]string) error {
	c := metadata.TopicCharge(name, partitions)
	if tenants := g.image.Tenants(); c.Tenant != "" && tenants != nil && tenants.Get(c.Tenant) == nil && !g.ExpectsTenants {
		return errcode.InvalidTopicException.Errorf("Topic '%s' begins like the topics of a tenant, but no tenant has that prefix.", name)
	}
	configured := metadata.ConfigCharge(metadata.ConfigResource{Type: metadata.ResourceTopic, Name: name}, configs)
	c.Add(&configured.Amounts, 1)
	return g.Grant(c)
}

// GrantPartitions is Grant for more partitions of a topic.
func (g *Grants) GrantPartitions(topic string, additional int) error {
	return g.Grant(metadata.Charge{Tenant: tenant.PrefixOf(topic), Amounts: tenant.Amounts{tenant.Partitions: int64(additional)}})
}

// GrantConfigs is Grant for a change of a resource's configs.
func (g *Grants) GrantConfigs(resource metadata.ConfigResource, before, after map[string]string) error {
	c := metadata.ConfigCharge(resource, after)
	old := metadata.ConfigCharge(resource, before)
	c.Add(&old.Amounts, -1)
	ordinary := len(before) > 0 || resource.Type == metadata.ResourceTopic
	for key, value := range after {
		was, had := before[key]
		ordinary = ordinary && (had && len(value) <= len(was) || len(resource.Name)+len(key)+len(value) <= ordinaryConfigBytes)
	}
	if ordinary {
		return nil
	}
	return g.Grant(c)
}

// GrantQuotas is Grant for the records that change an entity's quotas.
func (g *Grants) GrantQuotas(e metadata.QuotaEntity, records []metarecord.Record) error {
	if len(records) == 0 || g.image.ClientQuota(e) != nil {
		return nil
	}
	return g.Grant(metadata.QuotaCharge(e))
}

// GrantUser is Grant for a change of a user's credentials.
func (g *Grants) GrantUser(name string) error {
	if g.image.HasScramUser(name) {
		return nil
	}
	return g.Grant(metadata.UserCharge(name))
}
