package diagnose

import (
	"fmt"
	"strconv"

	"chancery.example/chancery.git/services/kafka/report"
)

func checkTenantLimits(f *facts, c *findings) {
	for _, u := range f.tenantUsage {
		if !u.IsNearLimit() {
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
