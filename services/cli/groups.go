package cli

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/extensions/tenantname"
)

func groupName(g kafkaadmin.Group) string { return g.Name }

const groupHeader = "GROUP TYPE STATE MEMBERS LAG BEHIND | COORDINATOR ASSIGNOR TOPICS"

func groupRow(g kafkaadmin.GroupSummary) row {
	return row{
		tenantname.Name(g.Name), g.Type, g.State, g.MemberCount, g.Lag, age(orUnknown(g.LagSeconds)), g.Coordinator, g.Assignor,
		tenantname.Join[tenantname.Name](g.Topics, ","),
	}
}

const lagHelp = "LAG counts the records that are left to read. BEHIND is the age of the first of them."

func groupsList(f *pflag.FlagSet) command {
	var groupType, state string
	by := "name"
	topic := f.StringP("topic", "t", "", "only groups that read `TOPIC`, which may be a pattern")
	choiceFlag(f, &groupType, "type", "", "only groups of a `TYPE`", kafkaadmin.GroupTypes()...)
	choiceFlag(f, &state, "state", "", "only groups in a `STATE`",
		"Stable", "Empty", "PreparingRebalance", "CompletingRebalance", "Assigning", "Reconciling", "NotReady")
	choiceFlag(f, &by, "by", "", "sort by `KEY`", "name", "lag", "behind")
	return command{
		use: "list [PATTERN...]", short: "List groups of all types with their lag", long: "In a pattern, * and ? are wildcards.\n" + lagHelp,
		examples: []string{"groups list --by lag", "groups list --topic orders", "groups list 'test-*' --state empty -o name"},
		complete: groupNames,
		run: func(ctx context.Context, s *session, args []string) error {
			groups, err := s.admin.Groups(ctx)
			groups = slices.DeleteFunc(matching(s.shownTenants, groups, args, groupName), func(g kafkaadmin.Group) bool {
				unwanted := groupType != "" && g.Type != groupType || state != "" && !strings.EqualFold(g.State, state)
				return unwanted || kafkaadmin.Unlisted(g.Name, args...)
			})
			byTopic := s.cmd.Flags().Changed("topic")
			if byTopic {
				s.warn(s.checkTopicKnown(ctx, *topic)) // A mistyped name would look unused.
			}
			if s.format != formatName || by != "name" || byTopic {
				err = errors.Join(err, s.admin.Inspect(ctx, groups))
			}
			wanted := wildcards(s.shownTenants, *topic)
			groups = slices.DeleteFunc(groups, func(g kafkaadmin.Group) bool { return byTopic && !slices.ContainsFunc(g.Topics, wanted) })
			sortByShownName(s, groups, groupName)
			switch by {
			case "lag":
				largestFirst(groups, func(g kafkaadmin.Group) *int64 { return g.Lag })
			case "behind":
				largestFirst(groups, func(g kafkaadmin.Group) *int64 { return g.LagSeconds })
			}
			return list(s, "groups", mapped(groups, func(g kafkaadmin.Group) kafkaadmin.GroupSummary { return g.GroupSummary }), err, groupHeader, groupRow)
		},
	}
}

// checkTopicKnown looks up a topic's name or a pattern, only for the error.
func (s *session) checkTopicKnown(ctx context.Context, nameOrPattern string) error {
	topics, err := s.findTopics(ctx, nameOrPattern)
	if err != nil || topics.byPattern {
		return err
	}
	_, err = s.admin.Topics(ctx, nameOrPattern)
	return err
}

func groupsDescribe(*pflag.FlagSet) command {
	return command{
		use: "describe GROUP...", short: "Show the members of groups, and their lag in each partition",
		long:     patternHelp + "\n" + lagHelp + "\nEND is the last stable offset. For a share group, COMMITTED is its start offset.",
		examples: []string{"groups describe billing", "groups describe billing -o json | jq .lag"}, complete: groupNames,
		run: after((*session).findGroups, func(ctx context.Context, s *session, f found) error {
			groups, err := forEach(ctx, f, func(name string) (kafkaadmin.Group, error) { return s.admin.Group(ctx, name) })
			for _, g := range groups {
				sortByShownName(s, g.Topics, func(topic string) string { return topic })
				sortByShownName(s, g.Offsets, func(o kafkaadmin.GroupOffset) string { return o.Topic })
			}
			return errors.Join(err, printEach(s, f, groups, groupTables))
		}),
	}
}

func groupTables(g kafkaadmin.Group) []table {
	clients := lists.Index(g.Members, func(m kafkaadmin.Member) (string, string) { return m.ID, m.ClientID + "@" + m.Host })
	offsets := tableOf(g.Offsets, "PARTITION COMMITTED END LAG BEHIND CLIENT | START MEMBER METADATA", func(o kafkaadmin.GroupOffset) row {
		readers := slices.Compact(mapped(o.Members, func(id string) string { return clients[id] }))
		return row{o.Shown(), o.Committed, o.EndOffset, o.Lag, age(orUnknown(o.LagSeconds)), readers, o.StartOffset, o.Members, o.Metadata}
	})
	members := tableOf(g.Members, "MEMBER CLIENT HOST INSTANCE ASSIGNED", func(m kafkaadmin.Member) row {
		return row{m.ID, m.ClientID, m.Host, m.InstanceID, partitionList(m.Assigned)}
	})
	return []table{fields(groupHeader, groupRow(g.GroupSummary)), offsets, members}
}

// partitionList formats sorted partitions as "orders:0,1 prices:2".
func partitionList(partitions []kafkaadmin.TopicPartition) tenantname.Text {
	var byTopic []string
	for i, p := range partitions {
		if i > 0 && partitions[i-1].Topic == p.Topic {
			byTopic[len(byTopic)-1] += fmt.Sprintf(",%d", p.Partition)
		} else {
			byTopic = append(byTopic, p.Name())
		}
	}
	return tenantname.Join[tenantname.Name](byTopic, " ")
}

func groupsDelete(*pflag.FlagSet) command {
	return command{
		use: "delete GROUP...", short: "Delete groups that have no members, with their offsets", destructive: true, patterns: true, complete: groupNames,
		examples: []string{"groups delete billing", "groups delete 'test-*' --execute"},
		cost: func(ctx context.Context, s *session, args []string) (kafkaadmin.Cost, error) {
			f, err := s.findGroups(ctx, args...)
			if err != nil {
				return kafkaadmin.Cost{}, err
			}
			return s.admin.OffsetsCost(ctx, f.names), nil
		},
		run: after((*session).findGroups, func(ctx context.Context, s *session, f found) error {
			if s.onlyPreview(f) {
				return s.previewDeletion("GROUP", f.names)
			}
			if s.dryRun {
				valid, err := forEach(ctx, f, func(name string) (string, error) { return name, s.admin.CheckGroupDeletion(ctx, name) })
				return s.done("GROUP", statusValid, err, valid...)
			}
			deleted, err := s.admin.DeleteGroups(ctx, f.names...)
			return s.done("GROUP", "deleted", err, deleted...)
		}),
	}
}

func groupsDeleteOffsets(*pflag.FlagSet) command {
	return command{
		use: "delete-offsets GROUP TOPIC[:PARTITIONS]...", short: "Delete a group's offsets in topics that it no longer reads",
		examples: []string{"groups delete-offsets billing old-orders"}, destructive: true, patterns: true, complete: firstThen(groupNames, topicNames),
		cost: func(ctx context.Context, s *session, args []string) (kafkaadmin.Cost, error) {
			selections, err := s.committedIn(ctx, args[0], args[1:])
			if err != nil {
				return kafkaadmin.Cost{}, err
			}
			return s.admin.OffsetsCost(ctx, args[:1], selections...), nil
		},
		run: func(ctx context.Context, s *session, args []string) error {
			selections, err := s.committedIn(ctx, args[0], args[1:])
			if err != nil {
				return err
			}
			if slices.ContainsFunc(args[1:], isPattern) && !s.execute && !s.dryRun {
				return s.previewDeletion("OFFSET-IN", mapped(selections, func(s kafkaadmin.Selection) string { return s.Topic }))
			}
			remove := s.admin.DeleteOffsets
			if s.dryRun {
				remove = s.admin.DeletableOffsets
			}
			deleted, err := remove(ctx, args[0], selections...)
			return s.done("OFFSET-IN", "deleted", err, mapped(deleted, kafkaadmin.TopicPartition.Name)...)
		},
	}
}

// committedIn reads selections, and matches their patterns with the topics in which a group has offsets.
func (s *session) committedIn(ctx context.Context, group string, args []string) ([]kafkaadmin.Selection, error) {
	selections, err := parseSelections(args)
	if err != nil || !slices.ContainsFunc(args, isPattern) {
		return selections, err
	}
	g, err := s.admin.Group(ctx, group)
	if err != nil {
		return nil, err
	}
	return s.expandSelections(selections, fmt.Sprintf("topic of group %q", group), func() ([]string, error) { return g.Topics, nil })
}

func groupsRemoveMembers(f *pflag.FlagSet) command {
	members := func(ctx context.Context, s *session, args []string) []string {
		g, _ := s.admin.Group(ctx, args[0])
		return mapped(g.Members, func(m kafkaadmin.Member) string { return m.ID })
	}
	all := f.Bool("all", false, "remove all members")
	return command{
		use: "remove-members GROUP [MEMBER...]", short: "Remove stopped members without waiting for their session timeout",
		long:        "A MEMBER is a member id or a group.instance.id, in a classic or consumer group. One that is still running joins again.",
		examples:    []string{"groups remove-members billing billing-2", "groups remove-members billing --all"},
		destructive: true, complete: firstThen(groupNames, members),
		run: func(ctx context.Context, s *session, args []string) error {
			if *all == (len(args) > 1) {
				return usagef("expected either members or --all")
			}
			if s.dryRun {
				members, err := s.admin.RemovableMembers(ctx, args[0], args[1:]...)
				return s.done("MEMBER", statusValid, err, mapped(members, func(m kafkaadmin.Member) string { return m.ID })...)
			}
			removed, err := s.admin.RemoveMembers(ctx, args[0], args[1:]...)
			return s.done("MEMBER", "removed", err, removed...)
		},
	}
}
