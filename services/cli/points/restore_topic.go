package points

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/base/phrase"
	"chancery.example/chancery.git/services/base/units"
	"chancery.example/chancery.git/services/cli/flags"
	"chancery.example/chancery.git/services/cli/output"
	"chancery.example/chancery.git/services/cli/session"
	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/extensions/tenantname"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// 'chancery topics restore' brings a topic back from a recovery point, which is an earlier state of the cluster in the bucket. The
// command previews and checks the restore, and creates the new topic. The cluster then fills that by itself, so the command only
// follows the progress, and can be repeated to go on following.

// restoredTopic is the output of topics restore.
type restoredTopic struct {
	Executed bool   `json:"executed"`
	Topic    string `json:"topic"`
	report.TopicPreview
	// Notes name what the restore has left out.
	Notes []string `json:"notes"`
}

// localBytes returns what all replicas will keep on their disks.
func (t *restoredTopic) localBytes() int64 { return t.Space.LocalBytes * int64(t.Replicas) }

// restoreRisks has the risks that the user has accepted with --force and --accept-schema-collisions.
type restoreRisks struct{ noRoom, schemaCollisions bool }

// RestoreTopic defines 'chancery topics restore'.
func RestoreTopic(f *pflag.FlagSet) session.Command {
	var at time.Time
	overrides := map[string]string{}
	var risks restoreRisks
	flags.Time(f, &at, "at", "restore the topic as it was at a `TIME`, such as -2h or 2026-03-01T14:30 (default: as it was last)")
	as := f.String("as", "", "give the topic the `NAME` instead of its old one")
	flags.Pairs(f, overrides, "config", "c", "change a topic config, as `KEY=VALUE`")
	partial := f.Bool("partial", false, "accept a recovery point that is not atomic, and skip the records whose objects are missing or damaged")
	f.BoolVar(&risks.noRoom, "force", false, "start even if the disks or the tenant's limits have no room; the restore then waits for room")
	flags.AcceptCollisions(f, &risks.schemaCollisions)
	noWait := f.Bool("no-wait", false, "return once the restore has started")
	return session.Command{
		Use: "restore TOPIC", Short: "Bring a topic back from a recovery point, after a preview", Previews: true, Risky: true, Unbounded: true,
		Long: "This undoes a deletion, a trim or a wrong retention. It creates a new topic with the old offsets and configs, and gives groups\n" +
			"without members their offsets back. The cluster does the work; to follow it, repeat the command, without --at if that is relative.",
		Examples: []string{
			"topics restore orders --execute", "topics restore orders --at -2h --as orders-before -c retention.ms=-1",
			"topics restore customers --as customers-local -c remote.storage.enable=false",
		},
		Run: func(ctx context.Context, s *session.Session, args []string) error {
			if s.Cmd.Flags().Changed("as") && *as == "" {
				return session.Usagef("--as is empty")
			}
			out := restoredTopic{Executed: s.Execute, Topic: cmp.Or(*as, args[0])}
			err := beginRestore(ctx, s, &out, mirror.Restore{Topic: args[0], Partial: *partial}, at, overrides, risks)
			if err == nil && s.Execute && !*noWait {
				out.Notes, err = followRestore(ctx, s, out.Topic)
			}
			if errcode.Of(err) == errcode.InvalidTopicException && *as == "" && tenant.PrefixOf(args[0]) != "" {
				return session.WithAdvice(err, "Its tenant was deleted, so it needs a new name: add --as NAME, or --as @TENANT/NAME.")
			}
			if err != nil {
				return err
			}
			for _, note := range out.Notes {
				s.Say("warning: %s", tenantname.Message(note))
			}
			defer s.PreviewNote(s.Execute)
			offsets := output.Table{Header: "PARTITION START END"}
			for number, p := range out.Partitions {
				offsets.Rows = append(offsets.Rows, output.Row{number, p.Start, p.End})
			}
			configs := output.TableOf(slices.Sorted(maps.Keys(out.Configs)), "CONFIG VALUE", func(key string) output.Row {
				return output.Row{key, units.Readable(key, out.Configs[key])}
			})
			summary := output.Fields("TOPIC FROM POINT", output.Row{tenantname.Name(out.Topic), tenantname.Name(args[0]), pointTime(out.Time)})
			if out.Space != nil {
				summary = output.Fields("TOPIC FROM POINT LOCAL REMOTE",
					output.Row{tenantname.Name(out.Topic), tenantname.Name(args[0]), pointTime(out.Time), phrase.SizeCell(out.localBytes()), phrase.SizeCell(out.Space.RemoteBytes)})
			}
			return s.Print(out, summary, configs, offsets)
		},
	}
}

// restoreOf returns the row of the topic that has a name now, if a restore has made it.
func restoreOf(ctx context.Context, s *session.Session, name string) (report.RestorableTopic, bool, error) {
	ctx, cancel := s.Step(ctx)
	defer cancel()
	topics, err := s.Admin.Restorable(ctx, name)
	topic, found := lists.Find(topics, func(t report.RestorableTopic) bool { return t.Restore != nil })
	return topic, found, err
}

// beginRestore fills the preview in, and with --execute creates the topic unless an earlier run has done so.
func beginRestore(
	ctx context.Context, s *session.Session, out *restoredTopic, from mirror.Restore, at time.Time, overrides map[string]string, accepted restoreRisks,
) error {
	plain := map[string]string{}
	for key, value := range overrides {
		var err error
		plain[key], err = kafkaadmin.PlainValue(key, value)
		if err != nil {
			return err
		}
	}
	earlier, repeated, err := restoreOf(ctx, s, out.Topic)
	if err != nil {
		return err
	}
	// The command is a repetition if the target exists, and a restore of the same topic has created it.
	repeated = repeated && earlier.Restore.Topic == from.Topic
	if !repeated || !at.IsZero() {
		as := report.ProposedRestore{Topic: out.Topic, Configs: plain}
		out.TopicPreview, err = s.Admin.PreviewRestore(ctx, from.Topic, at, as)
		if err != nil {
			return err
		}
	}
	if repeated {
		cut := time.UnixMilli(earlier.Restore.Point)
		story := fmt.Sprintf("an earlier restore of %s has created topic %s from the recovery point of %s", from.Topic, out.Topic, pointTime(cut))
		if !at.IsZero() && out.Point != earlier.Restore.Point {
			return session.WithAdvice(errors.New(story+", but --at now selects another one"), "Leave --at out to follow that restore, or choose another name with --as.")
		}
		if earlier.Restore.Partial {
			story += ", with --partial, so it may lack records"
		}
		s.Say("Nothing is changed, not even configs: %s.", tenantname.Message(story))
		out.Point = earlier.Restore.Point
		out.Time = cmp.Or(out.Time, cut)
		out.Configs = nil
		out.Space = nil
		out.NoRoom = ""
		return nil
	}
	out.Configs = maps.Collect(maps.All(out.Configs)) // It may be nil.
	// The point's own value counts, as it was written.
	if configdef.RecoveryPointsExclude.In(out.Configs) {
		s.Say("warning: the topic had %s=true, so only the records in remote segments come back", configdef.RecoveryPointsExclude)
	}
	maps.Copy(out.Configs, plain)
	s.Say("%s", kafkaadmin.NotRestored(out.Time))
	if err := checkFlaws(s, &out.TopicPreview, from.Partial); err != nil {
		return err
	}
	from.Point = out.Point
	ctx, cancel := s.Step(ctx)
	defer cancel()
	objections := []kafkaadmin.Objection{kafkaadmin.CheckExpiry(out.TopicPreview, plain)}
	if !accepted.schemaCollisions {
		objections = append(objections, s.Admin.CheckRestoreSchemas(ctx, from.Topic, out.Topic))
	}
	if err := s.HandleObjectionsInPreview(objections...); err != nil {
		return err
	}
	if lack := lackOfRoom(ctx, s, out); lack != "" && !accepted.noRoom {
		return session.WithAdvice(errors.New(lack), "Make room, lower the topic's retention with -c, or add --force to let the restore wait for room.")
	} else if lack != "" {
		s.Say("warning: %s", lack)
	}
	err = s.Admin.RestoreTopic(ctx, out.Topic, from, out.TopicPreview, !s.Execute)
	if errcode.Of(err) == errcode.TopicAlreadyExists {
		return session.WithAdvice(err, "Restore it under another name with --as, or delete the topic first and choose the time with --at.")
	}
	return err
}

// checkFlaws refuses a recovery point that is not atomic or not whole, or warns of that in a partial restore. It names all flaws at
// once, because --partial accepts them all.
func checkFlaws(s *session.Session, p *report.TopicPreview, partial bool) error {
	var flaws []string
	if p.Doubt != "" {
		flaw := fmt.Sprintf("the recovery point of %s is not atomic, so transactions may be torn: %s", pointTime(p.Time), p.Doubt)
		if !p.NewestAtomic.IsZero() {
			flaw += "; the newest one that is atomic is that of " + pointTime(p.NewestAtomic)
		}
		flaws = append(flaws, flaw)
	}
	if p.Damage != "" {
		flaws = append(flaws, p.Damage)
	}
	if len(flaws) > 0 && !partial {
		return session.WithAdvice(errors.New(strings.Join(flaws, "\n")), "Choose another recovery point with --at, or add --partial to accept this one.")
	}
	for _, flaw := range flaws {
		s.Say("warning: %s", tenantname.Message(flaw))
	}
	return nil
}

// lackOfRoom says why a restored topic does not fit; empty if it does, or if that is unknown. Only operators see the disks.
func lackOfRoom(ctx context.Context, s *session.Session, t *restoredTopic) string {
	if t.Space == nil || t.NoRoom != "" {
		return t.NoRoom
	}
	free, known := s.Admin.FreeBytes(ctx, t.Topic)
	if known && t.localBytes() > free {
		return fmt.Sprintf("the replicas of the topic need about %s, and its storage nodes have %s free", phrase.SizeCell(t.localBytes()), phrase.SizeCell(free))
	}
	return ""
}

func followRestore(ctx context.Context, s *session.Session, name string) (notes []string, _ error) {
	err := await(ctx, s, "the restore", func(ctx context.Context, bar *output.Progress) (bool, error) {
		topic, found, err := restoreOf(ctx, s, name)
		notes = topic.Notes
		switch {
		case err != nil:
			return false, err
		case !found:
			return false, fmt.Errorf("topic %s has been deleted, or you lack Describe on it", name)
		case strings.Contains(topic.Failure, report.NotWhole):
			return true, session.WithAdvice(errors.New(topic.Failure), "Delete topic "+name+", and restore it with --at or --partial.")
		case topic.Failure != "":
			return false, errors.New(topic.Failure)
		}
		text := fmt.Sprintf("Restored %d%%", topic.Percent)
		if topic.AwaitsUploads {
			text += ", waiting for tiering"
		}
		bar.Update(time.Now(), int64(100-topic.Percent), text)
		return topic.State != report.TopicRestoring, nil
	})
	return notes, err
}
