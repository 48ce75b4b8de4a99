package diagnose

import (
	"fmt"
	"slices"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/extensions/report"
)

// checkLinks reports who cannot reach whom, with one finding for each member that is avoided.
func checkLinks(f *facts, c *findings) {
	names := report.NamesOf(f.services)
	for _, l := range f.paths {
		finding := Finding{
			Severity: Warning, Check: "link-down", Summary: "down",
			Cause:    "Both ends run and reach the controller, but calls between them get no answer.",
			Next:     "Check the network, firewalls and certificates between them, and the advertised.grpc.listeners of the one that is called.",
			Commands: []string{"chancery nodes reachability"},
		}
		noun := "link"
		proof := "%s cannot reach %s"
		switch {
		case l.State == report.PathOnProbation:
			finding.Severity = Info
			finding.Check = "link-recovered"
			finding.Summary = "working again"
			proof = "%s reaches %s again"
			finding.Cause = "A link must work for a while before it is relied on."
			finding.Next = "Wait. That takes longer each time that it fails."
		case l.To == report.ObjectStore:
			noun = tieringKind
			finding.Summary = "without the object store"
			finding.Cause = "A tiering instance cannot use the object store."
			finding.Runbook = "store-away"
			finding.Next = "The instance's log has the store's answer, if there was one."
		case f.isFencedNode(l.From), f.isFencedNode(l.To):
			finding.Cause = "A storage node at one end is fenced: it has died, hangs, or cannot reach the controller either."
		}
		if l.Avoided != "" {
			finding.Cause += fmt.Sprintf(" Others do the work of %s meanwhile.", plain(names.Show(l.Avoided)))
		}
		c.add(finding, noun, proof, plain(names.Show(l.From)), plain(l.To))
	}
}

// checkMissing reports the instances that the controller no longer hears from. Those of a kind that has none left are reported as that.
func checkMissing(f *facts, c *findings) {
	names := report.NamesOf(f.services)
	for _, s := range f.services {
		if s.Fenced && !s.Avoided && (s.Kind != coordinatorKind || !f.lacks(s.Kind)) {
			finding := Finding{
				Severity: Warning, Check: "service-missing", Summary: "missing",
				Cause:    "The controller gets no heartbeats from the process: it has died, hangs, or cannot reach the controller.",
				Next:     "If it runs, its /readyz says what it cannot reach. Otherwise start it, or another instance in its place.",
				Commands: []string{"chancery nodes services"},
			}
			noun := "instance"
			if s.Kind == gatewayKind {
				noun = gatewayKind
				finding.Cause += " Its clients need another gateway."
				finding.Runbook = "docs/tasks/gateways.md#when-a-gateway-fails"
			}
			c.add(finding, noun, "%s is fenced", plain(names.Show(fmt.Sprint(s.Kind, " ", s.ID))))
		}
	}
}

func (f *facts) isFencedNode(name string) bool {
	return slices.ContainsFunc(f.nodes, func(n kafkaadmin.Node) bool { return n.Fenced && nodeName(n.ID) == name })
}

// isCalledInVain reports whether a node is known to be running, but out of somebody's reach.
func (f *facts) isCalledInVain(node int32) bool {
	return slices.ContainsFunc(f.paths, func(l report.Path) bool { return l.To == nodeName(node) && l.State == report.PathDown })
}

// replicationPath returns the state of the link on which a follower fetches, or "" if it is up.
func (f *facts) replicationPath(follower, leader int32) string {
	from := nodeName(follower)
	to := nodeName(leader)
	if i := slices.IndexFunc(f.paths, func(l report.Path) bool { return l.From == from && l.To == to }); i >= 0 {
		return f.paths[i].State
	}
	return ""
}

func nodeName(id int32) string { return fmt.Sprint("node ", id) }
