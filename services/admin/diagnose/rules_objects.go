package diagnose

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"chancery.example/chancery.git/services/base/phrase"
	"chancery.example/chancery.git/services/extensions/report"
)

// This file explains the faults that tiering finds when it checks the object store: ranges of offsets whose objects are missing,
// damaged or unreadable. What to do depends on the fault's flags. Local means that a replica still has the records, so tiering can
// upload them again. Index means that the object is an index, which can be rebuilt. PointsOnly means that the records have left the
// log, and only recovery points need them.

// checkObjects passes on what tiering's continuous check of the object store has found, and where that check is overdue.
func checkObjects(f *facts, c *findings) {
	outlook := diskOutlook(f)
	for _, t := range f.tiers {
		addFaults(c, t, func(fault report.RemoteFault) Finding { return explainFault(t, fault, outlook) })
		addFaults(c, t, func(fault report.RemoteFault) Finding { return blockedRestore(f, fault) })
		if t.LostOffsets > 0 {
			c.partition(Finding{
				Severity: Warning, Check: "remote-gap", Summary: "with offsets that consumers skip",
				Cause: "No remote segment has these offsets. Their segments were discarded with fsck, or lost together with their metadata.",
				Next:  "If you have the objects, put them back and run `chancery tiering fsck --repair`. Otherwise the gap stays until retention passes it.",
			}, t.TopicPartition, "%s", phrase.Count(t.LostOffsets, "offset"))
		}
		if t.Check.Repaired > 0 {
			c.partition(Finding{
				Severity: Info, Check: "remote-repaired", Summary: "whose objects were replaced",
				Cause: "The store has lost or damaged objects that the cluster could write again. The restore of a whole cluster needs a recovery point from after that.",
				Next:  "Find the lifecycle rule or the program that did it, before it reaches records that have left the disks.",
			}, t.TopicPartition, "%s", phrase.Count(t.Check.Repaired, "object"))
		}
		if t.Check.Overdue {
			c.partition(Finding{
				Severity: Warning, Check: "remote-unchecked", Summary: "whose remote segments are not checked",
				Cause: "The check of the object store is overdue, so a loss would go unnoticed.",
				Next:  "Remove the failure that the proof names. Without one, raise remote.log.check.interval.ms or add a tiering instance.",
			}, t.TopicPartition, "%s; %s", lastCheck(t.Check), plain(cmp.Or(t.Check.Unchecked, "it waits for its turn")))
		}
	}
}

// addFaults explains each fault of a partition, and adds one observation for all faults that get the same cause. A fault for which
// explain returns an empty finding is left out.
func addFaults(c *findings, t report.TierState, explain func(report.RemoteFault) Finding) {
	seen := []string{""}
	for i, fault := range t.Check.Faults {
		finding := explain(fault)
		if slices.Contains(seen, finding.Cause) {
			continue
		}
		seen = append(seen, finding.Cause)
		var proof []string
		for _, other := range t.Check.Faults[i:] {
			if explain(other).Cause == finding.Cause {
				proof = append(proof, other.String())
			}
		}
		if more := len(proof) - maxListed; more > 0 {
			proof = append(proof[:maxListed], phrase.Count(more, "more range"))
		}
		proof = append(proof, plain(fault.Failure))
		if t.Check.RepairFailure != "" && (fault.Local || fault.Index) {
			proof = append(proof, "the repair has failed: "+plain(t.Check.RepairFailure))
		}
		c.partition(finding, t.TopicPartition, "%s; %s", strings.Join(proof, "; "), lastCheck(t.Check))
	}
}

func lastCheck(check report.RemoteCheck) string {
	if check.Ended.IsZero() {
		return "no check has ended yet"
	}
	return "the last check ended at " + check.Ended.UTC().Format(time.RFC3339)
}

// explainFault returns what a fault means for the partition's consumers. outlook is a sentence on when a disk will be full, for the
// cases in which replicas must keep their segments.
func explainFault(t report.TierState, fault report.RemoteFault, outlook string) Finding {
	out := Finding{Severity: Warning, Check: "remote-lost", Summary: "with records that the object store has lost", Runbook: "remote-lost"}
	switch {
	case fault.PointsOnly:
		return Finding{}
	case fault.Kind == report.ObjectArchived:
		out.Check = "remote-unreadable"
		out.Summary = "with archived remote segments"
		out.Cause = "A lifecycle rule has probably moved objects into the store's archive, where consumers cannot read them."
		out.Next = "Remove the rule, restore the objects, and copy them back into a storage class that can be read."
	case !fault.Kind.IsLoss():
		out.Check = "remote-unreadable"
		out.Summary = "with unreadable remote segments"
		out.Cause = "The store refuses to serve objects. Their encryption key may be revoked, or a policy may deny the access."
		out.Next = "Restore the key or the permission; `chancery tiering check` tries the credentials."
	case t.NotOwner != "":
		out.Cause = "This cluster does not own the store, and repairs nothing. The owner may have deleted these objects by its own retention."
		out.Next = "In a drill, do nothing. Otherwise run `chancery tiering take-over`, and then diagnose again."
	case fault.Local || fault.Index && t.Check.RepairFailure == "":
		out.Check = "remote-repairing"
		out.Summary = "with lost objects that the cluster can write again"
		out.Cause = "Objects are missing or damaged, but their records are not lost. Replicas keep their copies until the repair."
		out.Next = "Remove any failure that the proof names, and find the lifecycle rule or the program that changes the bucket." + outlook
		if t.Check.LostAgain {
			out.Cause = "The store also loses the objects that were uploaded again, probably by a lifecycle rule. Repairs pause, and the disks fill up."
		}
	default:
		out.Severity = Critical
		out.Cause = likelyCause(t, fault) + " No replica that answers has all the records, so consumers stop there."
		out.Next = fmt.Sprintf("Remove the cause, and put the objects back from their versions or a backup. "+
			"If that is impossible, `chancery tiering fsck --forget-%s` discards the records for good.", forgetFlag(fault))
		if fault.Index {
			out.Cause += " An index object is lost too, and replicas keep their copies of its offsets."
			out.Next += outlook
		}
	}
	return out
}

// forgetFlag returns the end of the flag that gives a fault's offsets up.
func forgetFlag(fault report.RemoteFault) report.FaultKind {
	if fault.Index {
		return report.ObjectMissing
	}
	return fault.Kind
}

// likelyCause guesses from the pattern of a loss what has caused it. A lifecycle rule of the bucket takes the oldest objects first.
func likelyCause(t report.TierState, fault report.RemoteFault) string {
	missing := t.Check.Repaired
	for _, f := range t.Check.Faults {
		if f.Kind == report.ObjectMissing && !f.PointsOnly {
			missing += f.Segments
		}
	}
	switch {
	case fault.Kind == report.ObjectDamaged:
		return "Objects were truncated or altered, by a fault of the store or by another program."
	case !fault.Oldest:
		return "Objects are missing while older ones are there, so a person or a program has probably deleted them."
	case int64(missing) >= t.RemoteSegments:
		return "All objects were missing. The bucket was probably emptied or replaced, or a lifecycle rule expires everything."
	}
	return "The oldest objects are missing. A lifecycle rule has probably expired them, unless the bucket was replaced."
}

// blockedRestore returns what a fault means for recovery points. A restore does without an index object if the segments are there.
func blockedRestore(f *facts, fault report.RemoteFault) Finding {
	out := Finding{Severity: Warning, Check: "restore-blocked"}
	switch {
	case fault.PointsOnly:
		out.Summary = "that earlier recovery points cannot restore"
		out.Cause = "Remote segments that have left the log are missing, damaged or unreadable, while recovery points still need them."
		out.Next = "Put the objects back if you may need those points. The finding ends when the points expire."
	case len(f.recovery) > 0 && !fault.Local && !fault.Index:
		out.Summary = "that the newest recovery point cannot restore"
		out.Cause = "Recovery points refer to remote segments that are missing, damaged or unreadable."
		out.Next = "See the finding about those segments."
	}
	return out
}

// uncheckedObjects says where the last attempt to check the object store has left something out.
func uncheckedObjects(f *facts) (texts []string) {
	failed := slices.DeleteFunc(slices.Clone(f.tiers), func(t report.TierState) bool { return t.Check.Unchecked == "" })
	if len(failed) > 0 {
		texts = append(texts, fmt.Sprintf("remote segments of %s: %s", phrase.Count(len(failed), "partition"), plain(failed[0].Check.Unchecked)))
	}
	for _, s := range f.recovery {
		if s.Unchecked != "" {
			texts = append(texts, "the newest recovery point: "+plain(s.Unchecked))
		}
	}
	return texts
}
