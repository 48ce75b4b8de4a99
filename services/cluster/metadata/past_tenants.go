package metadata

import (
	"strconv"
	"strings"
	"time"

	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/kafka/uuid"
)

// A tenant's past is what has happened to it and still decides something, such as the end of its last suspension.
// The operator, who has the empty prefix, has one too.

// The keys of a tenant's past.
const (
	// resumedKey has the time in milliseconds at which the last suspension ended.
	resumedKey = "resumed"
	// hadPrincipalsKey is "true" once the tenant's last principal was removed, or it was given tenant.ClosedKey.
	hadPrincipalsKey = "had-principals"
	// handOverPrefix and a UserKey have the digest of a first password that was handed over for both mechanisms.
	handOverPrefix = "handed-over/"
	// endedSharePrefix and one of the tenant's names have the id of the topic that was last shared under that name.
	endedSharePrefix = "unshared/"
)

// pastOf names the resource of a tenant's past. These facts are not among the tenant's configs, because a controller of an older
// release changes no tenant that has an unknown key.
func pastOf(p tenant.Prefix) string { return "tenant/" + string(p) }

func tenantsPast(image Reader, p tenant.Prefix) map[string]string {
	return image.Config(ResourcePast, pastOf(p))
}

func pastRecord(p tenant.Prefix, key string, value *string) metarecord.Record {
	return ResourcePast.record(pastOf(p), key, value)
}

// WasSuspended reports whether the tenant of a stored name is suspended, or has been within a period. Its clients could not use the
// name then, so that time says nothing about whether they need it.
func WasSuspended(image Reader, name string, now time.Time, period time.Duration) bool {
	t := image.Tenants().Get(tenant.PrefixOf(name))
	if t == nil {
		return false
	}
	resumedMs, err := strconv.ParseInt(tenantsPast(image, t.Prefix)[resumedKey], 10, 64)
	resumedLately := err == nil && now.Sub(time.UnixMilli(resumedMs)) < period
	return t.Suspension != "" || resumedLately
}

// ResumptionRecord stores the time at which a tenant's suspension ends.
func ResumptionRecord(p tenant.Prefix, now time.Time) metarecord.Record {
	return pastRecord(p, resumedKey, new(strconv.FormatInt(now.UnixMilli(), 10)))
}

// HadPrincipals reports whether a tenant is closed: it admits only its own users and its principals, even if it has no principals. A
// tenant that never had any also admits other clients that address it, such as anonymous ones, and removing the last principal must not
// let those in.
func HadPrincipals(image Reader, p tenant.Prefix) bool {
	return tenantsPast(image, p)[hadPrincipalsKey] != ""
}

// HadPrincipalsRecord sets what HadPrincipals returns.
func HadPrincipalsRecord(p tenant.Prefix, had bool) metarecord.Record {
	if !had {
		return pastRecord(p, hadPrincipalsKey, nil)
	}
	return pastRecord(p, hadPrincipalsKey, new(HadPrincipalsSetting().Value))
}

// HadPrincipalsSetting is what CopiedPast has of a tenant for which HadPrincipals is true.
func HadPrincipalsSetting() mirror.Setting {
	return mirror.Setting{SettingName: mirror.SettingName{Kind: mirror.Past, Key: hadPrincipalsKey}, Value: "true"}
}

// HandedOverPassword returns the digest of a user's first password, if that was handed over for both mechanisms.
func HandedOverPassword(image Reader, user string) string {
	return tenantsPast(image, tenant.PrefixOf(user))[handOverPrefix+UserKey(user)]
}

// HandOverRecord sets what HandedOverPassword returns, or removes it for nil.
func HandOverRecord(user string, digest *string) metarecord.Record {
	return pastRecord(tenant.PrefixOf(user), handOverPrefix+UserKey(user), digest)
}

// OfEndedShare reports whether a stored name stood for a shared topic. Such a topic is not created automatically: the consumers that
// still ask for it would get an empty one, which would also keep the share from beginning again.
func OfEndedShare(image Reader, name string) bool {
	reader := tenant.PrefixOf(name)
	return tenantsPast(image, reader)[endedSharePrefix+reader.Cut(name)] != ""
}

// EndedShareRecord makes OfEndedShare true for one of a reader's names.
func EndedShareRecord(reader tenant.Prefix, as string, topic uuid.UUID) metarecord.Record {
	return pastRecord(reader, endedSharePrefix+as, new(topic.String()))
}

// isCopiedPast reports whether a key decides about logins or shared topics, and so must be the same in a standby.
func isCopiedPast(key string) bool {
	return key == hadPrincipalsKey || strings.HasPrefix(key, handOverPrefix) || strings.HasPrefix(key, endedSharePrefix)
}

// CopiedPast returns the part of a tenant's past that a link copies, in no order.
func CopiedPast(image Reader, p tenant.Prefix) (settings []mirror.Setting) {
	for key, value := range tenantsPast(image, p) {
		if isCopiedPast(key) {
			settings = append(settings, mirror.Setting{SettingName: mirror.SettingName{Kind: mirror.Past, Key: key}, Value: value})
		}
	}
	return settings
}

// CopiedPastRecord stores one of a source's CopiedPast, or removes it for nil. It reports false for a key of a later release.
func CopiedPastRecord(p tenant.Prefix, key string, value *string) (_ metarecord.Record, isKnown bool) {
	return pastRecord(p, key, value), isCopiedPast(key)
}

// OfDeletedTenant reports whether a stored name belongs to a tenant whose deletion is on record. That the image lacks the tenant is
// not enough: the metadata may come from an older backup.
func OfDeletedTenant(image Reader, name string) bool {
	p := tenant.PrefixOf(name)
	return p != "" && image.Tenants().Get(p) == nil && image.PastTime(DeletedTenants, string(p)) != ""
}
