package points

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/base/lifecycle"
	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/base/units"
	"chancery.example/chancery.git/services/cli/output"
	"chancery.example/chancery.git/services/cli/session"
	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/extensions/recovery"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/extensions/tenantname"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// This file has the commands of 'chancery recovery'. A recovery point is a state of the whole cluster that tiering writes into the
// bucket at intervals, and from which a topic or the cluster can be restored. A point is atomic if it tears no transaction.
//
// A cluster that was restored from a point does not yet own the bucket, and deletes nothing, because it may be only a drill beside the
// original. 'recovery confirm' makes it the original's successor.

// pointTime shows a recovery point's time with its milliseconds, so that it selects that one when it is pasted.
func pointTime(t time.Time) string {
	if t.IsZero() {
		return ""
	}
	return t.Local().Format("2006-01-02T15:04:05.000Z07:00")
}

// recoveryState returns the state of the recovery points. It waits for a tiering instance that is starting.
func recoveryState(ctx context.Context, s *session.Session) (report.RecoveryState, error) {
	for {
		result, err := report.Recovery.Get(ctx, s.Client, report.Query{})
		if len(result.Rows) > 0 || err != nil {
			return cmp.Or(result.Rows...), err
		}
		// That report says so if recovery points are off, or if no tiering instance runs.
		_, err = s.Admin.Restorable(ctx)
		isFinal := errcode.Of(err) == errcode.PolicyViolation || errcode.Of(err) == errcode.BrokerNotAvailable
		if isFinal || lifecycle.Sleep(ctx, 200*time.Millisecond) != nil {
			if err != nil {
				return report.RecoveryState{}, err
			}
			return report.RecoveryState{}, ctx.Err()
		}
	}
}

// checkedRecovery is the state of the recovery points, together with tiering's check of the remote segments that they refer to.
type checkedRecovery struct {
	report.RecoveryState
	RemoteCheck report.CheckSummary `json:"remote_check,omitzero"`
}

func withRemoteCheck(ctx context.Context, s *session.Session, state report.RecoveryState) checkedRecovery {
	tiers, err := report.Tiering.Get(ctx, s.Client, report.TopicsQuery{})
	unchecked := cmp.Or(tiers.Missing...)
	if err != nil {
		unchecked = err.Error()
	}
	for _, t := range tiers.Rows {
		unchecked = cmp.Or(unchecked, t.Check.Unchecked)
	}
	if state.Unchecked == "" && unchecked != "" {
		state.Unchecked = "remote segments: " + unchecked
	}
	return checkedRecovery{state, report.SummarizeChecks(tiers.Rows)}
}

func recoveryStatus(*pflag.FlagSet) session.Command {
	return session.Command{
		Use: "status", Short: "Show the age of the newest recovery point", Examples: []string{"recovery status"},
		Long: "OLDEST is found when expired recovery points are deleted. So it is unknown for a while after tiering has started, which\n" +
			"deletes nothing for several times remote.log.manager.task.interval.ms, and for as long as deletions are blocked.",
		Run: func(ctx context.Context, s *session.Session, _ []string) error {
			state, err := recoveryState(ctx, s)
			if err != nil {
				return err
			}
			ageOf := func(cut time.Time, seconds float64) string {
				if cut.IsZero() {
					return "no recovery point"
				}
				return output.Age(seconds)
			}
			copying := ""
			if c := state.Copying; c != nil {
				copying = fmt.Sprintf("%d %% (%d MiB stored, partitions left: %d)", c.Percent, c.Bytes>>20, c.PartitionsLeft)
			}
			status := withRemoteCheck(ctx, s, state)
			return s.Print(status, output.Fields("AGE ATOMIC-AGE OLDEST NOT-ATOMIC FAILURE RESTORE COPYING POINT-CHECKED REMOTE-SEGMENTS UNCHECKED", output.Row{
				ageOf(state.Newest, state.AgeSeconds), ageOf(state.NewestAtomic, state.AtomicAgeSeconds), pointTime(state.Oldest),
				tenantname.Message(state.Doubt), tenantname.Message(cmp.Or(state.Failure, state.Unrestorable)), string(state.Stage), copying,
				pointTime(state.Checked), status.RemoteCheck.String(), status.Unchecked,
			}))
		},
	}
}

const restorableHeader = "TOPIC STATE FROM TO | ID"

func restorableName(t report.RestorableTopic) string { return t.Topic }

func restorableRow(t report.RestorableTopic) output.Row {
	state := t.State
	if state == report.TopicRestoring {
		state += fmt.Sprintf("(%d%%)", t.Percent)
	}
	if t.IsBack() {
		state = "restored"
	}
	return output.Row{tenantname.Name(t.Topic), state, pointTime(t.From), pointTime(t.To), t.TopicID}
}

func recoveryList(*pflag.FlagSet) session.Command {
	return session.Command{
		Use: "list [PATTERN...]", Short: "List the topics that can be restored, and the times to choose from",
		Examples: []string{"recovery list", "recovery list 'orders*'"},
		Run: func(ctx context.Context, s *session.Session, args []string) error {
			topics, err := s.Admin.Restorable(ctx)
			topics = session.Matching(s.ShownTenants, topics, args, restorableName)
			session.SortByShownName(s, topics, restorableName)
			return session.List(s, "topics in the recovery points", topics, err, restorableHeader, restorableRow)
		},
	}
}

func recoveryPurge(*pflag.FlagSet) session.Command {
	return session.Command{
		Use: "purge NAME", Short: "Remove a deleted topic or tenant from all recovery points, after a preview",
		Long:     "NAME is a topic's, or the prefix with which 'chancery recovery list' shows the topics of a deleted tenant. This cannot be undone.",
		Examples: []string{"recovery purge orders --execute"}, Destructive: true, Previews: true, Unbounded: true,
		Unchecked: kafkaadmin.UncheckedOnCluster,
		Run: func(ctx context.Context, s *session.Session, args []string) error {
			step, cancel := s.Step(ctx)
			defer cancel()
			topics, err := purgeable(step, s, args[0])
			if err == nil && len(topics) == 0 {
				err = fmt.Errorf("the recovery points have no deleted topic %s", args[0])
			}
			if err != nil {
				return err
			}
			if s.Execute {
				return s.DoneUnless(Purge(ctx, s, args[0]), "NAME", "purged", args[0])
			}
			defer s.PreviewNote(false)
			return session.List(s, "topics", topics, nil, restorableHeader, restorableRow)
		},
	}
}

// purgeable returns the deleted topics that a purge of a name covers: the topic of that name, or all topics with that tenant's prefix.
func purgeable(ctx context.Context, s *session.Session, name string) ([]report.RestorableTopic, error) {
	topics, err := s.Admin.Restorable(ctx)
	return lists.Filter(topics, func(t report.RestorableTopic) bool {
		covered := t.Topic == name || tenant.IsPrefix(name) && strings.HasPrefix(t.Topic, name)
		return covered && (t.State == report.TopicDeleted || t.State == report.TopicPurging)
	}), err
}

// Purge has the records of deleted topics or tenants removed from all recovery points. It returns when no point has them any more, or
// when the store refuses to remove some.
func Purge(ctx context.Context, s *session.Session, names ...string) error {
	for _, name := range names {
		step, cancel := s.Step(ctx)
		err := s.Admin.ChangeRecovery(step, recovery.Purge, name)
		cancel()
		if err != nil {
			return fmt.Errorf("%s is not purged: %w", name, err)
		}
	}
	s.Note("The purge follows the next recovery point. If it takes much longer, 'chancery recovery status' says why.")
	const follow = "'chancery recovery list' shows the topics until it has ended"
	return s.Poll(ctx, "The cluster goes on with the purge; "+follow+".", "the purge goes on; "+follow, func(ctx context.Context, _ *output.Progress) (bool, error) {
		for ; len(names) > 0; names = names[1:] {
			left, err := purgeable(ctx, s, names[0])
			for _, t := range left {
				if t.State == report.TopicPurging && t.Failure != "" {
					return true, session.WithAdvice(fmt.Errorf("the purge of %s is not complete: %s", names[0], t.Failure), "The cluster keeps trying; "+follow+".")
				}
			}
			if err != nil || slices.ContainsFunc(left, func(t report.RestorableTopic) bool { return t.State == report.TopicPurging }) {
				return false, err
			}
		}
		return true, nil
	})
}

func await(ctx context.Context, s *session.Session, what string, poll func(context.Context, *output.Progress) (over bool, _ error)) error {
	return s.Poll(ctx, "The cluster goes on with "+what+"; repeat the command to follow it.", what+" goes on; repeat the command to follow it", poll)
}

func recoveryConfirm(f *pflag.FlagSet) session.Command {
	force := f.Bool("force", false, "take the bucket over although another cluster may be running, or has removed what this one needs")
	return session.Command{
		Use: "confirm", Short: "Let a restored cluster replace the lost one, after a preview",
		Long: "The cluster takes the bucket over and writes recovery points. Retention applies again, and links run. Never confirm a drill.\n" +
			"After the restore of a metadata backup, this only lets retention apply again, and needs neither tiering nor a bucket.",
		Examples: []string{"recovery confirm --execute"}, Destructive: true, Previews: true, Unbounded: true,
		Unchecked: kafkaadmin.UncheckedOnCluster,
		Run: func(ctx context.Context, s *session.Session, _ []string) error {
			step, cancel := s.Step(ctx)
			defer cancel()
			backup, err := report.RestoredBackup.Get(step, s.Client, report.Query{})
			if len(backup.Rows) > 0 {
				return confirmBackup(step, s)
			} else if err != nil && !errors.Is(err, report.ErrUnsupported) {
				return err
			}
			state, err := recoveryState(step, s)
			switch {
			case err != nil:
				return err
			case state.Stage == "":
				return errors.New("this cluster was not restored from a recovery point or a metadata backup")
			case state.Newest.IsZero():
				return fmt.Errorf("the bucket cannot be read: %s", state.Failure)
			case state.Stage.IsPending() && !state.IsOld(state.SilenceSeconds) && !*force:
				return session.WithAdvice(
					fmt.Errorf("another cluster may still be running: this one has seen it silent for only %s", output.Age(state.SilenceSeconds)),
					"It would lose the bucket. Repeat this when it has been silent for three intervals, or add --force if you know that it is gone.",
				)
			case state.Outdated != "" && !*force:
				const next = "Restore the cluster again from the newest recovery point, or add --force to go on with this one."
				return session.WithAdvice(errors.New(state.Outdated), next)
			case state.Outdated != "":
				s.Say("warning: %s", state.Outdated)
			}
			warnOfLinks(step, s)
			if !s.Execute {
				defer s.PreviewNote(false)
				return previewRetention(step, s)
			}
			if err := s.Admin.ChangeRecovery(step, recovery.Confirm, recovery.ClusterResource); err != nil {
				return err
			}
			s.Note("The restore is confirmed. Waiting for the first recovery point, which can take two intervals.")
			return s.DoneUnless(await(ctx, s, "the first recovery point", func(ctx context.Context, _ *output.Progress) (bool, error) {
				now, err := recoveryState(ctx, s)
				if now.Failure != "" && now.Failure != state.Failure {
					s.Say("Still waiting. The last attempt found: %s", tenantname.Message(now.Failure))
					state.Failure = now.Failure
				}
				return err == nil && now.Stage == recovery.Confirmed && now.Failure == "", err
			}), "RESTORE", "confirmed", pointTime(state.RestoredPoint))
		},
	}
}

// confirmBackup is 'recovery confirm' in a cluster whose metadata was restored from a backup.
func confirmBackup(ctx context.Context, s *session.Session) error {
	if !s.Execute {
		defer s.PreviewNote(false)
		return previewRetention(ctx, s)
	}
	return s.DoneUnless(s.Admin.ConfirmBackup(ctx), "RESTORE", "confirmed", "metadata backup")
}

// warnOfLinks names the links that a confirmation starts. They have the addresses that they had in the original cluster.
func warnOfLinks(ctx context.Context, s *session.Session) {
	links, _, err := s.Admin.Links(ctx)
	if err != nil {
		s.Say("warning: the links that will run again cannot be listed: %v", err)
	}
	for _, l := range links {
		s.Say("warning: link %s will copy from %s again, and a promotion would fence the topics there", l.Name, strings.Join(l.Source, ","))
	}
}

// previewRetention lists the limits that a confirmation puts in force.
func previewRetention(ctx context.Context, s *session.Session) error {
	type limits struct {
		Topic string `json:"topic"`
		Ms    string `json:"retention_ms"`
		Bytes string `json:"retention_bytes"`
	}
	topics, err := s.Admin.Topics(ctx)
	configs, configsErr := s.Admin.ConfigsOf(ctx, kafkaadmin.TopicResource, kafkaadmin.TopicNames(topics))
	session.SortByShownName(s, topics, session.TopicName)
	limited := lists.Pick(topics, func(t kafkaadmin.Topic) (limits, bool) {
		values := lists.Index(configs[t.Name], func(c kafkaadmin.Config) (string, string) { return c.Name, output.Cell(c.Value) })
		l := limits{t.Name, values[mirror.RetentionMs], values[mirror.RetentionBytes]}
		return l, strings.Contains(values[mirror.CleanupPolicy], "delete") && (l.Ms != "-1" || l.Bytes != "-1")
	})
	s.Note("Retention applies again to these topics. Raise it first where it would delete records that you still need.")
	return session.List(s, "topics with a retention", limited, errors.Join(err, configsErr), "TOPIC RETENTION.MS RETENTION.BYTES",
		func(l limits) output.Row {
			return output.Row{tenantname.Name(l.Topic), units.Readable(mirror.RetentionMs, l.Ms), units.Readable(mirror.RetentionBytes, l.Bytes)}
		})
}
