package topics

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/spf13/pflag"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/cli/flags"
	"chancery.example/chancery.git/services/cli/output"
	"chancery.example/chancery.git/services/cli/session"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/extensions/tenantname"
)

const topicsUsageHelp = `It shows how long ago each topic was last written, read and committed to. For topics that you name, it adds the groups and the clients.
Another cluster's link is no reader: LAST-LINK-READ shows it apart.
KNOWN-FOR is the period in which no use can have been missed. It begins again whenever a gateway starts or stops.
Apache Kafka does not provide these figures.`

const topicUsageHeader = "TOPIC LAST-WRITE LAST-READ LAST-COMMIT LAST-LINK-READ GROUPS MIRROR KNOWN-FOR"

func topicsUsage(f *pflag.FlagSet) session.Command {
	unused := f.Bool("unused", false, "only the topics with no known recent write, read or commit")
	within := 7 * 24 * time.Hour
	flags.Period(f, &within, "within", "with --unused, the `PERIOD` that counts as recent (default 7d)")
	return session.Command{
		Use: "usage [TOPIC...]", Short: "Show who writes and reads topics, or which topics nobody uses", Long: topicsUsageHelp,
		Examples: []string{"topics usage orders", "topics usage --unused --within 30d"}, Complete: session.TopicNames,
		Run: session.After((*session.Session).FindTopics, func(ctx context.Context, s *session.Session, f session.Found) error {
			if s.Cmd.Flags().Changed("within") && !*unused {
				return session.Usagef("--within needs --unused")
			}
			result, err := s.Admin.TopicUsages(ctx, f.Names...)
			if err != nil {
				return err
			}
			s.WarnMissing(result.Missing)
			session.SortByShownName(s, result.Rows, func(u report.TopicUsage) string { return u.Topic })
			switch {
			case *unused:
				return printUnused(s, result, within)
			case len(f.Names) == 0:
				return session.List(s, "topics", result.Rows, nil, topicUsageHeader, topicUsageRow)
			}
			return printTopicUsers(s, result.Rows)
		}),
	}
}

func printUnused(s *session.Session, result report.Result[report.TopicUsage], within time.Duration) error {
	if len(result.Missing) > 0 {
		return errors.New("no topic is known to be unused while a part of the cluster does not answer; without --unused you see what the rest knows")
	}
	rows := slices.DeleteFunc(result.Rows, func(u report.TopicUsage) bool {
		return u.UsedWithin(within) || kafkaadmin.HoldsClusterState(u.Topic)
	})
	if slices.ContainsFunc(rows, func(u report.TopicUsage) bool { return u.KnownSeconds < within.Seconds() }) {
		s.Say("warning: KNOWN-FOR is less than %s, because a topic is newer or a gateway has started or stopped; earlier readers are unknown",
			output.Age(within.Seconds()))
	}
	if slices.ContainsFunc(rows, func(u report.TopicUsage) bool { return u.LinkRead != nil }) {
		s.Say("A topic with a LAST-LINK-READ is mirrored to another cluster, where its mirror may have readers.")
	}
	return session.List(s, "unused topics", rows, nil, topicUsageHeader, topicUsageRow)
}

func printTopicUsers(s *session.Session, topics []report.TopicUsage) error {
	groups := output.Table{Header: "TOPIC GROUP TYPE MEMBERS LAG"}
	clients := output.Table{Header: "TOPIC PRINCIPAL CLIENT LAST-WRITE LAST-READ LAST-COMMIT"}
	for _, u := range topics {
		name := tenantname.Name(u.Topic)
		for _, g := range u.Groups {
			groups.Rows = append(groups.Rows, output.Row{name, tenantname.Name(g.Group), g.Type, g.Members, g.Lag})
		}
		for _, c := range u.Clients {
			clients.Rows = append(clients.Rows, append(output.Row{name, tenantname.Principal(c.Principal), c.ClientID}, ages(c.Write, c.Read, c.Commit)...))
		}
		if u.MoreClients {
			s.Say("warning: %s has had more clients than the gateways remember", name)
		}
	}
	if slices.ContainsFunc(topics, func(u report.TopicUsage) bool { return u.ClientsHidden }) {
		s.Say("The clients are not shown, because that needs Describe permission on the cluster.")
	}
	return s.Print(topics, output.TableOf(topics, topicUsageHeader, topicUsageRow), groups, clients)
}

func topicUsageRow(u report.TopicUsage) output.Row {
	return slices.Concat(output.Row{tenantname.Name(u.Topic)}, ages(u.Write, u.Read, u.Commit, u.LinkRead), output.Row{len(u.Groups), u.Mirror, output.Age(u.KnownSeconds)})
}

// ages has an empty cell for each use that is unknown.
func ages(uses ...*float64) output.Row {
	return output.Map(uses, func(seconds *float64) any {
		if seconds == nil {
			return nil
		}
		return output.Age(*seconds)
	})
}
