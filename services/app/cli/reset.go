package cli

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"chancery.example/chancery.git/services/lib/config"
	"chancery.example/chancery.git/services/lib/kafkaadmin"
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
	f.StringVar(&r.save, "save", "", "first write the old offsets to `FILE`, for 'chancery groups restore'")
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
			plan, err := s.admin.PlanRestore(ctx, saved.SavedOffsets)
			if err != nil {
				return err
			}
			return flags.apply(ctx, s, plan)
		},
	})
}

func (r *resetFlags) apply(ctx context.Context, s *session, plan kafkaadmin.ResetPlan) error {
	if err := plan.Blocked(); err != nil && r.execute {
		return err
	}
	if r.save != "" {
		cluster, err := s.admin.Cluster(ctx)
		if err == nil {
			err = saveJSON(r.save, savedFile{cluster.ID, plan.Saved()})
		}
		if err != nil {
			return fmt.Errorf("nothing was changed: %w", err)
		}
	}
	if r.execute {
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
	err := s.print(struct {
		Executed bool `json:"executed"`
		kafkaadmin.ResetPlan
	}{r.execute, plan}, changes)
	s.note("In all, %s to read again and %d to skip.", count(replayed, "offset"), skipped)
	s.warn(plan.Blocked())
	s.previewNote(r.execute)
	if r.execute && r.save != "" {
		s.note("To undo: %s", s.suggest("chancery groups restore "+shellWord(r.save)+" --execute"))
	}
	return err
}

// saveJSON never replaces other contents: running a command twice would lose the way back.
func saveJSON(path string, value any) error {
	data, err := marshal(value)
	if err != nil {
		return err
	}
	old, err := os.ReadFile(path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if len(old) > 0 && !bytes.Equal(old, data) {
		return fmt.Errorf("%s exists with other contents: delete it, or save to another file", path)
	}
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE, 0o644)
	if err != nil {
		return err
	}
	_, err = f.Write(data)
	return errors.Join(err, f.Sync(), f.Close())
}

// maxFileBytes bounds a file of offsets or assignments.
const maxFileBytes = 256 << 20

// readJSON reads a file, or standard input for "-".
func (s *session) readJSON(ctx context.Context, path string, into any) error {
	in, err := s.openInput(ctx, path)
	if err != nil {
		return err
	}
	defer in.Close()
	data, err := io.ReadAll(io.LimitReader(config.UTF8(in), maxFileBytes+1))
	if err != nil {
		return err
	}
	if len(data) == 0 || len(data) > maxFileBytes {
		return fmt.Errorf("%s is empty, or larger than %s", path, size(int64(maxFileBytes)))
	}
	line := func(offset int64) int { return 1 + bytes.Count(data[:min(int(offset), len(data))], []byte("\n")) }
	d := json.NewDecoder(bytes.NewReader(data))
	d.DisallowUnknownFields()
	err = d.Decode(into)
	if wrong, ok := errors.AsType[*json.UnmarshalTypeError](err); ok {
		return fmt.Errorf("%s:%d: unexpected %s", path, line(wrong.Offset), wrong.Value)
	}
	if syntax, ok := errors.AsType[*json.SyntaxError](err); ok {
		return fmt.Errorf("%s:%d: %w", path, line(syntax.Offset), err)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	if d.More() {
		return fmt.Errorf("%s: text after the JSON object", path)
	}
	return nil
}

func (s *session) openInput(ctx context.Context, path string) (io.ReadCloser, error) {
	if path == "-" {
		return io.NopCloser(interruptible(ctx, s.cmd.InOrStdin())), nil
	}
	return os.Open(path)
}
