package metadata

import (
	"strconv"
	"time"

	"chancery.example/chancery.git/services/kafka/tenant"
)

// ResumedKey holds, in PastOf a tenant, when its last suspension ended.
const ResumedKey = "resumed"

// PastOf names the resource of type ResourcePast that belongs to a tenant, or with the empty prefix to the operator. These facts are
// not among the tenant's configs, because a controller of an older release changes no tenant that has an unknown key.
func PastOf(p tenant.Prefix) string { return "tenant/" + string(p) }

// WasSuspended reports whether the tenant of a stored name is suspended, or has been within a period. Its clients could not use the
// name then, so that time says nothing about whether they need it.
func WasSuspended(image Reader, name string, now time.Time, period time.Duration) bool {
	t := image.Tenants().Get(tenant.PrefixOf(name))
	if t == nil {
		return false
	}
	resumedMs, err := strconv.ParseInt(image.Config(ResourcePast, PastOf(t.Prefix))[ResumedKey], 10, 64)
	return t.Suspension != "" || err == nil && now.Sub(time.UnixMilli(resumedMs)) < period
}

// OfDeletedTenant reports whether a stored name belongs to a tenant whose deletion is on record. That the image lacks the tenant is
// not enough: the metadata may come from an older backup.
func OfDeletedTenant(image Reader, name string) bool {
	p := tenant.PrefixOf(name)
	return p != "" && image.Tenants().Get(p) == nil && image.PastTime(DeletedTenants, string(p)) != ""
}
