package diagnose

import (
	"cmp"
	"fmt"
	"slices"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/base/phrase"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/extensions/tenantname"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/configdef"
)

// This file has the findings about replicas: partitions without a leader, committed records that were lost, and followers that are out
// of sync.

const (
	// silentSeconds without a fetch mean that a follower is not merely slow.
	silentSeconds = 15
	// An older truncation is only information, since nothing that an operator does would clear it.
	recentTruncationSeconds = 3600
)

func outOfSync(p *kafkaadmin.Partition) []int32 {
	return lists.Filter(p.Replicas, func(id int32) bool { return !slices.Contains(p.ISR, id) })
}

func checkOffline(f *facts, c *findings) {
	for name, p := range f.partitions {
		if p.Leader >= 0 {
			continue
		}
		lost := slices.DeleteFunc(slices.Clone(p.Replicas), func(id int32) bool { return !f.down(id) && !slices.Contains(p.OfflineReplicas, id) })
		finding := Finding{Severity: Critical, Check: "offline", Summary: "without a leader"}
		if slices.ContainsFunc(lost, f.down) {
			finding.Runbook = downRunbook
		}
		switch {
		case len(f.ownTenant) > 0 && len(f.nodes) == 0 && len(p.ISR) > 0: // A gateway shows no node to a tenant that another pool must serve.
			c.partition(Finding{
				Severity: Critical, Check: "pool-without-gateways", Summary: "without a gateway",
				Cause: "No gateway of the tenant's pool takes clients. The records are not affected.",
				Next:  "Ask the operator to start one, or to give the tenant another pool.",
			}, name, "replicas %s; ISR %s", idsText(p.Replicas), idsText(p.ISR))
			continue
		case len(lost) == 0:
			finding.Cause = "The replicas are up, but none is known to have every acknowledged record."
			finding.Next = "Wait while the controller compares their logs. Only if it elects none, an unclean election restores service but may lose records."
		case len(lost) == len(p.Replicas):
			finding.Cause = fmt.Sprintf("Every replica is down or on a failed disk: %s.", nodesText(lost))
			finding.Next = fmt.Sprintf("Bring back %s.", nodesText(lost))
		default:
			finding.Cause = fmt.Sprintf("Only out-of-sync replicas are left after the loss of %s.", nodesText(lost))
			finding.Next = fmt.Sprintf("Bring back %s. If the data is gone for good, an unclean election restores service but loses records.", nodesText(lost))
		}
		c.partition(finding, name, "replicas %s; ISR %s", idsText(p.Replicas), idsText(p.ISR))
	}
}

// checkLostPartitions reports the partitions whose only copy is lost, which the report of truncations marks with All. The finding's
// command accepts those losses.
func checkLostPartitions(f *facts, c *findings) {
	var entries []string
	reported := map[string]bool{}
	for _, t := range f.truncations {
		entry := configdef.LossOfAll(kafka.TopicPartition(t.TopicPartition)).String()
		if !t.All || reported[entry] { // Several short replicas of a partition report the same loss.
			continue
		}
		reported[entry] = true
		c.partition(Finding{
			Severity: Critical, Check: "records-lost", Summary: "whose last copy on a disk is lost",
			Cause: "A node has returned without the only copy of some or all records of a partition. New records follow those that are left, " +
				"on a disk or in the remote tier, and begin at offset 0 if there are none.",
			Next: "See any finding remote-left-behind first. Tell the owners of the topics, and reset the groups that read them. Then accept the loss.",
		}, t.TopicPartition, "node %d had the last copy", t.Node)
		entries = append(entries, entry)
	}
	c.offerToAccept("records-lost", entries)
}

func checkTruncations(f *facts, c *findings) {
	for _, t := range f.truncations {
		if t.All {
			continue
		}
		finding := Finding{
			Severity: Warning, Check: "truncated", Summary: "truncated below the high watermark",
			Cause: "A replica that lacked committed records became leader, and the others have dropped them too.",
			Next:  "Tell the owners of the topics which offsets were lost: they are reused for new records.",
		}
		if t.Leader < 0 {
			finding.Cause = "Committed records were missing from a disk when its node started, as after a power loss."
			finding.Next = "They are copied again if another replica has them. Otherwise tell the owners of the topics."
		}
		if t.AgeSeconds > recentTruncationSeconds {
			finding.Severity = f.ifAsked()
			finding.Cause += " That was over an hour ago."
		}
		c.add(finding, "replica", "%s:%d: node %d lost offsets %d to %d, %s ago",
			tenantname.Name(t.Topic), t.Partition, t.Node, t.EndOffset, t.HighWatermark-1, durationText(t.AgeSeconds)).about(t.Topic)
	}
}

// checkReplicas explains each replica that is not in its partition's ISR. A replica that a reassignment is still adding is expected to
// be behind, so it is a fault only if something hinders it.
func checkReplicas(f *facts, c *findings) {
	stalled := checkStalls(f, c)
	lags := lists.Index(f.replicas, func(l report.ReplicaLag) (replicaOn, *report.ReplicaLag) {
		return replicaOn{l.TopicPartition, l.Follower}, &l
	})
	// reasons has the end of a line of proof for each partition that the balancer is moving.
	reasons := map[topicPartition]string{}
	for _, r := range f.balancer.Running {
		reasons[topicPartition{Topic: r.Topic, Partition: r.Partition}] = fmt.Sprintf("; %s left; %s", phrase.Size(r.BytesLeft), plain(r.Reason))
	}
	for name, p := range f.partitions {
		if p.Leader < 0 {
			continue
		}
		for _, id := range outOfSync(p) {
			lag := lags[replicaOn{name, id}]
			finding, detail := whyOutOfSync(f, p, id, lag)
			if slices.Contains(p.AddingReplicas, id) {
				hindered := f.down(id) || slices.Contains(p.OfflineReplicas, id) || f.diskHangs(id) || f.diskFull(id) || lag != nil && (lag.Failure != "" || isLosing(lag))
				finding = asMove(finding, id, reasons[name] != "" || !hindered)
				detail = cmp.Or(reasons[name], detail)
			}
			if finding.Severity == Info && stalled[replicaOn{name, id}] {
				continue // It would say to wait.
			}
			c.partition(finding, name, "replicas %s; ISR %s%s", idsText(p.Replicas), idsText(p.ISR), detail)
		}
	}
}

// asMove restates a finding for a replica that a reassignment is adding: its partition is not under-replicated, so the move is either
// fine or stuck. The caller passes the balancer's moves as fine, because they may wait for an upload or their turn, and checkStalls
// judges them.
func asMove(out Finding, id int32, fine bool) Finding {
	out.Check = "reassignment-stuck"
	out.Summary = "not getting to new nodes"
	out.Commands = append(out.Commands, "chancery nodes reassignments")
	if !fine {
		return out
	}
	return Finding{
		Severity: Info, Check: "reassigning", Summary: "being moved", Commands: []string{"chancery nodes reassignments"},
		Cause: fmt.Sprintf("A reassignment is copying new replicas to node %d.", id), Next: "Wait for it to finish.",
	}
}

// isLosing reports whether a follower falls further behind.
func isLosing(lag *report.ReplicaLag) bool {
	return lag.Records > 0 && lag.CopiedPerSecond < lag.ProducedPerSecond
}

// whyOutOfSync explains one replica by the first cause that applies, the most basic first. lag is nil if its leader has not reported
// it.
func whyOutOfSync(f *facts, p *kafkaadmin.Partition, id int32, lag *report.ReplicaLag) (out Finding, detail string) {
	out = Finding{Severity: Warning, Check: "under-replicated", Summary: "under-replicated"}
	because := func(cause, next string) {
		out.Cause = fmt.Sprintf(cause, id)
		out.Next = next
	}
	known := lag != nil
	if known {
		detail = progressText(lag)
	}
	switch {
	case f.down(id):
		because("Node %d is down.", "Start it. If it is gone for good, move its replicas to other nodes.")
		out.Runbook = downRunbook
	case slices.Contains(p.OfflineReplicas, id):
		because("A log directory of node %d has failed.", "Repair or replace the disk, and restart the node.")
	case f.diskHangs(id):
		because("A disk of node %d hangs, or has just done so.", "Get it to answer; the replicas then catch up.")
		out.Runbook = "disk-hangs"
	case f.diskFull(id):
		because("A disk of node %d is full.", "Free space on it; the replicas then catch up.")
		out.Runbook = "disk-full"
	case f.replicationPath(id, p.Leader) == report.PathDown:
		because("Node %d cannot reach the leader.", "Repair the link; the replicas then catch up.")
		out.Runbook = "broken-link"
	case f.replicationPath(id, p.Leader) == report.PathOnProbation:
		because("The link from node %d to the leader has only just recovered.", "Wait until its probation has ended.")
		out.Runbook = "broken-link"
	case f.damaged(topicPartition(p.TopicPartition)):
		because("Node %d is behind in a partition with a damaged segment.", "See the finding about the damage; the replica then catches up.")
		out.Runbook = "damaged-records"
	case known && lag.Failure != "":
		because("Node %d cannot fetch from the leader.", "Check that it can reach the leader's advertised.grpc.listeners, and read its log.")
		detail += "; " + plain(lag.Failure)
	case isStalled(lag):
		because("Node %d makes no progress.", "See the finding about partitions that are not moving on.")
		detail = ""
	case known && lag.Throttled:
		because("A replication throttle limits node %d.", "Raise or delete leader.replication.throttled.rate and follower.replication.throttled.rate.")
		out.Commands = []string{fmt.Sprint("chancery configs get node ", id), fmt.Sprint("chancery configs get node ", p.Leader)}
	case !known:
		because("Node %d is up but has fallen behind.", "After a restart, wait. Otherwise check its log, disk and network, and any replication throttle.")
	case lag.LastFetchSeconds < 0 || lag.LastFetchSeconds > silentSeconds:
		because("Node %d is up but does not fetch.", "After a restart, wait until it has opened its logs. Otherwise check its disk and network.")
	case isLosing(lag):
		because("Node %d copies more slowly than clients produce.", "Check its disk and network, raise num.replica.fetchers, or limit the producers.")
	default:
		because("Node %d is catching up.", "Wait, and restart no other node meanwhile.")
	}
	return out, detail
}

func progressText(l *report.ReplicaLag) string {
	if l.Records < 0 {
		return ""
	}
	text := "; " + phrase.Count(l.Records, "record") + " behind"
	switch gain := l.CopiedPerSecond - l.ProducedPerSecond; {
	case l.LastFetchSeconds > silentSeconds:
		text += ", last fetch " + durationText(l.LastFetchSeconds) + " ago"
	case gain > 0:
		text += ", in sync in about " + durationText(float64(l.Records)/gain) + " at the last minute's rates"
	case l.CopiedPerSecond > 0:
		text += fmt.Sprintf(", never in sync at the last minute's rates (%.1f/s copied, %.1f/s produced)", l.CopiedPerSecond, l.ProducedPerSecond)
	}
	return text
}
