package topics

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kerr"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/base/phrase"
	"chancery.example/chancery.git/services/cli/configs"
	"chancery.example/chancery.git/services/cli/flags"
	"chancery.example/chancery.git/services/cli/output"
	"chancery.example/chancery.git/services/cli/points"
	"chancery.example/chancery.git/services/cli/session"
	"chancery.example/chancery.git/services/extensions/tenantname"
	"chancery.example/chancery.git/services/kafka/configdef"
)

const topicHeader = "TOPIC PARTITIONS REPLICAS RECORDS SIZE STATUS | INTERNAL ID"

func topicRow(t kafkaadmin.Topic) output.Row {
	return output.Row{tenantname.Name(t.Name), t.PartitionCount, t.ReplicationFactor, t.Records, tieredSize(t.SizeBytes, t.RemoteBytes, t.RemoteUnknown), health(t.Offline > 0, t.UnderReplicated > 0), t.Internal, t.ID}
}

// tieredSize has no spaces, so that the columns can still be split at them.
func tieredSize(local, remote *int64, remoteUnknown bool) string {
	if output.OrUnknown(remote) <= 0 && !remoteUnknown {
		return phrase.SizeCell(output.OrUnknown(local))
	}
	size := func(n *int64) string { return cmp.Or(phrase.SizeCell(output.OrUnknown(n)), "?") }
	return size(local) + "+" + size(remote) + "(remote)"
}

func health(offline, underReplicated bool) string {
	switch {
	case offline:
		return "offline"
	case underReplicated:
		return "under-replicated"
	}
	return "ok"
}

func measure(ctx context.Context, s *session.Session, topics []kafkaadmin.Topic) {
	for _, sentence := range s.Admin.Measure(ctx, topics) {
		s.Say("warning: %s; see 'chancery diagnose'", sentence)
	}
}

func topicsList(f *pflag.FlagSet) session.Command {
	by := "name"
	internal := f.BoolP("internal", "i", false, "include internal topics")
	unhealthy := f.Bool("unhealthy", false, "only topics with offline or under-replicated partitions, internal ones too")
	flags.Choice(f, &by, "by", "", "sort by `KEY`", "name", "size", "records")
	return session.Command{
		Use: "list [PATTERN...]", Short: "List topics with their size and health",
		Long: "In a pattern, * and ? are wildcards. RECORDS counts offsets, so it includes transaction markers and compacted records.\n" +
			"SIZE is one copy, on the leaders' disks. For a tiered topic, the size in the remote tier follows: 16MiB+3.1GiB(remote).",
		Examples: []string{"topics list", "topics list 'orders.*' --by size", "topics list --unhealthy -o name"},
		Complete: session.TopicNames,
		Run: func(ctx context.Context, s *session.Session, args []string) error {
			topics, err := s.Admin.Topics(ctx)
			topics = slices.DeleteFunc(session.Matching(s.ShownTenants, topics, args, session.TopicName), func(t kafkaadmin.Topic) bool {
				if *unhealthy {
					return t.Offline+t.UnderReplicated == 0
				}
				return t.Internal && !*internal && !slices.Contains(args, t.Name)
			})
			if s.Format != output.FormatName || by != "name" {
				measure(ctx, s, topics)
			}
			for i := range topics {
				topics[i].Partitions = nil
			}
			session.SortByShownName(s, topics, session.TopicName)
			switch by {
			case "size":
				output.LargestFirst(topics, kafkaadmin.Topic.StoredBytes)
			case "records":
				output.LargestFirst(topics, func(t kafkaadmin.Topic) *int64 { return t.Records })
			}
			return session.List(s, "topics", topics, err, topicHeader, topicRow)
		},
	}
}

func topicsDescribe(*pflag.FlagSet) session.Command {
	return session.Command{
		Use: "describe TOPIC...", Short: "Show topics' partitions and the configs that differ from the default",
		Long:     session.PatternHelp + " 'chancery groups list --topic TOPIC' shows who reads a topic.",
		Examples: []string{"topics describe orders", "topics describe 'orders.*' payments"}, Complete: session.TopicNames,
		Run: session.After((*session.Session).FindTopics, func(ctx context.Context, s *session.Session, f session.Found) error {
			topics, err := s.Admin.Topics(ctx, f.Names...)
			if len(topics) == 0 {
				return err
			}
			measure(ctx, s, topics)
			defer s.NoteBlockers(ctx, kafkaadmin.TopicNames(topics))
			configs, configsErr := s.Admin.ConfigsOf(ctx, kafkaadmin.TopicResource, kafkaadmin.TopicNames(topics))
			if configsErr != nil {
				s.Say("warning: configs are left out: %v", configsErr)
			}
			session.SortByShownName(s, topics, session.TopicName)
			described := output.Map(topics, func(t kafkaadmin.Topic) describedTopic { return describedTopic{t, kafkaadmin.Changed(configs[t.Name])} })
			return errors.Join(err, session.PrintEach(s, f, described, describedTopic.tables))
		}),
	}
}

type describedTopic struct {
	kafkaadmin.Topic
	Configs []kafkaadmin.Config `json:"configs"`
}

func (t describedTopic) tables() []output.Table {
	partitions := output.TableOf(t.Partitions, "PARTITION LEADER REPLICAS ISR START END SIZE STATUS | EPOCH OFFLINE-REPLICAS", func(p kafkaadmin.Partition) output.Row {
		return output.Row{
			p.Partition, p.Leader, p.Replicas, p.ISR, p.StartOffset, p.EndOffset, tieredSize(p.SizeBytes, p.RemoteBytes, p.RemoteUnknown),
			health(p.Leader < 0, len(p.OutOfSync()) > 0), p.LeaderEpoch, p.OfflineReplicas,
		}
	})
	tables := []output.Table{output.Fields(topicHeader, topicRow(t.Topic)), output.TableOf(t.Configs, configs.Header, configs.Row), partitions}
	if compacted := lists.Filter(t.Partitions, func(p kafkaadmin.Partition) bool { return p.RemoteCompaction.Enabled }); len(compacted) > 0 {
		tables = append(tables, output.TableOf(compacted, compactionHeader, compactionRow))
	}
	return tables
}

const compactionHeader = "PARTITION REMOTE-DIRTY SINCE-LAST-ROUND OVERDUE KEYLESS COMPACTION-WAITS-FOR"

func compactionRow(p kafkaadmin.Partition) output.Row {
	return append(output.Row{p.Partition}, output.CompactionCells(p.RemoteCompaction)...)
}

func topicsCreate(f *pflag.FlagSet) session.Command {
	spec := kafkaadmin.TopicSpec{Configs: map[string]string{}}
	f.Int32VarP(&spec.Partitions, "partitions", "p", 0, "`N` partitions (default: the cluster's num.partitions)")
	f.Int16VarP(&spec.ReplicationFactor, "replication-factor", "r", 0, "`N` replicas (default: the cluster's default.replication.factor)")
	flags.Pairs(f, spec.Configs, "config", "c", "a topic config as `KEY=VALUE`")
	f.BoolVar(&spec.IfNotExists, "if-not-exists", false, "skip topics that exist")
	return session.Command{
		Use: "create TOPIC... [KEY=VALUE...]", Short: "Create topics", Risky: true,
		Examples: []string{
			"topics create orders -p 6 retention.ms=30d", "topics create prices -r 3 -c cleanup.policy=compact --if-not-exists",
			"topics create customers cleanup.policy=compact remote.storage.enable=true local.retention.ms=6h",
		},
		Run: func(ctx context.Context, s *session.Session, args []string) error {
			// In a TopicSpec, 0 means the cluster's default, so the cluster would not refuse it.
			zeroPartitions := s.Cmd.Flags().Changed("partitions") && spec.Partitions == 0
			zeroReplicas := s.Cmd.Flags().Changed("replication-factor") && spec.ReplicationFactor == 0
			if zeroPartitions || zeroReplicas {
				return session.Usagef("a topic needs at least one partition and one replica")
			}
			names, err := takeConfigs(args, spec.Configs)
			if err != nil {
				return err
			}
			if err := checkNoConfigIsAName(names); err != nil {
				return err
			}
			spec.ValidateOnly = s.DryRun
			created, err := s.Admin.CreateTopics(ctx, spec, names...)
			changes := output.Map(slices.Sorted(maps.Keys(spec.Configs)), func(key string) kafkaadmin.ConfigChange {
				return kafkaadmin.ConfigChange{Name: key, Value: spec.Configs[key]}
			})
			s.NoteReadings(output.Map(changes, kafkaadmin.ConfigChange.Reading)...)
			configs.WarnOfNoEffect(ctx, s, kafkaadmin.TopicResource, output.Map(created, func(t kafkaadmin.CreatedTopic) string { return t.Name }), changes)
			outcomes := output.Map(created, func(t kafkaadmin.CreatedTopic) newTopic { return newTopic{t, s.Status("created")} })
			return session.List(s, "new topics", outcomes, err, "TOPIC PARTITIONS REPLICAS STATUS", func(t newTopic) output.Row {
				return output.Row{tenantname.Name(t.Name), t.PartitionCount, t.ReplicationFactor, t.Status}
			})
		},
	}
}

// newTopic is the output of topics create.
type newTopic struct {
	kafkaadmin.CreatedTopic
	Status string `json:"status"`
}

// checkNoConfigIsAName refuses "orders retention.ms 30d", which would give orders the default retention. A topic may be called like a
// config, so such a name is fine on its own.
func checkNoConfigIsAName(topics []string) error {
	for _, name := range topics {
		if len(topics) > 1 && configdef.Lookup(configdef.TopicResource, name) != nil {
			return session.Usagef("%s is a config: to set it, write %[1]s=VALUE; to create a topic of that name, name it alone", name)
		}
	}
	return nil
}

// takeConfigs moves the arguments of the form KEY=VALUE, which no topic's name has, into configs, and returns the others.
func takeConfigs(args []string, configs map[string]string) (topics []string, _ error) {
	for _, arg := range args {
		key, value, isConfig := strings.Cut(arg, "=")
		switch earlier, repeated := configs[key]; {
		case !isConfig:
			topics = append(topics, arg)
		case repeated && earlier != value:
			return nil, session.Usagef("%q is given as %q and as %q: expected one value", key, earlier, value)
		default:
			configs[key] = value
		}
	}
	if len(topics) == 0 {
		return nil, session.Usagef("missing TOPIC: %q is a config", args[0])
	}
	return topics, session.CheckTopicNames(topics)
}

func topicsDelete(f *pflag.FlagSet) session.Command {
	ifExists := f.Bool("if-exists", false, "skip topics that do not exist")
	purge := flags.Purge(f)
	internal := session.InternalFlag(f)
	return session.Command{
		Use: "delete TOPIC...", Short: "Delete topics with all their records", Destructive: true, Patterns: true, Complete: session.TopicNames,
		Examples: []string{"topics delete orders", "topics delete 'test-*' --execute"},
		Cost: func(ctx context.Context, s *session.Session, args []string) (kafkaadmin.Cost, error) {
			f, unmatched, err := s.Expand(args, "topic", kerr.UnknownTopicOrPartition, s.OrdinaryTopics(ctx))
			if err == nil {
				err = session.CheckTopicNames(f.Names)
			}
			if err != nil || (unmatched != nil && !*ifExists) {
				return kafkaadmin.Cost{}, err
			}
			return s.Admin.CostIfAdmitted(ctx, kafkaadmin.Deleting, kafkaadmin.Deletions(f.Names...)...), nil
		},
		Run: func(ctx context.Context, s *session.Session, args []string) error {
			f, unmatched, err := s.Expand(args, "topic", kerr.UnknownTopicOrPartition, s.OrdinaryTopics(ctx))
			if err != nil {
				return err
			}
			if err := session.CheckTopicNames(f.Names); err != nil {
				return err
			}
			if err := session.CheckInternal(*internal, f.Names); err != nil {
				return err
			}
			switch {
			case unmatched != nil && !*ifExists:
				return unmatched
			case len(f.Names) == 0:
				return s.PreviewDeletion("TOPIC", nil)
			}
			deleted, err := deleteTopics(ctx, s, f, *ifExists)
			if s.OnlyPreview(f) {
				s.Warn(err)
				return s.PreviewDeletion("TOPIC", deleted)
			}
			if *purge && len(deleted) > 0 && !s.DryRun {
				err = errors.Join(err, points.Purge(s.Cmd.Context(), s, deleted...))
			}
			return s.Done("TOPIC", "deleted", err, deleted...)
		},
	}
}

// deleteTopics returns the topics that it has deleted, or in a dry run or a preview those that it would.
func deleteTopics(ctx context.Context, s *session.Session, f session.Found, ifExists bool) (deleted []string, err error) {
	if s.DryRun || s.OnlyPreview(f) {
		var forecast kafkaadmin.Precheck
		deleted, forecast = s.Admin.PrecheckDeletion(ctx, f.Names...)
		err = s.HandlePrecheck(forecast)
	} else {
		deleted, err = s.Admin.DeleteTopics(ctx, f.Names...)
	}
	if joined, ok := err.(interface{ Unwrap() []error }); ok && ifExists {
		err = errors.Join(slices.DeleteFunc(joined.Unwrap(), func(err error) bool { return errors.Is(err, kerr.UnknownTopicOrPartition) })...)
	}
	return deleted, err
}

func topicsAddPartitions(f *pflag.FlagSet) session.Command {
	total := f.Int32("total", 0, "the new count `N`")
	return session.Command{
		Use: "add-partitions TOPIC... --total N", Short: "Raise the partition count of topics", Destructive: true, Patterns: true, Complete: session.TopicNames,
		Long:     "This cannot be undone, and most keys move to another partition.",
		Required: []string{"total"}, Examples: []string{"topics add-partitions orders --total 12"},
		Run: session.After((*session.Session).FindTopics, func(ctx context.Context, s *session.Session, f session.Found) error {
			if err := session.CheckTopicNames(f.Names); err != nil {
				return err
			}
			status := "grown"
			if s.OnlyPreview(f) {
				status = "to grow"
				defer s.PreviewNote(false)
			}
			grown, err := session.ForEach(ctx, f, func(topic string) (string, error) {
				return topic, s.Admin.GrowTopic(ctx, topic, *total, s.DryRun || s.OnlyPreview(f))
			})
			if err == nil && s.DryRun && len(f.Names) > 1 {
				if err := s.HandlePrecheck(s.Admin.PrecheckPartitions(ctx, f.Names, int(*total))); err != nil {
					return err
				}
			}
			return s.Done("TOPIC", status, err, grown...)
		}),
	}
}

func topicsTrim(f *pflag.FlagSet) session.Command {
	var before kafkaadmin.Position
	planTrim := func(ctx context.Context, s *session.Session, args []string) ([]kafkaadmin.Trim, error) {
		selections, err := s.Selections(ctx, args...)
		if err != nil {
			return nil, err
		}
		return s.Admin.PlanTrim(ctx, before, selections...)
	}
	flags.Position(f, &before, "before", "the `POSITION` of the first record to keep")
	internal := session.InternalFlag(f)
	return session.Command{
		Use: "trim TOPIC[:PARTITIONS]... --before POSITION", Short: "Delete the oldest records of topics, after a preview", Long: session.PatternHelp + "\n\n" + flags.PositionHelp,
		Examples: []string{"topics trim orders --before -7d", "topics trim orders:0,1 --before 1200 --execute"},
		Required: []string{"before"}, Destructive: true, Complete: session.TopicNames, Previews: true,
		Cost: func(ctx context.Context, s *session.Session, args []string) (kafkaadmin.Cost, error) {
			plan, err := planTrim(ctx, s, args)
			return s.Admin.CostIfAdmitted(ctx, kafkaadmin.Trimming, kafkaadmin.TrimLosses(plan)...), err
		},
		Run: func(ctx context.Context, s *session.Session, args []string) error {
			plan, err := planTrim(ctx, s, args)
			topics := output.Map(plan, func(t kafkaadmin.Trim) string { return t.Topic })
			if err == nil && (s.Execute || s.DryRun) {
				err = session.CheckInternal(*internal, topics)
			}
			if err == nil && s.Execute {
				err = s.Admin.Trim(ctx, plan)
			} else if err == nil {
				_, refusal := s.Admin.Admitted(ctx, kafkaadmin.Trimming, topics...)
				err = s.FailDryRunOrWarn(refusal)
			}
			if err != nil {
				return err
			}
			defer s.PreviewNote(s.Execute)
			return s.Print(output.Changes[kafkaadmin.Trim]{Executed: s.Execute, Changes: plan}, output.TableOf(plan, "PARTITION OLD-START NEW-START DELETED KEPT", func(t kafkaadmin.Trim) output.Row {
				return output.Row{t.Shown(), t.OldStartOffset, t.NewStartOffset, t.NewStartOffset - t.OldStartOffset, t.EndOffset - t.NewStartOffset}
			}))
		},
	}
}
