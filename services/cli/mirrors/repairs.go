package mirrors

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/cli/output"
	"chancery.example/chancery.git/services/cli/session"
	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/extensions/tenantname"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// This file has 'mirrors resync', and what it shares with 'mirrors reverse'. Both make local logs fit those of a link's source, and may
// drop records to do so. A resync repairs mirrors that have stopped. A reversal turns the topics of an old primary into mirrors of the
// cluster that has taken over.

const repairColumns = "DROPPED counts the offsets that are removed here, beginning at FROM-OFFSET. SKIPPED counts those that neither side has,\n" +
	"and TO-COPY those that the source has beyond them. "

// repairing is a resync or a reversal, which may drop records.
type repairing struct {
	save    string
	discard bool
}

func (r *repairing) flags(f *pflag.FlagSet) {
	f.StringVar(&r.save, "save", "", "first write the dropped records to the new `FILE`, for 'mirrors recover' (default: a file in ~/.local/state/chancery)")
	f.BoolVar(&r.discard, "discard", false, "do not save the dropped records")
}

// run shows the plans, and with --execute carries them out: it has the cluster validate them, saves the records that will be dropped,
// and only then sends the changes. tenants has those that are reversed whole. The plan for a topic of such a tenant is sent as a part of
// the tenant's change, and a tenant for which that is refused is left out of the scope.
func (r *repairing) run(ctx context.Context, s *session.Session, scope *mirrorScope, plans []kafkaadmin.RepairPlan, tenants map[tenant.Prefix]string) error {
	remaining := func() []kafkaadmin.RepairPlan {
		return lists.Filter(plans, func(p kafkaadmin.RepairPlan) bool { return scope.owns(p.Change.Topic) })
	}
	repairsOf := func(p kafkaadmin.RepairPlan) []kafkaadmin.Repair { return p.Repairs }
	repairs := lists.Flat(plans, repairsOf)
	change := func(validateOnly bool) error {
		changes := output.Map(plans, func(p kafkaadmin.RepairPlan) mirror.Change { return p.Change })
		return scope.change(ctx, s, validateOnly, changes, tenantChanges(mirror.Reverse, scope.link, tenants), tenants)
	}
	s.ShowCost(ctx, func(ctx context.Context) (kafkaadmin.Cost, error) {
		return s.Admin.Cost(ctx, kafkaadmin.RepairLosses(repairs)...), nil
	})
	for _, p := range plans {
		noteOwnRetention(s, &p)
	}
	if s.Execute {
		if err := change(true); err != nil {
			return err
		}
		if err := r.saveDropped(ctx, s, remaining()); err != nil {
			return fmt.Errorf("no record was dropped, because they could not be saved: %w", err)
		}
		if err := change(false); err != nil {
			return err
		}
	}
	repairs = lists.Flat(remaining(), repairsOf)
	if len(repairs)+len(tenants) > 0 {
		defer s.PreviewNote(s.Execute)
	}
	return session.List(s, "changes", repairs, nil, "PARTITION REMEDY DROPPED FROM-OFFSET SKIPPED TO-COPY", func(p kafkaadmin.Repair) output.Row {
		if p.DropFrom >= p.DropTo {
			return output.Row{p.Shown(), p.Remedy, 0, nil, p.Skipped, p.ToCopy}
		}
		return output.Row{p.Shown(), p.Remedy, p.DropTo - p.DropFrom, p.DropFrom, p.Skipped, p.ToCopy}
	})
}

func noteOwnRetention(s *session.Session, p *kafkaadmin.RepairPlan) {
	const text = "Topic %q %s, so it keeps its own retention. To drop what the source lacks and apply its retention, " +
		"later remove %s with 'chancery configs delete'."
	why := "has older records than its new source"
	keys := "retention.ms and retention.bytes"
	if len(p.SourceRetention) > 0 {
		why = "has a new source that was an archive, with its own " + strings.Join(p.SourceRetention, " and ")
	}
	if p.Change.KeepPolicy {
		keys = "cleanup.policy, " + keys
	}
	if p.Change.KeepHistory {
		s.Say(text, tenantname.Name(p.Change.Topic), why, keys)
	}
}

func mirrorsResync(f *pflag.FlagSet) session.Command {
	var scope mirrorScope
	var r repairing
	recreate := f.Bool("recreate", false, "delete the topics and mirror them again, even if less would do")
	r.flags(f)
	return scope.command(f, true, session.Command{
		Use: "resync [TOPIC...]", Short: "Bring stopped partitions back in line with their source, after a preview",
		Destructive: true, Previews: true, Exclusive: []string{"save", "discard"},
		Long: "truncate drops the records that the source no longer has. skip goes on after the gap that the source's retention has left,\n" +
			"and drops the records before it unless the topic has a retention of its own.\n" +
			"recreate deletes the topic, which is then mirrored again under a new id.\n" + repairColumns + session.PatternHelp,
		Examples: []string{"mirrors resync orders", "mirrors resync orders --save dropped.jsonl --execute"},
		Run: func(ctx context.Context, s *session.Session, _ []string) error {
			mirrors, err := scope.find(ctx, s)
			if err != nil {
				return err
			}
			mirrors = lists.Filter(mirrors, func(m kafkaadmin.Mirror) bool { return m.IsMirror() && (m.Stopped > 0 || *recreate) })
			if scope.isWhole() {
				mirrors = withoutDeletedByTenants(s, mirrors)
			}
			plans, err := lists.Try(mirrors, func(m kafkaadmin.Mirror) (kafkaadmin.RepairPlan, error) {
				ctx, cancel := s.Step(ctx)
				defer cancel()
				return s.Admin.PlanResync(ctx, &m, *recreate)
			})
			if err != nil {
				return err
			}
			return r.run(ctx, s, &scope, plans, nil)
		},
	})
}

// withoutDeletedByTenants keeps one tenant's deletion from holding back the repairs of the others.
func withoutDeletedByTenants(s *session.Session, mirrors []kafkaadmin.Mirror) []kafkaadmin.Mirror {
	return lists.Filter(mirrors, func(m kafkaadmin.Mirror) bool {
		isDeleted := m.WithTenant && slices.ContainsFunc(m.Copies, func(c report.Copy) bool { return c.SourceIsDeleted() })
		if isDeleted {
			s.Say("warning: the source has deleted topic %q, which stays here until you delete it", tenantname.Name(m.Name))
		}
		return !isDeleted
	})
}
