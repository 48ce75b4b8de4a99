package cli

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
	"chancery.example/chancery.git/services/extensions/balance"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/extensions/tenantname"
)

// balanceView is the balancer's report, or the client's own plan for a cluster in which no balancer plans.
type balanceView struct {
	balance.Status
	PlannedInClient bool `json:"planned_in_client"`
}

// viewBalance takes a preview that may be nil.
func (s *session) viewBalance(ctx context.Context, preview *balance.Preview, limit int) (balanceView, error) {
	status, err := s.admin.Balancer(ctx, preview, limit)
	if !lacksBalancer(&status, err) {
		return balanceView{Status: status}, err
	}
	if preview == nil {
		preview = &balance.Preview{}
	}
	if len(preview.Drain) == 0 || len(preview.AddNodes) > 0 {
		preview.Balance = new(true)
	}
	status.Plan, err = s.admin.Propose(ctx, *preview)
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
	return errors.Is(err, report.ErrUnsupported) || err == nil && status.Mode == balance.Off
}

func plannedTotal(status *balance.Status) (total balance.Total) {
	for _, t := range status.Planned {
		total.Moves = total.Moves + t.Moves
		total.Bytes = total.Bytes + t.Bytes
		total.Waiting = total.Waiting + t.Waiting
	}
	return total
}

// estimate is empty for the 0 that means unknown.
func estimate(seconds float64) string {
	if seconds <= 0 {
		return ""
	}
	return age(max(1, seconds))
}

func perSecond(bytes float64) string { return size(bytes) + "/s" }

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
		tenantname.Message(strings.TrimSuffix(o.Text, ".")), count(o.Partitions, "partition"), tenantname.Name(o.Examples[0]))
}

func obstacleTable(obstacles []balance.Obstacle) table {
	return tableOf(obstacles, "GOAL OBSTACLE", func(o balance.Obstacle) row { return row{o.Goal, obstacleText(o)} })
}

func balancerStatus(*pflag.FlagSet) command {
	return command{
		use: "status", short: "Show each node's load, the running moves, and what stands in the way",
		long:     "SHARE is what a node would have if all were even. TRAFFIC is that of clients, on the partitions that a node should lead.",
		examples: []string{"balancer status", "balancer status -o json"},
		run: func(ctx context.Context, s *session, _ []string) error {
			v, err := s.viewBalance(ctx, nil, defaultPlanRows)
			if err != nil {
				return err
			}
			defer s.noteWaiting(&v)
			mode := string(v.Mode)
			if v.Paused {
				mode += ", paused"
			}
			summary := fields("MODE RUNNING PLANNED TO-COPY RATE TIME-LEFT",
				row{mode, len(v.Running), plannedTotal(&v.Status).Moves, size(v.BytesLeft), perSecond(v.BytesPerSec), estimate(v.SecondsLeft)})
			nodes := tableOf(v.Nodes, "NODE STATE ZONE REPLICAS SHARE LEADERS SIZE TRAFFIC DISK-USED | LEAVING-BY", func(n balance.NodeBalance) row {
				used := ""
				if n.TotalBytes > 0 {
					used = percent(1 - float64(n.FreeBytes)/float64(n.TotalBytes))
				}
				return row{n.ID, n.State, n.Rack, n.Now.Replicas, n.Share.Replicas, n.Now.Leaders, size(n.Now.Bytes), perSecond(n.Now.LeaderBytesPerSec), used, n.LeavingBy}
			})
			running := tableOf(v.Running, "PARTITION FROM TO TO-COPY RATE TIME-LEFT REASON", func(r balance.Running) row {
				return row{moveName(&r.Move), r.From, moveTarget(&r.Move), size(r.BytesLeft), perSecond(r.BytesPerSec), estimate(r.SecondsLeft), r.Reason}
			})
			if s.format == formatName {
				return s.print(v, running)
			}
			planned := tableOf(v.Planned, "GOAL PLANNED TO-COPY WAITING", func(t balance.Total) row { return row{t.Goal, t.Moves, size(t.Bytes), t.Waiting} })
			return s.print(v, summary, nodes, running, planned, topicWishes(&v.Status), obstacleTable(v.Obstacles))
		},
	}
}

// topicWishes lists the topics with a replication factor to reach, or with manual placements.
func topicWishes(status *balance.Status) table {
	topics := slices.AppendSeq(slices.Collect(maps.Keys(status.Targets)), maps.Keys(status.Manual))
	return tableOf(lists.Distinct(topics), "TOPIC TARGET-REPLICAS MANUALLY-PLACED", func(topic string) row {
		if target, ok := status.Targets[topic]; ok {
			return row{tenantname.Name(topic), target, status.Manual[topic]}
		}
		return row{tenantname.Name(topic), nil, status.Manual[topic]}
	})
}

// noteWaiting says why planned moves do not start, and how to start them.
func (s *session) noteWaiting(v *balanceView) {
	switch total := plannedTotal(&v.Status); {
	case v.PlannedInClient:
		s.note("No balancer is running, so this command made the plan. 'chancery nodes balance' and 'chancery nodes drain' carry plans out.")
	case v.Paused:
		s.note("The balancer is paused. To go on: %s", s.suggest("chancery balancer resume"))
	case total.Waiting > 0:
		s.note("%d of the planned moves will not start yet. To start them now: %s", total.Waiting, s.suggest("chancery nodes balance --execute"))
	}
}

const defaultPlanRows = 20

func balancerPlan(f *pflag.FlagSet) command {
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
	limit := f.IntP("limit", "n", defaultPlanRows, "show the first `N` moves, or all for 0")
	return command{
		use: "plan", short: "Show the moves that come next, or those that other nodes would bring",
		long:     "It changes nothing. An imagined node gets the next id, and the mean disk of the others.",
		examples: []string{"balancer plan", "balancer plan --without 4 --add-node rack=b", "balancer plan --limit 0 -o json"},
		run: func(ctx context.Context, s *session, _ []string) error {
			if *limit < 0 {
				return usagef("--limit %d: expected 0 for all, or more", *limit)
			}
			var imagined *balance.Preview
			if len(preview.Drain)+len(preview.AddNodes) > 0 {
				imagined = &preview
			}
			v, err := s.viewBalance(ctx, imagined, *limit)
			if err != nil {
				return err
			}
			return s.printPlan(&v, imagined != nil)
		},
	}
}

func (s *session) printPlan(v *balanceView, imagined bool) error {
	moves := tableOf(v.Moves, "PARTITION FROM TO TO-COPY REASON | GOAL URGENCY WAITS", func(m balance.Move) row {
		return row{moveName(&m), m.From, moveTarget(&m), size(m.Bytes), m.Reason, m.Goal, m.Urgency, m.Waits}
	})
	nodes := tableOf(v.Nodes, "NODE STATE ZONE REPLICAS AFTER LEADERS AFTER SIZE AFTER", func(n balance.NodeBalance) row {
		if n.Imagined {
			n.State = "imagined"
		}
		return row{n.ID, n.State, n.Rack, n.Now.Replicas, n.After.Replicas, n.Now.Leaders, n.After.Leaders, size(n.Now.Bytes), size(n.After.Bytes)}
	})
	if err := s.print(*v, moves, nodes, obstacleTable(v.Obstacles)); err != nil {
		return err
	}
	total := plannedTotal(&v.Status)
	switch {
	case v.Refusal != "":
		return errors.New("this would be refused: " + v.Refusal)
	case total.Moves == 0:
		s.note("No move is planned.")
		return nil
	case len(v.Moves) < total.Moves && len(v.Moves) == report.MaxMoves:
		s.say("The first %d of %d moves; the balancer lists no more.", len(v.Moves), total.Moves)
	case len(v.Moves) < total.Moves:
		s.say("The first %d of %d moves; --limit 0 shows all.", len(v.Moves), total.Moves)
	}
	s.note("%s, %s to copy.", count(total.Moves, "move"), size(total.Bytes))
	if !imagined {
		s.noteWaiting(v)
	}
	return nil
}

func balancerPause(*pflag.FlagSet) command {
	return command{
		use: "pause", short: "Keep the balancer from starting any move",
		long:     "Running moves go on to their end. Repairs and drains wait too.",
		examples: []string{"balancer pause"}, risky: true, run: setPaused(true, "paused"),
	}
}

func balancerResume(*pflag.FlagSet) command {
	return command{
		use: "resume", short: "Let the balancer start moves again",
		examples: []string{"balancer resume"}, risky: true, run: setPaused(false, "resumed"),
	}
}

func setPaused(pause bool, outcome string) runner {
	return func(ctx context.Context, s *session, _ []string) error {
		status, err := s.changeBalancer(ctx, balance.Change{Pause: &pause})
		if pause && len(status.Running) > 0 {
			defer s.note("%s still running.", count(len(status.Running), "move"))
		}
		return s.doneUnless(err, "NAME", outcome, "balancer")
	}
}

func balancerModes(context.Context, *session, []string) []string {
	return []string{string(balance.Off), string(balance.Advise), string(balance.Repair), string(balance.Full)}
}

func balancerMode(*pflag.FlagSet) command {
	return command{
		use: "mode MODE", short: "Set what the balancer does automatically",
		long: "off plans nothing. advise plans, but moves only what you ask for. repair also rebuilds replicas, repairs racks, relieves disks\n" +
			"and fills new nodes. full also rebalances partitions by load. It sets the cluster-wide config balancer.mode.",
		examples: []string{"balancer mode full"}, destructive: true, complete: balancerModes,
		run: func(ctx context.Context, s *session, args []string) error {
			if modes := balancerModes(ctx, s, nil); !slices.Contains(modes, args[0]) {
				return usagef("%q is not a mode: expected %s", args[0], oneOf(modes))
			}
			if s.dryRun {
				_, err := s.admin.Balancer(ctx, nil, 1)
				return s.doneUnless(err, "NAME", statusValid, "balancer")
			}
			return s.doneUnless(s.admin.SetBalancerMode(ctx, balance.Mode(args[0])), "NAME", args[0], "balancer")
		},
	}
}

func balancerRelease(f *pflag.FlagSet) command {
	all := f.Bool("all", false, "release the partitions of all topics")
	return command{
		use: "release [TOPIC...]", short: "Let the balancer move partitions that were placed by hand",
		long:     "A partition that you or another tool has reassigned stays there, unless a node dies or leaves, or a disk fills.",
		examples: []string{"balancer release orders", "balancer release --all"}, destructive: true, complete: topicNames,
		run: func(ctx context.Context, s *session, args []string) error {
			if *all == (len(args) > 0) {
				return usagef("expected either topics or --all")
			}
			f, err := s.findTopics(ctx, args...)
			if err != nil {
				return err
			}
			before, err := s.admin.Balancer(ctx, nil, 1)
			if err == nil {
				_, err = s.changeBalancer(ctx, balance.Change{Release: f.names, ReleaseAll: *all})
			}
			named := func(topic string) bool { return *all || slices.Contains(f.names, topic) }
			return s.doneUnless(err, "TOPIC", "released", lists.Filter(slices.Sorted(maps.Keys(before.Manual)), named)...)
		},
	}
}

func balancerCancel(*pflag.FlagSet) command {
	return command{
		use: "cancel [TOPIC...]", short: "Withdraw 'nodes balance', or 'topics set-replicas' for topics",
		long:     "Running moves go on to their end, and nothing moves back. 'chancery nodes undrain' withdraws a drain.",
		examples: []string{"balancer cancel", "balancer cancel orders"}, risky: true, complete: topicNames,
		run: func(ctx context.Context, s *session, args []string) error {
			f, err := s.findTopics(ctx, args...)
			if err != nil {
				return err
			}
			change := replicasChange(f.names, 0)
			if len(args) == 0 {
				change.Balance = new(false)
				f.names = []string{"balance"}
			}
			_, err = s.changeBalancer(ctx, change)
			return s.doneUnless(err, "NAME", "withdrawn", f.names...)
		},
	}
}
