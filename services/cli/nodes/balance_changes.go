package nodes

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"time"

	"github.com/spf13/pflag"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/admin/manifest"
	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/base/phrase"
	"chancery.example/chancery.git/services/cli/output"
	"chancery.example/chancery.git/services/cli/session"
	"chancery.example/chancery.git/services/extensions/balance"
	"chancery.example/chancery.git/services/extensions/report"
)

// This file has the commands that move replicas toward a goal: an empty node, an even load, or another replication factor. Each states
// its goal as a balance.Change. If the cluster has Chancery's balancer, that gets the change and makes the moves. Otherwise the same
// planner runs here, and the command starts ordinary reassignments. A movePlan has its change set only in the first case.

func nodesDrain(f *pflag.FlagSet) session.Command {
	var change balance.Change
	f.BoolVar(&change.AllowFewerRacks, "allow-fewer-racks", false, "even if partitions are then on fewer racks")
	f.StringVar(&change.By, "by", "", "store `NAME` with the marks, for 'undrain --by', and skip nodes that do not exist")
	return moveCommand(f, session.Command{
		Use: "drain NODE...", Short: "Move all replicas off nodes, after a preview",
		Long: "The nodes may be dead. They are marked as leaving, so they get no new replicas, and are unregistered once they are empty and stopped.\n" +
			"Without a balancer there is no such mark: drain a live node again just before you stop it.",
		Examples: []string{"nodes drain 4", "nodes drain 4 --throttle 50MiB --execute"}, Complete: session.NodeIDs,
		RequiredRole: kafkaadmin.Operator, Unchecked: manifest.UncheckedInMoves,
	}, func(ctx context.Context, s *session.Session, args []string) (_ movePlan, err error) {
		change.Drain, err = parseNodes(args)
		if err != nil {
			return movePlan{}, err
		}
		return planChange(ctx, s, change)
	})
}

func nodesUndrain(f *pflag.FlagSet) session.Command {
	var change balance.Change
	f.StringVar(&change.By, "by", "", "clear only the marks of 'drain --by `NAME`', and skip nodes that do not exist")
	return session.Command{
		Use: "undrain NODE...", Short: "Let leaving nodes stay, and get their share again",
		Examples: []string{"nodes undrain 4"}, Risky: true, Complete: session.NodeIDs,
		RequiredRole: kafkaadmin.Operator,
		Run: func(ctx context.Context, s *session.Session, args []string) (err error) {
			change.Undrain, err = parseNodes(args)
			if err != nil {
				return err
			}
			before, err := s.Admin.Balancer(ctx, nil, 1)
			if errors.Is(err, report.ErrUnsupported) {
				s.Note("The cluster has no balancer, so no node is marked as leaving. 'chancery nodes balance' refills a drained one.")
				return s.Done("NODE", "undrained", nil)
			}
			if err == nil {
				_, err = changeBalancer(ctx, s, change)
			}
			cleared := lists.Pick(before.Nodes, func(n balance.NodeBalance) (string, bool) {
				marked := n.State == balance.NodeLeaving && (change.By == "" || change.By == n.LeavingBy)
				return fmt.Sprint(n.ID), marked && slices.Contains(change.Undrain, n.ID)
			})
			return s.DoneUnless(err, "NODE", "undrained", cleared...)
		},
	}
}

func nodesTakeBack(*pflag.FlagSet) session.Command {
	return session.Command{
		Use: "take-back NODE...", Short: "Let the log directories that 'deploy --gone' has given up register again",
		Examples: []string{"nodes take-back 4"}, Risky: true, RequiredRole: kafkaadmin.Operator,
		Run: func(ctx context.Context, s *session.Session, args []string) error {
			nodes, err := parseNodes(args)
			if err != nil {
				return err
			}
			err = s.Admin.TakeBack(ctx, nodes, s.DryRun)
			return s.DoneUnless(err, "NODE", "taken back", args...)
		},
	}
}

func nodesBalance(f *pflag.FlagSet) session.Command {
	return moveCommand(f, session.Command{
		Use: "balance [TOPIC...]", Short: "Rebalance replicas, leaders, bytes and traffic over the nodes, after a preview",
		Long: "It does once what the balancer does by itself in the mode full, and also repairs racks. Manual placements end\n" +
			"for the topics that you name, and stay otherwise.\n" +
			"Without a balancer it changes only the preferred leaders; 'chancery nodes elect-leaders' then moves the leaders.",
		Examples: []string{"nodes balance", "nodes balance orders --save before.json --execute"}, Complete: session.TopicNames,
		RequiredRole: kafkaadmin.Operator, Unchecked: manifest.UncheckedInMoves,
	}, func(ctx context.Context, s *session.Session, args []string) (movePlan, error) {
		selections, err := s.Selections(ctx, args...)
		if err != nil {
			return movePlan{}, err
		}
		topics := output.Map(selections, func(s kafkaadmin.Selection) string { return s.Topic })
		return planChange(ctx, s, balance.Change{Balance: new(true), Topics: topics, Release: topics}, selections...)
	})
}

// SetReplicasOfTopics defines 'chancery topics set-replicas'.
func SetReplicasOfTopics(f *pflag.FlagSet) session.Command {
	return moveCommand(f, session.Command{
		Use: "set-replicas TOPIC... N", Short: "Change the replication factor of topics, after a preview",
		Long:     "Each partition stays on as many racks as it can.",
		Examples: []string{"topics set-replicas orders 3", "topics set-replicas orders 3 --execute"}, Complete: session.TopicNames,
		RequiredRole: kafkaadmin.Operator, Unchecked: manifest.UncheckedInMoves,
	}, func(ctx context.Context, s *session.Session, args []string) (movePlan, error) {
		last := len(args) - 1
		n, err := strconv.Atoi(args[last])
		if err != nil || n < 1 || n > math.MaxInt16 {
			return movePlan{}, session.Usagef("%q is not a replication factor: expected a whole number from 1", args[last])
		}
		f, err := s.FindTopics(ctx, args[:last]...)
		if err == nil {
			_, err = s.Admin.Topics(ctx, f.Names...) // The balancer's refusal would suggest no other name.
		}
		if err != nil {
			return movePlan{}, err
		}
		return planChange(ctx, s, replicasChange(f.Names, n))
	})
}

// changeBalancer sends a change to the balancer. In a dry run it only asks for a preview, and returns its refusal.
func changeBalancer(ctx context.Context, s *session.Session, change balance.Change) (balance.Status, error) {
	if !s.DryRun {
		return s.Admin.ChangeBalancer(ctx, change)
	}
	status, err := s.Admin.Balancer(ctx, &balance.Preview{Change: change}, 1)
	if status.Refusal != "" {
		return status, errors.New(status.Refusal)
	}
	return status, err
}

func replicasChange(topics []string, n int) balance.Change {
	return balance.Change{Replicas: lists.Index(topics, func(topic string) (string, int) { return topic, n })}
}

// planChange returns the moves that a change needs. It asks the balancer for them, unless there is none, or single partitions are
// selected: the balancer takes only whole topics.
func planChange(ctx context.Context, s *session.Session, change balance.Change, selections ...kafkaadmin.Selection) (plan movePlan, err error) {
	status, err := s.Admin.Balancer(ctx, &balance.Preview{Change: change}, 0)
	switch {
	case lacksBalancer(&status, err) || slices.ContainsFunc(selections, func(s kafkaadmin.Selection) bool { return len(s.Partitions) > 0 }):
		plan.moves, plan.obstacles, err = s.Admin.PlanChange(ctx, change, selections...)
		return plan, err
	case err != nil:
		return plan, err
	case status.Refusal != "":
		return plan, errors.New(status.Refusal)
	case status.Paused:
		s.Say("warning: the balancer is paused, so nothing moves before: %s", s.Suggest("chancery balancer resume"))
	}
	if total := plannedTotal(&status).Moves; total > len(status.Moves) {
		s.Say("warning: the balancer lists only %d of its %d moves, so the counts and --save leave out the others", len(status.Moves), total)
	}
	return movePlan{moves: kafkaadmin.MovesFor(change, &status), obstacles: status.Obstacles, change: &change}, nil
}

// awaitPlan waits until a plan is carried out, and reports each new obstacle that the balancer meets.
func awaitPlan(ctx context.Context, s *session.Session, plan *movePlan, clearThrottle bool) error {
	if plan.change == nil {
		return AwaitMoves(ctx, s, plan.moves, clearThrottle)
	}
	told := lists.Index(plan.obstacles, func(o balance.Obstacle) (string, bool) { return o.Text, true })
	reached := false
	err := follow(ctx, s, len(plan.moves), adviceOn(s, plan, clearThrottle), func(ctx context.Context, bar *output.Progress) (bool, error) {
		status, err := s.Admin.Balancer(ctx, nil, 1)
		if err != nil {
			return false, err
		}
		reached, err = kafkaadmin.Reached(*plan.change, &status)
		if err != nil {
			return true, err
		} else if reached {
			return true, s.Admin.CheckReplicas(ctx, *plan.change)
		}
		for _, o := range status.Obstacles {
			if !told[o.Text] && o.Lack != balance.Waiting {
				bar.Clear()
				s.Say("warning: %s", obstacleText(o))
				told[o.Text] = true
			}
		}
		planned := plannedTotal(&status)
		left := phrase.Count(len(status.Running)+planned.Moves-planned.Waiting, "move")
		bar.Update(time.Now(), status.BytesToCopy(), fmt.Sprintf("%s left, %s to copy", left, phrase.SizeCell(status.BytesToCopy())))
		return false, nil
	})
	if reached && clearThrottle {
		return errors.Join(err, removeThrottles(ctx, s))
	}
	return err
}

// SetReplicas is 'topics set-replicas' as a step of apply.
func SetReplicas(ctx context.Context, s *session.Session, wanted map[string]int, checkOnly bool) error {
	step, cancel := s.Step(ctx)
	defer cancel()
	plan, err := planChange(step, s, balance.Change{Replicas: wanted})
	if err != nil {
		return err
	}
	if checkOnly {
		s.Warn(errors.Join(output.Map(plan.obstacles, func(o balance.Obstacle) error { return errors.New(obstacleText(o).Show(nil)) })...))
		s.Note("For the replicas of %s: %s.", phrase.Count(len(wanted), "topic"), summarize(plan.moves))
		return nil
	}
	if err := new(moveFlags).start(ctx, s, &plan); err != nil {
		return err
	}
	return awaitPlan(ctx, s, &plan, false)
}

func adviceOn(s *session.Session, plan *movePlan, throttled bool) string {
	if plan.change == nil {
		return followAdvice(s, throttled)
	}
	advice := "To follow them: " + s.Suggest("chancery balancer status")
	if throttled {
		advice += ". Afterwards: " + s.Suggest("chancery nodes reassignments --clear-throttle")
	}
	return advice
}
