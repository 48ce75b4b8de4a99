package nodes

import (
	"cmp"
	"context"

	"github.com/spf13/pflag"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/cli/flags"
	"chancery.example/chancery.git/services/cli/output"
	"chancery.example/chancery.git/services/cli/session"
	"chancery.example/chancery.git/services/extensions/report"
)

func nodesServices(*pflag.FlagSet) session.Command {
	return session.Command{
		Use: "services", Short: "List Chancery's gateways, coordinators, tiering and mirroring instances", Examples: []string{"nodes services"},
		Run: func(ctx context.Context, s *session.Session, _ []string) error {
			rows, err := session.ReportRows(ctx, s, report.Services, report.Query{})
			processes := processesFor(ctx, s, len(rows))
			return session.List(s, "services", rows, err, "ID STATE VERSION ZONE KIND MACHINE | ADDRESS", func(r report.Service) output.Row {
				state := liveness(r.Fenced)
				if r.Avoided {
					state = report.GatewayAvoided
				} else if r.Stopping && !r.Fenced {
					state = report.GatewayStopping
				}
				setup := processes.Setup(r.Kind, r.ID)
				return output.Row{r.ID, state, r.Version, r.Rack, r.Kind, cmp.Or(r.Host, setup.Machine), r.Address}
			})
		},
	}
}

func nodesReachability(*pflag.FlagSet) session.Command {
	return session.Command{
		Use: "reachability", Short: "Show which of Chancery's processes cannot reach each other", Examples: []string{"nodes reachability"},
		Long: "AVOIDED is the end whose work others do meanwhile. A link on probation works again, but is not relied on yet.",
		Run: func(ctx context.Context, s *session.Session, _ []string) error {
			rows, err := session.ReportRows(ctx, s, report.Reachability, report.Query{})
			names := s.GatewayNames(ctx)
			return session.List(s, "network failures", rows, err, "FROM TO STATE AVOIDED", func(l report.Path) output.Row {
				return output.Row{names.Show(l.From), l.To, l.State, names.Show(l.Avoided)}
			})
		},
	}
}

func nodesSlowReplicas(f *pflag.FlagSet) session.Command {
	var q report.TopicsQuery
	flags.Limit(f, &q.Query)
	return session.Command{
		Use: "slow-replicas", Short: "Show the replicas that are behind, and the followers that acks=all waits for", Long: session.LastMinute,
		Examples: []string{"nodes slow-replicas"},
		Run: func(ctx context.Context, s *session.Session, _ []string) error {
			lagging, err := session.ReportRows(ctx, s, report.LaggingReplicas, q)
			if err != nil {
				return err
			}
			waits, err := session.ReportRows(ctx, s, report.SlowReplicas, q.Query)
			if err != nil {
				return err
			}
			if len(lagging) == 0 {
				s.Note("No replica is behind.")
			}
			return s.Print(struct {
				Lagging  []report.ReplicaLag `json:"lagging"`
				AckWaits []report.AckWait    `json:"ack_waits"`
			}{lagging, waits},
				output.TableOf(lagging, "PARTITION FOLLOWER LEADER IN-SYNC LAG BEHIND PRODUCED/S COPIED/S THROTTLED | LAST-FETCH ERROR", func(r report.ReplicaLag) output.Row {
					var lag any
					if r.Records >= 0 {
						lag = r.Records
					}
					return output.Row{
						kafkaadmin.TopicPartition(r.TopicPartition).Shown(), r.Follower, r.Leader, r.InSync, lag, output.Age(r.Seconds),
						r.ProducedPerSecond, r.CopiedPerSecond, r.Throttled, output.Age(r.LastFetchSeconds), r.Failure,
					}
				}),
				output.TableOf(waits, "FOLLOWER LEADER LAST-TO-CONFIRM MEAN-WAIT-MS PENDING-MS | ROUND-TRIP-MS SLOW-FOR", func(w report.AckWait) output.Row {
					return output.Row{w.Follower, w.Leader, w.Appends, w.MeanWaitMs, w.PendingMs, w.RoundTripMs, output.Age(w.SlowSeconds)}
				}))
		},
	}
}
