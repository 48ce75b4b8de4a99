package diagnose

import "slices"

// ChecksByRunbook lists all checks under the page of the manual that their findings cite. A rule sets Finding.Runbook only for a cause
// that another page explains. The manual's table of findings is generated from this one.
var ChecksByRunbook = map[string][]string{
	"docs/production/authentication.md": {"hidden-clients"},
	"docs/production/checklist.md":      {"few-replicas", "low-min-isr", "few-processes"},
	"docs/production/relay.md":          {"relay"},
	"docs/production/security.md":       {"open-port", "open-listener", "open-access"},
	"docs/production/upgrade.md":        {"mixed-versions"},
	"docs/production/zones.md":          {"cross-zone", "few-zones"},
	"docs/reference/addresses.md":       {"address-unreachable", "node-without-address", "shared-address", "bypasses-balancer"},
	"docs/reference/clients.md":         {"unsupported-client"},
	"docs/reference/configuration.md":   {"config-ignored"},
	"docs/reference/object-stores.md":   {"bucket-ignored"},
	"docs/tasks/gateways.md":            {"exposed-producer"},
	"docs/runbooks/broken-link.md":      {"link-down", "link-recovered"},
	"docs/runbooks/certificates.md":     {"certificate-expiring"},
	"docs/runbooks/clocks-differ.md":    {"clock-wrong", "clock-jumped"},
	"docs/runbooks/damaged-records.md":  {"damaged", "damaged-no-copy"},
	"docs/runbooks/deletions-blocked.md": {
		"deletions-blocked", "compaction-overdue", "compaction-stuck", "compaction-waits", "compaction-cold-class", "compaction-locked",
		"compaction-keeps-versions", "keyless-records",
	},
	"docs/runbooks/disk-full.md":           {"disk-full", "disk-low"},
	"docs/runbooks/disk-hangs.md":          {"disk-hung", "disk-recovering"},
	"docs/runbooks/hanging-transaction.md": {"hanging-transaction", "long-transaction"},
	"docs/runbooks/hot-partition.md":       {"hot-partition"},
	"docs/runbooks/lagging-replica.md": {
		"under-replicated", "disk-offline", "reassigning", "reassignment-stuck", "slow-replica", "produce-refused",
	},
	"docs/runbooks/literal-name.md": {"literal-name"},
	"docs/runbooks/lost-records.md": {
		"records-lost", "lost-log-awaits-tiering", "leader-awaits-tiering", "leader-awaits-index", "leader-awaits-store",
		"remote-left-behind", "truncated",
	},
	"docs/runbooks/metadata-backup.md": {"restore-unconfirmed", "remote-untiered"},
	"docs/runbooks/mirror-stopped.md": {
		"mirror-stopped", "mirror-behind", "source-unreachable", "link-failing", "mirror-offsets-stale", "promotion-waits", "source-grew",
		"tenant-left-out", "tenant-deleted-at-source", "tenant-incomplete", "user-missing", "user-only-here", "tenant-fenced",
		"tenant-elsewhere", "mirror-incomplete", "mirror-gap", "mirror-paused", "mirror-left-out", "topic-fenced",
	},
	"docs/runbooks/node-gone.md": {"offline"},
	"docs/runbooks/overload.md":  {"overload"},
	"docs/runbooks/process-down.md": {
		"node-down", "node-unreachable", "service-missing", "voter-missing", "no-controller", "no-coordinator", "no-mirroring", "no-answer",
	},
	"docs/runbooks/recovery-point-old.md":  {"recovery-point-old"},
	"docs/runbooks/remote-lost.md":         {"remote-lost", "remote-repairing", "remote-repaired", "remote-gap", "remote-unchecked"},
	"docs/runbooks/restore-blocked.md":     {"restore-blocked"},
	"docs/runbooks/restore-from-backup.md": {"store-not-owned"},
	"docs/runbooks/settings-differ.md": {
		"setting-not-in-force", "setting-unprotected", "setting-kept", "setting-prolonged", "super-users-inherited", "listener-closed",
		"setting-disputed", "setting-mismatch", "setting-older-release", "recovery-key-missing", "setting-unread", "setting-missing",
		"setting-overridden", "settings-unknown", "settings-pending",
	},
	"docs/runbooks/slow-node.md": {"slow-node", "slow-process", "demoted"},
	"docs/runbooks/store-away.md": {
		"remote-unconfirmed", "not-tiered", "remote-unreadable", "store-unreachable", "wrong-store", "store-unencrypted",
	},
	"docs/runbooks/store-full.md":     {"store-full"},
	"docs/runbooks/stray-replicas.md": {"stray-replicas"},
	"docs/runbooks/stuck-group.md":    {"assignment-too-large", "group-stuck", "group-behind", "offsets-expired", "no-offsets", "not-begun"},
	"docs/runbooks/stuck-move.md":     {"move-stalled", "balancer-obstacle", "balancer-advice", "uneven"},
	"docs/runbooks/tenant-limit.md":   {"tenant-limit"},
	"docs/tasks/balancing.md":         {"one-rack"},
	"docs/tasks/pools.md":             {"pool-without-gateways", "pool-too-small", "pool-misplaced", "pool-server-name"},
	"docs/tasks/quotas.md":            {"throttled", "quotas-per-broker"},
	"docs/tasks/recovery-points.md":   {"no-recovery-points"},
	"docs/tasks/schemas.md":           {"schema-collision"},
	"docs/tasks/tenant-limits.md":     {"tenant-unlimited"},
	"docs/tasks/tenants.md":           {"tenant-read-only"},
}

func runbookOf(check string) string {
	for page, checks := range ChecksByRunbook {
		if slices.Contains(checks, check) {
			return page
		}
	}
	return ""
}
