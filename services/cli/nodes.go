package cli

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/pflag"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/extensions/report"
)

// processesTimeout keeps two columns from holding up a list, as they would while no broker is live.
const processesTimeout = 2 * time.Second

func liveness(fenced bool) string {
	if fenced {
		return "fenced"
	}
	return "live"
}

func nodesList(*pflag.FlagSet) command {
	return command{
		use: "list", short: "List the storage nodes, which clients see as brokers", examples: []string{"nodes list"},
		run: func(ctx context.Context, s *session, _ []string) error {
			nodes, err := s.admin.Nodes(ctx)
			processes := s.processesFor(ctx, len(nodes))
			return list(s, "nodes", nodes, err, "NODE STATE ADDRESS ZONE LEADERS REPLICAS OUT-OF-SYNC MACHINE VERSION", func(n kafkaadmin.Node) row {
				setup := processes.Setup(report.NodeKind, n.ID)
				return row{n.ID, liveness(n.Fenced), n.Address, n.Rack, n.Leaders, n.Replicas, n.OutOfSync, setup.Machine, setup.Version}
			})
		},
	}
}

// processesFor asks only if there are rows of a table to fill.
func (s *session) processesFor(ctx context.Context, rows int) kafkaadmin.Processes {
	if rows == 0 || !s.forPeople() {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, processesTimeout)
	defer cancel()
	return s.admin.Processes(ctx)
}

func nodesProcesses(*pflag.FlagSet) command {
	return command{
		use: "processes", short: "List the processes of all services, with their machines and versions", examples: []string{"nodes processes"},
		run: func(ctx context.Context, s *session, _ []string) error {
			rows, err := reportRows(ctx, s, report.Processes, report.Query{})
			return list(s, "processes", rows, err, "ID MACHINE VERSION ZONE KIND", func(p report.Process) row {
				return row{p.ID, p.Machine, p.Version, p.Zone, p.Kind}
			})
		},
	}
}

func nodesQuorum(*pflag.FlagSet) command {
	return command{
		use: "quorum", short: "Show the controllers, and who follows the metadata log", examples: []string{"nodes quorum"},
		run: func(ctx context.Context, s *session, _ []string) error {
			members, err := s.admin.Quorum(ctx)
			processes := s.processesFor(ctx, len(members))
			return list(s, "controllers", members, err, quorumHeader+" MACHINE VERSION", func(m kafkaadmin.QuorumMember) row {
				setup := processes.Setup(report.ControllerKind, m.ID)
				if m.Role == "observer" {
					setup = processes.Setup(report.NodeKind, m.ID)
				}
				return append(quorumRow(m), setup.Machine, setup.Version)
			})
		},
	}
}

const quorumHeader = "NODE ROLE END-OFFSET LAG SINCE-CAUGHT-UP"

func quorumRow(m kafkaadmin.QuorumMember) row {
	return row{m.ID, m.Role, m.EndOffset, m.Lag, since(m.LastCaughtUp)}
}

func nodesRemoveController(*pflag.FlagSet) command {
	return command{
		use: "remove-controller NODE", short: "Take a controller out of the quorum, after a preview", destructive: true,
		long: "The controller then exits. With an external etcd, stop it first. This sets kraft.version=1, which cannot be undone; its\n" +
			"only effect is that the voters can change.",
		examples: []string{"nodes remove-controller 4 --execute"},
		previews: true,
		run: func(ctx context.Context, s *session, args []string) error {
			ids, err := parseNodes(args)
			if err != nil || len(ids) != 1 {
				return usagef("%q is not the id of one controller", args[0])
			}
			voter, err := s.admin.CheckControllerRemoval(ctx, ids[0])
			if err == nil && s.execute {
				err = s.admin.RemoveController(ctx, voter)
			}
			if err != nil {
				return err
			}
			defer s.previewNote(s.execute)
			status := map[bool]string{true: "removed", false: "to remove"}[s.execute]
			shown := table{header: quorumHeader + " STATUS", rows: []row{append(quorumRow(voter), status)}}
			return s.print(change[kafkaadmin.QuorumMember]{s.execute, []kafkaadmin.QuorumMember{voter}}, shown)
		},
	}
}

func parseNodes(args []string) ([]int32, error) {
	ids, err := lists.Try(args, kafkaadmin.ParseIDs)
	return slices.Concat(ids...), asUsage(err)
}

func nodesLogDirs(f *pflag.FlagSet) command {
	replicas := f.Bool("replicas", false, "list the replicas instead, the largest first")
	topics := f.StringArrayP("topic", "t", nil, "list the replicas of the topics that match `PATTERN`; repeatable")
	return command{
		use: "log-dirs [NODE...]", short: "Show how full the log directories of the live nodes are, and with what",
		examples: []string{"nodes log-dirs", "nodes log-dirs 2 --replicas | head"}, complete: nodeIDs,
		run: func(ctx context.Context, s *session, args []string) error {
			ids, err := parseNodes(args)
			if err != nil {
				return err
			}
			dirs, err := s.admin.LogDirs(ctx)
			dirs = slices.DeleteFunc(dirs, func(d kafkaadmin.LogDir) bool { return len(ids) > 0 && !slices.Contains(ids, d.Node) })
			for _, id := range ids {
				if err == nil && !slices.ContainsFunc(dirs, func(d kafkaadmin.LogDir) bool { return d.Node == id }) {
					err = fmt.Errorf("there is no live node %d: see 'chancery nodes list'", id)
				}
			}
			if !*replicas && len(*topics) == 0 {
				return list(s, "log directories", dirs, err, "NODE STATE REPLICAS SIZE FREE TOTAL USED PATH | ERROR", logDirRow)
			}
			all := matching(s.shownTenants, kafkaadmin.ReplicasOf(dirs), *topics, func(r kafkaadmin.Replica) string { return r.Topic })
			largestFirst(all, func(r kafkaadmin.Replica) *int64 { return &r.SizeBytes })
			return list(s, "replicas", all, err, "PARTITION NODE SIZE PATH | OFFSET-LAG FUTURE", func(r kafkaadmin.Replica) row {
				return row{r.Shown(), r.Node, size(r.SizeBytes), r.Path, r.OffsetLag, r.Future}
			})
		},
	}
}

func logDirRow(d kafkaadmin.LogDir) row {
	state := "online"
	used := ""
	free := orUnknown(d.FreeBytes)
	total := orUnknown(d.TotalBytes)
	switch {
	case d.Error != "":
		state = "offline"
	case d.Hung:
		state = "hung"
	case d.Cordoned:
		state = "cordoned"
	}
	if share := d.UsedShare(); share >= 0 {
		used = percent(share)
	}
	return row{d.Node, state, d.ReplicaCount, size(d.SizeBytes), size(free), size(total), used, d.Path, d.Error}
}

func percent(share float64) string { return fmt.Sprintf("%.0f%%", 100*share) }

func nodesElectLeaders(f *pflag.FlagSet) command {
	unclean := f.Bool("unclean", false, "instead let any live replica lead an offline partition; the records that it lacks are lost")
	return command{
		use: "elect-leaders [TOPIC[:PARTITIONS]...]", short: "Move leadership back to the preferred replicas",
		long:     "In a protected context it asks only with --unclean.",
		examples: []string{"nodes elect-leaders", "nodes elect-leaders --unclean orders:3"}, destructive: true, complete: topicNames,
		cost: func(ctx context.Context, s *session, args []string) (kafkaadmin.Cost, error) {
			if !*unclean {
				return kafkaadmin.Cost{}, nil
			}
			selections, err := s.selections(ctx, args...)
			if err != nil {
				return kafkaadmin.Cost{}, err
			}
			partitions, err := s.admin.Partitions(ctx, selections...)
			offline := slices.DeleteFunc(partitions, func(p kafkaadmin.Partition) bool { return p.Leader >= 0 })
			return s.admin.Cost(ctx, kafkaadmin.AbandonLosses(offline, kafkaadmin.UncleanCause)...), err
		},
		run: after((*session).selections, func(ctx context.Context, s *session, selections []kafkaadmin.Selection) error {
			if s.dryRun {
				partitions, err := s.admin.PlanElections(ctx, *unclean, selections...)
				return s.done("PARTITION", statusValid, err, mapped(partitions, kafkaadmin.Partition.Name)...)
			}
			elected, err := s.admin.ElectLeaders(ctx, *unclean, selections...)
			return s.done("PARTITION", "elected", err, mapped(elected, kafkaadmin.TopicPartition.Name)...)
		}),
	}
}

func nodesUnregister(f *pflag.FlagSet) command {
	force := f.Bool("force", false, "even if it is live or has replicas")
	return command{
		use: "unregister NODE", short: "Remove a node that is drained and stopped",
		examples: []string{"nodes unregister 4"}, destructive: true, complete: nodeIDs,
		cost: func(ctx context.Context, s *session, args []string) (kafkaadmin.Cost, error) {
			ids, err := parseNodes(args)
			if err != nil || !*force {
				return kafkaadmin.Cost{}, err
			}
			partitions, err := s.admin.Partitions(ctx)
			stranded := slices.DeleteFunc(partitions, func(p kafkaadmin.Partition) bool {
				othersInSync := slices.ContainsFunc(p.ISR, func(id int32) bool { return !slices.Contains(ids, id) })
				return othersInSync || !slices.ContainsFunc(p.Replicas, func(id int32) bool { return slices.Contains(ids, id) })
			})
			return s.admin.Cost(ctx, kafkaadmin.AbandonLosses(stranded, "no other node has a replica that is in sync")...), err
		},
		run: func(ctx context.Context, s *session, args []string) error {
			nodes, err := s.admin.Nodes(ctx)
			if err != nil {
				return err
			}
			ids, err := parseNodes(args)
			if err != nil || len(ids) != 1 {
				return usagef("%q is not the id of one node", args[0])
			}
			switch i := slices.IndexFunc(nodes, func(n kafkaadmin.Node) bool { return n.ID == ids[0] }); {
			case i < 0 && s.dryRun:
				return fmt.Errorf("there is no node %d: see 'chancery nodes list'", ids[0])
			case i < 0 || *force:
			case nodes[i].Replicas > 0:
				return fmt.Errorf("node %d has %s: first run 'chancery nodes drain %[1]d', or add --force", ids[0], count(nodes[i].Replicas, "replica"))
			case !nodes[i].Fenced:
				return fmt.Errorf("node %d is live: first stop it, or add --force", ids[0])
			}
			err = s.unlessDryRun(func() error { return s.admin.Unregister(ctx, ids[0]) })
			return s.doneUnless(err, "NODE", "unregistered", args[0])
		},
	}
}
