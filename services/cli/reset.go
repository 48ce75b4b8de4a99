package cli

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kerr"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
)

// savedFile is the content of --save. Offsets mean something else in another cluster.
type savedFile struct {
	ClusterID string `json:"cluster_id"`
	kafkaadmin.SavedOffsets
}

type resetFlags struct {
	save    string
	execute bool
}

func (r *resetFlags) add(f *pflag.FlagSet) {
	f.StringVar(&r.save, "save", "", "first write the old offsets to `FILE`, for 'chancery groups restore' (default: a new file in ~/.local/state/chancery)")
	executeFlag(f, &r.execute)
}

func (e Env) groupsReset() *cobra.Command {
	var reset kafkaadmin.Reset
	var flags resetFlags
	var share bool
	return e.build(command{
		use: "reset GROUP (--to POSITION | --shift N)", short: "Move a group's offsets, after a preview",
		long: "The preview shows how many offsets would be read again or skipped, and names the members that must stop first.\n" +
			"With --topic, a group that does not exist is created.\n\n" + positionHelp,
		examples: []string{
			"groups reset billing --to -1h", "groups reset billing --to -1h --save before.json --execute",
			"groups reset billing --topic orders:3 --shift 1 --execute",
		},
		destructive: true, complete: groupNames,
		flags: func(f *pflag.FlagSet) {
			positionFlag(f, &reset.To, "to", "the `POSITION` to read from next")
			f.Int64Var(&reset.Shift, "shift", 0, "move the committed offsets by `N`, backwards if negative")
			selectionsFlag(f, &reset.Topics, "only `TOPIC[:PARTITIONS]`, instead of all the group's topics")
			f.BoolVar(&share, "share", false, "if the group does not exist, create it as a share group")
			flags.add(f)
		},
		run: func(ctx context.Context, s *session, args []string) error {
			if s.cmd.Flags().Changed("to") == (reset.Shift != 0) {
				return usagef("want either --to POSITION or a --shift other than 0")
			}
			if reset.Group = args[0]; share {
				reset.Type = kafkaadmin.ShareGroup
			}
			plan, err := s.admin.PlanReset(ctx, reset)
			if err != nil {
				return err
			}
			return flags.apply(ctx, s, plan)
		},
	})
}

func (e Env) groupsRestore() *cobra.Command {
	var flags resetFlags
	var group string
	var anyCluster bool
	return e.build(command{
		use: "restore FILE", short: "Return a group to the offsets that a reset saved, after a preview", destructive: true,
		examples: []string{"groups restore before.json --execute", "groups restore before.json --group billing-v2 --execute"},
		flags: func(f *pflag.FlagSet) {
			f.StringVarP(&group, "group", "g", "", "give the offsets to another `GROUP`")
			f.BoolVar(&anyCluster, "any-cluster", false, "accept offsets that were saved in another cluster")
			flags.add(f)
		},
		run: func(ctx context.Context, s *session, args []string) error {
			var saved savedFile
			if err := s.readJSON(ctx, args[0], &saved); err != nil {
				return fmt.Errorf("%w: want a file from 'chancery groups reset --save'", err)
			}
			cluster, err := s.admin.Cluster(ctx)
			if err != nil {
				return err
			}
			if saved.ClusterID != "" && saved.ClusterID != cluster.ID && !anyCluster {
				return fmt.Errorf("%s is from cluster %s, and this is %s; add --any-cluster if their offsets are the same", args[0], saved.ClusterID, cluster.ID)
			}
			if s.cmd.Flags().Changed("group") {
				saved.Group = group
			}
			s.skipDeletedTopics(ctx, &saved.SavedOffsets)
			plan, err := s.admin.PlanRestore(ctx, saved.SavedOffsets)
			if err != nil {
				return err
			}
			return flags.apply(ctx, s, plan)
		},
	})
}

// skipDeletedTopics keeps one deleted topic from blocking the way back for the others.
func (s *session) skipDeletedTopics(ctx context.Context, saved *kafkaadmin.SavedOffsets) {
	names := slices.Compact(slices.Sorted(slices.Values(mapped(saved.Offsets, func(o kafkaadmin.SavedOffset) string { return o.Topic }))))
	if left, err := s.admin.Topics(ctx, names...); err == nil || len(left) == 0 {
		return
	}
	for _, name := range names {
		if _, err := s.admin.Topics(ctx, name); errors.Is(err, kerr.UnknownTopicOrPartition) {
			s.say("warning: there is no topic %q, so its offsets are skipped", name)
			saved.Offsets = slices.DeleteFunc(saved.Offsets, func(o kafkaadmin.SavedOffset) bool { return o.Topic == name })
		}
	}
}

// saveOld returns the file with the way back, if there is one. Only a file that the user named must be written: containers often
// have no writable home.
func (r *resetFlags) saveOld(ctx context.Context, s *session, plan kafkaadmin.ResetPlan) (string, error) {
	replaces := r.execute && slices.ContainsFunc(plan.Changes, func(c kafkaadmin.OffsetChange) bool { return c.Old != nil })
	if r.save == "" && !replaces {
		return "", nil
	}
	cluster, err := s.admin.Cluster(ctx)
	if err != nil {
		return "", err
	}
	old := savedFile{cluster.ID, plan.Saved()}
	if r.save != "" {
		return r.save, saveJSON(r.save, old)
	}
	path, err := s.saveState("offsets", old)
	if err != nil {
		s.say("warning: the old offsets are not saved (see --save): %v", err)
		path = ""
	}
	return path, nil
}

func (r *resetFlags) apply(ctx context.Context, s *session, plan kafkaadmin.ResetPlan) error {
	if err := plan.Blocked(); err != nil && r.execute {
		return err
	}
	saved, err := r.saveOld(ctx, s, plan)
	if err != nil {
		return fmt.Errorf("nothing was changed: %w", err)
	}
	if r.execute {
		if saved != "" { // also after a failure, which may have changed some partitions
			defer s.note("To undo: %s", s.suggest("chancery groups restore "+shellWord(saved)+" --execute"))
		}
		if err := s.admin.ApplyReset(ctx, plan); err != nil {
			return err
		}
	}
	var replayed, skipped int64
	changes := tableOf(plan.Changes, "PARTITION OLD NEW READ-AGAIN SKIPPED NOTE", func(c kafkaadmin.OffsetChange) row {
		replayed, skipped = replayed+c.Replayed, skipped+c.Skipped
		note := ""
		if c.Clamped {
			note = "the nearest offset in the log"
		}
		return row{c.Name(), c.Old, c.New, c.Replayed, c.Skipped, note}
	})
	err = s.print(struct {
		Executed bool   `json:"executed"`
		Saved    string `json:"saved_to"`
		kafkaadmin.ResetPlan
	}{r.execute, saved, plan}, changes)
	s.note("In all, %s to read again and %d to skip.", count(replayed, "offset"), skipped)
	s.warn(plan.Blocked())
	s.previewNote(r.execute)
	return err
}
