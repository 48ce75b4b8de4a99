package kafkaadmin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"chancery.example/chancery.git/services/base/lifecycle"
	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/extensions/balance"
	"chancery.example/chancery.git/services/extensions/report"
)

// This file talks to Chancery's balancer, which runs in the controller and moves replicas by itself. A balance.Change asks it to drain
// nodes, to change replication factors, or to balance once. Its status lists the moves that it runs and plans. With a preview, the
// status shows what it would do after a change that is not made.

// Balancer returns the balancer's report with at most limit planned moves, or report.MaxMoves for 0. The preview may be nil. The
// error is report.ErrUnsupported if the cluster has no balancer.
func (a *Admin) Balancer(ctx context.Context, preview *balance.Preview, limit int) (balance.Status, error) {
	result, err := report.Balancer.Get(ctx, a.client, report.BalancerQuery{Preview: preview, Query: report.Query{Limit: cmp.Or(limit, report.MaxMoves)}})
	return onlyStatus(result.Rows, result.Missing, err)
}

func onlyStatus(rows []balance.Status, missing []string, err error) (balance.Status, error) {
	if err == nil && len(rows) == 0 {
		err = errors.New("the active controller did not report on the balancer")
		if len(missing) > 0 {
			err = fmt.Errorf("%w: %s", err, missing[0])
		}
	}
	if err != nil {
		return balance.Status{}, err
	}
	return rows[0], nil
}

// ChangeBalancer marks nodes as leaving, takes that back, or asks the balancer for anything else. It returns once the change is
// stored; Reached tells when its moves have ended.
func (a *Admin) ChangeBalancer(ctx context.Context, change balance.Change) (balance.Status, error) {
	rows, err := changeAndReport(ctx, a, change.Request(), report.Balancer, report.BalancerQuery{Query: report.Query{Limit: 1}})
	return onlyStatus(rows, nil, err)
}

// TakeBack lets the directories of nodes register again after they were given up.
func (a *Admin) TakeBack(ctx context.Context, nodes []int32, validateOnly bool) error {
	req := (&balance.Change{TakeBack: nodes}).Request()
	req.ValidateOnly = validateOnly
	_, err := changeAndReport(ctx, a, req, report.Balancer, report.BalancerQuery{Query: report.Query{Limit: 1}})
	return err
}

// SetBalancerMode sets balancer.mode for the whole cluster.
func (a *Admin) SetBalancerMode(ctx context.Context, mode balance.Mode) error {
	if _, err := a.Balancer(ctx, nil, 1); err != nil { // Kafka would store the config, and ignore it.
		return err
	}
	return a.alterConfigs(ctx, NodeResource, false, map[string][]ConfigChange{"": {{Name: "balancer.mode", Value: string(mode)}}})
}

// Reached reports whether the balancer has done what a change asked for. It fails if that will not happen any more.
func Reached(change balance.Change, status *balance.Status) (bool, error) {
	done := change.Balance == nil || !status.Asked
	for _, n := range status.Nodes {
		if !slices.Contains(change.Drain, n.ID) || n.Now.Replicas == 0 {
			continue
		}
		done = false
		if n.State != balance.NodeLeaving {
			return false, fmt.Errorf("node %d is no longer leaving: somebody has undrained it", n.ID)
		}
	}
	for topic, want := range change.Replicas {
		if target, pending := status.Targets[topic]; pending && target != want {
			return false, fmt.Errorf("topic %q is now to have %d replicas instead of %d", topic, target, want)
		} else if pending {
			done = false
		}
	}
	if !done && status.Mode == balance.Off {
		return false, errors.New("balancer.mode is now off, so nothing moves")
	}
	return done, nil
}

// CheckReplicas fails unless the topics have the replication factors that a change asked for. Reached cannot tell that, because the
// balancer also forgets a factor that is withdrawn, or whose topic is deleted. Brokers get a moment to learn of the last move.
func (a *Admin) CheckReplicas(ctx context.Context, change balance.Change) error {
	if len(change.Replicas) == 0 {
		return nil
	}
	for began := time.Now(); ; {
		topics, err := a.Topics(ctx, sortedKeys(change.Replicas)...)
		for _, t := range topics {
			want := change.Replicas[t.Name]
			for _, p := range t.Partitions {
				// A later move, for another reason, has one more for a while.
				if has := len(p.Replicas) - len(p.AddingReplicas); has != want && err == nil {
					err = fmt.Errorf("%s:%d has %d replicas instead of %d: somebody has withdrawn the change", t.Name, p.Partition, has, want)
				}
			}
		}
		if err == nil || time.Since(began) > detailTimeout || lifecycle.Sleep(ctx, 100*time.Millisecond) != nil {
			return err
		}
	}
}

// MovesFor returns the running and planned moves of a preview that its change asks for. The balancer may move a partition in several
// steps, which are merged into one move. The steps of such a partition that serve other goals count too, unless they wait for something
// other than the end of a pause.
func MovesFor(change balance.Change, status *balance.Status) []Move {
	steps := lists.Map(status.Running, func(r balance.Running) balance.Move {
		r.Bytes = r.BytesLeft
		return r.Move
	})
	steps = append(steps, status.Moves...)
	asked := setOf(lists.Pick(steps, func(m balance.Move) (TopicPartition, bool) { return partitionOf(&m), asksFor(change, &m) }))
	plan := balance.Plan{Moves: slices.DeleteFunc(steps, func(m balance.Move) bool {
		return !asked.Lookup(m.Topic, m.Partition) || m.Waits != "" && !status.Paused && !asksFor(change, &m)
	})}
	return movesOf(&plan)
}

func partitionOf(m *balance.Move) TopicPartition { return TopicPartition{m.Topic, m.Partition} }

// asksFor reports whether a step serves a change: it takes a replica off a node to be drained, brings a topic to its new replication
// factor, or belongs to the balance that was asked for.
func asksFor(change balance.Change, m *balance.Move) bool {
	source, removes := m.Source()
	return removes && m.Dir == nil && slices.Contains(change.Drain, source) || change.Replicas[m.Topic] > 0 && m.Goal == balance.Replicas ||
		change.Balance != nil && (len(change.Topics) == 0 || slices.Contains(change.Topics, m.Topic))
}

func movesOf(plan *balance.Plan) (moves []Move) {
	for _, m := range plan.Reassignments() {
		moves = append(moves, Move{TopicPartition: partitionOf(&m), From: m.From, To: m.To, BytesLeft: &m.Bytes, Reason: m.Reason})
	}
	return sortByPartition(moves)
}

// addReasons marks the running moves that are the balancer's, as far as the user may know.
func (a *Admin) addReasons(ctx context.Context, moves []Move) {
	if len(moves) == 0 {
		return
	}
	status, _ := a.Balancer(ctx, nil, 1)
	running := lists.Index(status.Running, func(r balance.Running) (TopicPartition, balance.Running) { return partitionOf(&r.Move), r })
	for i := range moves {
		if r, ok := running[moves[i].key()]; ok && r.Dir == nil {
			moves[i].Reason = r.Reason
			moves[i].BytesLeft = &r.BytesLeft
			moves[i].balancers = true
		}
	}
}
