package diagnose

import (
	"slices"

	"chancery.example/chancery.git/services/kafka/report"
)

// checkStores finds an object store that will fail its first topic, or is not the one that its settings name.
func checkStores(f *facts, c *findings) {
	reported := slices.ContainsFunc(f.tiers, func(t report.TierState) bool { return t.StoreUnavailable }) ||
		slices.ContainsFunc(f.paths, func(p report.Path) bool { return p.To == report.ObjectStore && p.State == report.PathDown })
	for _, s := range f.stores {
		if s.Failure != "" && !reported {
			c.add(Finding{
				Severity: Warning, Check: "store-unreachable", Summary: "The object store cannot be used", Runbook: "store-away",
				Cause: "Requests to it fail, so no segment or recovery point can be written there.",
				Next:  "Correct the bucket, endpoint or credentials; `chancery tiering check` tries them.",
			}, "", "tiering instance %d: %s", s.Instance, plain(s.Failure))
		}
		if s.IgnoresBucket {
			c.add(Finding{
				Severity: Warning, Check: "bucket-ignored", Summary: "Nothing is written to the configured bucket",
				Cause:   "The store is a directory, so remote segments and recovery points are lost with that disk.",
				Next:    "Move to the bucket as the manual describes, or remove the bucket's settings.",
				Runbook: "docs/reference/object-stores.md",
			}, "", "tiering instance %d names a bucket, but remote.log.storage.manager.class.name is dir or not set", s.Instance)
		}
	}
}

// checkIgnoredConfigs reports what Kafka's tools have set in vain, since the protocol cannot warn them.
func checkIgnoredConfigs(f *facts, c *findings) {
	for _, config := range f.ignored {
		resource := "cluster"
		if config.Node != "" {
			resource = "node " + plain(config.Node)
		}
		c.add(Finding{
			Severity: Info, Check: "config-ignored", Summary: "without effect", Runbook: "docs/reference/configuration.md",
			Cause: "The cluster stores the value, but does not apply it.", Next: "Remove it with `chancery configs delete`.",
		}, "dynamic config", "%s: %.200q: %s", resource, config.Name, plain(config.Reason))
	}
}
