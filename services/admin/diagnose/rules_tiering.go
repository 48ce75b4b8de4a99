package diagnose

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/base/phrase"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/extensions/tenantname"
)

// This file explains why segments are not copied to the object store, or are not deleted from it. It also judges the recovery points,
// which tiering writes into the store so that a lost cluster can be restored.

// persistentFailures tell a failing copy from one that met a change of leader.
const persistentFailures = 3

// checkTiering finds a cluster without a tiering instance, named topics that are not tiered, and partitions whose tiering is in
// trouble.
func checkTiering(f *facts, c *findings) {
	inUse := f.usesTiering && !f.narrowed() || slices.ContainsFunc(f.topics, func(t kafkaadmin.Topic) bool {
		return f.config(t.Name, "remote.storage.enable") == "true"
	})
	if inUse && f.lacks("tiering instance") {
		c.add(Finding{
			Severity: Warning, Check: "not-tiered", Summary: "Remote segments are neither copied nor read", Runbook: downRunbook,
			Cause: "No tiering instance is running.", Next: "Start a tiering process; it needs no data of its own.",
		}, "", "no unfenced tiering instance is registered")
	}
	for _, topic := range f.Topics {
		if f.config(topic, "remote.storage.enable") == "false" && f.usesTiering {
			c.add(Finding{
				Severity: Info, Check: "not-tiered", Summary: "stored only locally", Runbook: "docs/tasks/tiered-storage.md",
				Cause: "Tiering is off for the topic.", Next: "If it should be tiered, set remote.storage.enable=true.",
			}, "topic", "%s: remote.storage.enable=false", tenantname.Name(topic))
		}
	}
	held := lists.Index(f.transactions, func(t transaction) (topicPartition, *transaction) { return t.TopicPartition, &t })
	outlook := diskOutlook(f)
	for _, t := range f.tiers {
		if slices.ContainsFunc(f.recovery, func(s report.RecoveryState) bool { return s.Stage.IsPending() }) {
			t.NotOwner = "" // checkRecovery says so, and what to do.
		}
		if finding, proof := whyNotTiered(f, t, held[t.TopicPartition], outlook); finding.Cause != "" {
			c.partition(finding, t.TopicPartition, "%s", proof)
		}
	}
}

// checkRecovery finds recovery points that are overdue, or kept for too long.
func checkRecovery(f *facts, c *findings) {
	finding := Finding{Severity: Warning, Check: "recovery-point-old"}
	if len(f.recovery) == 0 && slices.ContainsFunc(f.services, func(s report.Service) bool { return s.KeepsPoints }) {
		finding.Summary = "No recovery points are written"
		finding.Cause = "No tiering instance has loaded the first shard of __remote_log_metadata."
		finding.Next = "Start a tiering instance, and see that the topic has its leaders."
		c.add(finding, "", "no instance reports on the points")
	}
	for _, s := range f.recovery {
		if s.Unrestorable != "" {
			c.add(Finding{
				Severity: Warning, Check: "restore-blocked", Summary: "The newest recovery point cannot be restored",
				Cause: "An object that a restore needs is missing, damaged or unreadable.", Next: "Repair what the proof names, while the cluster still runs.",
			}, "", "%s", plain(s.Unrestorable))
		}
		switch {
		case s.Stage.IsPending():
			finding.Summary = "The restore of this cluster is not confirmed"
			finding.Cause = "It writes no recovery points, and tiers and expires nothing."
			finding.Next = "Confirm it, unless it is a drill."
			finding.Commands = []string{"chancery recovery confirm"}
			c.add(finding, "", "it was restored from the point of %s", s.RestoredPoint.Format(time.RFC3339))
		case s.IsOld(s.AtomicAgeSeconds):
			finding.Summary = "The newest atomic recovery point is old"
			finding.Cause = "A restore would lose everything since then, or tear transactions."
			finding.Next = "Remove the failure that the proof names; the next point follows by itself."
			finding.Commands = []string{"chancery recovery status"}
			c.add(finding, "", "it is %.0f s old, and the newest of all %.0f s: %s", s.AtomicAgeSeconds, s.AgeSeconds,
				plain(cmp.Or(s.Failure, s.Doubt, "a point takes longer than its interval")))
		}
		// Deletions run beside the points, so their troubles are findings of their own.
		switch {
		case strings.HasPrefix(s.Failure, report.CannotDelete):
			finding.Summary = "Recovery points cannot be deleted"
			finding.Cause = "The bucket keeps growing, and no purge ends."
			finding.Next = "Remove the refusal that the proof names."
			finding.Commands = []string{"chancery recovery status"}
			finding.Runbook = "deletions-blocked"
			c.add(finding, "", "%s", plain(s.Failure))
		case s.KeptFor != "":
			finding.Summary = "A restore keeps expired recovery points"
			finding.Cause = "Until it ends, the bucket keeps all that was deleted since."
			finding.Next = "Remove what holds the restore up, or delete its topic."
			finding.Commands = []string{"chancery recovery list"}
			c.add(finding, "", "topic %s is still being restored", plain(s.KeptFor))
		}
	}
}

// whyNotTiered returns the first reason that applies to a partition, or a finding without a cause. held is a long transaction in the
// partition, or nil. outlook is the sentence of diskOutlook.
func whyNotTiered(f *facts, t report.TierState, held *transaction, outlook string) (out Finding, proof string) {
	out = Finding{Severity: Warning, Check: "not-tiered", Summary: "not tiered"}
	proof = fmt.Sprintf("%s (%s) waiting", phrase.Count(t.CopyLagSegments, "segment"), phrase.Size(t.CopyLagBytes))
	if !t.Measured() {
		proof = "what waits is unknown"
	}
	switch {
	case t.NotOwner != "":
		out.Check = "store-not-owned"
		out.Summary = "in an object store that this cluster does not own"
		out.Cause = "This cluster is a copy, was restored, or was replaced: " + plain(t.NotOwner) + "."
		out.Next = "In a drill, do nothing. If this cluster is to own the store, see in `chancery tiering status` what its retention " +
			"would delete, and run `chancery tiering take-over`." + outlook
	case t.Reason == report.UntieredReason:
		out.Check = "remote-untiered"
		out.Summary = "with remote segments, although tiering is off"
		out.Cause = "Nobody has asked to delete them. The metadata may have been restored from before the topic became tiered."
		out.Next = "Set the topic's retention and remote.storage.enable=true again, or remote.log.delete.on.disable=true to delete them."
		proof = phrase.Count(t.RemoteSegments, "segment")
	case !t.StoreUnavailable && t.CopyLagSegments > 0 && f.damaged(t.TopicPartition):
		out.Cause = "A damaged segment is not copied."
		out.Next = "See the finding about the damage; copying then resumes."
		out.Runbook = "damaged-records"
	case !t.StoreUnavailable && t.CopyLagSegments > 0 && t.Failures >= persistentFailures:
		out.Cause = "Copies fail. Segments stay on the local disks until they are copied."
		out.Next = "Remove the failure that the proof names, in the object store or in __remote_log_metadata; copying then resumes." + outlook
	case t.StoreUnavailable:
		out.Cause = "Requests to the object store fail. " + storeOutageEffect
		out.Next = "Restore the store or the access to it; copying then resumes." + outlook
	case t.UnreadableSegments > 0: // Scripts know this check, so it also stands beside remote-lost.
		out.Check = "remote-unreadable"
		out.Summary = "with unreadable remote segments"
		out.Cause = "Reads from the object store fail."
		out.Next = "Restore the store or the objects; `chancery tiering fsck` lists the missing ones."
		proof = phrase.Count(t.UnreadableSegments, "segment")
		if len(t.Check.Faults) > 0 {
			out.Runbook = "remote-lost"
		}
	case t.CannotDelete && t.Failures >= persistentFailures:
		out = Finding{
			Severity: Warning, Check: "deletions-blocked", Summary: "with remote segments that cannot be deleted",
			Cause: "Deletions or the cluster's claim fail in the object store, which therefore keeps expired records.",
			Next:  "Remove the failure that the proof names; `chancery tiering check` finds missing permissions.",
		}
		proof = phrase.Count(t.DeleteLagSegments, "segment")
	case t.CopyLagSegments > 0 && held != nil:
		out.Severity = f.ifAsked()
		out.Cause = "Only segments below the last stable offset are copied, and a transaction holds it back."
		out.Next = "End the transaction; its own finding says how."
		out.Runbook = "hanging-transaction"
		proof += "; " + held.Show(f.Tenants)
	// The remaining states are harmless, and are explained only for a topic that the user has named.
	case !slices.Contains(f.Topics, t.Topic):
	case t.CopyLagSegments > 0:
		out.Severity = Info
		out.Cause = "The tiering instance reports: " + plain(t.Reason) + "."
		out.Next = "Wait, or change the setting that it names."
	case t.RemoteSegments == 0:
		out.Severity = Info
		out.Cause = "Only closed segments are copied, and none has been closed yet."
		out.Next = "Wait, or lower segment.bytes or segment.ms."
		proof = fmt.Sprintf("segment.bytes=%s, segment.ms=%s", f.config(t.Topic, "segment.bytes"), f.config(t.Topic, "segment.ms"))
	}
	if t.Failure != "" {
		proof += "; " + plain(t.Failure)
	}
	return out, proof
}

// diskOutlook estimates when the first disk fills up if nothing is copied.
func diskOutlook(f *facts) (text string) {
	growth := lists.Index(f.tiers, func(t report.TierState) (topicPartition, float64) { return t.TopicPartition, 0 })
	for _, l := range f.loads {
		if _, tiered := growth[l.TopicPartition]; tiered {
			growth[l.TopicPartition] = l.BytesInPerSecond
		}
	}
	soonest := math.Inf(1)
	for _, d := range f.dirs {
		rate := lists.Sum(d.Replicas, func(r kafkaadmin.Replica) float64 { return growth[topicPartition(r.TopicPartition)] })
		if rate > 0 && d.FreeBytes != nil && float64(*d.FreeBytes)/rate < soonest {
			soonest = float64(*d.FreeBytes) / rate
			text = fmt.Sprintf(" At %s/s a disk of node %d is full in about %s.", phrase.Size(rate), d.Node, durationText(soonest))
		}
	}
	return text
}
