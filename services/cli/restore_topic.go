package cli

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
	"chancery.example/chancery.git/services/base/units"
	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/extensions/tenantname"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/tenant"
)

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

// restoreRisks are those that the user has accepted.
type restoreRisks struct{ noRoom, schemaCollisions bool }

func topicsRestore(f *pflag.FlagSet) command {
	var at time.Time
	overrides := map[string]string{}
	var risks restoreRisks
	timeFlag(f, &at, "at", "restore the topic as it was at a `TIME`, such as -2h or 2026-03-01T14:30 (default: as it was last)")
	as := f.String("as", "", "give the topic the `NAME` instead of its old one")
	pairsFlag(f, overrides, "config", "c", "change a topic config, as `KEY=VALUE`")
	partial := f.Bool("partial", false, "skip the records whose objects are missing or damaged")
	f.BoolVar(&risks.noRoom, "force", false, "start even if the disks or the tenant's limits have no room; the restore then waits for room")
	acceptCollisionsFlag(f, &risks.schemaCollisions)
	noWait := f.Bool("no-wait", false, "return once the restore has started")
	return command{
		use: "restore TOPIC", short: "Bring a topic back from a recovery point, after a preview", previews: true, risky: true, unbounded: true,
		long: "This undoes a deletion, a trim or a wrong retention. It creates a new topic with the old offsets and configs, and gives groups\n" +
			"without members their offsets back. The cluster does the work; to follow it, repeat the command, without --at if that is relative.",
		examples: []string{"topics restore orders --execute", "topics restore orders --at -2h --as orders-before -c retention.ms=-1"},
		run: func(ctx context.Context, s *session, args []string) error {
			if s.cmd.Flags().Changed("as") && *as == "" {
				return usagef("--as is empty")
			}
			out := restoredTopic{Executed: s.execute, Topic: cmp.Or(*as, args[0])}
			err := s.beginRestore(ctx, &out, mirror.Restore{Topic: args[0], Partial: *partial}, at, overrides, risks)
			if err == nil && s.execute && !*noWait {
				out.Notes, err = s.followRestore(ctx, out.Topic)
			}
			if errcode.Of(err) == errcode.InvalidTopicException && *as == "" && tenant.PrefixOf(args[0]) != "" {
				return explained{err, "Its tenant was deleted, so it needs a new name: add --as NAME, or --as @TENANT/NAME."}
			}
			if err != nil {
				return err
			}
			for _, note := range out.Notes {
				s.say("warning: %s", tenantname.Message(note))
			}
			defer s.previewNote(s.execute)
			offsets := table{header: "PARTITION START END"}
			for number, p := range out.Partitions {
				offsets.rows = append(offsets.rows, row{number, p.Start, p.End})
			}
			configs := tableOf(slices.Sorted(maps.Keys(out.Configs)), "CONFIG VALUE", func(key string) row {
				return row{key, units.Readable(key, out.Configs[key])}
			})
			summary := fields("TOPIC FROM POINT", row{tenantname.Name(out.Topic), tenantname.Name(args[0]), pointTime(out.Time)})
			if out.Space != nil {
				summary = fields("TOPIC FROM POINT LOCAL REMOTE",
					row{tenantname.Name(out.Topic), tenantname.Name(args[0]), pointTime(out.Time), size(out.localBytes()), size(out.Space.RemoteBytes)})
			}
			return s.print(out, summary, configs, offsets)
		},
	}
}

// restoreOf returns the row of the topic that has a name now, if a restore has made it.
func (s *session) restoreOf(ctx context.Context, name string) (report.RestorableTopic, bool, error) {
	ctx, cancel := s.step(ctx)
	defer cancel()
	topics, err := s.admin.Restorable(ctx, name)
	topic, found := lists.Find(topics, func(t report.RestorableTopic) bool { return t.Restore != nil })
	return topic, found, err
}

// beginRestore fills the preview in, and with --execute creates the topic unless an earlier run has done so.
func (s *session) beginRestore(
	ctx context.Context, out *restoredTopic, from mirror.Restore, at time.Time, overrides map[string]string, accepted restoreRisks,
) error {
	plain := map[string]string{}
	for key, value := range overrides {
		var err error
		plain[key], err = units.Plain(key, value)
		if err != nil {
			return err
		}
	}
	earlier, repeated, err := s.restoreOf(ctx, out.Topic)
	if err != nil {
		return err
	}
	repeated = repeated && earlier.Restore.Topic == from.Topic
	if !repeated || !at.IsZero() {
		as := report.ProposedRestore{Topic: out.Topic, Configs: plain}
		out.TopicPreview, err = s.admin.PreviewRestore(ctx, from.Topic, at, as)
		if err != nil {
			return err
		}
	}
	if repeated {
		cut := time.UnixMilli(earlier.Restore.Point)
		story := fmt.Sprintf("an earlier restore of %s has created topic %s from the recovery point of %s", from.Topic, out.Topic, pointTime(cut))
		if !at.IsZero() && out.Point != earlier.Restore.Point {
			return explained{errors.New(story + ", but --at now selects another one"), "Leave --at out to follow that restore, or choose another name with --as."}
		}
		if earlier.Restore.Partial {
			story += ", with --partial, so it may lack records"
		}
		s.say("Nothing is changed, not even configs: %s.", tenantname.Message(story))
		out.Point = earlier.Restore.Point
		out.Time = cmp.Or(out.Time, cut)
		out.Configs = nil
		out.Space = nil
		out.NoRoom = ""
		return nil
	}
	out.Configs = maps.Collect(maps.All(out.Configs)) // It may be nil.
	// The point's own value counts, as it was written.
	if strings.EqualFold(strings.TrimSpace(out.Configs[configdef.RecoveryExclude]), "true") {
		s.say("warning: the topic had %s=true, so only the records in remote segments come back", configdef.RecoveryExclude)
	}
	maps.Copy(out.Configs, plain)
	if out.Doubt != "" {
		s.say("warning: the recovery point is not atomic, so transactions may be torn: %s", tenantname.Message(out.Doubt))
	}
	if out.Damage != "" && !from.Partial {
		return explained{errors.New(out.Damage), "Choose another recovery point with --at, or add --partial to do without those records."}
	} else if out.Damage != "" {
		s.say("warning: %s", tenantname.Message(out.Damage))
	}
	from.Point = out.Point
	ctx, cancel := s.step(ctx)
	defer cancel()
	objections := []kafkaadmin.Objection{kafkaadmin.CheckExpiry(out.TopicPreview, plain)}
	if !accepted.schemaCollisions {
		objections = append(objections, s.admin.CheckRestoreSchemas(ctx, from.Topic, out.Topic))
	}
	if err := s.heedPreviewed(objections...); err != nil {
		return err
	}
	if lack := s.lackOfRoom(ctx, out); lack != "" && !accepted.noRoom {
		return explained{errors.New(lack), "Make room, lower the topic's retention with -c, or add --force to let the restore wait for room."}
	} else if lack != "" {
		s.say("warning: %s", lack)
	}
	err = s.admin.RestoreTopic(ctx, out.Topic, from, out.TopicPreview, !s.execute)
	if errcode.Of(err) == errcode.TopicAlreadyExists {
		return explained{err, "Restore it under another name with --as, or delete the topic first and choose the time with --at."}
	}
	return err
}

// lackOfRoom says why a restored topic does not fit; empty if it does, or if that is unknown. Only operators see the disks.
func (s *session) lackOfRoom(ctx context.Context, t *restoredTopic) string {
	if t.Space == nil || t.NoRoom != "" {
		return t.NoRoom
	}
	free, known := s.admin.FreeBytes(ctx)
	if known && t.localBytes() > free {
		return fmt.Sprintf("the replicas of the topic need about %s, and the storage nodes have %s free", size(t.localBytes()), size(free))
	}
	return ""
}

func (s *session) followRestore(ctx context.Context, name string) (notes []string, _ error) {
	err := s.await(ctx, "the restore", func(ctx context.Context, bar *progress) (bool, error) {
		topic, found, err := s.restoreOf(ctx, name)
		notes = topic.Notes
		switch {
		case err != nil:
			return false, err
		case !found:
			return false, fmt.Errorf("topic %s has been deleted, or you lack Describe on it", name)
		case strings.Contains(topic.Failure, report.NotWhole):
			return true, explained{errors.New(topic.Failure), "Delete topic " + name + ", and restore it with --at or --partial."}
		case topic.Failure != "":
			return false, errors.New(topic.Failure)
		}
		text := fmt.Sprintf("Restored %d%%", topic.Percent)
		if topic.AwaitsUploads {
			text += ", waiting for tiering"
		}
		bar.update(time.Now(), int64(100-topic.Percent), text)
		return topic.State != report.TopicRestoring, nil
	})
	return notes, err
}
