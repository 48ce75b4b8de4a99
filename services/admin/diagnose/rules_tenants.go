package diagnose

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"chancery.example/chancery.git/services/kafka/report"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// concerns reports whether the limits of a tenant, or the operator's own for the empty prefix, can affect what was asked about.
func (f *facts) concerns(owner tenant.Prefix) bool {
	isOwners := func(name string) bool { return tenant.PrefixOf(name) == owner }
	return !f.narrowed() || len(f.prefixes) == 0 || slices.ContainsFunc(f.Topics, isOwners) || slices.ContainsFunc(f.Groups, isOwners)
}

// ownerOf returns the prefix of the tenant whose clients are throttled.
func (f *facts) ownerOf(t report.Throttle) tenant.Prefix {
	if name, isTenants := strings.CutPrefix(t.Entity, "tenant="); isTenants {
		return f.prefixes[name]
	}
	_, firstName, _ := strings.Cut(t.Entity, `"`)
	return tenant.PrefixOf(firstName)
}

func checkTenantLimits(f *facts, c *findings) {
	for _, u := range f.tenantUsage {
		if !u.IsNearLimit() || !f.concerns(f.prefixes[u.Tenant]) {
			continue
		}
		key := plain(u.Key)
		finding := Finding{
			Severity: Warning, Check: "tenant-limit", Summary: "near " + key, Runbook: "tenant-limit",
			Cause:    fmt.Sprintf("At least %.0f%% of %s is in use. At the limit, anything more gets POLICY_VIOLATION.", 100*report.NearLimit, key),
			Next:     "Delete what is not needed, or have the operator raise the limit.",
			Commands: command("tenants usage", u.Tenant),
		}
		if u.Used >= u.Limit {
			finding.Summary, finding.Cause = "at "+key, key+" is reached, so anything more gets POLICY_VIOLATION."
		}
		if f.narrowed() && u.Used < u.Limit {
			finding.Severity = Info // It does not affect the topic or group yet.
		}
		amount := func(n int64) string {
			if u.Unit.IsSize() {
				return bytesText(n)
			}
			return strconv.FormatInt(n, 10)
		}
		c.add(finding, "tenant", "%s: %s of %s", plain(u.Tenant), amount(u.Used), amount(u.Limit))
	}
}
