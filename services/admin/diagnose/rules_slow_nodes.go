package diagnose

import (
	"fmt"
	"slices"

	"chancery.example/chancery.git/services/extensions/report"
)

// A follower holds up producers if enough appends wait this long on average, or one waits for pendingAckMs.
const slowAckMs, slowAckAppends, pendingAckMs = 500, 100, 3000

func slowNodeCause(node string) string {
	return "Clients are waiting for " + node + ", which is much slower than the other nodes."
}

// slowNodeFinding takes a name such as "node 3".
func slowNodeFinding(node string) Finding {
	r := remedyFor(report.SlowNode)
	return Finding{
		Severity: Warning, Check: "slow-node", Summary: r.summary,
		Cause: slowNodeCause(node), Next: r.next, Commands: []string{"chancery " + r.command},
	}
}

func checkAckWaits(f *facts, c *findings) {
	slow := report.SlowNodes(f.ackWaits)
	for _, w := range f.ackWaits {
		finding := Finding{
			Severity: Warning, Check: "slow-replica", Summary: "Producers with acks=all are delayed",
			Cause: fmt.Sprintf("Node %d is in the ISR, but slow to replicate.", w.Follower),
			Next:  "Check its disk, CPU and network.", Commands: []string{"chancery nodes slow-replicas"},
		}
		switch {
		case slices.Contains(slow, w.Follower):
			finding = slowNodeFinding(nodesText([]int32{w.Follower}))
			finding.Commands = append(finding.Commands, fmt.Sprint("chancery nodes drain ", w.Follower))
			c.add(finding, "", "%d appends on node %d waited %s for it on average, although a round trip takes %.1f ms; %s",
				w.Appends, w.Leader, durationText(w.MeanWaitMs/1000), w.RoundTripMs, f.otherFollowersText(w.Leader, slow))
		case slices.Contains(slow, w.Leader): // Its own pauses count as waits.
		case w.PendingMs >= pendingAckMs:
			c.add(finding, "", "an append on node %d has been waiting for it for %s", w.Leader, durationText(w.PendingMs/1000))
		case w.MeanWaitMs >= slowAckMs && w.Appends >= slowAckAppends && !report.IsDueToDistance(w.MeanWaitMs, w.RoundTripMs):
			c.add(finding, "", "%d appends on node %d waited %s for it on average", w.Appends, w.Leader, durationText(w.MeanWaitMs/1000))
		}
	}
}

// addSlowNode adds what the gateways have measured to the finding of checkAckWaits. A tenant has only this, without the node's name.
func addSlowNode(f *facts, c *findings, s report.Saturation) {
	if s.Instance == "" {
		finding := slowNodeFinding(resourceText(s))
		finding.Next = "Tell the operator of the cluster."
		finding.Commands = nil
		c.add(finding, "", "your clients have been waiting for %s", durationText(s.Seconds))
	}
	for _, sentence := range s.Evidence {
		c.add(slowNodeFinding(plain(s.Instance)), "", "%s", f.said(sentence))
	}
}

func (f *facts) otherFollowersText(leader int32, slow []int32) string {
	var appends, waitedMs float64
	for _, w := range f.ackWaits {
		if w.Leader == leader && !slices.Contains(slow, w.Follower) {
			appends += float64(w.Appends)
			waitedMs += float64(w.Appends) * w.MeanWaitMs
		}
	}
	if appends == 0 {
		return "no other follower was ever the last"
	}
	return fmt.Sprintf("other followers took %.1f ms", waitedMs/appends)
}

func checkDemoted(f *facts, c *findings) {
	for _, p := range f.processes {
		if !p.Demoted {
			continue
		}
		leads := 0
		for _, partition := range f.partitions {
			if partition.Leader == p.ID {
				leads++
			}
		}
		c.add(Finding{
			Severity: f.inProduction(), Check: "demoted", Summary: "demoted",
			Cause: "An operator has taken its leaderships away. It leads only where no other replica can.",
			Next:  "Undo that when its maintenance is over.", Commands: []string{fmt.Sprint("chancery nodes undemote ", p.ID)},
		}, "node", "node %d leads %d of the examined partitions", p.ID, leads)
	}
}
