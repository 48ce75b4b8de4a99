package diagnose

import (
	"fmt"
	"slices"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/base/phrase"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/configdef"
)

func checkHungDisks(f *facts, c *findings) {
	for _, d := range f.hungDisks {
		if d.Operation == "" {
			c.add(Finding{
				Severity: Warning, Check: "disk-recovering", Summary: "on probation",
				Cause: "The log directory has hung and answers again. Its replicas return if that lasts.",
				Next:  "Wait, and look for the cause in the kernel's log.",
			}, "disk", "node %d, %s: trusted again in %s", d.Node, plain(d.Path), durationText(d.TrustedInSeconds))
			continue
		}
		finding := Finding{
			Severity: Warning, Check: "disk-hung", Summary: "not answering",
			Cause: "Operations on the log directory hang. Other replicas have taken over.",
			Next:  "Check the device, its mount and the kernel's log. The replicas return by themselves once it answers.",
		}
		if f.holdsLeader(d.Node, d.Path) {
			finding.Severity = Critical
			finding.Cause = "Operations on the log directory hang, and it still holds the leaders of some partitions."
		}
		c.add(finding, "disk", "node %d, %s: a %s has been waiting for %s", d.Node, plain(d.Path), plain(d.Operation), durationText(d.Seconds))
	}
}

// holdsLeader reports whether a log directory has the leader of a partition.
func (f *facts) holdsLeader(node int32, path string) bool {
	led := map[kafkaadmin.TopicPartition]bool{}
	for _, p := range f.partitions {
		led[p.TopicPartition] = p.Leader == node
	}
	return slices.ContainsFunc(f.dirs, func(d kafkaadmin.LogDir) bool {
		return d.Node == node && d.Path == path &&
			slices.ContainsFunc(d.Replicas, func(r kafkaadmin.Replica) bool { return led[r.TopicPartition] })
	})
}

func (f *facts) diskHangs(node int32) bool {
	return slices.ContainsFunc(f.hungDisks, func(d report.HungDisk) bool { return d.Node == node })
}

func checkDamages(f *facts, c *findings) {
	for _, d := range f.damages {
		finding := Finding{
			Severity: Warning, Check: "damaged", Summary: "of offsets being repaired",
			Cause: "A segment is damaged on disk. Its node is restoring it from another copy.",
			Next:  "Wait. If the repair keeps failing, remove the reason that it gives. Check the disk.",
		}
		if d.NoCopy {
			loss := configdef.Loss{FirstOffset: d.StartOffset, LastOffset: d.EndOffset - 1}
			loss.Topic = d.Topic
			loss.Partition = d.Partition
			finding.Severity = Critical
			finding.Check = "damaged-no-copy"
			finding.Summary = "of offsets without an intact copy"
			finding.Cause = "A segment is damaged on disk, and no replica or remote tier that answers has its records. Readers stop there."
			finding.Next = "Bring back any replica that is down. Otherwise tell the owners of the topic, and give the offsets up."
			if d.Failure != "" {
				finding.Cause = "A segment is damaged on disk, and the copies that may still have its records have not answered."
				finding.Next = "Bring those copies back. Give the offsets up only if they are gone for good."
			}
			finding.Commands = []string{fmt.Sprintf("chancery configs set cluster log.accepted.losses+=%s", loss)}
		}
		proof := fmt.Sprintf("%s:%d: node %d cannot read offsets %d to %d", f.shown(d.Topic), d.Partition, d.Node, d.StartOffset, d.EndOffset-1)
		for _, detail := range []string{d.Reason, d.Failure} {
			if detail != "" {
				proof += "; " + plain(detail)
			}
		}
		c.add(finding, "range", "%s", proof).about(d.Topic)
	}
}

func (f *facts) damaged(p topicPartition) bool {
	return slices.ContainsFunc(f.damages, func(d report.Damage) bool { return d.TopicPartition == p })
}

func checkStrays(f *facts, c *findings) {
	for _, s := range f.strays {
		c.add(Finding{
			Severity: Warning, Check: "stray-replicas", Summary: "kept on disk without a use",
			Cause: "A node has replicas that the metadata does not assign to it. It keeps them, because they may be the last copy of records.",
			Next: "If its partition lacks records, as it may after a restore of the metadata, put the directory back before clients write. " +
				"If the topic was deleted, or its partition has all its records, delete the directory. The node can keep running.",
		}, "replica", "node %d, %s: %s; %s", s.Node, plain(s.Path), phrase.Size(s.Bytes), plain(s.Reason))
	}
}
