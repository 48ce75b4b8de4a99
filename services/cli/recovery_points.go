package cli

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
	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/base/units"
	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/extensions/recovery"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/extensions/tenantname"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// pointTime shows a recovery point's time with its milliseconds, so that it selects that one when it is pasted.
func pointTime(t time.Time) string {
	if t.IsZero() {
		return ""
	}
	return t.Local().Format("2006-01-02T15:04:05.000Z07:00")
}

// recoveryState waits for a tiering instance that is starting.
func (s *session) recoveryState(ctx context.Context) (report.RecoveryState, error) {
	for {
		result, err := report.Recovery.Get(ctx, s.client, report.Query{})
		if len(result.Rows) > 0 || err != nil {
			return cmp.Or(result.Rows...), err
		}
		// That report says so if recovery points are off.
		_, err = s.admin.Restorable(ctx)
		if errcode.Of(err) == errcode.PolicyViolation || kafkaadmin.Pause(ctx, 200*time.Millisecond) != nil {
			return report.RecoveryState{}, cmp.Or(err, ctx.Err())
		}
	}
}

// checkedRecovery adds the check of the remote segments, to which recovery points refer, to the state of those.
type checkedRecovery struct {
	report.RecoveryState
	RemoteCheck report.CheckSummary `json:"remote_check,omitzero"`
}

func (s *session) withRemoteCheck(ctx context.Context, state report.RecoveryState) checkedRecovery {
	tiers, err := report.Tiering.Get(ctx, s.client, report.Query{})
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

func recoveryStatus(*pflag.FlagSet) command {
	return command{
		use: "status", short: "Show the age of the newest recovery point", examples: []string{"recovery status"},
		long: "OLDEST is found when expired recovery points are deleted. So it is unknown for a while after tiering has started, which\n" +
			"deletes nothing for several times remote.log.manager.task.interval.ms, and for as long as deletions are blocked.",
		run: func(ctx context.Context, s *session, _ []string) error {
			state, err := s.recoveryState(ctx)
			if err != nil {
				return err
			}
			ageOf := func(cut time.Time, seconds float64) string {
				if cut.IsZero() {
					return "no recovery point"
				}
				return age(seconds)
			}
			copying := ""
			if c := state.Copying; c != nil {
				copying = fmt.Sprintf("%d %% (%d MiB stored, partitions left: %d)", c.Percent, c.Bytes>>20, c.PartitionsLeft)
			}
			status := s.withRemoteCheck(ctx, state)
			return s.print(status, fields("AGE ATOMIC-AGE OLDEST NOT-ATOMIC FAILURE RESTORE COPYING POINT-CHECKED REMOTE-SEGMENTS UNCHECKED", row{
				ageOf(state.Newest, state.AgeSeconds), ageOf(state.NewestAtomic, state.AtomicAgeSeconds), pointTime(state.Oldest),
				tenantname.Message(state.Doubt), tenantname.Message(cmp.Or(state.Failure, state.Unrestorable)), string(state.Stage), copying,
				pointTime(state.Checked), status.RemoteCheck.String(), status.Unchecked,
			}))
		},
	}
}

const restorableHeader = "TOPIC STATE FROM TO | ID"

func restorableName(t report.RestorableTopic) string { return t.Topic }

func restorableRow(t report.RestorableTopic) row {
	state := t.State
	if state == report.TopicRestoring {
		state += fmt.Sprintf("(%d%%)", t.Percent)
	}
	return row{tenantname.Name(t.Topic), state, pointTime(t.From), pointTime(t.To), t.TopicID}
}

func recoveryList(*pflag.FlagSet) command {
	return command{
		use: "list [PATTERN...]", short: "List the topics that can be restored, and the times to choose from",
		examples: []string{"recovery list", "recovery list 'orders*'"},
		run: func(ctx context.Context, s *session, args []string) error {
			topics, err := s.admin.Restorable(ctx)
			topics = matching(s.shownTenants, topics, args, restorableName)
			sortByShownName(s, topics, restorableName)
			return list(s, "topics in the recovery points", topics, err, restorableHeader, restorableRow)
		},
	}
}

func recoveryPurge(*pflag.FlagSet) command {
	return command{
		use: "purge NAME", short: "Remove a deleted topic or tenant from all recovery points, after a preview",
		long:     "NAME is a topic's, or the prefix with which 'chancery recovery list' shows the topics of a deleted tenant. This cannot be undone.",
		examples: []string{"recovery purge orders --execute"}, destructive: true, previews: true, unbounded: true,
		run: func(ctx context.Context, s *session, args []string) error {
			step, cancel := s.step(ctx)
			defer cancel()
			topics, err := s.purgeable(step, args[0])
			if err == nil && len(topics) == 0 {
				err = fmt.Errorf("the recovery points have no deleted topic %s", args[0])
			}
			if err != nil {
				return err
			}
			if s.execute {
				return s.doneUnless(s.purge(ctx, args[0]), "NAME", "purged", args[0])
			}
			defer s.previewNote(false)
			return list(s, "topics", topics, nil, restorableHeader, restorableRow)
		},
	}
}

func purgeFlag(f *pflag.FlagSet) *bool {
	return f.Bool("purge", false, "also remove the records from all recovery points, and wait for that")
}

// purgeable returns the deleted topics that a purge of a name covers.
func (s *session) purgeable(ctx context.Context, name string) ([]report.RestorableTopic, error) {
	topics, err := s.admin.Restorable(ctx)
	return lists.Filter(topics, func(t report.RestorableTopic) bool {
		covered := t.Topic == name || tenant.IsPrefix(name) && strings.HasPrefix(t.Topic, name)
		return covered && (t.State == report.TopicDeleted || t.State == report.TopicPurging)
	}), err
}

// purge returns when no recovery point has the records any more, or when the store refuses to remove some.
func (s *session) purge(ctx context.Context, names ...string) error {
	for _, name := range names {
		step, cancel := s.step(ctx)
		err := s.admin.ChangeRecovery(step, recovery.Purge, name)
		cancel()
		if err != nil {
			return fmt.Errorf("%s is not purged: %w", name, err)
		}
	}
	s.note("The purge follows the next recovery point. If it takes much longer, 'chancery recovery status' says why.")
	const follow = "'chancery recovery list' shows the topics until it has ended"
	return s.poll(ctx, "The cluster goes on with the purge; "+follow+".", "the purge goes on; "+follow, func(ctx context.Context, _ *progress) (bool, error) {
		for ; len(names) > 0; names = names[1:] {
			left, err := s.purgeable(ctx, names[0])
			for _, t := range left {
				if t.State == report.TopicPurging && t.Failure != "" {
					return true, explained{fmt.Errorf("the purge of %s is not complete: %s", names[0], t.Failure), "The cluster keeps trying; " + follow + "."}
				}
			}
			if err != nil || slices.ContainsFunc(left, func(t report.RestorableTopic) bool { return t.State == report.TopicPurging }) {
				return false, err
			}
		}
		return true, nil
	})
}

func (s *session) await(ctx context.Context, what string, poll func(context.Context, *progress) (over bool, _ error)) error {
	return s.poll(ctx, "The cluster goes on with "+what+"; repeat the command to follow it.", what+" goes on; repeat the command to follow it", poll)
}

func recoveryConfirm(f *pflag.FlagSet) command {
	force := f.Bool("force", false, "take the bucket over although another cluster may be running, or has removed what this one needs")
	return command{
		use: "confirm", short: "Let a restored cluster replace the lost one, after a preview",
		long:     "The cluster takes the bucket over and writes recovery points. Retention applies again, and links run. Never confirm a drill.",
		examples: []string{"recovery confirm --execute"}, destructive: true, previews: true, unbounded: true,
		run: func(ctx context.Context, s *session, _ []string) error {
			step, cancel := s.step(ctx)
			defer cancel()
			state, err := s.recoveryState(step)
			switch {
			case err != nil:
				return err
			case state.Stage == "":
				return errors.New("this cluster was not restored from a recovery point")
			case state.Newest.IsZero():
				return fmt.Errorf("the bucket cannot be read: %s", state.Failure)
			case state.Stage.IsPending() && !state.IsOld(state.SilenceSeconds) && !*force:
				return explained{
					fmt.Errorf("another cluster may still be running: this one has seen it silent for only %s", age(state.SilenceSeconds)),
					"It would lose the bucket. Repeat this when it has been silent for three intervals, or add --force if you know that it is gone.",
				}
			case state.Outdated != "" && !*force:
				const next = "Restore the cluster again from the newest recovery point, or add --force to go on with this one."
				return explained{errors.New(state.Outdated), next}
			case state.Outdated != "":
				s.say("warning: %s", state.Outdated)
			}
			s.warnOfLinks(step)
			if !s.execute {
				defer s.previewNote(false)
				return s.previewRetention(step)
			}
			if err := s.admin.ChangeRecovery(step, recovery.Confirm, recovery.ClusterResource); err != nil {
				return err
			}
			s.note("The restore is confirmed. Waiting for the first recovery point, which can take two intervals.")
			return s.doneUnless(s.await(ctx, "the first recovery point", func(ctx context.Context, _ *progress) (bool, error) {
				now, err := s.recoveryState(ctx)
				if now.Failure != "" && now.Failure != state.Failure {
					s.say("Still waiting. The last attempt found: %s", tenantname.Message(now.Failure))
					state.Failure = now.Failure
				}
				return err == nil && now.Stage == recovery.Confirmed && now.Failure == "", err
			}), "RESTORE", "confirmed", pointTime(state.RestoredPoint))
		},
	}
}

// warnOfLinks names the links that a confirmation starts. They have the addresses that they had in the original cluster.
func (s *session) warnOfLinks(ctx context.Context) {
	links, _, err := s.admin.Links(ctx)
	if err != nil {
		s.say("warning: the links that will run again cannot be listed: %v", err)
	}
	for _, l := range links {
		s.say("warning: link %s will copy from %s again, and a promotion would fence the topics there", l.Name, strings.Join(l.Source, ","))
	}
}

// previewRetention lists the limits that a confirmation puts in force.
func (s *session) previewRetention(ctx context.Context) error {
	type limits struct {
		Topic string `json:"topic"`
		Ms    string `json:"retention_ms"`
		Bytes string `json:"retention_bytes"`
	}
	topics, err := s.admin.Topics(ctx)
	configs, configsErr := s.admin.ConfigsOf(ctx, kafkaadmin.TopicResource, kafkaadmin.TopicNames(topics))
	sortByShownName(s, topics, topicName)
	limited := lists.Pick(topics, func(t kafkaadmin.Topic) (limits, bool) {
		values := lists.Index(configs[t.Name], func(c kafkaadmin.Config) (string, string) { return c.Name, cell(c.Value) })
		l := limits{t.Name, values[mirror.RetentionMs], values[mirror.RetentionBytes]}
		return l, strings.Contains(values[mirror.CleanupPolicy], "delete") && (l.Ms != "-1" || l.Bytes != "-1")
	})
	s.note("Retention applies again to these topics. Raise it first where it would delete records that you still need.")
	return list(s, "topics with a retention", limited, errors.Join(err, configsErr), "TOPIC RETENTION.MS RETENTION.BYTES",
		func(l limits) row {
			return row{tenantname.Name(l.Topic), units.Readable(mirror.RetentionMs, l.Ms), units.Readable(mirror.RetentionBytes, l.Bytes)}
		})
}
