package diagnose

import (
	"fmt"
	"slices"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/extensions/report"
)

const storeOutageEffect = "Reads of records that are only in the store fail, and new segments stay on the local disks."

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
		detail := ""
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
			if l.Avoided == "" {
				finding.Cause += " " + storeOutageEffect
			}
			finding.Runbook = "store-away"
			finding.Next = "Restore the store, or the access to it. Reads and copies then resume."
			finding.Commands = nil
			if answer := f.storeAnswer(l.From); answer != "" {
				detail = ": " + plain(answer)
			}
		case f.isFencedNode(l.From), f.isFencedNode(l.To):
			finding.Cause = "A storage node at one end is fenced: it has died, hangs, or cannot reach the controller either."
		}
		if l.Avoided != "" {
			finding.Cause += fmt.Sprintf(" Others do the work of %s meanwhile.", plain(names.Show(l.Avoided)))
		}
		c.add(finding, noun, proof+"%s", plain(names.Show(l.From)), plain(l.To), detail)
	}
}

// storeAnswer returns the failure that the object store gives a tiering instance, such as "tiering instance 1", or "".
func (f *facts) storeAnswer(instance string) string {
	if s, found := lists.Find(f.stores, func(s report.Store) bool { return fmt.Sprint(tieringKind, " ", s.Instance) == instance }); found {
		return s.Failure
	}
	t, _ := lists.Find(f.tiers, func(t report.TierState) bool { return t.StoreUnavailable })
	return t.Failure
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
