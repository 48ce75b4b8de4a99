package tenantlimit

import (
	"time"

	"chancery.example/chancery.git/services/base/ratelimit"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// Controllers keep the last few hundred writes in memory, however large. A tenant that rewrites what it has never exceeds
// max.metadata.bytes, so that limit also bounds what its large requests write in RewriteTime.
const (
	RewriteTime     = 10 * time.Minute
	rewriteBurst    = 2 * RewriteTime
	smallWriteBytes = 4096
)

// Writes has what tenants have lately written to the metadata. The zero value is ready for use.
type Writes struct {
	buckets ratelimit.Buckets[tenant.Prefix]
}

// Charge counts the records of a request. It refuses them if they are large, and their tenant has written too much lately. Removals
// are free.
func (w *Writes) Charge(image *metadata.Image, now time.Time, records []metarecord.Record, refused Refused) error {
	if image.Tenants() == nil {
		return nil
	}
	written := map[tenant.Prefix]int64{}
	for _, r := range records {
		if c := chargeOfWrite(r); c.Tenant != "" {
			written[c.Tenant] += c.Amounts[tenant.MetadataBytes]
		}
	}
	for p, bytes := range written {
		t := image.Tenants().Get(p)
		if t == nil || t.Limits[tenant.MetadataBytes] == 0 || bytes <= smallWriteBytes || image.Mirrors().Tenant(p).IsCopied() {
			continue
		}
		limit := t.Limits[tenant.MetadataBytes]
		bucket := w.buckets.Get(now, p, float64(limit)/RewriteTime.Seconds(), rewriteBurst)
		if delay := bucket.Delay(now); delay > 0 {
			refused.report(t, tenant.MetadataBytes, image.TenantUsage(p)[tenant.MetadataBytes])
			return errcode.PolicyViolation.Errorf(
				"Tenant %s may write its %s of %d once in %s, and has written more. Send a smaller request, or try again in %s.",
				t.Name, tenant.MetadataBytes.Key(), limit, RewriteTime, delay.Truncate(time.Second)+time.Second)
		}
		bucket.Take(now, bytes)
	}
	return nil
}

func chargeOfWrite(record metarecord.Record) (c metadata.Charge) {
	switch r := record.(type) {
	case *metarecord.ConfigRecord:
		if r.Value != nil {
			resource := metadata.ConfigResource{Type: metadata.ResourceType(r.ResourceType), Name: r.ResourceName}
			return metadata.ConfigCharge(resource, map[string]string{r.Name: *r.Value})
		}
	case *metarecord.AccessControlEntryRecord:
		return metadata.ACLCharge(r)
	case *metarecord.UserScramCredentialRecord:
		c = metadata.UserCharge(r.Name)
		c.Amounts[tenant.MetadataBytes] += int64(len(r.Salt))
	case *metarecord.DelegationTokenRecord:
		return metadata.TokenCharge(r)
	case *metarecord.ClientQuotaRecord:
		if e, err := metadata.QuotaEntityOf(r.Entity); err == nil && !r.Remove {
			return metadata.QuotaCharge(e)
		}
	}
	return c
}
