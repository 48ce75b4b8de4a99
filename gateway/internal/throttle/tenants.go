package throttle

import (
	"context"
	"time"

	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/lib/tenantusage"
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
