package tieringadmin

import (
	"fmt"
	"io"
	"slices"
	"time"

	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/rpc/tieringclient"
)

// printChecks prints what the continuous check has found, and what it could not check.
func printChecks(out io.Writer, all []tieringclient.PartitionStatus) {
	var tiers []report.TierState
	for _, p := range all {
		tiers = append(tiers, report.TierState{RemoteSegments: p.RemoteSegments, DeleteLagSegments: p.DeleteLagSegments, Check: p.Check})
		name := fmt.Sprintf("%s-%d", topicOf(p), p.Partition)
		for _, f := range p.Check.Faults {
			fmt.Fprintf(out, "%s %s; %s: %s\n", name, f, consequence(f), f.Failure)
		}
		if p.Check.LostAgain {
			fmt.Fprintf(out, "%s has lost repaired objects again, probably by a lifecycle rule, so repairs pause\n", name)
		}
		if p.Check.RepairFailure != "" {
			fmt.Fprintf(out, "%s is not repaired: %s\n", name, p.Check.RepairFailure)
		}
		if p.Check.Unchecked != "" && p.Check.Unchecked != p.StoreFailure {
			fmt.Fprintf(out, "%s is not checked: %s\n", name, p.Check.Unchecked)
		}
		if p.Check.Overdue && !p.Check.Ended.IsZero() {
			fmt.Fprintf(out, "%s was last checked at %s\n", name, p.Check.Ended.UTC().Format(time.RFC3339))
		}
	}
	if summary := report.SummarizeChecks(tiers).String(); summary != "" {
		fmt.Fprintln(out, "remote segments:", summary)
	}
	if slices.ContainsFunc(tiers, func(t report.TierState) bool { return len(t.Check.Faults) > 0 }) {
		fmt.Fprintln(out, "look for a lifecycle rule or another program that changes the bucket; see 'chancery diagnose' and 'chancery runbook remote-lost'")
	}
}

func consequence(f report.RemoteFault) string {
	switch {
	case f.PointsOnly:
		return "only recovery points need the records"
	case f.Local:
		return "a replica still has the records"
	}
	return "consumers cannot read the records"
}
