package cli

import (
	"cmp"
	"context"
	"strings"

	"github.com/spf13/pflag"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/extensions/tenantname"
)

// reportRows returns a report's rows, and warns of the parts of the cluster that they leave out.
func reportRows[T any](ctx context.Context, s *session, kind report.Kind[T], q report.Query) ([]T, error) {
	if q.Limit < 0 {
		return nil, usagef("--limit %d: expected 0 for all, or more", q.Limit)
	}
	if len(q.Topics) > 0 { // a mistyped name would look idle
		if _, err := s.admin.Topics(ctx, q.Topics...); err != nil {
			return nil, err
		}
	}
	result, err := kind.Get(ctx, s.client, q)
	s.warnMissing(result.Missing)
	if result.Omitted > 0 {
		s.say("The first %d of %d %s; --limit 0 shows all.", len(result.Rows), len(result.Rows)+result.Omitted, strings.ReplaceAll(string(kind), "-", " "))
	}
	return result.Rows, err
}

func limitFlag(f *pflag.FlagSet, q *report.Query) {
	f.IntVarP(&q.Limit, "limit", "n", 20, "show the first `N`, or all for 0")
}

const lastMinute = "Figures cover the last minute. Apache Kafka does not provide them."

// topicsReport is a command that lists a report's rows for some topics, or for all.
func topicsReport[T any](f *pflag.FlagSet, spec command, kind report.Kind[T], what, header string, cells func(T) row) command {
	var q report.Query
	spec.long = spec.long + "\n" + lastMinute
	spec.complete = topicNames
	limitFlag(f, &q)
	spec.run = after((*session).findTopics, func(ctx context.Context, s *session, f found) error {
		q.Topics = f.names
		rows, err := reportRows(ctx, s, kind, q)
		return list(s, what+" in the last minute", rows, err, header, cells)
	})
	return spec
}

func topicsHot(f *pflag.FlagSet) command {
	return topicsReport(f, command{
		use: "hot [TOPIC...]", short: "Show the partitions with the most traffic", examples: []string{"topics hot", "topics hot orders"},
		long: "SHARE is the partition's part of what is produced to its topic.",
	}, report.HotPartitions, "traffic", "PARTITION LEADER IN/S RECORDS/S OUT/S SHARE", func(p report.PartitionLoad) row {
		name := kafkaadmin.TopicPartition(p.TopicPartition).Shown()
		return row{name, p.Leader, size(p.BytesInPerSecond), p.RecordsInPerSecond, size(p.BytesOutPerSecond), percent(p.TopicShare)}
	})
}

func topicsCrossZone(f *pflag.FlagSet) command {
	return topicsReport(f, command{
		use: "cross-zone [TOPIC...]", short: "Show the records that go between zones, by topic and purpose",
		long:     "ZONE is that of the process that asks, and PEER-ZONE that of the one that answers. 'chancery diagnose' says what would lower the rates.",
		examples: []string{"topics cross-zone", "topics cross-zone orders"},
	}, report.CrossZone, "records between zones", "TOPIC PURPOSE ZONE PEER-ZONE BYTES/S", func(f report.ZoneFlow) row {
		return row{tenantname.Name(f.Topic), string(f.Purpose), f.Zone, f.PeerZone, size(f.BytesPerSecond)}
	})
}

const trafficHeader = " IN/S OUT/S REQUESTS/S MEAN-MS MAX-MS | SOFTWARE"

func trafficRow(id report.Identity, t report.Traffic, where, which any) row {
	return row{
		id.ClientID, tenantname.Principal(id.Principal), where, which, size(t.BytesInPerSecond), size(t.BytesOutPerSecond), t.RequestsPerSecond,
		t.MeanLatencyMs, t.MaxLatencyMs, strings.Trim(id.SoftwareName+"/"+id.SoftwareVersion, "/"),
	}
}

func clientsList(f *pflag.FlagSet) command {
	return clientsCommand(f, command{
		use: "list", short: "List clients by their traffic, latency or connections", examples: []string{"clients list", "clients list --by latency", "clients list --by connections"},
	}, report.Clients, "CLIENT PRINCIPAL HOST CONNECTIONS"+trafficHeader, func(c report.Client, _ report.Names) row {
		return trafficRow(c.Identity, c.Traffic, c.Host, c.Connections)
	}, report.ByConnections)
}

func clientsConnections(f *pflag.FlagSet) command {
	return clientsCommand(f, command{
		use: "connections", short: "List the open connections of all gateways",
		examples: []string{"clients connections --user alice -o wide"},
	}, report.Connections, "CLIENT PRINCIPAL ADDRESS GATEWAY"+trafficHeader+" LISTENER AGE IDLE THROTTLED", func(c report.Connection, names report.Names) row {
		return append(trafficRow(c.Identity, c.Traffic, c.Address, names.Of(c.Gateway)), c.Listener, since(&c.Opened), age(c.IdleSeconds), c.Throttled)
	})
}

func clientsCommand[T any](
	f *pflag.FlagSet, spec command, kind report.Kind[T], header string, cells func(T, report.Names) row, moreOrders ...report.Order,
) command {
	q := report.Query{By: report.ByBytes}
	spec.long = lastMinute
	orders := []string{string(report.ByBytes), string(report.ByRequests), string(report.ByLatency)}
	for _, order := range moreOrders {
		orders = append(orders, string(order))
	}
	choiceFlag(f, (*string)(&q.By), "by", "", "sort by `KEY`", orders...)
	f.StringVar(&q.User, "user", "", "only the user `NAME`")
	f.StringVar(&q.ClientID, "client-id", "", "only the client `ID`")
	limitFlag(f, &q)
	spec.run = func(ctx context.Context, s *session, _ []string) error {
		q.User = strings.TrimPrefix(q.User, "User:")
		rows, err := reportRows(ctx, s, kind, q)
		names := s.gatewayNames(ctx)
		return list(s, string(kind), rows, err, header, func(item T) row { return cells(item, names) })
	}
	return spec
}

func nodesServices(*pflag.FlagSet) command {
	return command{
		use: "services", short: "List Chancery's gateways, coordinators, tiering and mirroring instances", examples: []string{"nodes services"},
		run: func(ctx context.Context, s *session, _ []string) error {
			rows, err := reportRows(ctx, s, report.Services, report.Query{})
			processes := s.processesFor(ctx, len(rows))
			return list(s, "services", rows, err, "ID STATE VERSION ZONE KIND MACHINE | ADDRESS", func(r report.Service) row {
				state := liveness(r.Fenced)
				if r.Avoided {
					state = report.GatewayAvoided
				} else if r.Stopping && !r.Fenced {
					state = report.GatewayStopping
				}
				setup := processes.Setup(r.Kind, r.ID)
				return row{r.ID, state, r.Version, r.Rack, r.Kind, cmp.Or(r.Host, setup.Machine), r.Address}
			})
		},
	}
}

func nodesReachability(*pflag.FlagSet) command {
	return command{
		use: "reachability", short: "Show which of Chancery's processes cannot reach each other", examples: []string{"nodes reachability"},
		long: "AVOIDED is the end whose work others do meanwhile. A link on probation works again, but is not relied on yet.",
		run: func(ctx context.Context, s *session, _ []string) error {
			rows, err := reportRows(ctx, s, report.Reachability, report.Query{})
			names := s.gatewayNames(ctx)
			return list(s, "network failures", rows, err, "FROM TO STATE AVOIDED", func(l report.Path) row {
				return row{names.Show(l.From), l.To, l.State, names.Show(l.Avoided)}
			})
		},
	}
}

func nodesSlowReplicas(f *pflag.FlagSet) command {
	var q report.Query
	limitFlag(f, &q)
	return command{
		use: "slow-replicas", short: "Show the replicas that are behind, and the followers that acks=all waits for", long: lastMinute,
		examples: []string{"nodes slow-replicas"},
		run: func(ctx context.Context, s *session, _ []string) error {
			lagging, err := reportRows(ctx, s, report.LaggingReplicas, q)
			if err != nil {
				return err
			}
			waits, err := reportRows(ctx, s, report.SlowReplicas, q)
			if err != nil {
				return err
			}
			if len(lagging) == 0 {
				s.note("No replica is behind.")
			}
			return s.print(struct {
				Lagging  []report.ReplicaLag `json:"lagging"`
				AckWaits []report.AckWait    `json:"ack_waits"`
			}{lagging, waits},
				tableOf(lagging, "PARTITION FOLLOWER LEADER IN-SYNC LAG BEHIND PRODUCED/S COPIED/S THROTTLED | LAST-FETCH ERROR", func(r report.ReplicaLag) row {
					var lag any
					if r.Records >= 0 {
						lag = r.Records
					}
					return row{
						kafkaadmin.TopicPartition(r.TopicPartition).Shown(), r.Follower, r.Leader, r.InSync, lag, age(r.Seconds),
						r.ProducedPerSecond, r.CopiedPerSecond, r.Throttled, age(r.LastFetchSeconds), r.Failure,
					}
				}),
				tableOf(waits, "FOLLOWER LEADER LAST-TO-CONFIRM MEAN-WAIT-MS PENDING-MS", func(w report.AckWait) row {
					return row{w.Follower, w.Leader, w.Appends, w.MeanWaitMs, w.PendingMs}
				}))
		},
	}
}
