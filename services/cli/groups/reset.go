package groups

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kerr"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/base/phrase"
	"chancery.example/chancery.git/services/base/shell"
	"chancery.example/chancery.git/services/cli/flags"
	"chancery.example/chancery.git/services/cli/output"
	"chancery.example/chancery.git/services/cli/session"
	"chancery.example/chancery.git/services/extensions/tenantname"
)

// savedFile is the content of --save. Offsets mean something else in another cluster.
type savedFile struct {
	ClusterID string `json:"cluster_id"`
	kafkaadmin.SavedOffsets
}

func saveFlag(f *pflag.FlagSet) *string {
	return f.String("save", "", "first write the old offsets to `FILE`, for 'chancery groups restore' (default: a new file in ~/.local/state/chancery)")
}

func groupsReset(f *pflag.FlagSet) session.Command {
	var reset kafkaadmin.Reset
	flags.Position(f, &reset.To, "to", "the `POSITION` to read from next")
	f.Int64Var(&reset.Shift, "shift", 0, "move the committed offsets by `N`, backwards if negative")
	flags.Selections(f, &reset.Topics, "only `TOPIC[:PARTITIONS]`, instead of all the group's topics")
	share := f.Bool("share", false, "if the group does not exist, create it as a share group")
	save := saveFlag(f)
	return session.Command{
		Use: "reset GROUP... (--to POSITION | --shift N)", Short: "Move the offsets of groups, after a preview",
		Long: "The preview shows how many offsets would be read again or skipped, and lists the members that must stop first.\n" +
			"With --topic, a group that does not exist is created. " + session.PatternHelp + "\n\n" + flags.PositionHelp,
		Examples: []string{
			"groups reset billing --to -1h", "groups reset billing --to -1h --save before.json --execute",
			"groups reset billing --topic orders:3 --shift 1 --execute",
		},
		Destructive: true, Previews: true, Complete: session.GroupNames,
		Run: func(ctx context.Context, s *session.Session, args []string) error {
			hasPosition := s.Cmd.Flags().Changed("to")
			hasShift := reset.Shift != 0
			if hasPosition == hasShift {
				return session.Usagef("expected either --to POSITION or a --shift other than 0")
			}
			if *share {
				reset.Type = kafkaadmin.ShareGroup
			}
			f, err := s.FindGroups(ctx, args...)
			if err == nil {
				reset.Topics, err = s.FindSelections(ctx, reset.Topics)
			}
			if err != nil {
				return err
			}
			plans, err := session.ForEach(ctx, f, func(group string) (kafkaadmin.ResetPlan, error) {
				reset.Group = group
				return s.Admin.PlanReset(ctx, reset)
			})
			if err != nil {
				return err
			}
			return applyResets(ctx, s, *save, f, plans...)
		},
	}
}

func groupsCopy(f *pflag.FlagSet) session.Command {
	var topics []kafkaadmin.Selection
	flags.Selections(f, &topics, "only `TOPIC[:PARTITIONS]`, instead of all the group's topics")
	share := f.Bool("share", false, "if TO-GROUP does not exist, create it as a share group (default: like FROM-GROUP)")
	save := saveFlag(f)
	return session.Command{
		Use: "copy FROM-GROUP TO-GROUP", Short: "Give a group the offsets of another, after a preview",
		Long:     "TO-GROUP is created if it does not exist, and must have no members. Its offsets in other partitions stay.",
		Examples: []string{"groups copy billing billing-v2", "groups copy billing billing-v2 --topic 'orders.*' --execute"}, Destructive: true, Previews: true, Complete: session.GroupNames,
		Run: func(ctx context.Context, s *session.Session, args []string) error {
			if args[0] == args[1] {
				return session.Usagef("both groups are %q", args[0])
			}
			from, err := s.Admin.Group(ctx, args[0])
			if err != nil {
				return err
			}
			saved := kafkaadmin.SavedOffsets{Group: args[1], Type: kafkaadmin.ClassicGroup}
			inheritsShare := from.Type == kafkaadmin.ShareGroup && !s.Cmd.Flags().Changed("share")
			if *share || inheritsShare {
				saved.Type = kafkaadmin.ShareGroup
			}
			saved.Offsets, err = committedOffsets(s, from, topics)
			if err != nil {
				return err
			}
			if len(from.Members) > 0 {
				s.Say("warning: group %q has %s, so its offsets move on", tenantname.Name(from.Name), phrase.Count(len(from.Members), "member"))
			}
			plan, err := s.Admin.PlanRestore(ctx, saved)
			if err != nil {
				return err
			}
			return applyResets(ctx, s, *save, session.Found{}, plan)
		},
	}
}

// committedOffsets returns a group's offsets in the selected partitions, or in all.
func committedOffsets(s *session.Session, g kafkaadmin.Group, selections []kafkaadmin.Selection) (offsets []kafkaadmin.SavedOffset, err error) {
	if len(selections) == 0 {
		selections = []kafkaadmin.Selection{{Topic: "*"}}
	}
	taken := make([]bool, len(g.Offsets))
	for _, selection := range selections {
		matches := session.Wildcards(s.ShownTenants, selection.Topic)
		some := false
		for i, o := range g.Offsets {
			partitionMatches := len(selection.Partitions) == 0 || slices.Contains(selection.Partitions, o.Partition)
			if o.Committed == nil || !matches(o.Topic) || !partitionMatches {
				continue
			}
			some = true
			if !taken[i] {
				taken[i] = true
				offsets = append(offsets, kafkaadmin.SavedOffset{TopicPartition: o.TopicPartition, Offset: o.Committed, Metadata: o.Metadata})
			}
		}
		if !some {
			return nil, fmt.Errorf("group %q has no offsets in topic %q: see 'chancery groups describe'", g.Name, selection.Topic)
		}
	}
	return offsets, nil
}

func groupsRestore(f *pflag.FlagSet) session.Command {
	group := f.StringP("group", "g", "", "give the offsets to `GROUP`, instead of the one in the file")
	anyCluster := f.Bool("any-cluster", false, "accept offsets that were saved in another cluster")
	save := saveFlag(f)
	return session.Command{
		Use: "restore FILE", Short: "Give groups the offsets in a file, after a preview", Destructive: true, Previews: true,
		Long: "FILE is what a reset saved, or CSV as from 'kafka-consumer-groups.sh --reset-offsets --export'. Its lines are\n" +
			"GROUP,TOPIC,PARTITION,OFFSET, or TOPIC,PARTITION,OFFSET for the group that --group names. Under a header with\n" +
			"those titles, the columns may be in any order, and other columns are ignored. Names in CSV may be written as @TENANT/NAME.",
		Examples: []string{"groups restore before.json --execute", "groups restore offsets.csv --group billing --execute"},
		Run: func(ctx context.Context, s *session.Session, args []string) error {
			groups, err := readOffsets(ctx, s, args[0], *anyCluster)
			switch named := s.Cmd.Flags().Changed("group"); {
			case err != nil:
				return err
			case named && len(groups) > 1:
				return session.Usagef("%s has the offsets of %d groups, so --group cannot name one for them", args[0], len(groups))
			case named:
				groups[0].Group = *group
			case groups[0].Group == "":
				return session.Usagef("%s names no group: add --group GROUP", args[0])
			}
			plans := make([]kafkaadmin.ResetPlan, len(groups))
			for i := range groups {
				skipDeletedTopics(ctx, s, &groups[i])
				plans[i], err = s.Admin.PlanRestore(ctx, groups[i])
				if err != nil {
					return err
				}
			}
			return applyResets(ctx, s, *save, session.Found{Several: len(plans) > 1}, plans...)
		},
	}
}

// readOffsets returns the offsets of at least one group.
func readOffsets(ctx context.Context, s *session.Session, path string, anyCluster bool) ([]kafkaadmin.SavedOffsets, error) {
	data, err := s.ReadFile(ctx, path, session.MaxFileBytes)
	if err != nil {
		return nil, err
	}
	if start := bytes.TrimSpace(data); !bytes.HasPrefix(start, []byte("{")) && !bytes.HasPrefix(start, []byte("[")) {
		return parseOffsetsCSV(path, data, s.ResolverOfFile(ctx))
	}
	var saved savedFile
	if err := session.ParseJSON(path, data, &saved); err != nil {
		return nil, fmt.Errorf("%w: expected a file from 'chancery groups reset --save'", err)
	}
	cluster, err := s.Admin.Cluster(ctx)
	if err == nil && saved.ClusterID != "" && saved.ClusterID != cluster.ID && !anyCluster {
		err = fmt.Errorf("%s is from cluster %s, and this is %s; add --any-cluster if their offsets are the same", path, saved.ClusterID, cluster.ID)
	}
	return []kafkaadmin.SavedOffsets{saved.SavedOffsets}, err
}

// skipDeletedTopics removes the saved offsets of topics that no longer exist, so that the others can still be restored. If no topic is left,
// it removes nothing, and the plan fails with the reason.
func skipDeletedTopics(ctx context.Context, s *session.Session, saved *kafkaadmin.SavedOffsets) {
	names := lists.Distinct(output.Map(saved.Offsets, func(o kafkaadmin.SavedOffset) string { return o.Topic }))
	if left, err := s.Admin.Topics(ctx, names...); err == nil || len(left) == 0 {
		return
	}
	for _, name := range names {
		if _, err := s.Admin.Topics(ctx, name); errors.Is(err, kerr.UnknownTopicOrPartition) {
			s.Say("warning: there is no topic %q, so its offsets are skipped", tenantname.Name(name))
			saved.Offsets = slices.DeleteFunc(saved.Offsets, func(o kafkaadmin.SavedOffset) bool { return o.Topic == name })
		}
	}
}

// saveOld writes the offsets that a plan replaces, and returns the file's path, or "" if it has written none. If the user has named the file,
// a failure is an error. For the default file it is only a warning, because containers often have no writable home.
func saveOld(ctx context.Context, s *session.Session, file string, plan kafkaadmin.ResetPlan) (string, error) {
	replaces := s.Execute && slices.ContainsFunc(plan.Changes, func(c kafkaadmin.OffsetChange) bool { return c.Old != nil })
	if s.DryRun || (file == "" && !replaces) {
		return "", nil
	}
	cluster, err := s.Admin.Cluster(ctx)
	if err != nil {
		return "", err
	}
	old := savedFile{cluster.ID, plan.Saved()}
	if file != "" {
		return file, session.SaveJSON(file, old)
	}
	path, err := s.NewStatePath("offsets", ".json")
	if err == nil {
		err = session.SaveJSON(path, old)
	}
	if err != nil {
		s.Say("warning: the old offsets are not saved (see --save): %v", err)
		path = ""
	}
	return path, nil
}

// resetOutcome is the output for one group.
type resetOutcome struct {
	Executed bool   `json:"executed"`
	Saved    string `json:"saved_to"`
	kafkaadmin.ResetPlan
}

// applyResets changes no group if one of them is in use, and stops at the first failure.
func applyResets(ctx context.Context, s *session.Session, file string, f session.Found, plans ...kafkaadmin.ResetPlan) error {
	if file != "" && len(plans) > 1 {
		return session.Usagef("--save takes the offsets of one group, and these are %d; without it, each gets a file", len(plans))
	}
	blocked := errors.Join(output.Map(plans, kafkaadmin.ResetPlan.Blocked)...)
	if blocked != nil && s.Execute {
		return blocked
	}
	if s.DryRun {
		var forecast kafkaadmin.Precheck
		for _, plan := range plans {
			forecast.Add(s.Admin.PrecheckReset(ctx, plan))
		}
		blocked = errors.Join(blocked, s.HandlePrecheck(forecast))
	}
	if i := slices.IndexFunc(plans, func(p kafkaadmin.ResetPlan) bool { return p.Irreversible() != "" }); i >= 0 {
		s.Note("%s", plans[i].Irreversible())
	}
	var outcomes []resetOutcome
	var undo []string
	var failure error
	for i, plan := range plans {
		saved, err := saveOld(ctx, s, file, plan)
		if err != nil && i == 0 {
			return fmt.Errorf("nothing was changed: %w", err)
		}
		if err == nil && s.Execute {
			if saved != "" && plan.Irreversible() == "" { // The undo is offered even if the reset fails, since it may have changed some partitions.
				undo = append(undo, s.Suggest("chancery groups restore "+shell.Word(saved)+" --execute"))
			}
			err = s.Admin.ApplyReset(ctx, plan)
		}
		failure = err
		if err != nil {
			if left := len(plans) - i - 1; left > 0 {
				failure = fmt.Errorf("%w\n%s after it stayed unchanged", err, phrase.Count(left, "group"))
			}
			break
		}
		outcomes = append(outcomes, resetOutcome{s.Execute, saved, plan})
	}
	if len(outcomes) > 0 {
		failure = errors.Join(failure, printResets(s, f, outcomes))
		failure = errors.Join(failure, s.FailDryRunOrWarn(blocked))
		s.PreviewNote(s.Execute)
	}
	for _, line := range undo {
		s.Note("To undo: %s", line)
	}
	return failure
}

func printResets(s *session.Session, f session.Found, outcomes []resetOutcome) error {
	var replayed, skipped int64
	changes := output.Table{Header: "PARTITION OLD NEW READ-AGAIN SKIPPED NOTE"}
	var data any = outcomes[0]
	if f.Several {
		data = outcomes
		changes.Header = "GROUP " + changes.Header
	}
	for _, o := range outcomes {
		for _, c := range o.Changes {
			replayed += c.Replayed
			skipped += c.Skipped
			r := output.Row{c.Shown(), c.Old, c.New, c.Replayed, c.Skipped, noteOn(c)}
			if f.Several {
				r = append(output.Row{tenantname.Name(o.Group)}, r...)
			}
			changes.Rows = append(changes.Rows, r)
		}
	}
	defer s.Note("In all, %s to read again and %d to skip.", phrase.Count(replayed, "offset"), skipped)
	return s.Print(data, changes)
}

func noteOn(c kafkaadmin.OffsetChange) string {
	switch {
	case c.Removes():
		return "the offset is removed"
	case c.AtMost:
		return "both counts are upper bounds"
	case c.Clamped:
		return "the nearest offset in the log"
	}
	return ""
}
