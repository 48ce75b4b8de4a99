package groups

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/base/phrase"
	"chancery.example/chancery.git/services/cli/flags"
	"chancery.example/chancery.git/services/cli/output"
	"chancery.example/chancery.git/services/cli/session"
	"chancery.example/chancery.git/services/extensions/tenantname"
)

const groupHeader = "GROUP TYPE STATE MEMBERS LAG BEHIND | COORDINATOR ASSIGNOR TOPICS"

func groupRow(g kafkaadmin.GroupSummary) output.Row {
	return output.Row{
		tenantname.Name(g.Name), g.Type, g.State, g.MemberCount, g.Lag, output.Age(output.OrUnknown(g.LagSeconds)), g.Coordinator, g.Assignor,
		tenantname.Join[tenantname.Name](g.Topics, ","),
	}
}

const lagHelp = "LAG counts the records that are left to read. BEHIND is the age of the first of them."

func groupsList(f *pflag.FlagSet) session.Command {
	var groupType, state string
	by := "name"
	topic := f.StringP("topic", "t", "", "only groups that read `TOPIC`, which may be a pattern")
	flags.Choice(f, &groupType, "type", "", "only groups of a `TYPE`", kafkaadmin.GroupTypes()...)
	flags.Choice(f, &state, "state", "", "only groups in a `STATE`",
		"Stable", "Empty", "PreparingRebalance", "CompletingRebalance", "Assigning", "Reconciling", "NotReady")
	flags.Choice(f, &by, "by", "", "sort by `KEY`", "name", "lag", "behind")
	return session.Command{
		Use: "list [PATTERN...]", Short: "List groups of all types with their lag", Long: "In a pattern, * and ? are wildcards.\n" + lagHelp,
		Examples: []string{"groups list --by lag", "groups list --topic orders", "groups list 'test-*' --state empty -o name"},
		Complete: session.GroupNames,
		Run: func(ctx context.Context, s *session.Session, args []string) error {
			groups, err := s.Admin.Groups(ctx)
			groups = slices.DeleteFunc(session.Matching(s.ShownTenants, groups, args, session.GroupName), func(g kafkaadmin.Group) bool {
				unwanted := groupType != "" && g.Type != groupType || state != "" && !strings.EqualFold(g.State, state)
				return unwanted || kafkaadmin.Unlisted(g.Name, args...)
			})
			byTopic := s.Cmd.Flags().Changed("topic")
			if byTopic {
				s.Warn(checkTopicKnown(ctx, s, *topic)) // A mistyped name would look unused.
			}
			if s.Format != output.FormatName || by != "name" || byTopic {
				err = errors.Join(err, s.Admin.Inspect(ctx, groups))
				warnOfUnknownLag(s, groups)
			}
			wanted := session.Wildcards(s.ShownTenants, *topic)
			groups = slices.DeleteFunc(groups, func(g kafkaadmin.Group) bool { return byTopic && !slices.ContainsFunc(g.Topics, wanted) })
			session.SortByShownName(s, groups, session.GroupName)
			switch by {
			case "lag":
				output.LargestFirst(groups, func(g kafkaadmin.Group) *int64 { return g.Lag })
			case "behind":
				output.LargestFirst(groups, func(g kafkaadmin.Group) *int64 { return g.LagSeconds })
			}
			defer noteNotBegun(s, groups)
			return session.List(s, "groups", output.Map(groups, func(g kafkaadmin.Group) kafkaadmin.GroupSummary { return g.GroupSummary }), err, groupHeader, groupRow)
		},
	}
}

func warnOfUnknownLag(s *session.Session, groups []kafkaadmin.Group) {
	s.WarnMissing(kafkaadmin.UnknownLagNote(slices.ContainsFunc(groups, func(g kafkaadmin.Group) bool { return g.LacksLag() })))
}

// noteNotBegun keeps a lag of 0 from passing for a group that has read everything.
func noteNotBegun(s *session.Session, groups []kafkaadmin.Group) {
	const maxNamed = 5
	groups = lists.Filter(groups, func(g kafkaadmin.Group) bool { return g.NotBegunRecords > 0 })
	for _, g := range groups[:min(len(groups), maxNamed)] {
		s.Note("Group %q has not begun some partitions, whose %s LAG leaves out.", tenantname.Name(g.Name), phrase.Count(g.NotBegunRecords, "record"))
	}
	if len(groups) > maxNamed {
		s.Note("That is also so for %s: see not_begun_records in -o json.", phrase.Count(len(groups)-maxNamed, "other group"))
	}
}

// checkTopicKnown looks up a topic's name or a pattern, only for the error.
func checkTopicKnown(ctx context.Context, s *session.Session, nameOrPattern string) error {
	topics, err := s.FindTopics(ctx, nameOrPattern)
	if err != nil || topics.ByPattern {
		return err
	}
	_, err = s.Admin.Topics(ctx, nameOrPattern)
	return err
}

func groupsDescribe(*pflag.FlagSet) session.Command {
	return session.Command{
		Use: "describe GROUP...", Short: "Show the members of groups, and their lag in each partition",
		Long: session.PatternHelp + "\n" + lagHelp + "\nEND is the last stable offset. For a share group, COMMITTED is its start offset.\n" +
			"A LAG in parentheses is what a partition holds that the group has not begun, and is not in the group's total.",
		Examples: []string{"groups describe billing", "groups describe billing -o json | jq .lag"}, Complete: session.GroupNames,
		Run: session.After((*session.Session).FindGroups, func(ctx context.Context, s *session.Session, f session.Found) error {
			groups, err := session.ForEach(ctx, f, func(name string) (kafkaadmin.Group, error) { return s.Admin.Group(ctx, name) })
			warnOfUnknownLag(s, groups)
			defer s.NoteBlockers(ctx, lists.Flat(groups, func(g kafkaadmin.Group) []string { return g.BlockedTopics() }))
			for _, g := range groups {
				session.SortByShownName(s, g.Topics, func(topic string) string { return topic })
				session.SortByShownName(s, g.Offsets, func(o kafkaadmin.GroupOffset) string { return o.Topic })
			}
			return errors.Join(err, session.PrintEach(s, f, groups, groupTables))
		}),
	}
}

func groupTables(g kafkaadmin.Group) []output.Table {
	clients := lists.Index(g.Members, func(m kafkaadmin.Member) (string, string) { return m.ID, m.ClientID + "@" + m.Host })
	offsets := output.TableOf(g.Offsets, "PARTITION COMMITTED END LAG BEHIND CLIENT | START MEMBER METADATA", func(o kafkaadmin.GroupOffset) output.Row {
		readers := slices.Compact(output.Map(o.Members, func(id string) string { return clients[id] }))
		committed := any(o.Committed)
		lag := any(o.Lag)
		if o.Committed == nil {
			committed = "not-begun"
		}
		if o.NotBegunRecords != nil {
			lag = fmt.Sprintf("(%d)", *o.NotBegunRecords)
		}
		return output.Row{o.Shown(), committed, o.EndOffset, lag, output.Age(output.OrUnknown(o.LagSeconds)), readers, o.StartOffset, o.Members, o.Metadata}
	})
	members := output.TableOf(g.Members, "MEMBER CLIENT HOST INSTANCE ASSIGNED", func(m kafkaadmin.Member) output.Row {
		return output.Row{m.ID, m.ClientID, m.Host, m.InstanceID, output.PartitionList(m.Assigned)}
	})
	return []output.Table{output.Fields(groupHeader, groupRow(g.GroupSummary)), offsets, members}
}

const uncheckedInDeletions = "permissions other than Delete on a classic group"

func groupsDelete(*pflag.FlagSet) session.Command {
	return session.Command{
		Use: "delete GROUP...", Short: "Delete groups that have no members, with their offsets", Destructive: true, Patterns: true, Complete: session.GroupNames,
		Examples:     []string{"groups delete billing", "groups delete 'test-*' --execute"},
		RequiredRole: kafkaadmin.Writer, Unchecked: uncheckedInDeletions,
		Cost: func(ctx context.Context, s *session.Session, args []string) (kafkaadmin.Cost, error) {
			f, err := s.FindGroups(ctx, args...)
			if err != nil {
				return kafkaadmin.Cost{}, err
			}
			return s.Admin.OffsetsCost(ctx, f.Names), nil
		},
		Run: session.After((*session.Session).FindGroups, func(ctx context.Context, s *session.Session, f session.Found) error {
			if s.OnlyPreview(f) {
				return s.PreviewDeletion("GROUP", f.Names)
			}
			if s.DryRun {
				valid, err := session.ForEach(ctx, f, func(name string) (string, error) { return name, s.Admin.CheckGroupDeletion(ctx, name) })
				return s.Done("GROUP", session.StatusValid, err, valid...)
			}
			deleted, err := s.Admin.DeleteGroups(ctx, f.Names...)
			return s.Done("GROUP", "deleted", err, deleted...)
		}),
	}
}

func groupsDeleteOffsets(*pflag.FlagSet) session.Command {
	return session.Command{
		Use: "delete-offsets GROUP TOPIC[:PARTITIONS]...", Short: "Delete a group's offsets in topics that it no longer reads",
		Examples: []string{"groups delete-offsets billing old-orders"}, Destructive: true, Patterns: true, Complete: session.FirstThen(session.GroupNames, session.TopicNames),
		RequiredRole: kafkaadmin.Writer, Unchecked: uncheckedInDeletions,
		Cost: func(ctx context.Context, s *session.Session, args []string) (kafkaadmin.Cost, error) {
			selections, err := committedIn(ctx, s, args[0], args[1:])
			if err != nil {
				return kafkaadmin.Cost{}, err
			}
			return s.Admin.OffsetsCost(ctx, args[:1], selections...), nil
		},
		Run: func(ctx context.Context, s *session.Session, args []string) error {
			selections, err := committedIn(ctx, s, args[0], args[1:])
			if err != nil {
				return err
			}
			if slices.ContainsFunc(args[1:], session.IsPattern) && !s.Execute && !s.DryRun {
				return s.PreviewDeletion("OFFSET-IN", output.Map(selections, func(s kafkaadmin.Selection) string { return s.Topic }))
			}
			remove := s.Admin.DeleteOffsets
			if s.DryRun {
				remove = s.Admin.DeletableOffsets
			}
			deleted, err := remove(ctx, args[0], selections...)
			return s.Done("OFFSET-IN", "deleted", err, output.Map(deleted, kafkaadmin.TopicPartition.Name)...)
		},
	}
}

// committedIn reads selections, and matches their patterns with the topics in which a group has offsets.
func committedIn(ctx context.Context, s *session.Session, group string, args []string) ([]kafkaadmin.Selection, error) {
	selections, err := session.ParseSelections(args)
	if err != nil || !slices.ContainsFunc(args, session.IsPattern) {
		return selections, err
	}
	g, err := s.Admin.Group(ctx, group)
	if err != nil {
		return nil, err
	}
	return s.ExpandSelections(selections, fmt.Sprintf("topic of group %q", group), func() ([]string, error) { return g.Topics, nil })
}

func groupsRemoveMembers(f *pflag.FlagSet) session.Command {
	members := func(ctx context.Context, s *session.Session, args []string) []string {
		g, _ := s.Admin.Group(ctx, args[0])
		return output.Map(g.Members, func(m kafkaadmin.Member) string { return m.ID })
	}
	all := f.Bool("all", false, "remove all members")
	return session.Command{
		Use: "remove-members GROUP [MEMBER...]", Short: "Remove stopped members without waiting for their session timeout",
		Long:        "A MEMBER is a member id or a group.instance.id, in a classic or consumer group. One that is still running joins again.",
		Examples:    []string{"groups remove-members billing billing-2", "groups remove-members billing --all"},
		Destructive: true, Complete: session.FirstThen(session.GroupNames, members),
		Unchecked: "Read on the group",
		Run: func(ctx context.Context, s *session.Session, args []string) error {
			if *all == (len(args) > 1) {
				return session.Usagef("expected either members or --all")
			}
			if s.DryRun {
				members, err := s.Admin.RemovableMembers(ctx, args[0], args[1:]...)
				return s.Done("MEMBER", session.StatusValid, err, output.Map(members, func(m kafkaadmin.Member) string { return m.ID })...)
			}
			removed, err := s.Admin.RemoveMembers(ctx, args[0], args[1:]...)
			return s.Done("MEMBER", "removed", err, removed...)
		},
	}
}
