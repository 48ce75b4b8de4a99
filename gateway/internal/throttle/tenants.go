package throttle

import (
	"cmp"
	"context"
	"slices"
	"time"

	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/quota/tenantusage"
)

// tenantLimits returns the rate limits of a tenant, which may be nil.
func tenantLimits(t *tenant.Tenant, nearlyFullRate int64) (limits []Limit) {
	if t == nil {
		return nil
	}
	add := func(key string, r Resource, perSecond int64) {
		if perSecond > 0 {
			limits = append(limits, Limit{Key: Key{Quota: key, Tenant: t.Name, Prefix: t.Prefix, Cluster: true}, Resource: r, PerSecond: float64(perSecond)})
		}
	}
	add("produce.byte.rate", Produced, t.Limits[tenant.ProduceByteRate])
	add("fetch.byte.rate", Fetched, t.Limits[tenant.FetchByteRate])
	add("cold.read.byte.rate", ColdRead, t.Limits[tenant.ColdReadByteRate])
	add("request.rate", Requests, t.Limits[tenant.RequestRate])
	add(tenant.NearlyFullQuota, Produced, nearlyFullRate)
	return limits
}

// Tally returns a tenant's usage; nil for no tenant.
func (m *Manager) Tally(p tenant.Prefix) *tenantusage.Tally { return m.deps.Usage.Of(p) }

// bill adds usage to the tenant's bill.
func (a *Account) bill(r Resource, amount int64) {
	switch {
	case a.tally == nil:
	case r == Produced:
		a.tally.BytesIn.Add(amount)
	case r == Fetched:
		a.tally.BytesOut.Add(amount)
	case r == ColdRead:
		a.tally.ColdReadBytes.Add(amount)
	case r == Requests:
		a.tally.Requests.Add(amount)
	}
}

// AwaitColdRead is AwaitFetch for the remote tier.
func (a *Account) AwaitColdRead(ctx context.Context, maxWait time.Duration) int32 {
	return a.awaitRead(ctx, coldReads, maxWait)
}

// maxTenantWaits bounds the Waits of one tenant, whose clients choose their ids.
const maxTenantWaits = 100

// Wait is how long a tenant's clients have waited for one limit at this gateway. The names are the tenant's own.
type Wait struct {
	Quota    string  `json:"quota"`
	User     string  `json:"user,omitempty"`
	ClientID string  `json:"client_id,omitempty"`
	Limit    float64 `json:"limit"`
	Seconds  float64 `json:"seconds"`
}

// Waits returns each tenant's longest waits.
func (m *Manager) Waits() map[tenant.Prefix][]Wait {
	all := map[tenant.Prefix][]Wait{}
	for key, s := range m.statuses("", func(k Key) bool { return k.Prefix != "" }) {
		group := seenBy(key.Prefix, key.Group, false)
		all[key.Prefix] = append(all[key.Prefix], Wait{s.Quota, group.User.Name, group.ClientID.Name, s.Limit, s.ThrottledSeconds})
	}
	for p, waits := range all {
		slices.SortFunc(waits, func(a, b Wait) int {
			return cmp.Or(cmp.Compare(b.Seconds, a.Seconds), cmp.Compare(a.User, b.User), cmp.Compare(a.ClientID, b.ClientID))
		})
		all[p] = waits[:min(len(waits), maxTenantWaits)]
	}
	return all
}
