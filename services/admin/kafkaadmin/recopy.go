package kafkaadmin

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"chancery.example/chancery.git/services/base/lifecycle"
	"chancery.example/chancery.git/services/extensions/report"
)

// A replica is copied again by two reassignments: one takes it from its node, and one gives it back. The controller thus never counts
// on it while it is incomplete.

// dropTimeout bounds the wait for a node to drop a replica, and the request that gives it back.
const dropTimeout = 30 * time.Second

// PlanRecopy returns the moves that take a node's replicas away. It refuses if one of them may have something that its leader lacks.
func (a *Admin) PlanRecopy(ctx context.Context, node int32, selections ...Selection) ([]Move, error) {
	damages, err := report.Damages.Get(ctx, a.client, report.TopicsQuery{})
	if err != nil {
		return nil, err
	}
	return a.planMoves(ctx, selections, func(_ []Node, partitions []Partition) (moves []Move, _ error) {
		for _, p := range partitions {
			rows, err := a.replicasOf(ctx, p.key())(nil)
			if err != nil {
				return nil, err
			}
			if err := checkRecopy(p, node, rows, damages.Rows); err != nil {
				return nil, p.wrap(err)
			}
			moves = append(moves, Move{TopicPartition: p.key(), From: p.Replicas, To: without(p.Replicas, []int32{node})})
		}
		return moves, nil
	})
}

// checkRecopy says why a node's replica must not be dropped, if there is a reason. rows has the offsets of each replica by its node,
// and damages lists the damaged segments of the cluster.
func checkRecopy(p Partition, node int32, rows map[int32]report.ReplicaContents, damages []report.Damage) error {
	own := rows[node]
	leader := rows[p.Leader]
	switch behind := without(p.OutOfSync(), []int32{node}); {
	case !slices.Contains(p.Replicas, node):
		return fmt.Errorf("node %d has no replica of it; they are on the nodes %v", node, p.Replicas)
	case len(p.Replicas) == 1:
		return fmt.Errorf("node %d has its only replica", node)
	case p.Leader < 0:
		return errors.New("it has no leader to copy from")
	case p.Leader == node:
		return fmt.Errorf("node %d leads it; put a right replica first with 'chancery nodes reassign', "+
			"and run 'chancery nodes elect-leaders'", node)
	case len(behind) > 0:
		return fmt.Errorf("node %d is out of sync; wait until all other replicas are complete", behind[0])
	}
	for _, id := range p.Replicas {
		if failure := failureOf(rows, id); failure != "" {
			return fmt.Errorf("the replica on node %d cannot be checked: %s", id, failure)
		}
	}
	if own.RetainedOffset < leader.StartOffset {
		return fmt.Errorf("node %d retains the offsets from %d on, but the leader starts at %d",
			node, own.RetainedOffset, leader.StartOffset)
	}
	for _, d := range damages {
		if TopicPartition(d.TopicPartition) == p.key() && d.Node != node {
			return fmt.Errorf("node %d has damaged records, for whose repair node %d may be needed", d.Node, node)
		}
	}
	return nil
}

// Recopy makes a move of PlanRecopy, and starts the returned one that takes it back. It does that also after a failure or an interrupt.
func (a *Admin) Recopy(ctx context.Context, away Move) (Move, error) {
	back := Move{TopicPartition: away.TopicPartition, From: away.To, To: away.From}
	dropping, cancel := context.WithTimeout(ctx, dropTimeout)
	defer cancel()
	err := a.Reassign(dropping, []Move{away})
	if err == nil {
		err = a.awaitDrop(dropping, away)
	}
	ctx, cancel = context.WithTimeout(context.WithoutCancel(ctx), dropTimeout)
	defer cancel()
	if failed := a.Reassign(ctx, []Move{back}); failed != nil {
		failed = fmt.Errorf("it may lack a replica; put it on the nodes %v with 'chancery nodes reassign': %w", back.To, failed)
		err = errors.Join(err, failed)
	}
	return back, err
}

// awaitDrop waits until the node itself no longer reports the replica. The metadata is no proof: a node that learned of both moves at
// once would keep its log.
func (a *Admin) awaitDrop(ctx context.Context, away Move) error {
	node := without(away.From, away.To)[0]
	q := report.ContentsQuery{Topics: []string{away.Topic}, Read: &report.ReplicaRead{Partition: away.Partition}}
	for {
		result, err := report.Contents.Get(ctx, a.client, q)
		has := slices.ContainsFunc(result.Rows, func(row report.ReplicaContents) bool { return row.Node == node })
		if err == nil && !has && len(result.Missing) == 0 {
			return nil
		}
		if err := lifecycle.Sleep(ctx, settlePause); err != nil {
			return away.wrap(fmt.Errorf("node %d has not confirmed that it has dropped its replica: %w", node, err))
		}
	}
}
