package cli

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
	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/extensions/balance"
	"chancery.example/chancery.git/services/extensions/report"
)

func nodesDrain(f *pflag.FlagSet) command {
	var change balance.Change
	f.BoolVar(&change.AllowFewerRacks, "allow-fewer-racks", false, "even if partitions are then on fewer racks")
	f.StringVar(&change.By, "by", "", "store `NAME` with the marks, for 'undrain --by', and skip nodes that do not exist")
	return moveCommand(f, command{
		use: "drain NODE...", short: "Move all replicas off nodes, after a preview",
		long: "The nodes may be dead. They are marked as leaving, so they get no new replicas, and are unregistered once they are empty and stopped.\n" +
			"Without a balancer there is no such mark: drain a live node again just before you stop it.",
		examples: []string{"nodes drain 4", "nodes drain 4 --throttle 50MiB --execute"}, complete: nodeIDs,
	}, func(ctx context.Context, s *session, args []string) (_ movePlan, err error) {
		change.Drain, err = parseNodes(args)
		if err != nil {
			return movePlan{}, err
		}
		return s.planChange(ctx, change)
	})
}

func nodesUndrain(f *pflag.FlagSet) command {
	var change balance.Change
	f.StringVar(&change.By, "by", "", "clear only the marks of 'drain --by `NAME`', and skip nodes that do not exist")
	return command{
		use: "undrain NODE...", short: "Let leaving nodes stay, and get their share again",
		examples: []string{"nodes undrain 4"}, risky: true, complete: nodeIDs,
		run: func(ctx context.Context, s *session, args []string) (err error) {
			change.Undrain, err = parseNodes(args)
			if err != nil {
				return err
			}
			before, err := s.admin.Balancer(ctx, nil, 1)
			if errors.Is(err, report.ErrUnsupported) {
				s.note("The cluster has no balancer, so no node is marked as leaving. 'chancery nodes balance' refills a drained one.")
				return s.done("NODE", "undrained", nil)
			}
			if err == nil {
				_, err = s.changeBalancer(ctx, change)
			}
			cleared := lists.Pick(before.Nodes, func(n balance.NodeBalance) (string, bool) {
				marked := n.State == balance.NodeLeaving && (change.By == "" || change.By == n.LeavingBy)
				return fmt.Sprint(n.ID), marked && slices.Contains(change.Undrain, n.ID)
			})
			return s.doneUnless(err, "NODE", "undrained", cleared...)
		},
	}
}

func nodesBalance(f *pflag.FlagSet) command {
	return moveCommand(f, command{
		use: "balance [TOPIC...]", short: "Rebalance replicas, leaders, bytes and traffic over the nodes, after a preview",
		long: "It does once what the balancer does by itself in the mode full, and also repairs racks. Manual placements end\n" +
			"for the topics that you name, and stay otherwise.\n" +
			"Without a balancer it changes only the preferred leaders; 'chancery nodes elect-leaders' then moves the leaders.",
		examples: []string{"nodes balance", "nodes balance orders --save before.json --execute"}, complete: topicNames,
	}, func(ctx context.Context, s *session, args []string) (movePlan, error) {
		selections, err := s.selections(ctx, args...)
		if err != nil {
			return movePlan{}, err
		}
		topics := mapped(selections, func(s kafkaadmin.Selection) string { return s.Topic })
		return s.planChange(ctx, balance.Change{Balance: new(true), Topics: topics, Release: topics}, selections...)
	})
}

func topicsSetReplicas(f *pflag.FlagSet) command {
	return moveCommand(f, command{
		use: "set-replicas TOPIC... N", short: "Change the replication factor of topics, after a preview",
		long:     "Each partition stays on as many racks as it can.",
		examples: []string{"topics set-replicas orders 3", "topics set-replicas orders 3 --execute"}, complete: topicNames,
	}, func(ctx context.Context, s *session, args []string) (movePlan, error) {
		last := len(args) - 1
		n, err := strconv.Atoi(args[last])
		if err != nil || n < 1 || n > math.MaxInt16 {
			return movePlan{}, usagef("%q is not a replication factor: expected a whole number from 1", args[last])
		}
		f, err := s.findTopics(ctx, args[:last]...)
		if err == nil {
			_, err = s.admin.Topics(ctx, f.names...) // The balancer's refusal would suggest no other name.
		}
		if err != nil {
			return movePlan{}, err
		}
		return s.planChange(ctx, replicasChange(f.names, n))
	})
}

// changeBalancer only lets the balancer imagine the change in a dry run.
func (s *session) changeBalancer(ctx context.Context, change balance.Change) (balance.Status, error) {
	if !s.dryRun {
		return s.admin.ChangeBalancer(ctx, change)
	}
	status, err := s.admin.Balancer(ctx, &balance.Preview{Change: change}, 1)
	if status.Refusal != "" {
		return status, errors.New(status.Refusal)
	}
	return status, err
}

func replicasChange(topics []string, n int) balance.Change {
	return balance.Change{Replicas: lists.Index(topics, func(topic string) (string, int) { return topic, n })}
}

// planChange leaves a change to the balancer if there is one. That knows only whole topics.
func (s *session) planChange(ctx context.Context, change balance.Change, selections ...kafkaadmin.Selection) (plan movePlan, err error) {
	status, err := s.admin.Balancer(ctx, &balance.Preview{Change: change}, 0)
	switch {
	case lacksBalancer(&status, err) || slices.ContainsFunc(selections, func(s kafkaadmin.Selection) bool { return len(s.Partitions) > 0 }):
		plan.moves, plan.obstacles, err = s.admin.PlanChange(ctx, change, selections...)
		return plan, err
	case err != nil:
		return plan, err
	case status.Refusal != "":
		return plan, errors.New(status.Refusal)
	case status.Paused:
		s.say("warning: the balancer is paused, so nothing moves before: %s", s.suggest("chancery balancer resume"))
	}
	if total := plannedTotal(&status).Moves; total > len(status.Moves) {
		s.say("warning: the balancer lists only %d of its %d moves, so the counts and --save leave out the others", len(status.Moves), total)
	}
	return movePlan{moves: kafkaadmin.MovesFor(change, &status), obstacles: status.Obstacles, change: &change}, nil
}

// awaitPlan waits until a plan is carried out, and reports each new obstacle that the balancer meets.
func (s *session) awaitPlan(ctx context.Context, plan *movePlan, clearThrottle bool) error {
	if plan.change == nil {
		return s.awaitMoves(ctx, plan.moves, clearThrottle)
	}
	told := lists.Index(plan.obstacles, func(o balance.Obstacle) (string, bool) { return o.Text, true })
	reached := false
	err := s.follow(ctx, len(plan.moves), s.adviceOn(plan, clearThrottle), func(ctx context.Context, bar *progress) (bool, error) {
		status, err := s.admin.Balancer(ctx, nil, 1)
		if err != nil {
			return false, err
		}
		reached, err = kafkaadmin.Reached(*plan.change, &status)
		if err != nil {
			return true, err
		} else if reached {
			return true, s.admin.CheckReplicas(ctx, *plan.change)
		}
		for _, o := range status.Obstacles {
			if !told[o.Text] && o.Lack != balance.Waiting {
				bar.clear()
				s.say("warning: %s", obstacleText(o))
				told[o.Text] = true
			}
		}
		planned := plannedTotal(&status)
		left := count(len(status.Running)+planned.Moves-planned.Waiting, "move")
		bar.update(time.Now(), status.BytesLeft, fmt.Sprintf("%s left, %s to copy", left, size(status.BytesLeft)))
		return false, nil
	})
	if reached && clearThrottle {
		return errors.Join(err, s.clearThrottle(ctx))
	}
	return err
}

// setReplicas is 'topics set-replicas' as a step of apply.
func (s *session) setReplicas(ctx context.Context, wanted map[string]int, checkOnly bool) error {
	step, cancel := s.step(ctx)
	defer cancel()
	plan, err := s.planChange(step, balance.Change{Replicas: wanted})
	if err != nil {
		return err
	}
	if checkOnly {
		s.warn(errors.Join(mapped(plan.obstacles, func(o balance.Obstacle) error { return errors.New(obstacleText(o).Show(nil)) })...))
		s.note("For the replicas of %s: %s.", count(len(wanted), "topic"), summarize(plan.moves))
		return nil
	}
	if err := new(moveFlags).start(ctx, s, &plan); err != nil {
		return err
	}
	return s.awaitPlan(ctx, &plan, false)
}

func (s *session) adviceOn(plan *movePlan, throttled bool) string {
	if plan.change == nil {
		return s.followAdvice(throttled)
	}
	advice := "To follow them: " + s.suggest("chancery balancer status")
	if throttled {
		advice += ". Afterwards: " + s.suggest("chancery nodes reassignments --clear-throttle")
	}
	return advice
}
