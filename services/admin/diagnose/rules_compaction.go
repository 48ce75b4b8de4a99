package diagnose

import (
	"cmp"
	"fmt"
	"slices"

	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/base/phrase"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/extensions/tenantname"
)

// This file has the findings about topics that are both compacted and tiered. Tiering compacts the remote segments of such a partition
// in rounds, each of which rewrites objects in the store. Bytes that no round has covered yet are dirty. Tiering reports what the next
// round waits for, and these rules turn that into a next step.

// compactionSteps has the next step for each wait of compaction in the object store.
var compactionSteps = map[report.CompactionWait]string{
	report.WaitsForRound: "Wait. If rounds take too long, raise remote.log.compaction.max.bytes.per.second, or " +
		"remote.log.compaction.buffer.bytes for a table with many keys.",
	report.WaitsForSlot:           "Raise remote.log.compaction.threads, with room for its scratch files, or add a tiering instance.",
	report.WaitsForDirtyRatio:     "Wait for more changes, lower the topic's min.cleanable.dirty.ratio, or set its max.compaction.lag.ms.",
	report.WaitsForMinLag:         "Wait, or lower the topic's min.compaction.lag.ms.",
	report.WaitsForHorizon:        "Wait, or lower the topic's delete.retention.ms, within which a consumer must read the whole table.",
	report.WaitsForLocalRetention: "Only records that have left all disks are compacted. Lower local.retention.ms, or see what keeps segments from being tiered.",
	report.WaitsForReplica:        "Start the node, or move its replicas to other nodes. Its disk may still have the records.",
	report.WaitsForTransaction:    "End the transaction; `chancery transactions list` shows who has begun it.",
	report.WaitsForFirstUpload:    "Wait until the topic's existing records are uploaded; `chancery tiering status` shows what is left.",
	report.WaitsForDeletions: "Tombstones stay as long as older objects do. Wait for the recovery points that need those to expire, " +
		"or remove what blocks deletions, such as a pinned point or a lock.",
	report.WaitsForOrphan:     "Tombstones stay as long as an object that the metadata does not know. `chancery tiering fsck` lists it, and --repair deals with it.",
	report.WaitsForRepair:     "Put the object back from its versions or a backup. `chancery tiering fsck` lists it, and can give its records up.",
	report.WaitsForOwnership:  "In a drill, do nothing. If this cluster is to own the store, run `chancery tiering take-over`.",
	report.WaitsForRestore:    "Let the restore end, and confirm that of a cluster unless it is a drill; `chancery recovery status` shows its state.",
	report.WaitsForClock:      "Correct the clocks; `chancery runbook clocks-differ` says how.",
	report.WaitsForLeftBehind: "Those objects stay until a round reaches their offsets, or retention deletes them; `chancery tiering status` names the offsets.",
	report.WaitsForCopies:     "Wait until the storage nodes have removed their deleted files, and the relay its objects.",
	report.WaitsForPoints:     "Wait for up to three times recovery.points.retention.ms. If points were switched off, delete the bucket's folder recovery/.",
	report.WaitsForVersions: "Set rsm.config.delete.versions=true, or expire the noncurrent versions with a lifecycle rule, and grant " +
		"s3:ListBucketVersions.",
	report.WaitsForRetry: "Remove the failure, which the cluster's operators see in the proof. It may be in the object store, or in " +
		"remote.log.compaction.dir, which must be writable and have room.",
}

// checkCompaction finds compacted partitions whose remote segments keep what should have gone. It explains any wait of a named topic.
func checkCompaction(f *facts, c *findings) {
	compacted := lists.Filter(f.tiers, func(t report.TierState) bool { return t.Compaction.Enabled && !t.Deleted })
	for _, t := range compacted {
		if finding, proof := whyNotCompacted(f, t); finding.Check != "" {
			c.partition(finding, t.TopicPartition, "%s", proof)
		}
		if t.Compaction.KeptVersions != "" {
			c.partition(Finding{
				Severity: Warning, Check: "compaction-keeps-versions", Summary: "whose erased values remain in the bucket",
				Cause: "The bucket is versioned, and has refused to delete the versions of objects that compaction has replaced.",
				Next: "Grant s3:DeleteObjectVersion and s3:ListBucketVersions, and expire the noncurrent versions with a lifecycle rule. " +
					"To keep them on purpose, set rsm.config.delete.versions=false.",
			}, t.TopicPartition, "%s", f.said(t.Compaction.KeptVersions))
		}
		if t.Compaction.KeylessRecords > 0 {
			c.partition(Finding{
				Severity: Info, Check: "keyless-records", Summary: "with records that compaction cannot remove",
				Cause: "They have no key, and were written while the topic was not compacted, or to release 1.0.",
				Next:  "Nothing, unless they must go. Only retention, or deleting all records up to them, removes them.",
			}, t.TopicPartition, "%s", phrase.Count(t.Compaction.KeylessRecords, "record"))
		}
	}
	checkBucketSuitsCompaction(f, c, lists.Distinct(lists.Map(compacted, func(t report.TierState) string { return t.Topic })))
}

// whyNotCompacted returns the finding about a partition's wait, which has no Check if the wait is not worth reporting.
func whyNotCompacted(f *facts, t report.TierState) (out Finding, proof string) {
	state := t.Compaction
	wait := cmp.Or(state.WaitsFor, state.Erasure.WaitsFor, report.WaitsForRound)
	out = Finding{
		Severity: Warning, Cause: "Compaction in the object store waits for " + plain(string(wait)) + ".",
		Next: cmp.Or(compactionSteps[wait], "Diagnose again with the release that the cluster runs, which knows this wait."),
	}
	proof = phrase.Size(state.DirtyBytes) + " dirty, no round yet"
	if last := state.LastRound(); last != nil {
		proof = fmt.Sprintf("%s dirty, last round %s ago", phrase.Size(state.DirtyBytes), durationText(max(0, f.now.Sub(*last).Seconds())))
	}
	switch {
	case state.OverdueMs > 0:
		out.Check = "compaction-overdue"
		out.Summary = "with replaced or deleted records that have outstayed max.compaction.lag.ms"
		proof = "overdue by " + durationText(state.OverdueSeconds()) + ", " + proof
	case state.WaitsFor.IsStuck():
		out.Check = "compaction-stuck"
		out.Summary = "whose replaced and deleted records stay in the object store"
	case cmp.Or(state.WaitsFor, state.Erasure.WaitsFor) != "" && slices.Contains(f.Topics, t.Topic):
		out.Severity = Info
		out.Check = "compaction-waits"
		out.Summary = "with records that compaction will remove later"
	}
	if state.Detail != "" {
		proof += "; " + f.said(state.Detail)
	}
	return out, proof
}

// checkBucketSuitsCompaction finds a bucket that bills or keeps the objects that each round replaces.
func checkBucketSuitsCompaction(f *facts, c *findings, topics []string) {
	var coldClass string
	var lockDays int
	for _, s := range f.stores {
		coldClass = cmp.Or(coldClass, s.ColdClass)
		lockDays = max(lockDays, s.LockDays)
	}
	for _, topic := range topics {
		if coldClass != "" {
			c.add(Finding{
				Severity: Warning, Check: "compaction-cold-class", Summary: "compacted in a cold storage class",
				Cause: "Each round reads and replaces objects. The class bills those reads, and a month or more for each replaced object.",
				Next:  "Remove rsm.config.storage.class or the lifecycle rule, or raise the topic's min.cleanable.dirty.ratio for fewer rounds.",
			}, "topic", "%s: its segments get the class %s", tenantname.Name(topic), plain(coldClass)).about(topic)
		}
		if lockDays > 0 {
			c.add(Finding{
				Severity: Warning, Check: "compaction-locked", Summary: "compacted in a bucket with Object Lock",
				Cause: "The bucket keeps and bills what each round replaces, with the values of deleted keys, until its lock ends.",
				Next:  "Shorten or remove the bucket's default retention, or add it to the time in which you promise to erase a key.",
			}, "topic", "%s: each object is locked for %s", tenantname.Name(topic), phrase.Count(lockDays, "day")).about(topic)
		}
	}
}
