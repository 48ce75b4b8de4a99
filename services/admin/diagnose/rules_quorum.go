package diagnose

import (
	"context"
	"fmt"
	"slices"
	"time"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/base/lifecycle"
)

// voterRecheck is how long a new leader gets to hear from the voters for the first time.
const voterRecheck = 1500 * time.Millisecond

// silentVoters returns the voters that the leader has not heard from lately.
func silentVoters(quorum []kafkaadmin.QuorumMember) []kafkaadmin.QuorumMember {
	return slices.DeleteFunc(slices.Clone(quorum), func(m kafkaadmin.QuorumMember) bool { return !m.Silent() })
}

// settledQuorum asks twice if a voter seems silent, because all do just after an election.
func (g *gatherer) settledQuorum(ctx context.Context) ([]kafkaadmin.QuorumMember, error) {
	quorum, err := g.askQuorum(ctx)
	if err != nil || len(silentVoters(quorum)) == 0 {
		return quorum, err
	}
	if lifecycle.Sleep(ctx, voterRecheck) == nil {
		if again, err := g.askQuorum(ctx); err == nil {
			return again, nil
		}
	}
	return quorum, nil
}

func checkVoters(f *facts, c *findings) {
	leader := slices.IndexFunc(f.quorum, func(m kafkaadmin.QuorumMember) bool { return m.Role == "leader" })
	if leader < 0 {
		return
	}
	for _, m := range silentVoters(f.quorum) {
		when := "since it became active"
		if m.EndOffset != nil {
			when = fmt.Sprintf("for %s", m.Silence.Round(time.Second))
		}
		c.add(Finding{
			Severity: Warning, Check: "voter-missing", Summary: "missing from the quorum",
			Cause:    "The controller is down, hangs, or is cut off from the active one, so the quorum survives one failure less.",
			Next:     "Start it. If it runs, its /readyz and its log say whom it cannot reach.",
			Commands: []string{"chancery nodes quorum"},
		}, "voter", "the active controller, %d, has not heard from controller %d %s", f.quorum[leader].ID, m.ID, when)
	}
}
