package nodes

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/base/phrase"
	"chancery.example/chancery.git/services/cli/output"
	"chancery.example/chancery.git/services/cli/session"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/nodepool"
)

// processesTimeout keeps two columns from holding up a list, as they would while no broker is live.
const processesTimeout = 2 * time.Second

func liveness(fenced bool) string {
	if fenced {
		return "fenced"
	}
	return "live"
}

func nodesList(*pflag.FlagSet) session.Command {
	return session.Command{
		Use: "list", Short: "List the storage nodes, which clients see as brokers", Examples: []string{"nodes list"},
		Run: func(ctx context.Context, s *session.Session, _ []string) error {
			nodes, err := s.Admin.Nodes(ctx)
			processes := processesFor(ctx, s, len(nodes))
			processes.AddDrains(nodes)
			processes.AddPools(nodes)
			defer noteDrained(s, nodes)
			poolOf := func(n kafkaadmin.Node) nodepool.Name { return n.Pool }
			header, cells := session.WithPools(nodes, poolOf, "NODE STATE ADDRESS ZONE LEADERS REPLICAS OUT-OF-SYNC MACHINE VERSION", func(n kafkaadmin.Node) output.Row {
				setup := processes.Setup(report.NodeKind, n.ID)
				return output.Row{n.ID, nodeState(n), n.Address, n.Rack, n.Leaders, n.Replicas, n.OutOfSync, setup.Machine, setup.Version}
			})
			return session.List(s, "nodes", nodes, err, header, cells)
		},
	}
}

// nodeState has no spaces, so that the columns can be split at them.
func nodeState(n kafkaadmin.Node) string {
	var states []string
	if n.Fenced || n.Drain == "" {
		states = append(states, liveness(n.Fenced))
	}
	if n.Drain != "" {
		states = append(states, string(n.Drain))
	}
	if n.Demoted {
		states = append(states, "demoted")
	}
	return strings.Join(states, ",")
}

func noteDrained(s *session.Session, nodes []kafkaadmin.Node) {
	for _, n := range nodes {
		if n.Drain == report.Drained && !n.Fenced {
			s.Note("Node %d is drained, and can be stopped.", n.ID)
		}
	}
}

// processesFor asks only if there are rows to fill.
func processesFor(ctx context.Context, s *session.Session, rows int) kafkaadmin.Processes {
	if rows == 0 || s.Format == output.FormatName {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, processesTimeout)
	defer cancel()
	return s.Admin.Processes(ctx)
}

func nodesProcesses(*pflag.FlagSet) session.Command {
	return session.Command{
		Use: "processes", Short: "List the processes of all services, with their machines and versions", Examples: []string{"nodes processes"},
		Run: func(ctx context.Context, s *session.Session, _ []string) error {
			rows, err := session.ReportRows(ctx, s, report.Processes, report.Query{})
			return session.List(s, "processes", rows, err, "ID MACHINE VERSION ZONE KIND", func(p report.Process) output.Row {
				return output.Row{p.ID, p.Machine, p.Version, p.Zone, p.Kind}
			})
		},
	}
}

func nodesQuorum(*pflag.FlagSet) session.Command {
	return session.Command{
		Use: "quorum", Short: "Show the controllers, and who follows the metadata log", Examples: []string{"nodes quorum"},
		Run: func(ctx context.Context, s *session.Session, _ []string) error {
			members, err := s.Admin.Quorum(ctx)
			processes := processesFor(ctx, s, len(members))
			for _, m := range lists.Filter(members, kafkaadmin.QuorumMember.Silent) {
				s.Say("warning: controller %d is down, or the active one does not hear from it", m.ID)
			}
			return session.List(s, "controllers", members, err, quorumHeader+" MACHINE VERSION", func(m kafkaadmin.QuorumMember) output.Row {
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

func quorumRow(m kafkaadmin.QuorumMember) output.Row {
	return output.Row{m.ID, m.Role, m.EndOffset, m.Lag, output.Since(m.LastCaughtUp)}
}

func nodesRemoveController(*pflag.FlagSet) session.Command {
	return session.Command{
		Use: "remove-controller NODE", Short: "Take a controller out of the quorum, after a preview", Destructive: true,
		Long: "The controller then exits. With an external etcd, stop it first. This sets kraft.version=1, which cannot be undone; its\n" +
			"only effect is that the voters can change.",
		Examples:     []string{"nodes remove-controller 4 --execute"},
		Previews:     true,
		RequiredRole: kafkaadmin.Operator,
		Run: func(ctx context.Context, s *session.Session, args []string) error {
			ids, err := parseNodes(args)
			if err != nil || len(ids) != 1 {
				return session.Usagef("%q is not the id of one controller", args[0])
			}
			voter, err := s.Admin.CheckControllerRemoval(ctx, ids[0])
			if err == nil && s.Execute {
				err = s.Admin.RemoveController(ctx, voter)
			}
			if err != nil {
				return err
			}
			defer s.PreviewNote(s.Execute)
			status := map[bool]string{true: "removed", false: "to remove"}[s.Execute]
			shown := output.Table{Header: quorumHeader + " STATUS", Rows: []output.Row{append(quorumRow(voter), status)}}
			return s.Print(output.Changes[kafkaadmin.QuorumMember]{Executed: s.Execute, Changes: []kafkaadmin.QuorumMember{voter}}, shown)
		},
	}
}

func parseNodes(args []string) ([]int32, error) {
	ids, err := lists.Try(args, kafkaadmin.ParseIDs)
	return slices.Concat(ids...), session.AsUsage(err)
}

func nodesLogDirs(f *pflag.FlagSet) session.Command {
	replicas := f.Bool("replicas", false, "list the replicas instead, the largest first")
	topics := f.StringArrayP("topic", "t", nil, "list the replicas of the topics that match `PATTERN`; repeatable")
	return session.Command{
		Use: "log-dirs [NODE...]", Short: "Show how full the log directories of the live nodes are, and with what",
		Examples: []string{"nodes log-dirs", "nodes log-dirs 2 --replicas | head"}, Complete: session.NodeIDs,
		Run: func(ctx context.Context, s *session.Session, args []string) error {
			ids, err := parseNodes(args)
			if err != nil {
				return err
			}
			dirs, err := s.Admin.LogDirs(ctx)
			dirs = slices.DeleteFunc(dirs, func(d kafkaadmin.LogDir) bool { return len(ids) > 0 && !slices.Contains(ids, d.Node) })
			for _, id := range ids {
				if err == nil && !slices.ContainsFunc(dirs, func(d kafkaadmin.LogDir) bool { return d.Node == id }) {
					err = fmt.Errorf("there is no live node %d: see 'chancery nodes list'", id)
				}
			}
			if !*replicas && len(*topics) == 0 {
				return session.List(s, "log directories", dirs, err, "NODE STATE REPLICAS SIZE FREE TOTAL USED PATH | ERROR", logDirRow)
			}
			all := session.Matching(s.ShownTenants, kafkaadmin.ReplicasOf(dirs), *topics, func(r kafkaadmin.Replica) string { return r.Topic })
			output.LargestFirst(all, func(r kafkaadmin.Replica) *int64 { return &r.SizeBytes })
			return session.List(s, "replicas", all, err, "PARTITION NODE SIZE PATH | OFFSET-LAG FUTURE", func(r kafkaadmin.Replica) output.Row {
				return output.Row{r.Shown(), r.Node, phrase.SizeCell(r.SizeBytes), r.Path, r.OffsetLag, r.Future}
			})
		},
	}
}

func logDirRow(d kafkaadmin.LogDir) output.Row {
	state := "online"
	used := ""
	free := output.OrUnknown(d.FreeBytes)
	total := output.OrUnknown(d.TotalBytes)
	switch {
	case d.Error != "":
		state = "offline"
	case d.Hung:
		state = "hung"
	case d.Cordoned:
		state = "cordoned"
	}
	if share := d.UsedShare(); share >= 0 {
		used = output.Percent(share)
	}
	return output.Row{d.Node, state, d.ReplicaCount, phrase.SizeCell(d.SizeBytes), phrase.SizeCell(free), phrase.SizeCell(total), used, d.Path, d.Error}
}

func nodesElectLeaders(f *pflag.FlagSet) session.Command {
	unclean := f.Bool("unclean", false, "instead let any live replica lead an offline partition; the records that it lacks are lost")
	return session.Command{
		Use: "elect-leaders [TOPIC[:PARTITIONS]...]", Short: "Move leadership back to the preferred replicas",
		Long:     "In a protected context it asks only with --unclean.",
		Examples: []string{"nodes elect-leaders", "nodes elect-leaders --unclean orders:3"}, Destructive: true, Complete: session.TopicNames,
		RequiredRole: kafkaadmin.Operator,
		Cost: func(ctx context.Context, s *session.Session, args []string) (kafkaadmin.Cost, error) {
			if !*unclean {
				return kafkaadmin.Cost{}, nil
			}
			selections, err := s.Selections(ctx, args...)
			if err != nil {
				return kafkaadmin.Cost{}, err
			}
			partitions, err := s.Admin.Partitions(ctx, selections...)
			offline := slices.DeleteFunc(partitions, func(p kafkaadmin.Partition) bool { return p.Leader >= 0 })
			return s.Admin.Cost(ctx, kafkaadmin.AbandonLosses(offline, kafkaadmin.UncleanCause)...), err
		},
		Run: session.After((*session.Session).Selections, func(ctx context.Context, s *session.Session, selections []kafkaadmin.Selection) error {
			if s.DryRun {
				partitions, err := s.Admin.PlanElections(ctx, *unclean, selections...)
				return s.Done("PARTITION", session.StatusValid, err, output.Map(partitions, kafkaadmin.Partition.Name)...)
			}
			elected, err := s.Admin.ElectLeaders(ctx, *unclean, selections...)
			return s.Done("PARTITION", "elected", err, output.Map(elected, kafkaadmin.TopicPartition.Name)...)
		}),
	}
}

func nodesUnregister(f *pflag.FlagSet) session.Command {
	force := f.Bool("force", false, "even if it is live or has replicas")
	return session.Command{
		Use: "unregister NODE", Short: "Remove a node that is drained and stopped",
		Examples: []string{"nodes unregister 4"}, Destructive: true, Complete: session.NodeIDs,
		RequiredRole: kafkaadmin.Operator,
		Cost: func(ctx context.Context, s *session.Session, args []string) (kafkaadmin.Cost, error) {
			ids, err := parseNodes(args)
			if err != nil || !*force {
				return kafkaadmin.Cost{}, err
			}
			partitions, err := s.Admin.Partitions(ctx)
			stranded := slices.DeleteFunc(partitions, func(p kafkaadmin.Partition) bool {
				othersInSync := slices.ContainsFunc(p.ISR, func(id int32) bool { return !slices.Contains(ids, id) })
				return othersInSync || !slices.ContainsFunc(p.Replicas, func(id int32) bool { return slices.Contains(ids, id) })
			})
			return s.Admin.Cost(ctx, kafkaadmin.AbandonLosses(stranded, "no other node has a replica that is in sync")...), err
		},
		Run: func(ctx context.Context, s *session.Session, args []string) error {
			nodes, err := s.Admin.Nodes(ctx)
			if err != nil {
				return err
			}
			ids, err := parseNodes(args)
			if err != nil || len(ids) != 1 {
				return session.Usagef("%q is not the id of one node", args[0])
			}
			switch i := slices.IndexFunc(nodes, func(n kafkaadmin.Node) bool { return n.ID == ids[0] }); {
			case i < 0 && s.DryRun:
				return fmt.Errorf("there is no node %d: see 'chancery nodes list'", ids[0])
			case i < 0 || *force:
			case nodes[i].Replicas > 0:
				return fmt.Errorf("node %d has %s: first run 'chancery nodes drain %[1]d', or add --force", ids[0], phrase.Count(nodes[i].Replicas, "replica"))
			case !nodes[i].Fenced:
				return fmt.Errorf("node %d is live: first stop it, or add --force", ids[0])
			}
			err = s.UnlessDryRun(func() error { return s.Admin.Unregister(ctx, ids[0]) })
			return s.DoneUnless(err, "NODE", "unregistered", args[0])
		},
	}
}
