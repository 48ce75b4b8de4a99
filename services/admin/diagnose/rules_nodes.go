package diagnose

import (
	"fmt"
	"slices"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/base/phrase"
	"chancery.example/chancery.git/services/extensions/report"
)

func checkServices(f *facts, c *findings) {
	if f.quorumFailure != "" {
		c.add(Finding{
			Severity: Critical, Check: "no-controller", Summary: "No active controller",
			Cause: "A majority of the controllers is down or unreachable, so leaders, topics and configs cannot change.",
			Next:  "Start the controllers that are down. Until then the other findings rest on stale metadata.",
		}, "", "%s", f.quorumFailure)
	}
	if f.lacks(coordinatorKind) {
		c.add(Finding{
			Severity: Critical, Check: "no-coordinator", Summary: "Groups and transactions are not served",
			Cause: "No coordinator is running.", Next: "Start a coordinatord process; it needs no data of its own.",
		}, "", "no unfenced coordinator is registered")
	}
	for _, n := range f.nodes {
		if !n.Fenced && !f.isCalledInVain(n.ID) && len(f.dirs) > 0 &&
			!slices.ContainsFunc(f.dirs, func(d kafkaadmin.LogDir) bool { return d.Node == n.ID }) {
			c.add(Finding{
				Severity: Warning, Check: "node-unreachable", Summary: "not answering",
				Cause: "The process has just died, hangs or is out of the gateway's reach, and the controller does not know it yet.",
				Next:  "Check the process and its network. Its partitions get new leaders after broker.session.timeout.ms.",
			}, "node", "node %d did not answer DescribeLogDirs, but others did", n.ID)
		}
	}
}

// checkUnanswered keeps a cluster that could not be examined from passing for healthy. It runs last, because an outage that
// another rule has found explains the silence.
func checkUnanswered(f *facts, c *findings) {
	if slices.ContainsFunc(c.all, func(d *draft) bool {
		return slices.Contains([]string{"no-controller", "no-coordinator", "node-unreachable", "link-down", "address-unreachable"}, d.Check)
	}) {
		return
	}
	for _, text := range slices.Compact(slices.Sorted(slices.Values(f.unanswered))) {
		c.add(Finding{
			Severity: Warning, Check: "no-answer", Summary: "A part of the cluster does not answer",
			Cause: "A process has just died, hangs, is overloaded or is cut off, or a quota delays your own requests.",
			Next:  "Check the processes and their network, and diagnose again: a dead one is fenced after its session timeout.",
		}, "", "%s", text)
	}
}

func checkDisks(f *facts, c *findings) {
	finding := Finding{
		Next: "Grow the volume, delete topics, move replicas away, or lower retention.ms of its largest topics. " +
			"A compacted topic ignores that: tier it, or lower its local.retention.ms if it is tiered.",
		Commands: []string{"chancery nodes log-dirs"},
	}
	for _, d := range f.fullDisks {
		finding.Severity = Critical
		finding.Check = "disk-full"
		finding.Summary = "full"
		if d.Inodes > 0 && d.FreeBytes > 2*d.MinFreeBytes {
			finding.Cause = "The volume is short of inodes or over its quota, so new replicas are offline or produce is refused."
			c.add(finding, "disk", "node %d, %s: %d of %d inodes free", d.Node, plain(d.Path), d.FreeInodes, d.Inodes)
			continue
		}
		finding.Cause = "Free space is below log.dir.min.free.bytes, so produce is refused. It resumes when space is freed."
		c.add(finding, "disk", "node %d, %s: %s free, minimum %s", d.Node, plain(d.Path), phrase.Size(d.FreeBytes), phrase.Size(d.MinFreeBytes))
	}
	for _, d := range f.dirs {
		switch {
		case d.Error != "":
			c.add(Finding{
				Severity: Warning, Check: "disk-offline", Summary: "offline",
				Cause: "The log directory failed with an I/O error, and its replicas are out of service.",
				Next:  "Find the error in the node's log, repair or replace the disk, and restart the node.",
			}, "disk", "node %d, %s: %s", d.Node, plain(d.Path), plain(d.Error))
		case slices.ContainsFunc(f.fullDisks, func(full report.FullDisk) bool { return full.Node == d.Node && full.Path == d.Path }):
		case d.NearlyFull():
			finding.Severity = Warning
			finding.Check = "disk-low"
			finding.Summary = "nearly full"
			finding.Cause = fmt.Sprintf("Less than %.0f%% of the volume is free.", 100*kafkaadmin.LowDiskShare)
			c.add(finding, "disk", "node %d, %s: %s of %s free; replicas take %s",
				d.Node, plain(d.Path), phrase.Size(*d.FreeBytes), phrase.Size(*d.TotalBytes), phrase.Size(d.SizeBytes))
		}
	}
}

func (f *facts) diskFull(node int32) bool {
	return slices.ContainsFunc(f.fullDisks, func(d report.FullDisk) bool { return d.Node == node })
}
