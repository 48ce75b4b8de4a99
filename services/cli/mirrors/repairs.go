package mirrors

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/cli/output"
	"chancery.example/chancery.git/services/cli/session"
	"chancery.example/chancery.git/services/extensions/mirror"
)

const repairColumns = "DROPPED counts the offsets that are removed here, beginning at FROM-OFFSET. SKIPPED counts those that neither side has,\n" +
	"and TO-COPY those that the source has beyond them. "

// repairing is a resync or a reversal, which may drop records.
type repairing struct {
	save    string
	discard bool
}

func (r *repairing) flags(f *pflag.FlagSet) {
	f.StringVar(&r.save, "save", "", "first write the dropped records to the new `FILE`, for 'chancery produce' (default: a file in ~/.local/state/chancery)")
	f.BoolVar(&r.discard, "discard", false, "do not save the dropped records")
}

func (r *repairing) run(ctx context.Context, s *session.Session, plans []kafkaadmin.RepairPlan) error {
	repairs := lists.Flat(plans, func(p kafkaadmin.RepairPlan) []kafkaadmin.Repair { return p.Repairs })
	change := func(validateOnly bool) error {
		ctx, cancel := s.Step(ctx)
		defer cancel()
		_, err := s.Admin.ChangeMirrors(ctx, validateOnly, output.Map(plans, func(p kafkaadmin.RepairPlan) mirror.Change { return p.Change })...)
		return err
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
		if err := r.saveDropped(ctx, s, plans); err != nil {
			return fmt.Errorf("no record was dropped, because they could not be saved: %w", err)
		}
		if err := change(false); err != nil {
			return err
		}
	}
	if len(repairs) > 0 {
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
		s.Say(text, p.Change.Topic, why, keys)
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
			plans, err := lists.Try(mirrors, func(m kafkaadmin.Mirror) (kafkaadmin.RepairPlan, error) {
				ctx, cancel := s.Step(ctx)
				defer cancel()
				return s.Admin.PlanResync(ctx, &m, *recreate)
			})
			if err != nil {
				return err
			}
			return r.run(ctx, s, plans)
		},
	})
}

func mirrorsReverse(f *pflag.FlagSet) session.Command {
	var r repairing
	link := f.String("link", "", "the link `NAME` to the new primary")
	r.flags(f)
	return session.Command{
		Use: "reverse TOPIC... --link LINK", Short: "Turn topics into mirrors of the cluster that has taken them over, after a preview",
		Long: "Run it on the old primary, with a link to the new one. The topics stop taking writes, and the records that never reached the\n" +
			"new primary are dropped. The committed ones are saved first, with those of transactions that the failover aborted although they\n" +
			"were committed here. Only what the new primary has written since is then copied.\n" + repairColumns + session.PatternHelp,
		Examples:    []string{"mirrors reverse orders --link standby", "mirrors reverse '*' --link standby --save surplus.jsonl --execute"},
		Destructive: true, Previews: true, Unbounded: true, Complete: session.TopicNames,
		Required: []string{"link"}, Exclusive: []string{"save", "discard"},
		Run: func(ctx context.Context, s *session.Session, args []string) error {
			topics, err := topicsToReverse(ctx, s, *link, args)
			if err != nil {
				return err
			}
			plans, err := planReversals(ctx, s, *link, topics)
			if err != nil {
				return err
			}
			if !s.Execute {
				return r.run(ctx, s, plans)
			}
			// What was planned while producers could still write only shows that all topics can be reversed.
			if err := r.checkReversals(ctx, s, plans); err != nil {
				return err
			}
			err = r.fence(ctx, s, topics)
			if err == nil {
				plans, err = planReversals(ctx, s, *link, topics)
			}
			if err == nil {
				err = r.run(ctx, s, plans)
			}
			if err != nil {
				return errors.Join(err, errors.New("the topics may be fenced: run this command again, or let them take writes with 'chancery mirrors resume'"))
			}
			return nil
		},
	}
}

// checkReversals finds the mistakes that would otherwise leave the topics fenced.
func (r *repairing) checkReversals(ctx context.Context, s *session.Session, plans []kafkaadmin.RepairPlan) error {
	ctx, cancel := s.Step(ctx)
	defer cancel()
	if err := s.Admin.CheckReverse(ctx, plans); err != nil {
		return err
	}
	return r.checkSaving(ctx, s, plans)
}

// fence stops the writes. The records to save are known only when the open transactions have ended, which the fence brings about.
func (r *repairing) fence(ctx context.Context, s *session.Session, topics []string) error {
	ctx, cancel := s.Step(ctx)
	defer cancel()
	fences := output.Map(topics, func(topic string) mirror.Change { return mirror.Change{Action: mirror.Fence, Topic: topic} })
	if _, err := s.Admin.ChangeMirrors(ctx, false, fences...); err != nil || r.discard || len(topics) == 0 {
		return err
	}
	return s.Admin.AwaitTransactions(ctx, topics)
}

// topicsToReverse leaves out the link's mirrors, so that the command can be repeated.
func topicsToReverse(ctx context.Context, s *session.Session, link string, args []string) ([]string, error) {
	ctx, cancel := s.Step(ctx)
	defer cancel()
	if _, _, err := s.Admin.Link(ctx, link); err != nil {
		return nil, err
	}
	f, err := s.FindTopics(ctx, args...)
	if err != nil {
		return nil, err
	}
	mirrors, _, err := s.Admin.Mirrors(ctx, link)
	reversed := lists.Index(mirrors, func(m kafkaadmin.Mirror) (string, bool) { return m.Name, m.IsMirror() })
	return slices.DeleteFunc(f.Names, func(topic string) bool { return reversed[topic] }), err
}

func planReversals(ctx context.Context, s *session.Session, link string, topics []string) ([]kafkaadmin.RepairPlan, error) {
	return session.ForEach(ctx, session.Found{Names: topics}, func(topic string) (kafkaadmin.RepairPlan, error) {
		ctx, cancel := s.Step(ctx)
		defer cancel()
		return s.Admin.PlanReverse(ctx, topic, link)
	})
}
