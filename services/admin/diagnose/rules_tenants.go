package diagnose

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"chancery.example/chancery.git/services/base/phrase"
	"chancery.example/chancery.git/services/extensions/report"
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

// atLimit says what clients see at a limit, and how the tenant can get below it.
func atLimit(key string) (effect, relief string) {
	const closeClients = "Close the clients that are not needed"
	switch key {
	case tenant.Connections.Key():
		return "new connections are closed", closeClients
	case tenant.FetchSessions.Key():
		return "further consumers fetch without a session", closeClients
	case tenant.ShareSessions.Key():
		return "further share consumers get SHARE_SESSION_LIMIT_REACHED", closeClients
	}
	return "anything more gets POLICY_VIOLATION", "Delete what is not needed"
}

func checkTenantLimits(f *facts, c *findings) {
	for _, u := range f.tenantUsage {
		if !u.IsNearLimit() || !f.concerns(f.prefixes[u.Tenant]) {
			continue
		}
		key := plain(u.Key)
		effect, relief := atLimit(u.Key)
		finding := Finding{
			Severity: Warning, Check: "tenant-limit", Summary: "near " + key,
			Cause:    fmt.Sprintf("At least %.0f%% of %s is in use. At the limit, %s.", 100*report.NearLimit, key, effect),
			Next:     relief + ", or have the operator raise the limit.",
			Commands: command("tenants usage", u.Tenant),
		}
		if u.Key == tenant.Connections.Key() {
			finding.Commands = append(finding.Commands, "chancery clients list --by connections")
		}
		if u.Used >= u.Limit {
			finding.Summary = "at " + key
			finding.Cause = key + " is reached, so " + effect + "."
		}
		if f.narrowed() && u.Used < u.Limit {
			finding.Severity = Info // It does not affect the topic or group yet.
		}
		amount := func(n int64) string {
			if u.Unit.IsSize() {
				return phrase.Size(n)
			}
			return strconv.FormatInt(n, 10)
		}
		c.add(finding, "tenant", "%s: %s of %s", plain(u.Tenant), amount(u.Used), amount(u.Limit))
	}
}

// checkReadOnlyTenant tells a tenant why its writes fail. To the operator, who has asked for it, that is no fault.
func checkReadOnlyTenant(f *facts, c *findings) {
	for _, t := range f.ownTenant {
		if tenant.Suspension(t.Configs[tenant.SuspendedKey]) == tenant.ReadOnly {
			c.add(Finding{
				Severity: Warning, Check: "tenant-read-only", Summary: "The tenant is read-only",
				Cause: "The operator has suspended its writes, so its producers are refused. Its consumers go on.",
				Next:  "Ask the operator to resume the tenant.",
			}, "", "%s: %s=%s", plain(t.Name), tenant.SuspendedKey, tenant.ReadOnly)
		}
	}
}
