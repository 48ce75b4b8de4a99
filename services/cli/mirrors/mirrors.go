package mirrors

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kerr"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/base/lifecycle"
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

// mirrorScope is the topics that a command is about: those named, of one link or of all.
type mirrorScope struct {
	link   string
	topics []string
	// tenants are for the patterns among the topics.
	tenants *tenantname.Tenants
}

// command adds --link to a command. One that changes topics wants them named, or the link.
func (m *mirrorScope) command(f *pflag.FlagSet, changes bool, spec session.Command) session.Command {
	f.StringVar(&m.link, "link", "", "the topics of the link `NAME`")
	run := spec.Run
	spec.Complete = mirrorNames
	spec.Unbounded = true
	spec.Run = func(ctx context.Context, s *session.Session, args []string) error {
		if changes && len(args) == 0 && m.link == "" {
			return session.Usagef("expected topics, '*' for all, or --link NAME")
		}
		m.topics = args
		m.tenants = s.ShownTenants
		return run(ctx, s, args)
	}
	return spec
}

// read returns the topics as they are now, whether or not each name stands for any.
func (m *mirrorScope) read(ctx context.Context, s *session.Session) (mirrors []kafkaadmin.Mirror, missing []string, err error) {
	ctx, cancel := s.Step(ctx)
	defer cancel()
	mirrors, missing, err = s.Admin.Mirrors(ctx, m.link)
	return session.Matching(s.ShownTenants, mirrors, m.topics, mirrorName), missing, err
}

// find is read for the start of a command: a name that stands for no mirror is an error.
func (m *mirrorScope) find(ctx context.Context, s *session.Session) ([]kafkaadmin.Mirror, error) {
	mirrors, missing, err := m.read(ctx, s)
	if err != nil {
		return nil, err
	}
	s.WarnMissing(missing)
	for _, name := range m.topics {
		matches := session.Wildcards(s.ShownTenants, name)
		if !slices.ContainsFunc(mirrors, func(m kafkaadmin.Mirror) bool { return matches(m.Name) }) {
			return nil, fmt.Errorf("no mirror matches %q: see 'chancery mirrors list', and 'chancery links describe' for what a link leaves out", name)
		}
	}
	if len(mirrors) == 0 && m.link != "" {
		return nil, fmt.Errorf("link %q has no mirrors, or does not exist: see 'chancery links list'", m.link)
	}
	return mirrors, nil
}

// readLink returns nothing if no link is named. Tenants may not see links, so only a link that is known not to exist is a mistake.
func (m *mirrorScope) readLink(ctx context.Context, s *session.Session) (link report.MirrorLink, err error) {
	if m.link != "" {
		ctx, cancel := s.Step(ctx)
		defer cancel()
		link, _, err = s.Admin.Link(ctx, m.link)
	}
	return link, err
}

// leftOut returns a sentence if the command is about a whole link, and that link selects topics which are not among its mirrors.
func (m *mirrorScope) leftOut(ctx context.Context, s *session.Session, mirrors []kafkaadmin.Mirror) string {
	if len(m.topics) > 0 {
		return ""
	}
	link, _ := m.readLink(ctx, s) // A failover must not depend on the answer.
	mirrored := lists.Index(mirrors, func(m kafkaadmin.Mirror) (string, bool) { return m.Name, true })
	missing := lists.Pick(link.Skipped, func(k report.Skipped) (report.SourceTopic, bool) {
		return report.SourceTopic{Topic: k.Name, Skipped: k.Reason}, k.Kind == report.SkippedTopic && !mirrored[link.Prefix.Add(k.Name)]
	})
	if len(missing) == 0 {
		return ""
	}
	return leftOutSentence(m.link, missing)
}

func (m *mirrorScope) warnLeftOut(ctx context.Context, s *session.Session, mirrors []kafkaadmin.Mirror) {
	if sentence := m.leftOut(ctx, s, mirrors); sentence != "" {
		s.Say("warning: %s", sentence)
	}
}

// mirrorPoll is short, because clients wait while a mirror ends.
const mirrorPoll = 200 * time.Millisecond

// await reads the topics until pending has nothing more to say of them. It outlasts a gateway's or a controller's restart.
func (m *mirrorScope) await(ctx context.Context, s *session.Session, pending func([]kafkaadmin.Mirror) (string, error)) ([]kafkaadmin.Mirror, error) {
	bar := s.Progress()
	answered := time.Now()
	defer bar.Clear()
	var last string
	for {
		began := time.Now()
		mirrors, _, err := m.read(ctx, s)
		if err == nil {
			answered = time.Now()
			last, err = pending(mirrors)
			if last == "" || err != nil {
				return mirrors, err
			}
			bar.Update(time.Now(), -1, last)
		} else if errors.Is(err, report.ErrUnsupported) || time.Since(answered) > s.Timeout {
			return nil, err
		}
		// The report of a large link takes long, and must not keep the cluster busy.
		if err := lifecycle.Sleep(ctx, max(mirrorPoll, 2*time.Since(began))); err != nil {
			return nil, errors.Join(err, errors.New(cmp.Or(last, "there was no answer")))
		}
	}
}

// untilCaughtUp is for await. It fails for a mirror that will not catch up by itself.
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

// noteTrouble says for each topic the first thing that keeps it from advancing.
func noteTrouble(s *session.Session, mirrors []kafkaadmin.Mirror) {
	for _, m := range mirrors {
		if i := slices.IndexFunc(m.Copies, func(c report.Copy) bool { return c.Problem() != "" }); i >= 0 && m.IsMirror() {
			s.Note("%s:%d: %s", tenantname.Name(m.Name), m.Copies[i].Number, m.Copies[i].Problem())
		} else if m.WaitsFor != "" {
			s.Note("%s waits for %s.", tenantname.Name(m.Name), tenantname.Message(m.WaitsFor))
		} else if m.SourceGrewBy > 0 {
			s.Note("%s: the source has taken %s since the promotion, which are not here.", tenantname.Name(m.Name), phrase.Count(m.SourceGrewBy, "offset"))
		}
	}
}

func mirrorsList(f *pflag.FlagSet) session.Command {
	var scope mirrorScope
	partitions := f.BoolP("partitions", "p", false, "show each partition")
	wait := f.Bool("wait", false, "first wait until all that the links select is at most "+kafkaadmin.CaughtUpLag.String()+" behind")
	return scope.command(f, false, session.Command{
		Use: "list [TOPIC...]", Short: "Show the mirrors, and how far they are behind",
		Long: "LAG counts offsets. LAG-TIME is how long ago the mirror last had everything that the source had; TIME-LEFT estimates when\n" +
			"it will have caught up. Topics whose mirror has ended stay in the list. " + session.PatternHelp,
		Examples: []string{"mirrors list", "mirrors list 'orders.*' --partitions", "mirrors list --link old --wait"},
		Run: func(ctx context.Context, s *session.Session, _ []string) error {
			covered := coverage{scope: scope}
			if *wait {
				if _, err := scope.readLink(ctx, s); errors.Is(err, kerr.ResourceNotFound) {
					return err
				}
				began := time.Now()
				if _, err := scope.await(ctx, s, func(mirrors []kafkaadmin.Mirror) (string, error) {
					if len(mirrors) < max(len(scope.topics), 1) && time.Since(began) < s.Timeout {
						return "there is no such mirror yet", nil
					}
					if err := checkComplete(mirrors); err != nil {
						return "", err
					}
					if pending, err := untilCaughtUp(mirrors); pending != "" || err != nil {
						return pending, err
					}
					return covered.check(ctx, s, mirrors), nil
				}); err != nil {
					return err
				}
			}
			mirrors, err := scope.find(ctx, s)
			if err != nil {
				return err
			}
			if !*wait {
				scope.warnLeftOut(ctx, s, mirrors)
			}
			s.WarnMissing(kafkaadmin.UnknownLags(mirrors))
			session.SortByShownName(s, mirrors, func(m kafkaadmin.Mirror) string { return m.Name })
			switch {
			case len(mirrors) == 0:
				s.Note("No mirrors.")
			case *partitions:
				return errors.Join(covered.gap, s.Print(mirrors, copyTable(mirrors)))
			}
			defer noteTrouble(s, mirrors)
			return errors.Join(covered.gap, s.Print(mirrors, mirrorTable(mirrors)))
		},
	})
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
			if covered.gap != nil && err == nil {
				err = fmt.Errorf("%w that %w", session.ErrFound, covered.gap)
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

// changeMirrors asks for one change of each topic, and returns the topics for which it was accepted.
func changeMirrors(ctx context.Context, s *session.Session, validateOnly bool, mirrors []kafkaadmin.Mirror, change func(*kafkaadmin.Mirror) mirror.Change) ([]string, error) {
	ctx, cancel := s.Step(ctx)
	defer cancel()
	return s.Admin.ChangeMirrors(ctx, validateOnly, output.Map(mirrors, func(m kafkaadmin.Mirror) mirror.Change { return change(&m) })...)
}

// switchCommand is a change that takes effect at once, and that another one takes back.
func switchCommand(f *pflag.FlagSet, spec session.Command, status string, change func(*kafkaadmin.Mirror) mirror.Change) session.Command {
	var scope mirrorScope
	spec.Risky = true
	spec.Run = func(ctx context.Context, s *session.Session, args []string) error {
		mirrors, err := scope.find(ctx, s)
		if err != nil {
			return err
		}
		// A link or a pattern stands for the topics that are still mirrors.
		mirrors = slices.DeleteFunc(mirrors, func(m kafkaadmin.Mirror) bool { return !m.IsMirror() && !slices.Contains(args, m.Name) })
		changed, err := changeMirrors(ctx, s, s.DryRun, mirrors, change)
		return s.Done("TOPIC", status, err, changed...)
	}
	return scope.command(f, true, spec)
}

func mirrorsPause(f *pflag.FlagSet) session.Command {
	return switchCommand(f, session.Command{
		Use: "pause [TOPIC...]", Short: "Stop copying for a while", Examples: []string{"mirrors pause orders", "mirrors pause --link old"},
		Long: "The topics stay readable. Resume before the source's retention removes what is not copied yet. " + session.PatternHelp,
	}, "paused", func(m *kafkaadmin.Mirror) mirror.Change { return m.Change(mirror.Pause) })
}

func mirrorsResume(f *pflag.FlagSet) session.Command {
	return switchCommand(f, session.Command{
		Use: "resume [TOPIC...]", Short: "Go on copying, or take back a promotion that is still waiting",
		Long: "Run on the source of a promotion, it lets the fenced topics that you name take writes again. If the promotion has ended,\n" +
			"both clusters then take writes, and their logs part. " + session.PatternHelp,
		Examples: []string{"mirrors resume orders", "mirrors resume --link old"},
	}, "resumed", (*kafkaadmin.Mirror).Resumption)
}
