package mirrors

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kerr"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/base/phrase"
	"chancery.example/chancery.git/services/cli/output"
	"chancery.example/chancery.git/services/cli/session"
	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/extensions/tenantname"
)

func mirrorName(m kafkaadmin.Mirror) string { return m.Name }

func mirrorNames(ctx context.Context, s *session.Session, _ []string) []string {
	mirrors, _, _ := s.Admin.Mirrors(ctx, "")
	return output.Map(mirrors, mirrorName)
}

// untilCaughtUp is a condition for mirrorScope.await. It describes the first mirror that is still behind, or returns "" if none is. It fails
// for a mirror that will not catch up by itself.
func untilCaughtUp(mirrors []kafkaadmin.Mirror) (string, error) {
	for _, m := range mirrors {
		switch {
		case m.Stopped > 0:
			return "", fmt.Errorf("topic %q has stopped: 'chancery diagnose' says why, and what to do", m.Name)
		case m.State == mirror.Paused:
			return "", fmt.Errorf("topic %q is paused: see 'chancery mirrors resume'", m.Name)
		case m.State != mirror.Mirroring || m.CaughtUp():
		case slices.ContainsFunc(m.Copies, func(c report.Copy) bool { return c.Unproven && c.LagRecords() == 0 }):
			return fmt.Sprintf("the keys of topic %q are being compared with the source's", m.Name), nil
		case m.LagRecords == nil:
			return fmt.Sprintf("the lag of topic %q is not known", m.Name), nil
		case m.CatchUpSeconds != nil && *m.CatchUpSeconds > 0:
			return fmt.Sprintf("topic %q is %s behind, about %s to go", m.Name, phrase.Count(*m.LagRecords, "record"), output.Estimate(*m.CatchUpSeconds)), nil
		default:
			return fmt.Sprintf("topic %q is %s and %s behind", m.Name, phrase.Count(*m.LagRecords, "record"), cmp.Or(secondsText(m.LagSeconds), "an unknown time")), nil
		}
	}
	return "", nil
}

func checkComplete(mirrors []kafkaadmin.Mirror) error {
	return errors.Join(output.Map(mirrors, func(m kafkaadmin.Mirror) error { return m.CheckComplete() })...)
}

func secondsText(seconds *float64) string { return output.Age(*cmp.Or(seconds, new(-1.0))) }

func mirrorTable(mirrors []kafkaadmin.Mirror) output.Table {
	return output.TableOf(mirrors, "TOPIC LINK STATUS PARTITIONS LAG LAG-TIME TIME-LEFT | RATE SINCE", func(m kafkaadmin.Mirror) output.Row {
		left := ""
		if m.CatchUpSeconds != nil && !m.CaughtUp() {
			left = output.Estimate(*m.CatchUpSeconds)
		}
		return output.Row{tenantname.Name(m.Name), m.Link, m.Status(), len(m.Copies), m.LagRecords, secondsText(m.LagSeconds), left, output.PerSecond(*cmp.Or(m.BytesPerSec, new(-1.0))), ageOf(m.SinceMs)}
	})
}

func copyTable(mirrors []kafkaadmin.Mirror) output.Table {
	t := output.Table{Header: "PARTITION END SOURCE-END LAG LAG-TIME PROBLEM | INSTANCE RATE RESTAMPED CONVERTED"}
	known := func(n int64) any {
		if n < 0 {
			return nil
		}
		return n
	}
	for _, m := range mirrors {
		for _, c := range m.Copies {
			if c.End != nil {
				c.EndOffset = c.End.Offset
			}
			t.Rows = append(t.Rows, output.Row{
				kafkaadmin.TopicPartition{Topic: m.Name, Partition: c.Number}.Shown(), known(c.EndOffset), known(c.SourceEnd), known(c.CurrentLag()),
				output.Age(float64(c.LagMs) / 1000), c.Problem(), known(int64(c.Instance)), output.PerSecond(c.BytesPerSec), c.Restamped, c.Converted,
			})
		}
	}
	return t
}

// tables shows the whole tenants, if there are any, and the topics.
func (m *mirrorScope) tables(mirrors []kafkaadmin.Mirror, standbys []report.Standby) []output.Table {
	if len(m.whole) == 0 {
		return []output.Table{mirrorTable(mirrors)}
	}
	return []output.Table{tenantTable(m.whole, standbys), mirrorTable(mirrors)}
}

// noteTrouble says for each tenant and topic the first thing that keeps it from advancing.
func (m *mirrorScope) noteTrouble(s *session.Session, mirrors []kafkaadmin.Mirror) {
	for _, t := range m.whole {
		if t.WaitsFor != "" {
			s.Note("Tenant %s waits for %s.", t.Name, tenantname.Message(t.WaitsFor))
		}
	}
	for _, m := range mirrors {
		if i := slices.IndexFunc(m.Copies, func(c report.Copy) bool { return c.Problem() != "" }); i >= 0 && m.IsMirror() {
			s.Note("%s:%d: %s", tenantname.Name(m.Name), m.Copies[i].Number, m.Copies[i].Problem())
		} else if m.WaitsFor != "" && (!m.WithTenant || m.State != mirror.Promoting) {
			s.Note("%s waits for %s.", tenantname.Name(m.Name), tenantname.Message(m.WaitsFor))
		} else if m.SourceGrewBy > 0 {
			s.Note("%s: the source has taken %s since the promotion, which are not here.", tenantname.Name(m.Name), phrase.Count(m.SourceGrewBy, "offset"))
		}
	}
}

func mirrorsList(f *pflag.FlagSet) session.Command {
	var scope mirrorScope
	partitions := f.BoolP("partitions", "p", false, "show each partition")
	wait := f.Bool("wait", false, "first wait until all that the links select is at most "+report.CaughtUpLag.String()+" behind")
	return scope.command(f, false, session.Command{
		Use: "list [TOPIC...]", Short: "Show the mirrors, and how far they are behind",
		Long: "LAG counts offsets. LAG-TIME is how long ago the mirror last had everything that the source had; TIME-LEFT estimates when\n" +
			"it will have caught up. Topics whose mirror has ended stay in the list. " + session.PatternHelp,
		Examples: []string{"mirrors list", "mirrors list 'orders.*' --partitions", "mirrors list --link old --wait"},
		Run: func(ctx context.Context, s *session.Session, _ []string) error {
			var lacks error
			if *wait {
				covered := coverage{scope: scope, patience: math.MaxInt64}
				if err := covered.awaitCaughtUp(ctx, s); err != nil {
					return err
				}
				lacks = covered.lacks()
			}
			mirrors, err := scope.find(ctx, s)
			if err != nil {
				return errors.Join(lacks, err)
			}
			v := scope.survey(ctx, s, mirrors)
			if !*wait {
				scope.warnLeftOut(s, v, mirrors)
			}
			s.WarnMissing(kafkaadmin.UnknownLags(mirrors))
			switch {
			case len(mirrors)+len(scope.whole) == 0:
				s.Note("No mirrors.")
			case *partitions:
				return errors.Join(lacks, s.Print(mirrors, copyTable(mirrors)))
			}
			defer scope.noteTrouble(s, mirrors)
			return errors.Join(lacks, s.Print(mirrors, scope.tables(mirrors, v.standbys)...))
		},
	})
}

// awaitCaughtUp is the wait of 'mirrors list --wait'. A whole tenant without a standby does not end it, and is among what the mirrors lack.
func (c *coverage) awaitCaughtUp(ctx context.Context, s *session.Session) error {
	scope := c.scope
	if _, err := scope.readLink(ctx, s); errors.Is(err, kerr.ResourceNotFound) {
		return err
	}
	began := time.Now()
	_, err := scope.await(ctx, s, func(mirrors []kafkaadmin.Mirror) (string, error) {
		scope.whole, _ = scope.readTenants(ctx, s) // check reports a failure.
		if len(mirrors) < max(len(scope.topics), 1) && len(scope.whole) == 0 && time.Since(began) < s.Timeout {
			return "there is no such mirror yet", nil
		}
		if err := checkComplete(scope.apart(mirrors)); err != nil {
			return "", err
		}
		if pending, err := untilCaughtUp(scope.apart(mirrors)); pending != "" || err != nil {
			return pending, err
		}
		return c.check(ctx, s, mirrors), nil
	})
	return err
}

// verified is the result of verify for one partition.
type verified struct {
	Topic string `json:"topic"`
	report.Check
}

func (v *verified) result() string {
	switch {
	case v.Difference != "":
		return fmt.Sprintf("differs at offset %d: %s", v.Offset, v.Difference)
	case v.Error != "":
		return "not finished: " + v.Error
	case v.Batches == 0 && v.Uncompared > 0:
		return "nothing in common"
	case v.KeysLeft:
		return "common records match; keys not compared"
	}
	return "equal"
}

// unfinished says why a check that has found no difference does not show that there is none.
func unfinished(topic string, c *report.Check) error {
	switch {
	case c.Error != "":
		return fmt.Errorf("%s:%d was not compared to its end: %s", topic, c.Partition, c.Error)
	case c.KeysLeft:
		return fmt.Errorf("%s:%d is compacted differently here and at the source, and its keys can be compared only until its mirror ends",
			topic, c.Partition)
	}
	return nil
}

func mirrorsVerify(f *pflag.FlagSet) session.Command {
	var scope mirrorScope
	return scope.command(f, false, session.Command{
		Use: "verify [TOPIC...]", Short: "Compare every batch of mirrors with the source's; the exit code is 3 if one differs",
		Long: "It reads all that the source has, from its first offset or the link's --from to its last. What is not here is a\n" +
			"difference. A mirror that has ended is compared up to that end. NOT-COMPARED counts the offsets that only this cluster has,\n" +
			"that lie before --from, or that compaction has removed on one side. " + session.PatternHelp,
		Examples: []string{"mirrors verify orders", "mirrors verify --link old"},
		Run: func(ctx context.Context, s *session.Session, _ []string) error {
			covered := coverage{scope: scope}
			if _, err := covered.await(ctx, s); err != nil {
				return err
			}
			mirrors, err := scope.find(ctx, s)
			mirrors = slices.DeleteFunc(mirrors, func(m kafkaadmin.Mirror) bool { return m.Link == "" })
			if err == nil && len(mirrors) == 0 {
				err = errors.New("there is no mirror to verify: see 'chancery mirrors list'")
			}
			if lacks := covered.lacks(); lacks != nil && err == nil {
				err = fmt.Errorf("%w that %w", session.ErrFound, lacks)
			}
			var results []verified
			errs := []error{err}
			differences := 0
			bar := s.Progress()
			for _, m := range mirrors {
				checks, err := s.Admin.VerifyMirror(ctx, &m, func(left int64) {
					bar.Update(time.Now(), left, fmt.Sprintf("%s: %s left", m.Name, phrase.Count(left, "offset")))
				})
				errs = append(errs, err)
				for _, c := range checks {
					results = append(results, verified{m.Name, c})
					if c.Difference != "" {
						differences++
					} else {
						errs = append(errs, unfinished(m.Name, &c))
					}
				}
			}
			bar.Clear()
			if differences > 0 {
				errs = append(errs, fmt.Errorf("%w differences in %s", session.ErrFound, phrase.Count(differences, "partition")))
			}
			return session.List(s, "partitions", results, errors.Join(errs...), "PARTITION BATCHES SIZE NOT-COMPARED RESULT", func(v verified) output.Row {
				return output.Row{kafkaadmin.TopicPartition{Topic: v.Topic, Partition: v.Partition}.Shown(), v.Batches, phrase.SizeCell(v.Bytes), v.Uncompared, v.result()}
			})
		},
	})
}

// switchCommand completes the commands pause and resume, which take effect at once and need no preview, since each takes the other back.
func switchCommand(f *pflag.FlagSet, spec session.Command, status string, change func(*kafkaadmin.Mirror) mirror.Change,
	ofTenants func(*mirrorScope) []mirror.Change,
) session.Command {
	var scope mirrorScope
	spec.Risky = true
	spec.Run = func(ctx context.Context, s *session.Session, args []string) error {
		mirrors, err := scope.find(ctx, s)
		if err != nil {
			return err
		}
		// A link or a pattern stands for the topics that are still mirrors.
		mirrors = slices.DeleteFunc(mirrors, func(m kafkaadmin.Mirror) bool { return !m.IsMirror() && !slices.Contains(args, m.Name) })
		ctx, cancel := s.Step(ctx)
		defer cancel()
		changes := output.Map(mirrors, func(m kafkaadmin.Mirror) mirror.Change { return change(&m) })
		changed, err := s.Admin.ChangeMirrors(ctx, s.DryRun, kafkaadmin.WithTenants(changes, ofTenants(&scope))...)
		return s.Done("TOPIC", status, err, changed...)
	}
	return scope.command(f, true, spec)
}

// resumptions returns the changes of whole tenants for 'mirrors resume'. A fenced tenant takes writes again only if --tenant names it.
func (m *mirrorScope) resumptions() []mirror.Change {
	fenced := lists.Filter(m.whole, func(t report.MirroredTenant) bool { return t.Is(mirror.Fenced) && m.named[t.Prefix] != "" })
	return append(changesOf(fenced, mirror.Change{Action: mirror.Unfence}), changesOf(m.copied(), mirror.Change{Action: mirror.Resume})...)
}

func mirrorsPause(f *pflag.FlagSet) session.Command {
	return switchCommand(f, session.Command{
		Use: "pause [TOPIC...]", Short: "Stop copying for a while", Examples: []string{"mirrors pause orders", "mirrors pause --link old"},
		Long: "The topics stay readable, and tenants' revocations go on. Resume before the source's retention removes what is not copied yet. " + session.PatternHelp,
	}, "paused", func(m *kafkaadmin.Mirror) mirror.Change { return m.Change(mirror.Pause) }, func(*mirrorScope) []mirror.Change { return nil })
}

func mirrorsResume(f *pflag.FlagSet) session.Command {
	return switchCommand(f, session.Command{
		Use: "resume [TOPIC...]", Short: "Go on copying, or take back a promotion that is still waiting",
		Long: "Run on the source of a promotion, it lets the fenced topics or the tenant that you name take writes again. If the promotion has ended,\n" +
			"both clusters then take writes, and their logs part. " + session.PatternHelp,
		Examples: []string{"mirrors resume orders", "mirrors resume --link old", "mirrors resume --tenant acme"},
	}, "resumed", (*kafkaadmin.Mirror).Resumption, (*mirrorScope).resumptions)
}
