package rules

import (
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/kafka/api"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/lib/metadata"
)

// Controllers keep the last few hundred writes in memory, however large. A tenant that rewrites what it has never exceeds
// max.metadata.bytes, so that limit also bounds what its large requests write in rewriteTime.
const (
	rewriteTime     = 10 * time.Minute
	rewriteBurst    = 2 * rewriteTime
	smallWriteBytes = 4096
)

// limitWrites replaces a decision by a refusal if it is large, and its tenant has written too much lately. Removals are free.
func (m *Manager) limitWrites(req kmsg.Request, d Decision) Decision {
	if m.image.Tenants() == nil {
		return d
	}
	written := map[tenant.Prefix]int64{}
	for _, r := range d.Records {
		if c := chargeOfWrite(r); c.Tenant != "" {
			written[c.Tenant] += c.Amounts[tenant.MetadataBytes]
		}
	}
	for p, bytes := range written {
		t := m.image.Tenants().Get(p)
		if t == nil || t.Limits[tenant.MetadataBytes] == 0 || bytes <= smallWriteBytes {
			continue
		}
		limit := t.Limits[tenant.MetadataBytes]
		bucket := m.writes.Get(m.now, p, float64(limit)/rewriteTime.Seconds(), rewriteBurst)
		if delay := bucket.Delay(m.now); delay > 0 {
			m.refused(t, tenant.MetadataBytes, m.image.TenantUsage(p)[tenant.MetadataBytes])
			return Decision{Reply: api.ErrorResponse(req, errcode.PolicyViolation.Errorf(
				"Tenant %s may write its %s of %d once in %s, and has written more. Send a smaller request, or try again in %s.",
				t.Name, tenant.MetadataBytes.Key(), limit, rewriteTime, delay.Truncate(time.Second)+time.Second))}
		}
		bucket.Take(m.now, bytes)
	}
	return d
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
