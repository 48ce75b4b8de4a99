package kafkaadmin

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strconv"

	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/extensions/balance"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/planner"
)

// Chancery's controller has a balancer that plans where replicas belong. This file runs the same planner in the client, for Apache
// Kafka and for a cluster whose balancer is off. It builds the planner's input from ordinary requests, and turns the plan into
// reassignments.

// Propose runs the balancer's planner in the client, on what any Kafka tells. It changes nothing. Selections confine a balance.
func (a *Admin) Propose(ctx context.Context, preview balance.Preview, selections ...Selection) (balance.Plan, error) {
	cluster, err := a.plannerInput(ctx, preview.Replicas, selections)
	if err != nil {
		return balance.Plan{}, err
	}
	plan, err := planner.Propose(cluster, preview)
	if err != nil {
		return plan, errors.New(errcode.Text(err)) // No broker has answered with its code.
	}
	return plan, nil
}

// PlanChange returns the reassignments that carry out a change where no balancer does.
func (a *Admin) PlanChange(ctx context.Context, change balance.Change, selections ...Selection) ([]Move, []balance.Obstacle, error) {
	concerned := slices.Concat(selections, Whole(sortedKeys(change.Replicas)...))
	var plan balance.Plan
	moves, err := a.planMoves(ctx, concerned, func([]Node, []Partition) (_ []Move, err error) {
		plan, err = a.Propose(ctx, balance.Preview{Change: change}, selections...)
		moves := movesOf(&plan)
		for i := range moves {
			moves[i].BytesLeft = nil // The planner takes a size that is unknown for 0.
		}
		return moves, err
	})
	return moves, plan.Obstacles, err
}

// plannerInput describes the cluster for the planner. resized has the topics that are to get another replication factor, which are the
// only ones whose min.insync.replicas is read.
func (a *Admin) plannerInput(ctx context.Context, resized map[string]int, selections []Selection) (*planner.Cluster, error) {
	c, err := a.Cluster(ctx)
	if err != nil {
		return nil, err
	}
	topics, _, err := a.metadata(ctx, nil)
	if err != nil {
		return nil, err
	}
	running, err := a.runningMoves(ctx)
	if err != nil {
		return nil, err
	}
	configs, err := a.ConfigsOf(ctx, TopicResource, sortedKeys(resized), "min.insync.replicas")
	if err != nil {
		return nil, err
	}
	// Without sizes and rates the planner balances by count.
	details, cancel := context.WithTimeout(ctx, detailTimeout)
	defer cancel()
	loads, _ := report.HotPartitions.Get(details, a.client, report.TopicsQuery{})
	dirs, _ := a.logDirs(details, nil)
	cluster := &planner.Cluster{Topics: plannerTopics(topics, running, dirs, loads.Rows)}
	registered := lists.Index(c.Nodes, func(n Node) (int32, Node) { return n.ID, n })
	cluster.SetNodes(slices.Collect(maps.Keys(registered)), func(id int32) planner.Node {
		if n, ok := registered[id]; ok {
			return plannerNode(n, dirs)
		}
		return planner.UnregisteredNode(id)
	})
	for i := range cluster.Topics {
		t := &cluster.Topics[i]
		t.MinISR, _ = strconv.Atoi(Values(configs[t.Name])["min.insync.replicas"])
		pinUnselected(t, selections)
	}
	return cluster, a.addPools(ctx, cluster, topics)
}

// pinUnselected keeps a balance off the other partitions of a topic of which only some are selected.
func pinUnselected(t *planner.Topic, selections []Selection) {
	var selected []int32
	for _, s := range selections {
		if s.Topic == t.Name && len(s.Partitions) == 0 {
			return
		} else if s.Topic == t.Name {
			selected = append(selected, s.Partitions...)
		}
	}
	for i := range t.Partitions {
		t.Partitions[i].Manual = len(selected) > 0 && !slices.Contains(selected, int32(i))
	}
}

func plannerNode(n Node, dirs []LogDir) planner.Node {
	node := planner.Node{ID: n.ID, Rack: n.Rack, Down: n.Fenced}
	usable := false
	for _, d := range dirs {
		if d.Node == n.ID && d.Error == "" {
			node.Dirs = append(node.Dirs, planner.Dir{Path: d.Path, TotalBytes: deref(d.TotalBytes), FreeBytes: deref(d.FreeBytes), Cordoned: d.Cordoned})
			usable = usable || !d.Cordoned
		}
	}
	node.Cordoned = len(node.Dirs) > 0 && !usable
	return node
}

func plannerTopics(topics []Topic, running []Move, dirs []LogDir, loads []report.PartitionLoad) []planner.Topic {
	moves := indexOf(running)
	sizes := sizesOf(dirs)
	rates := lists.Index(loads, func(l report.PartitionLoad) (TopicPartition, report.Rates) {
		return TopicPartition(l.TopicPartition), l.Rates
	})
	out := make([]planner.Topic, len(topics))
	for i, t := range topics {
		out[i] = planner.Topic{Name: t.Name, Internal: t.Internal}
		for _, p := range t.Partitions {
			m := moves[p.key()]
			rate := rates[p.key()]
			out[i].Partitions = append(out[i].Partitions, planner.Partition{
				Replicas: p.Replicas, ISR: p.ISR, Leader: p.Leader, Adding: without(m.To, m.From), Removing: without(m.From, m.To),
				SizeBytes: sizes[replicaKey{p.key(), p.Leader}], InBytesPerSec: rate.BytesInPerSecond, OutBytesPerSec: rate.BytesOutPerSecond,
			})
		}
	}
	return out
}
