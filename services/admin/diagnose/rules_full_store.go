package diagnose

import (
	"strings"
	"time"

	"chancery.example/chancery.git/services/base/phrase"
	"chancery.example/chancery.git/services/extensions/report"
)

// checkFullStore finds a store that gets no records for lack of room or of encryption, and what keeps the cluster from freeing some.
func checkFullStore(f *facts, c *findings) {
	for _, s := range f.stores {
		if s.Full != "" {
			finding := Finding{
				Severity: Warning, Check: "store-full", Summary: "The object store is full",
				Cause: "It refuses uploads, so segments stay on the local disks.",
				Next:  "Give the store more room, or lower the retention of tiered topics." + diskOutlook(f),
			}
			if strings.Contains(s.Full, report.UploadsKeepFailing) {
				finding.Summary = "The object store may be full"
				finding.Cause = "It serves listings but takes no uploads, so segments stay on the local disks. Many stores answer so when they are full."
				finding.Next = "Unless the store's answer names another cause, give it more room, or lower the retention of tiered topics." + diskOutlook(f)
			}
			c.add(finding, "", "tiering instance %d: %s", s.Instance, plain(s.Full))
		}
		if s.Unencrypted != "" {
			c.add(Finding{
				Severity: Warning, Check: "store-unencrypted", Summary: "The object store does not encrypt",
				Cause: "It ignores rsm.config.sse, so no segments and no recovery points are uploaded. Reads and deletions go on.",
				Next:  "Remove the line rsm.config.sse, with rsm.config.sse.kms.key.id, and restart tiering; or make the store encrypt." + diskOutlook(f),
			}, "", "tiering instance %d: %s", s.Instance, plain(s.Unencrypted))
		}
		if s.BlockedShards > 0 {
			c.add(Finding{
				Severity: Warning, Check: "deletions-blocked", Summary: "Nothing is deleted from the object store since a restart", Runbook: "store-full",
				Cause:    "A tiering instance proves with an upload that its cluster is not a copy, and the store refuses that upload.",
				Next:     "Let the store take uploads under owner/, or confirm that this cluster is not a copy.",
				Commands: []string{"chancery tiering unblock"},
			}, "", "tiering instance %d: %s", s.Instance, phrase.Count(s.BlockedShards, "shard"))
		}
	}
	for _, s := range f.recovery {
		if s.StoreFull {
			blameRecoveryPoint(s, c)
		}
	}
}

// blameRecoveryPoint offers the discard also without a complete point, because expired segments wait for the points' retention even then.
func blameRecoveryPoint(s report.RecoveryState, c *findings) {
	finding := Finding{
		Severity: Warning, Check: "deletions-blocked", Summary: "The last recovery point keeps the object store full", Runbook: "store-full",
		Cause:    "Whatever was deleted after the newest point stays until there is a newer one, for which the store has no room.",
		Next:     "Give the store more room. If you cannot, lower the topics' retention, and then give up all recovery points.",
		Commands: []string{"chancery tiering unblock --discard-recovery-points"},
	}
	if !s.Newest.IsZero() {
		c.add(finding, "", "the newest point was cut at %s", s.Newest.Format(time.RFC3339))
		return
	}
	finding.Summary = "An unfinished recovery point keeps the object store full"
	finding.Cause = "The store has no room for the first point. What that has copied stays, and so does whatever is deleted meanwhile."
	c.add(finding, "", "no point is complete")
}
