package lifetime

import (
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/extensions/balance"
	"chancery.example/chancery.git/services/extensions/report"
)

// checkEndings wants all work in the background to end. Work that stalls loses nothing, and diagnose reports it only after minutes,
// so no other rule would notice. Repairs have ended when fsck and diagnose find nothing.
func (s *site) checkEndings() {
	s.l.await(ruleEndless, "the moves of "+s.name, s.unendedMoves)
	s.l.await(ruleEndless, "the uploads of "+s.name, s.unendedUploads)
	s.l.await(ruleEndless, "the rebalances of "+s.name, s.unendedRebalances)
}

func (s *site) unendedMoves() error {
	listed, err := kmsg.NewPtrListPartitionReassignmentsRequest().RequestWith(s.l.context(), s.operator)
	if err != nil {
		return err
	}
	if len(listed.Topics) > 0 || listed.ErrorCode != 0 {
		return fmt.Errorf("the reassignments are %+v", listed)
	}
	result, err := report.Balancer.Get(s.l.context(), s.operator, report.BalancerQuery{})
	if err != nil {
		return err
	}
	if len(result.Rows) == 0 {
		return fmt.Errorf("the balancer has not answered: %v", result.Missing)
	}
	status := result.Rows[0]
	due := slices.DeleteFunc(status.Moves, func(m balance.Move) bool { return m.Waits != "" })
	if len(status.Running) > 0 || len(due) > 0 {
		return fmt.Errorf("the balancer runs %+v, and has yet to start %+v", status.Running, due)
	}
	return nil
}

func (s *site) unendedUploads() error {
	for _, t := range s.l.allTopics() {
		if !t.tieredAt[s.name] {
			continue
		}
		result, err := report.Tiering.Get(s.l.context(), s.operator, report.TopicsQuery{})
		if err != nil {
			return err
		}
		rows := slices.DeleteFunc(result.Rows, func(r report.TierState) bool { return r.Topic != s.stored(t) })
		if len(rows) != len(t.partitions) {
			return fmt.Errorf("tiering looks after %d of the %d partitions of %s", len(rows), len(t.partitions), t.name)
		}
		for _, r := range rows {
			switch {
			case r.Failures > 0:
				return fmt.Errorf("the passes fail: %+v", r)
			case r.CopyLagSegments == 0:
			case t.transaction != nil, s.configs(t)["remote.log.copy.disable"] == "true":
				s.l.excuses.add(excuseUpload)
			default:
				return fmt.Errorf("segments wait: %+v", r)
			}
		}
	}
	return nil
}

func (s *site) unendedRebalances() error {
	listed, err := kmsg.NewPtrListGroupsRequest().RequestWith(s.l.context(), s.operator)
	if err != nil {
		return err
	}
	for _, g := range listed.Groups {
		if g.GroupState != "Stable" && g.GroupState != "Empty" {
			return fmt.Errorf("group %s is %s", g.Group, g.GroupState)
		}
	}
	return kerr.ErrorForCode(listed.ErrorCode)
}
