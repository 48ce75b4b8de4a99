package cli

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/spf13/pflag"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/extensions/tenantname"
)

const topicsUsageHelp = `It shows how long ago each topic was last written, read and committed to. For topics that you name, it adds the groups and the clients.
Another cluster's link is no reader: LAST-LINK-READ shows it apart.
KNOWN-FOR is the period in which no use can have been missed. It begins again whenever a gateway starts or stops.
Apache Kafka does not provide these figures.`

const topicUsageHeader = "TOPIC LAST-WRITE LAST-READ LAST-COMMIT LAST-LINK-READ GROUPS MIRROR KNOWN-FOR"

func topicsUsage(f *pflag.FlagSet) command {
	unused := f.Bool("unused", false, "only the topics with no known recent write, read or commit")
	within := 7 * 24 * time.Hour
	periodFlag(f, &within, "within", "with --unused, the `PERIOD` that counts as recent (default 7d)")
	return command{
		use: "usage [TOPIC...]", short: "Show who writes and reads topics, or which topics nobody uses", long: topicsUsageHelp,
		examples: []string{"topics usage orders", "topics usage --unused --within 30d"}, complete: topicNames,
		run: after((*session).findTopics, func(ctx context.Context, s *session, f found) error {
			if s.cmd.Flags().Changed("within") && !*unused {
				return usagef("--within needs --unused")
			}
			result, err := s.admin.TopicUsages(ctx, f.names...)
			if err != nil {
				return err
			}
			s.warnMissing(result.Missing)
			sortByShownName(s, result.Rows, func(u report.TopicUsage) string { return u.Topic })
			switch {
			case *unused:
				return s.printUnused(result, within)
			case len(f.names) == 0:
				return list(s, "topics", result.Rows, nil, topicUsageHeader, topicUsageRow)
			}
			return s.printTopicUsers(result.Rows)
		}),
	}
}

func (s *session) printUnused(result report.Result[report.TopicUsage], within time.Duration) error {
	if len(result.Missing) > 0 {
		return errors.New("no topic is known to be unused while a part of the cluster does not answer; without --unused you see what the rest knows")
	}
	rows := slices.DeleteFunc(result.Rows, func(u report.TopicUsage) bool {
		return u.UsedWithin(within) || kafkaadmin.HoldsClusterState(u.Topic)
	})
	if slices.ContainsFunc(rows, func(u report.TopicUsage) bool { return u.KnownSeconds < within.Seconds() }) {
		s.say("warning: KNOWN-FOR is less than %s, because a topic is newer or a gateway has started or stopped; earlier readers are unknown",
			age(within.Seconds()))
	}
	if slices.ContainsFunc(rows, func(u report.TopicUsage) bool { return u.LinkRead != nil }) {
		s.say("A topic with a LAST-LINK-READ is mirrored to another cluster, where its mirror may have readers.")
	}
	return list(s, "unused topics", rows, nil, topicUsageHeader, topicUsageRow)
}

func (s *session) printTopicUsers(topics []report.TopicUsage) error {
	groups := table{header: "TOPIC GROUP TYPE MEMBERS LAG"}
	clients := table{header: "TOPIC PRINCIPAL CLIENT LAST-WRITE LAST-READ LAST-COMMIT"}
	for _, u := range topics {
		name := tenantname.Name(u.Topic)
		for _, g := range u.Groups {
			groups.rows = append(groups.rows, row{name, tenantname.Name(g.Group), g.Type, g.Members, g.Lag})
		}
		for _, c := range u.Clients {
			clients.rows = append(clients.rows, append(row{name, tenantname.Principal(c.Principal), c.ClientID}, ages(c.Write, c.Read, c.Commit)...))
		}
		if u.MoreClients {
			s.say("warning: %s has had more clients than the gateways remember", name)
		}
	}
	if slices.ContainsFunc(topics, func(u report.TopicUsage) bool { return u.ClientsHidden }) {
		s.say("The clients are not shown, because that needs Describe permission on the cluster.")
	}
	return s.print(topics, tableOf(topics, topicUsageHeader, topicUsageRow), groups, clients)
}

func topicUsageRow(u report.TopicUsage) row {
	return slices.Concat(row{tenantname.Name(u.Topic)}, ages(u.Write, u.Read, u.Commit, u.LinkRead), row{len(u.Groups), u.Mirror, age(u.KnownSeconds)})
}

// ages has an empty cell for each use that is unknown.
func ages(uses ...*float64) row {
	return mapped(uses, func(seconds *float64) any {
		if seconds == nil {
			return nil
		}
		return age(*seconds)
	})
}
