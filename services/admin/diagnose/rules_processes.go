package diagnose

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/base/lifecycle"
	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/extensions/report"
)

// This file finds the processes that are down, and those that run but are slow.

const (
	// shortWatch is the least time for which the processes are watched, and longWatch is added if one of them may be slow.
	shortWatch = 150 * time.Millisecond
	longWatch  = 1500 * time.Millisecond
	// A process is a suspect if it has lost suspectShare of the time in pauses. It is slow at slowShare, if that is slowFactor times
	// what the median of the others has lost. A host that is short of CPU delays all its processes, which checkOverload explains.
	suspectShare, slowShare, slowFactor = 0.2, 0.4, 3
)

// downRunbook says how to bring back a process of any kind. What loses data is at its end.
const downRunbook = "process-down"

// checkDownNodes reports the fenced storage nodes, whether or not they have replicas. Only the operator can tell which are drained, so
// others are told only if no node is left.
func checkDownNodes(f *facts, c *findings) {
	noneLeft := !slices.ContainsFunc(f.nodes, func(n kafkaadmin.Node) bool { return !n.Fenced })
	if f.narrowed() || f.reports && len(f.processes) == 0 && !noneLeft {
		return
	}
	finding := Finding{
		Severity: Warning, Check: "node-down", Summary: "down", Commands: []string{"chancery nodes list"},
		Cause: "The controller gets no heartbeats from the storage node: it has stopped, hangs, or cannot reach the controller. " +
			"It serves none of its replicas, and a new topic can have only as many replicas as nodes are left.",
		Next: "If it runs, its /readyz says what it waits for. Otherwise start it. Only if it will not return, drain and unregister it.",
	}
	if noneLeft {
		finding.Severity = Critical
		finding.Cause = "No storage node is running, so no record can be written or read, and no topic can be created."
		finding.Next = "Start the storage nodes. If they run, their /readyz says what they wait for."
	}
	for _, n := range f.nodes {
		isDrained := func(p report.Process) bool {
			return p.Kind == report.NodeKind && p.ID == n.ID && p.Drain == report.Drained
		}
		if n.Fenced && !slices.ContainsFunc(f.processes, isDrained) {
			c.add(finding, "node", "node %d is fenced", n.ID)
		}
	}
}

// checkMissing reports the instances that the controller no longer hears from. One that has stopped in order, or was replaced, is no
// longer registered. The last coordinator is left to checkServices.
func checkMissing(f *facts, c *findings) {
	names := report.NamesOf(f.services)
	for _, s := range f.services {
		if !s.Fenced || s.Avoided || s.Kind == coordinatorKind && f.lacks(s.Kind) {
			continue
		}
		finding := Finding{
			Severity: Warning, Check: "service-missing", Summary: "missing", Commands: []string{"chancery nodes services"},
			Cause: "The controller gets no heartbeats from the process: it has died, hangs, or cannot reach the controller. " + f.effectOfLosing(s.Kind),
			Next:  "If it runs, its /readyz says what it cannot reach. Otherwise start it, or another instance in its place.",
		}
		if s.Kind == gatewayKind {
			finding.Runbook = "docs/tasks/gateways.md#when-a-gateway-fails"
		}
		c.add(finding, plain(s.Kind), "%s is fenced", plain(names.Show(fmt.Sprint(s.Kind, " ", s.ID))))
	}
}

// effectOfLosing has another sentence for each kind of service, which also keeps their findings apart.
func (f *facts) effectOfLosing(kind string) string {
	switch {
	case kind == gatewayKind:
		return "Its clients need another gateway."
	case kind == coordinatorKind:
		return "The other coordinators serve its groups and transactions."
	case !f.lacks(kind):
		return fmt.Sprintf("Another %s does its work.", plain(kind))
	case kind == tieringKind:
		return "Without a tiering instance, no segment is copied to the object store, and reads of old records fail."
	}
	return fmt.Sprintf("Nothing that needs a %s goes on.", plain(kind))
}

// readPauses asks the processes for their pauses, and so also has them watch for more. It is for the operator and the whole cluster.
func (g *gatherer) readPauses(ctx context.Context) []report.Paused {
	if len(g.services) == 0 || g.narrowed() || len(g.unanswered) > 0 || g.quorumFailure != "" { // A silence is a finding already.
		return nil
	}
	return rows(ctx, g, report.Pauses, report.Query{})
}

// gatherPauses finds out how much time each process has lost since the first reading, which is older than the other probes.
func (g *gatherer) gatherPauses(ctx context.Context) {
	first := g.firstPauses
	if len(first) == 0 || lifecycle.Sleep(ctx, shortWatch-time.Since(g.firstPausesAt)) != nil {
		return
	}
	second := g.readPauses(ctx)
	isSuspect := func(p report.Paused) bool { return pausedShare(p) >= suspectShare }
	// A process that one reading lacks was in a pause that outlasted it.
	if len(second) == 0 || len(second) == len(first) && !slices.ContainsFunc(pausesBetween(first, second), isSuspect) {
		return
	}
	if lifecycle.Sleep(ctx, longWatch) == nil {
		g.pauses = pausesBetween(slices.Concat(first, second), g.readPauses(ctx))
	}
}

// pausesBetween subtracts from each later row the first earlier one of its process. It leaves out a process that has restarted.
func pausesBetween(earlier, later []report.Paused) []report.Paused {
	return lists.Pick(later, func(p report.Paused) (report.Paused, bool) {
		before, found := lists.Find(earlier, func(e report.Paused) bool { return e.Process == p.Process })
		p.WatchedSeconds -= before.WatchedSeconds
		p.PausedSeconds -= before.PausedSeconds
		return p, found && p.WatchedSeconds > 0 && p.PausedSeconds >= 0
	})
}

func pausedShare(p report.Paused) float64 { return p.PausedSeconds / p.WatchedSeconds }

// checkPauses reports the processes that are kept from running, whether or not any client is waiting for them yet.
func checkPauses(f *facts, c *findings) {
	names := report.NamesOf(f.services)
	for i, p := range f.pauses {
		if pausedShare(p) < slowShare || len(f.pauses) == 1 {
			continue
		}
		others := lists.Map(slices.Concat(f.pauses[:i], f.pauses[i+1:]), pausedShare)
		slices.Sort(others)
		usual := others[(len(others)-1)/2]
		name := names.Show(p.Process)
		isOverloaded := slices.ContainsFunc(f.saturations, func(s report.Saturation) bool {
			return s.Instance == name && slices.Contains([]report.Resource{report.GatewayCPU, report.StorageCPU, report.TieringCPU}, s.Resource)
		})
		if pausedShare(p) >= slowFactor*usual && !isOverloaded {
			c.add(slowFinding(p.Process, plain(name)), "", "%s could not run for %.0f%% of %s, and the other processes for %.0f%%",
				plain(name), 100*pausedShare(p), durationText(p.WatchedSeconds), 100*usual)
		}
	}
}

// slowFinding takes a process as the cluster names it, and as the reader knows it.
func slowFinding(process, name string) Finding {
	finding := Finding{
		Severity: Warning, Check: "slow-process", Summary: "One process is slow", Commands: []string{"chancery nodes services"},
		Next: "Check its host's CPU, its CPU limit and whether it swaps. Meanwhile stop it, if another of its kind runs.",
	}
	var effect string
	switch kind := process[:max(0, strings.LastIndex(process, " "))]; kind {
	case report.NodeKind:
		return slowNodeFinding(name)
	case gatewayKind:
		effect = "all requests of its clients"
		finding.Commands = []string{"chancery gateways list"}
	case coordinatorKind:
		effect = "the commits, rebalances and transactions that it serves"
	case tieringKind:
		effect = "reads of old records, and copies to the object store"
	case report.ControllerKind:
		effect = "elections, and changes of topics and settings"
		finding.Commands = []string{"chancery nodes quorum"}
	default:
		effect = "all its work"
	}
	finding.Cause = fmt.Sprintf("The process of %s is alive, but often cannot run, which delays %s.", name, effect)
	return finding
}
