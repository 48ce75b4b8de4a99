package cli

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
	"chancery.example/chancery.git/services/base/shell"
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

func groupsReset(f *pflag.FlagSet) command {
	var reset kafkaadmin.Reset
	positionFlag(f, &reset.To, "to", "the `POSITION` to read from next")
	f.Int64Var(&reset.Shift, "shift", 0, "move the committed offsets by `N`, backwards if negative")
	selectionsFlag(f, &reset.Topics, "only `TOPIC[:PARTITIONS]`, instead of all the group's topics")
	share := f.Bool("share", false, "if the group does not exist, create it as a share group")
	save := saveFlag(f)
	return command{
		use: "reset GROUP... (--to POSITION | --shift N)", short: "Move the offsets of groups, after a preview",
		long: "The preview shows how many offsets would be read again or skipped, and lists the members that must stop first.\n" +
			"With --topic, a group that does not exist is created. " + patternHelp + "\n\n" + positionHelp,
		examples: []string{
			"groups reset billing --to -1h", "groups reset billing --to -1h --save before.json --execute",
			"groups reset billing --topic orders:3 --shift 1 --execute",
		},
		destructive: true, previews: true, complete: groupNames,
		run: func(ctx context.Context, s *session, args []string) error {
			if s.cmd.Flags().Changed("to") == (reset.Shift != 0) {
				return usagef("expected either --to POSITION or a --shift other than 0")
			}
			if *share {
				reset.Type = kafkaadmin.ShareGroup
			}
			f, err := s.findGroups(ctx, args...)
			if err == nil {
				reset.Topics, err = s.findSelections(ctx, reset.Topics)
			}
			if err != nil {
				return err
			}
			plans, err := forEach(ctx, f, func(group string) (kafkaadmin.ResetPlan, error) {
				reset.Group = group
				return s.admin.PlanReset(ctx, reset)
			})
			if err != nil {
				return err
			}
			return s.applyResets(ctx, *save, f, plans...)
		},
	}
}

func groupsCopy(f *pflag.FlagSet) command {
	var topics []kafkaadmin.Selection
	selectionsFlag(f, &topics, "only `TOPIC[:PARTITIONS]`, instead of all the group's topics")
	share := f.Bool("share", false, "if TO-GROUP does not exist, create it as a share group (default: like FROM-GROUP)")
	save := saveFlag(f)
	return command{
		use: "copy FROM-GROUP TO-GROUP", short: "Give a group the offsets of another, after a preview",
		long:     "TO-GROUP is created if it does not exist, and must have no members. Its offsets in other partitions stay.",
		examples: []string{"groups copy billing billing-v2", "groups copy billing billing-v2 --topic 'orders.*' --execute"}, destructive: true, previews: true, complete: groupNames,
		run: func(ctx context.Context, s *session, args []string) error {
			if args[0] == args[1] {
				return usagef("both groups are %q", args[0])
			}
			from, err := s.admin.Group(ctx, args[0])
			if err != nil {
				return err
			}
			saved := kafkaadmin.SavedOffsets{Group: args[1], Type: kafkaadmin.ClassicGroup}
			if *share || from.Type == kafkaadmin.ShareGroup && !s.cmd.Flags().Changed("share") {
				saved.Type = kafkaadmin.ShareGroup
			}
			saved.Offsets, err = s.committedOffsets(from, topics)
			if err != nil {
				return err
			}
			if len(from.Members) > 0 {
				s.say("warning: group %q has %s, so its offsets move on", tenantname.Name(from.Name), count(len(from.Members), "member"))
			}
			plan, err := s.admin.PlanRestore(ctx, saved)
			if err != nil {
				return err
			}
			return s.applyResets(ctx, *save, found{}, plan)
		},
	}
}

// committedOffsets returns a group's offsets in the selected partitions, or in all.
func (s *session) committedOffsets(g kafkaadmin.Group, selections []kafkaadmin.Selection) (offsets []kafkaadmin.SavedOffset, err error) {
	if len(selections) == 0 {
		selections = []kafkaadmin.Selection{{Topic: "*"}}
	}
	taken := make([]bool, len(g.Offsets))
	for _, selection := range selections {
		matches := wildcards(s.shownTenants, selection.Topic)
		some := false
		for i, o := range g.Offsets {
			if o.Committed == nil || !matches(o.Topic) || len(selection.Partitions) > 0 && !slices.Contains(selection.Partitions, o.Partition) {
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

func groupsRestore(f *pflag.FlagSet) command {
	group := f.StringP("group", "g", "", "give the offsets to `GROUP`, instead of the one in the file")
	anyCluster := f.Bool("any-cluster", false, "accept offsets that were saved in another cluster")
	save := saveFlag(f)
	return command{
		use: "restore FILE", short: "Give groups the offsets in a file, after a preview", destructive: true, previews: true,
		long: "FILE is what a reset saved, or CSV as from 'kafka-consumer-groups.sh --reset-offsets --export'. Its lines are\n" +
			"GROUP,TOPIC,PARTITION,OFFSET, or TOPIC,PARTITION,OFFSET for the group that --group names. Under a header with\n" +
			"those titles, the columns may be in any order, and other columns are ignored. Names in CSV may be written as @TENANT/NAME.",
		examples: []string{"groups restore before.json --execute", "groups restore offsets.csv --group billing --execute"},
		run: func(ctx context.Context, s *session, args []string) error {
			groups, err := s.readOffsets(ctx, args[0], *anyCluster)
			switch named := s.cmd.Flags().Changed("group"); {
			case err != nil:
				return err
			case named && len(groups) > 1:
				return usagef("%s has the offsets of %d groups, so --group cannot name one for them", args[0], len(groups))
			case named:
				groups[0].Group = *group
			case groups[0].Group == "":
				return usagef("%s names no group: add --group GROUP", args[0])
			}
			plans := make([]kafkaadmin.ResetPlan, len(groups))
			for i := range groups {
				s.skipDeletedTopics(ctx, &groups[i])
				plans[i], err = s.admin.PlanRestore(ctx, groups[i])
				if err != nil {
					return err
				}
			}
			return s.applyResets(ctx, *save, found{several: len(plans) > 1}, plans...)
		},
	}
}

// readOffsets returns the offsets of at least one group.
func (s *session) readOffsets(ctx context.Context, path string, anyCluster bool) ([]kafkaadmin.SavedOffsets, error) {
	data, err := s.readFile(ctx, path, maxFileBytes)
	if err != nil {
		return nil, err
	}
	if start := bytes.TrimSpace(data); !bytes.HasPrefix(start, []byte("{")) && !bytes.HasPrefix(start, []byte("[")) {
		return parseOffsetsCSV(path, data, s.resolverOfFile(ctx))
	}
	var saved savedFile
	if err := parseJSON(path, data, &saved); err != nil {
		return nil, fmt.Errorf("%w: expected a file from 'chancery groups reset --save'", err)
	}
	cluster, err := s.admin.Cluster(ctx)
	if err == nil && saved.ClusterID != "" && saved.ClusterID != cluster.ID && !anyCluster {
		err = fmt.Errorf("%s is from cluster %s, and this is %s; add --any-cluster if their offsets are the same", path, saved.ClusterID, cluster.ID)
	}
	return []kafkaadmin.SavedOffsets{saved.SavedOffsets}, err
}

// skipDeletedTopics keeps one deleted topic from blocking the way back for the others.
func (s *session) skipDeletedTopics(ctx context.Context, saved *kafkaadmin.SavedOffsets) {
	names := lists.Distinct(mapped(saved.Offsets, func(o kafkaadmin.SavedOffset) string { return o.Topic }))
	if left, err := s.admin.Topics(ctx, names...); err == nil || len(left) == 0 {
		return
	}
	for _, name := range names {
		if _, err := s.admin.Topics(ctx, name); errors.Is(err, kerr.UnknownTopicOrPartition) {
			s.say("warning: there is no topic %q, so its offsets are skipped", tenantname.Name(name))
			saved.Offsets = slices.DeleteFunc(saved.Offsets, func(o kafkaadmin.SavedOffset) bool { return o.Topic == name })
		}
	}
}

// saveOld returns the file with the way back, if there is one. Only a file that the user named must be written: containers often
// have no writable home.
func (s *session) saveOld(ctx context.Context, file string, plan kafkaadmin.ResetPlan) (string, error) {
	replaces := s.execute && slices.ContainsFunc(plan.Changes, func(c kafkaadmin.OffsetChange) bool { return c.Old != nil })
	if s.dryRun || file == "" && !replaces {
		return "", nil
	}
	cluster, err := s.admin.Cluster(ctx)
	if err != nil {
		return "", err
	}
	old := savedFile{cluster.ID, plan.Saved()}
	if file != "" {
		return file, saveJSON(file, old)
	}
	path, err := s.newStatePath("offsets", ".json")
	if err == nil {
		err = saveJSON(path, old)
	}
	if err != nil {
		s.say("warning: the old offsets are not saved (see --save): %v", err)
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
func (s *session) applyResets(ctx context.Context, file string, f found, plans ...kafkaadmin.ResetPlan) error {
	if file != "" && len(plans) > 1 {
		return usagef("--save takes the offsets of one group, and these are %d; without it, each gets a file", len(plans))
	}
	blocked := errors.Join(mapped(plans, kafkaadmin.ResetPlan.Blocked)...)
	if blocked != nil && s.execute {
		return blocked
	}
	if s.dryRun {
		var forecast kafkaadmin.Forecast
		for _, plan := range plans {
			forecast.Add(s.admin.ForeseeReset(ctx, plan))
		}
		blocked = errors.Join(blocked, s.heed(forecast))
	}
	var outcomes []resetOutcome
	var undo []string
	var failure error
	for i, plan := range plans {
		saved, err := s.saveOld(ctx, file, plan)
		if err != nil && i == 0 {
			return fmt.Errorf("nothing was changed: %w", err)
		}
		if err == nil && s.execute {
			if saved != "" { // also after a failure, which may have changed some partitions
				undo = append(undo, s.suggest("chancery groups restore "+shell.Word(saved)+" --execute"))
			}
			err = s.admin.ApplyReset(ctx, plan)
		}
		failure = err
		if err != nil {
			if left := len(plans) - i - 1; left > 0 {
				failure = fmt.Errorf("%w\n%s after it stayed unchanged", err, count(left, "group"))
			}
			break
		}
		outcomes = append(outcomes, resetOutcome{s.execute, saved, plan})
	}
	if len(outcomes) > 0 {
		failure = errors.Join(failure, s.printResets(f, outcomes))
		failure = errors.Join(failure, s.foreseen(blocked))
		s.previewNote(s.execute)
	}
	for _, line := range undo {
		s.note("To undo: %s", line)
	}
	return failure
}

func (s *session) printResets(f found, outcomes []resetOutcome) error {
	var replayed, skipped int64
	changes := table{header: "PARTITION OLD NEW READ-AGAIN SKIPPED NOTE"}
	var data any = outcomes[0]
	if f.several {
		data = outcomes
		changes.header = "GROUP " + changes.header
	}
	for _, o := range outcomes {
		for _, c := range o.Changes {
			replayed = replayed + c.Replayed
			skipped = skipped + c.Skipped
			r := row{c.Shown(), c.Old, c.New, c.Replayed, c.Skipped, ""}
			if c.Clamped {
				r[len(r)-1] = "the nearest offset in the log"
			}
			if f.several {
				r = append(row{tenantname.Name(o.Group)}, r...)
			}
			changes.rows = append(changes.rows, r)
		}
	}
	defer s.note("In all, %s to read again and %d to skip.", count(replayed, "offset"), skipped)
	return s.print(data, changes)
}
