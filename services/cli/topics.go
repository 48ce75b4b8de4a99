package cli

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
	"chancery.example/chancery.git/services/extensions/tenantname"
	"chancery.example/chancery.git/services/kafka/configdef"
)

func topicName(t kafkaadmin.Topic) string { return t.Name }

const topicHeader = "TOPIC PARTITIONS REPLICAS RECORDS SIZE STATUS | INTERNAL ID"

func topicRow(t kafkaadmin.Topic) row {
	return row{tenantname.Name(t.Name), t.PartitionCount, t.ReplicationFactor, t.Records, tieredSize(t.SizeBytes, t.RemoteBytes), health(t.Offline > 0, t.UnderReplicated > 0), t.Internal, t.ID}
}

// tieredSize has no spaces, so that the columns can still be split at them.
func tieredSize(local, remote *int64) string {
	if orUnknown(remote) <= 0 {
		return size(orUnknown(local))
	}
	return cmp.Or(size(orUnknown(local)), "?") + "+" + size(*remote) + "(remote)"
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

// largestFirst sorts by a figure, with the unknown ones last.
func largestFirst[T any](items []T, figure func(T) *int64) {
	slices.SortStableFunc(items, func(a, b T) int { return cmp.Compare(orUnknown(figure(b)), orUnknown(figure(a))) })
}

// measure warns of leaders that do not answer: the metadata shows them as healthy until they are fenced.
func (s *session) measure(ctx context.Context, topics []kafkaadmin.Topic) {
	s.admin.Measure(ctx, topics)
	partitions := lists.Flat(topics, func(t kafkaadmin.Topic) []kafkaadmin.Partition { return t.Partitions })
	silent := len(lists.Filter(partitions, func(p kafkaadmin.Partition) bool { return p.Leader >= 0 && p.EndOffset == nil }))
	if silent > 0 {
		s.say("warning: the offsets of %s did not arrive in time; see 'chancery diagnose'", count(silent, "partition"))
	}
}

func topicsList(f *pflag.FlagSet) command {
	by := "name"
	internal := f.BoolP("internal", "i", false, "include internal topics")
	unhealthy := f.Bool("unhealthy", false, "only topics with offline or under-replicated partitions, internal ones too")
	choiceFlag(f, &by, "by", "", "sort by `KEY`", "name", "size", "records")
	return command{
		use: "list [PATTERN...]", short: "List topics with their size and health",
		long: "In a pattern, * and ? are wildcards. RECORDS counts offsets, so it includes transaction markers and compacted records.\n" +
			"SIZE is one copy, on the leaders' disks. For a tiered topic, the size in the remote tier follows: 16MiB+3.1GiB(remote).",
		examples: []string{"topics list", "topics list 'orders.*' --by size", "topics list --unhealthy -o name"},
		complete: topicNames,
		run: func(ctx context.Context, s *session, args []string) error {
			topics, err := s.admin.Topics(ctx)
			topics = slices.DeleteFunc(matching(s.shownTenants, topics, args, topicName), func(t kafkaadmin.Topic) bool {
				if *unhealthy {
					return t.Offline+t.UnderReplicated == 0
				}
				return t.Internal && !*internal && !slices.Contains(args, t.Name)
			})
			if s.format != formatName || by != "name" {
				s.measure(ctx, topics)
			}
			for i := range topics {
				topics[i].Partitions = nil
			}
			sortByShownName(s, topics, topicName)
			switch by {
			case "size":
				largestFirst(topics, kafkaadmin.Topic.StoredBytes)
			case "records":
				largestFirst(topics, func(t kafkaadmin.Topic) *int64 { return t.Records })
			}
			return list(s, "topics", topics, err, topicHeader, topicRow)
		},
	}
}

func topicsDescribe(*pflag.FlagSet) command {
	return command{
		use: "describe TOPIC...", short: "Show topics' partitions and the configs that differ from the default",
		long:     patternHelp + " 'chancery groups list --topic TOPIC' shows who reads a topic.",
		examples: []string{"topics describe orders", "topics describe 'orders.*' payments"}, complete: topicNames,
		run: after((*session).findTopics, func(ctx context.Context, s *session, f found) error {
			topics, err := s.admin.Topics(ctx, f.names...)
			if len(topics) == 0 {
				return err
			}
			s.measure(ctx, topics)
			configs, configsErr := s.admin.ConfigsOf(ctx, kafkaadmin.TopicResource, kafkaadmin.TopicNames(topics))
			if configsErr != nil {
				s.say("warning: configs are left out: %v", configsErr)
			}
			sortByShownName(s, topics, topicName)
			described := mapped(topics, func(t kafkaadmin.Topic) describedTopic { return describedTopic{t, kafkaadmin.Changed(configs[t.Name])} })
			return errors.Join(err, printEach(s, f, described, describedTopic.tables))
		}),
	}
}

type describedTopic struct {
	kafkaadmin.Topic
	Configs []kafkaadmin.Config `json:"configs"`
}

func (t describedTopic) tables() []table {
	partitions := tableOf(t.Partitions, "PARTITION LEADER REPLICAS ISR START END SIZE STATUS | EPOCH OFFLINE-REPLICAS", func(p kafkaadmin.Partition) row {
		return row{
			p.Partition, p.Leader, p.Replicas, p.ISR, p.StartOffset, p.EndOffset, tieredSize(p.SizeBytes, p.RemoteBytes),
			health(p.Leader < 0, len(p.OutOfSync()) > 0), p.LeaderEpoch, p.OfflineReplicas,
		}
	})
	return []table{fields(topicHeader, topicRow(t.Topic)), tableOf(t.Configs, configHeader, configRow), partitions}
}

func topicsCreate(f *pflag.FlagSet) command {
	spec := kafkaadmin.TopicSpec{Configs: map[string]string{}}
	f.Int32VarP(&spec.Partitions, "partitions", "p", 0, "`N` partitions (default: the cluster's num.partitions)")
	f.Int16VarP(&spec.ReplicationFactor, "replication-factor", "r", 0, "`N` replicas (default: the cluster's default.replication.factor)")
	pairsFlag(f, spec.Configs, "config", "c", "a topic config as `KEY=VALUE`")
	f.BoolVar(&spec.IfNotExists, "if-not-exists", false, "skip topics that exist")
	return command{
		use: "create TOPIC... [KEY=VALUE...]", short: "Create topics", risky: true,
		examples: []string{"topics create orders -p 6 retention.ms=30d", "topics create prices -r 3 -c cleanup.policy=compact --if-not-exists"},
		run: func(ctx context.Context, s *session, args []string) error {
			if given := s.cmd.Flags().Changed; given("partitions") && spec.Partitions == 0 || given("replication-factor") && spec.ReplicationFactor == 0 {
				return usagef("a topic needs at least one partition and one replica")
			}
			names, err := takeConfigs(args, spec.Configs)
			if err != nil {
				return err
			}
			if err := checkNoConfigIsAName(names); err != nil {
				return err
			}
			spec.ValidateOnly = s.dryRun
			created, err := s.admin.CreateTopics(ctx, spec, names...)
			configs := mapped(slices.Sorted(maps.Keys(spec.Configs)), func(key string) kafkaadmin.ConfigChange {
				return kafkaadmin.ConfigChange{Name: key, Value: spec.Configs[key]}
			})
			s.noteReadings(mapped(configs, kafkaadmin.ConfigChange.Reading)...)
			s.warnOfNoEffect(ctx, kafkaadmin.TopicResource, mapped(created, func(t kafkaadmin.CreatedTopic) string { return t.Name }), configs)
			outcomes := mapped(created, func(t kafkaadmin.CreatedTopic) newTopic { return newTopic{t, s.status("created")} })
			return list(s, "new topics", outcomes, err, "TOPIC PARTITIONS REPLICAS STATUS", func(t newTopic) row {
				return row{tenantname.Name(t.Name), t.PartitionCount, t.ReplicationFactor, t.Status}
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
			return usagef("%s is a config: to set it, write %[1]s=VALUE; to create a topic of that name, name it alone", name)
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
			return nil, usagef("%q is given as %q and as %q: expected one value", key, earlier, value)
		default:
			configs[key] = value
		}
	}
	if len(topics) == 0 {
		return nil, usagef("missing TOPIC: %q is a config", args[0])
	}
	return topics, checkTopicNames(topics)
}

func topicsDelete(f *pflag.FlagSet) command {
	ifExists := f.Bool("if-exists", false, "skip topics that do not exist")
	purge := purgeFlag(f)
	internal := internalFlag(f)
	return command{
		use: "delete TOPIC...", short: "Delete topics with all their records", destructive: true, patterns: true, complete: topicNames,
		examples: []string{"topics delete orders", "topics delete 'test-*' --execute"},
		cost: func(ctx context.Context, s *session, args []string) (kafkaadmin.Cost, error) {
			f, unmatched, err := s.expand(args, "topic", kerr.UnknownTopicOrPartition, s.ordinaryTopics(ctx))
			err = cmp.Or(err, checkTopicNames(f.names))
			if err != nil || unmatched != nil && !*ifExists {
				return kafkaadmin.Cost{}, err
			}
			return s.admin.CostIfAdmitted(ctx, kafkaadmin.Deleting, kafkaadmin.Deletions(f.names...)...), nil
		},
		run: func(ctx context.Context, s *session, args []string) error {
			f, unmatched, err := s.expand(args, "topic", kerr.UnknownTopicOrPartition, s.ordinaryTopics(ctx))
			err = cmp.Or(err, checkTopicNames(f.names), checkInternal(*internal, f.names))
			switch {
			case err != nil:
				return err
			case unmatched != nil && !*ifExists:
				return unmatched
			case len(f.names) == 0:
				return s.previewDeletion("TOPIC", nil)
			}
			deleted, err := s.deleteTopics(ctx, f, *ifExists)
			if s.onlyPreview(f) {
				s.warn(err)
				return s.previewDeletion("TOPIC", deleted)
			}
			if *purge && len(deleted) > 0 && !s.dryRun {
				err = errors.Join(err, s.purge(s.cmd.Context(), deleted...))
			}
			return s.done("TOPIC", "deleted", err, deleted...)
		},
	}
}

// deleteTopics returns the topics that it has deleted, or in a dry run or a preview those that it would.
func (s *session) deleteTopics(ctx context.Context, f found, ifExists bool) (deleted []string, err error) {
	if s.dryRun || s.onlyPreview(f) {
		var forecast kafkaadmin.Forecast
		deleted, forecast = s.admin.ForeseeDeletion(ctx, f.names...)
		err = s.heed(forecast)
	} else {
		deleted, err = s.admin.DeleteTopics(ctx, f.names...)
	}
	if joined, ok := err.(interface{ Unwrap() []error }); ok && ifExists {
		err = errors.Join(slices.DeleteFunc(joined.Unwrap(), func(err error) bool { return errors.Is(err, kerr.UnknownTopicOrPartition) })...)
	}
	return deleted, err
}

func topicsAddPartitions(f *pflag.FlagSet) command {
	total := f.Int32("total", 0, "the new count `N`")
	return command{
		use: "add-partitions TOPIC... --total N", short: "Raise the partition count of topics", destructive: true, patterns: true, complete: topicNames,
		long:     "This cannot be undone, and most keys move to another partition.",
		required: []string{"total"}, examples: []string{"topics add-partitions orders --total 12"},
		run: after((*session).findTopics, func(ctx context.Context, s *session, f found) error {
			if err := checkTopicNames(f.names); err != nil {
				return err
			}
			status := "grown"
			if s.onlyPreview(f) {
				status = "to grow"
				defer s.previewNote(false)
			}
			grown, err := forEach(ctx, f, func(topic string) (string, error) {
				return topic, s.admin.GrowTopic(ctx, topic, *total, s.dryRun || s.onlyPreview(f))
			})
			if err == nil && s.dryRun && len(f.names) > 1 {
				if err := s.heed(s.admin.ForeseePartitions(ctx, f.names, int(*total))); err != nil {
					return err
				}
			}
			return s.done("TOPIC", status, err, grown...)
		}),
	}
}

// change is the output of a command with a preview.
type change[T any] struct {
	Executed bool `json:"executed"`
	Changes  []T  `json:"changes"`
}

func topicsTrim(f *pflag.FlagSet) command {
	var before kafkaadmin.Position
	planTrim := func(ctx context.Context, s *session, args []string) ([]kafkaadmin.Trim, error) {
		selections, err := s.selections(ctx, args...)
		if err != nil {
			return nil, err
		}
		return s.admin.PlanTrim(ctx, before, selections...)
	}
	positionFlag(f, &before, "before", "the `POSITION` of the first record to keep")
	internal := internalFlag(f)
	return command{
		use: "trim TOPIC[:PARTITIONS]... --before POSITION", short: "Delete the oldest records of topics, after a preview", long: patternHelp + "\n\n" + positionHelp,
		examples: []string{"topics trim orders --before -7d", "topics trim orders:0,1 --before 1200 --execute"},
		required: []string{"before"}, destructive: true, complete: topicNames, previews: true,
		cost: func(ctx context.Context, s *session, args []string) (kafkaadmin.Cost, error) {
			plan, err := planTrim(ctx, s, args)
			return s.admin.CostIfAdmitted(ctx, kafkaadmin.Trimming, kafkaadmin.TrimLosses(plan)...), err
		},
		run: func(ctx context.Context, s *session, args []string) error {
			plan, err := planTrim(ctx, s, args)
			topics := mapped(plan, func(t kafkaadmin.Trim) string { return t.Topic })
			if err == nil && (s.execute || s.dryRun) {
				err = checkInternal(*internal, topics)
			}
			if err == nil && s.execute {
				err = s.admin.Trim(ctx, plan)
			} else if err == nil {
				_, refusal := s.admin.Admitted(ctx, kafkaadmin.Trimming, topics...)
				err = s.foreseen(refusal)
			}
			if err != nil {
				return err
			}
			defer s.previewNote(s.execute)
			return s.print(change[kafkaadmin.Trim]{s.execute, plan}, tableOf(plan, "PARTITION OLD-START NEW-START DELETED KEPT", func(t kafkaadmin.Trim) row {
				return row{t.Shown(), t.OldStartOffset, t.NewStartOffset, t.NewStartOffset - t.OldStartOffset, t.EndOffset - t.NewStartOffset}
			}))
		},
	}
}
