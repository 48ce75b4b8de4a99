package topics

import (
	"context"

	"github.com/spf13/pflag"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/base/phrase"
	"chancery.example/chancery.git/services/cli/flags"
	"chancery.example/chancery.git/services/cli/output"
	"chancery.example/chancery.git/services/cli/session"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/extensions/tenantname"
)

// topicsReport is a command that lists a report's rows for some topics, or for all.
func topicsReport[T any](f *pflag.FlagSet, spec session.Command, kind report.Kind[report.TopicsQuery, T], what, header string, cells func(T) output.Row) session.Command {
	var q report.TopicsQuery
	spec.Long += "\n" + session.LastMinute
	spec.Complete = session.TopicNames
	flags.Limit(f, &q.Query)
	spec.Run = session.After((*session.Session).FindTopics, func(ctx context.Context, s *session.Session, f session.Found) error {
		q.Topics = f.Names
		rows, err := session.ReportRows(ctx, s, kind, q)
		return session.List(s, what+" in the last minute", rows, err, header, cells)
	})
	return spec
}

func topicsHot(f *pflag.FlagSet) session.Command {
	return topicsReport(f, session.Command{
		Use: "hot [TOPIC...]", Short: "Show the partitions with the most traffic", Examples: []string{"topics hot", "topics hot orders"},
		Long: "SHARE is the partition's part of what is produced to its topic.",
	}, report.HotPartitions, "traffic", "PARTITION LEADER IN/S RECORDS/S OUT/S SHARE", func(p report.PartitionLoad) output.Row {
		name := kafkaadmin.TopicPartition(p.TopicPartition).Shown()
		return output.Row{name, p.Leader, phrase.SizeCell(p.BytesInPerSecond), p.RecordsInPerSecond, phrase.SizeCell(p.BytesOutPerSecond), output.Percent(p.TopicShare)}
	})
}

func topicsCrossZone(f *pflag.FlagSet) session.Command {
	return topicsReport(f, session.Command{
		Use: "cross-zone [TOPIC...]", Short: "Show the records that go between zones, by topic and purpose",
		Long:     "ZONE is that of the process that asks, and PEER-ZONE that of the one that answers. 'chancery diagnose' says what would lower the rates.",
		Examples: []string{"topics cross-zone", "topics cross-zone orders"},
	}, report.CrossZone, "records between zones", "TOPIC PURPOSE ZONE PEER-ZONE BYTES/S", func(f report.ZoneFlow) output.Row {
		return output.Row{tenantname.Name(f.Topic), string(f.Purpose), f.Zone, f.PeerZone, phrase.SizeCell(f.BytesPerSecond)}
	})
}
