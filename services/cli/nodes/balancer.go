package nodes

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/base/phrase"
	"chancery.example/chancery.git/services/cli/flags"
	"chancery.example/chancery.git/services/cli/output"
	"chancery.example/chancery.git/services/cli/session"
	"chancery.example/chancery.git/services/extensions/balance"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/extensions/tenantname"
)

// balanceView is the balancer's report, or the client's own plan for a cluster in which no balancer plans.
type balanceView struct {
	balance.Status
	PlannedInClient bool `json:"planned_in_client"`
}

// viewBalance returns the balancer's status, with the changes of a preview imagined if that is not nil. If the cluster has no balancer, or
// has it off, the client makes the plan itself.
func viewBalance(ctx context.Context, s *session.Session, preview *balance.Preview, limit int) (balanceView, error) {
	status, err := s.Admin.Balancer(ctx, preview, limit)
	if !lacksBalancer(&status, err) {
		return balanceView{Status: status}, err
	}
	if preview == nil {
		preview = &balance.Preview{}
	}
	if len(preview.Drain) == 0 || len(preview.AddNodes) > 0 {
		preview.Balance = new(true)
	}
	status.Plan, err = s.Admin.Propose(ctx, *preview)
	if err != nil {
		return balanceView{}, err
	}
	for i := range status.Moves {
		status.Moves[i].Waits = "no balancer is running"
	}
	status.Mode = balance.Off
	status.Planned = balance.Totals(status.Moves)
	status.Refusal = ""
	if limit > 0 {
		status.Moves = status.Moves[:min(limit, len(status.Moves))]
	}
	return balanceView{status, true}, nil
}

func lacksBalancer(status *balance.Status, err error) bool {
	return errors.Is(err, report.ErrUnsupported) || (err == nil && status.Mode == balance.Off)
}

func plannedTotal(status *balance.Status) (total balance.Total) {
	for _, t := range status.Planned {
		total.Moves += t.Moves
		total.Bytes += t.Bytes
		total.Waiting += t.Waiting
	}
	return total
}

func moveName(m *balance.Move) tenantname.Name {
	return kafkaadmin.TopicPartition{Topic: m.Topic, Partition: m.Partition}.Shown()
}

func moveTarget(m *balance.Move) any {
	if m.Dir != nil {
		return fmt.Sprintf("%d:%s", m.Dir.Node, m.Dir.Path)
	}
	return m.To
}

func obstacleText(o balance.Obstacle) tenantname.Shower {
	if o.Partitions == 0 || len(o.Examples) == 0 {
		return tenantname.Message(o.Text)
	}
	return tenantname.Textf("%s (%s, such as %s)",
		tenantname.Message(strings.TrimSuffix(o.Text, ".")), phrase.Count(o.Partitions, "partition"), tenantname.Name(o.Examples[0]))
}

func obstacleTable(obstacles []balance.Obstacle) output.Table {
	return output.TableOf(obstacles, "GOAL OBSTACLE", func(o balance.Obstacle) output.Row { return output.Row{o.Goal, obstacleText(o)} })
}

func balancerStatus(*pflag.FlagSet) session.Command {
	return session.Command{
		Use: "status", Short: "Show each node's load, the running moves, and what stands in the way",
		Long:     "SHARE is what a node would have if all were even. TRAFFIC is that of clients, on the partitions that a node should lead.",
		Examples: []string{"balancer status", "balancer status -o json"},
		Run: func(ctx context.Context, s *session.Session, _ []string) error {
			v, err := viewBalance(ctx, s, nil, defaultPlanRows)
			if err != nil {
				return err
			}
			defer noteWaiting(s, &v)
			mode := string(v.Mode)
			if v.Paused {
				mode += ", paused"
			}
			summary := output.Fields("MODE RUNNING PLANNED TO-COPY RATE TIME-LEFT",
				output.Row{mode, len(v.Running), plannedTotal(&v.Status).Moves, phrase.SizeCell(v.BytesToCopy()), output.PerSecond(v.BytesPerSec), output.Estimate(v.SecondsLeft)})
			header, cells := session.WithPools(v.Nodes, poolOfBalance, "NODE STATE ZONE REPLICAS SHARE PREFERRED-LEADERS SIZE TRAFFIC DISK-USED | LEAVING-BY", func(n balance.NodeBalance) output.Row {
				used := ""
				if n.TotalBytes > 0 {
					used = output.Percent(1 - float64(n.FreeBytes)/float64(n.TotalBytes))
				}
				traffic := ""
				if !n.Down { // The balancer counts a partition's traffic for its preferred leader, whoever leads it.
					traffic = output.PerSecond(n.Now.LeaderBytesPerSec)
				}
				return output.Row{n.ID, n.ShownState(), n.Rack, n.Now.Replicas, n.Share.Replicas, n.Now.Leaders, phrase.SizeCell(n.Now.Bytes), traffic, used, n.LeavingBy}
			})
			nodes := output.TableOf(v.Nodes, header, cells)
			running := output.TableOf(v.Running, "PARTITION FROM TO TO-COPY RATE TIME-LEFT REASON", func(r balance.Running) output.Row {
				return output.Row{moveName(&r.Move), r.From, moveTarget(&r.Move), phrase.SizeCell(r.BytesLeft), output.PerSecond(r.BytesPerSec), output.Estimate(r.SecondsLeft), r.Reason}
			})
			if s.Format == output.FormatName {
				return s.Print(v, running)
			}
			planned := output.TableOf(v.Planned, "GOAL PLANNED TO-COPY WAITING", func(t balance.Total) output.Row {
				return output.Row{t.Goal, t.Moves, phrase.SizeCell(t.Bytes), t.Waiting}
			})
			return s.Print(v, summary, nodes, running, planned, topicWishes(&v.Status), obstacleTable(v.Obstacles))
		},
	}
}

// topicWishes lists the topics with a replication factor to reach, or with manual placements.
func topicWishes(status *balance.Status) output.Table {
	topics := slices.AppendSeq(slices.Collect(maps.Keys(status.Targets)), maps.Keys(status.Manual))
	return output.TableOf(lists.Distinct(topics), "TOPIC TARGET-REPLICAS MANUALLY-PLACED", func(topic string) output.Row {
		if target, ok := status.Targets[topic]; ok {
			return output.Row{tenantname.Name(topic), target, status.Manual[topic]}
		}
		return output.Row{tenantname.Name(topic), nil, status.Manual[topic]}
	})
}

// noteWaiting says why planned moves do not start, and how to start them.
func noteWaiting(s *session.Session, v *balanceView) {
	switch total := plannedTotal(&v.Status); {
	case v.PlannedInClient:
		s.Note("No balancer is running, so this command made the plan. 'chancery nodes balance' and 'chancery nodes drain' carry plans out.")
	case v.Paused:
		s.Note("The balancer is paused. To go on: %s", s.Suggest("chancery balancer resume"))
	case total.Waiting > 0:
		s.Note("%d of the planned moves will not start yet. To start them now: %s", total.Waiting, s.Suggest("chancery nodes balance --execute"))
	}
}

const defaultPlanRows = 20

func balancerPlan(f *pflag.FlagSet) session.Command {
	var preview balance.Preview
	f.Func("without", "imagine that the `NODES` leave; repeatable", func(text string) error {
		ids, err := kafkaadmin.ParseIDs(text)
		preview.Drain = append(preview.Drain, ids...)
		return err
	})
	f.Func("add-node", "imagine a new node in a rack, as `rack=NAME`, or rack= for none; repeatable", func(text string) error {
		rack, ok := strings.CutPrefix(text, "rack=")
		if !ok {
			return errors.New("expected rack=NAME, or rack= for a node without a rack")
		}
		preview.AddNodes = append(preview.AddNodes, rack)
		return nil
	})
	pool := poolFlag(f, "imagine the new nodes in the pool `NAME`")
	limit := f.IntP("limit", "n", defaultPlanRows, "show the first `N` moves, or all for 0")
	return session.Command{
		Use: "plan", Short: "Show the moves that come next, or those that other nodes would bring",
		Long:     "It changes nothing. An imagined node gets the next id, and the mean disk of the others.",
		Examples: []string{"balancer plan", "balancer plan --without 4 --add-node rack=b", "balancer plan --limit 0 -o json"},
		Run: func(ctx context.Context, s *session.Session, _ []string) error {
			if *limit < 0 {
				return session.Usagef("--limit %d: expected 0 for all, or more", *limit)
			}
			preview.AddToPool = *pool
			var imagined *balance.Preview
			if len(preview.Drain)+len(preview.AddNodes) > 0 {
				imagined = &preview
			}
			v, err := viewBalance(ctx, s, imagined, *limit)
			if err != nil {
				return err
			}
			return printPlan(s, &v, imagined != nil)
		},
	}
}

func printPlan(s *session.Session, v *balanceView, imagined bool) error {
	moves := output.TableOf(v.Moves, "PARTITION FROM TO TO-COPY REASON | GOAL URGENCY WAITS", func(m balance.Move) output.Row {
		return output.Row{moveName(&m), m.From, moveTarget(&m), phrase.SizeCell(m.Bytes), m.Reason, m.Goal, m.Urgency, m.Waits}
	})
	header, cells := session.WithPools(v.Nodes, poolOfBalance, "NODE STATE ZONE REPLICAS AFTER PREFERRED-LEADERS AFTER SIZE AFTER", func(n balance.NodeBalance) output.Row {
		if n.Imagined {
			n.State = "imagined"
		}
		return output.Row{n.ID, n.ShownState(), n.Rack, n.Now.Replicas, n.After.Replicas, n.Now.Leaders, n.After.Leaders, phrase.SizeCell(n.Now.Bytes), phrase.SizeCell(n.After.Bytes)}
	})
	nodes := output.TableOf(v.Nodes, header, cells)
	if err := s.Print(*v, moves, nodes, obstacleTable(v.Obstacles)); err != nil {
		return err
	}
	total := plannedTotal(&v.Status)
	switch {
	case v.Refusal != "":
		return errors.New("this would be refused: " + v.Refusal)
	case total.Moves == 0:
		s.Note("No move is planned.")
		return nil
	case len(v.Moves) < total.Moves && len(v.Moves) == report.MaxMoves:
		s.Say("The first %d of %d moves; the balancer lists no more.", len(v.Moves), total.Moves)
	case len(v.Moves) < total.Moves:
		s.Say("The first %d of %d moves; --limit 0 shows all.", len(v.Moves), total.Moves)
	}
	s.Note("%s, %s to copy.", phrase.Count(total.Moves, "move"), phrase.SizeCell(total.Bytes))
	if !imagined {
		noteWaiting(s, v)
	}
	return nil
}

func balancerPause(*pflag.FlagSet) session.Command {
	return session.Command{
		Use: "pause", Short: "Keep the balancer from starting any move",
		Long:     "Running moves go on to their end. Repairs and drains wait too.",
		Examples: []string{"balancer pause"}, Risky: true, Run: setPaused(true, "paused"),
		RequiredRole: kafkaadmin.Operator,
	}
}

func balancerResume(*pflag.FlagSet) session.Command {
	return session.Command{
		Use: "resume", Short: "Let the balancer start moves again",
		Examples: []string{"balancer resume"}, Risky: true, Run: setPaused(false, "resumed"),
		RequiredRole: kafkaadmin.Operator,
	}
}

func setPaused(pause bool, outcome string) session.Runner {
	return func(ctx context.Context, s *session.Session, _ []string) error {
		status, err := changeBalancer(ctx, s, balance.Change{Pause: &pause})
		if pause && len(status.Running) > 0 {
			defer s.Note("%s still running.", phrase.Count(len(status.Running), "move"))
		}
		return s.DoneUnless(err, "NAME", outcome, "balancer")
	}
}

func balancerModes(context.Context, *session.Session, []string) []string {
	return []string{string(balance.Off), string(balance.Advise), string(balance.Repair), string(balance.Full)}
}

func balancerMode(*pflag.FlagSet) session.Command {
	return session.Command{
		Use: "mode MODE", Short: "Set what the balancer does automatically",
		Long: "off plans nothing. advise plans, but moves only what you ask for. repair also rebuilds replicas, repairs racks, relieves disks\n" +
			"and fills new nodes. full also rebalances partitions by load. It sets the cluster-wide config balancer.mode.",
		Examples: []string{"balancer mode full"}, Destructive: true, Complete: balancerModes,
		Unchecked: kafkaadmin.UncheckedOnCluster,
		Run: func(ctx context.Context, s *session.Session, args []string) error {
			if modes := balancerModes(ctx, s, nil); !slices.Contains(modes, args[0]) {
				return session.Usagef("%q is not a mode: expected %s", args[0], flags.OneOf(modes))
			}
			if s.DryRun {
				_, err := s.Admin.Balancer(ctx, nil, 1)
				return s.DoneUnless(err, "NAME", session.StatusValid, "balancer")
			}
			return s.DoneUnless(s.Admin.SetBalancerMode(ctx, balance.Mode(args[0])), "NAME", args[0], "balancer")
		},
	}
}

func balancerRelease(f *pflag.FlagSet) session.Command {
	all := f.Bool("all", false, "release the partitions of all topics")
	return session.Command{
		Use: "release [TOPIC...]", Short: "Let the balancer move partitions that were placed by hand",
		Long:     "A partition that you or another tool has reassigned stays there, unless a node dies or leaves, or a disk fills.",
		Examples: []string{"balancer release orders", "balancer release --all"}, Destructive: true, Complete: session.TopicNames,
		RequiredRole: kafkaadmin.Operator,
		Run: func(ctx context.Context, s *session.Session, args []string) error {
			if *all == (len(args) > 0) {
				return session.Usagef("expected either topics or --all")
			}
			f, err := s.FindTopics(ctx, args...)
			if err != nil {
				return err
			}
			before, err := s.Admin.Balancer(ctx, nil, 1)
			if err == nil {
				_, err = changeBalancer(ctx, s, balance.Change{Release: f.Names, ReleaseAll: *all})
			}
			named := func(topic string) bool { return *all || slices.Contains(f.Names, topic) }
			return s.DoneUnless(err, "TOPIC", "released", lists.Filter(slices.Sorted(maps.Keys(before.Manual)), named)...)
		},
	}
}

func balancerCancel(*pflag.FlagSet) session.Command {
	return session.Command{
		Use: "cancel [TOPIC...]", Short: "Withdraw 'nodes balance', or 'topics set-replicas' for topics",
		Long:     "Running moves go on to their end, and nothing moves back. 'chancery nodes undrain' withdraws a drain.",
		Examples: []string{"balancer cancel", "balancer cancel orders"}, Risky: true, Complete: session.TopicNames,
		RequiredRole: kafkaadmin.Operator,
		Run: func(ctx context.Context, s *session.Session, args []string) error {
			f, err := s.FindTopics(ctx, args...)
			if err != nil {
				return err
			}
			change := replicasChange(f.Names, 0)
			if len(args) == 0 {
				change.Balance = new(false)
				f.Names = []string{"balance"}
			}
			_, err = changeBalancer(ctx, s, change)
			return s.DoneUnless(err, "NAME", "withdrawn", f.Names...)
		},
	}
}
