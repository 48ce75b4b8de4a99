package kafkaadmin

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/base/lists"
)

// Move is a planned or running change of a partition's replicas.
type Move struct {
	TopicPartition
	From []int32 `json:"from"`
	To   []int32 `json:"to"`
	// BytesLeft is what the new replicas still have to copy.
	BytesLeft *int64 `json:"bytes_left"`
	// Reason is set if the planner chose the move.
	Reason string `json:"reason,omitempty"`
	// balancers marks a running move of the balancer, which may replace it or follow it with another.
	balancers bool
}

func without(ids, drop []int32) []int32 {
	return slices.DeleteFunc(slices.Clone(ids), func(id int32) bool { return slices.Contains(drop, id) })
}

// PlanMoves checks and completes moves of which the partition and To are given.
func (a *Admin) PlanMoves(ctx context.Context, wanted []Move) ([]Move, error) {
	index := indexOf(wanted)
	if len(wanted) == 0 || len(index) < len(wanted) {
		return nil, errors.New("expected at least one partition, each listed once")
	}
	pools, _ := a.Pools(ctx) // The controller keeps to them all the same.
	poolOf, err := a.poolsOfTopics(ctx, pools)
	if err != nil {
		return nil, err
	}
	return a.planMoves(ctx, lists.Map(wanted, Move.Only), func(nodes []Node, partitions []Partition) (moves []Move, _ error) {
		ids := lists.Map(nodes, func(n Node) int32 { return n.ID })
		for _, p := range partitions {
			m := Move{TopicPartition: p.key(), From: p.Replicas, To: index[p.key()].To}
			if len(m.To) == 0 || len(lists.Distinct(m.To)) < len(m.To) {
				return nil, m.wrap(fmt.Errorf("replicas %v: expected at least one node, each listed once", m.To))
			}
			if unknown := without(m.To, ids); len(unknown) > 0 {
				return nil, m.wrap(fmt.Errorf("there is no node %d: the nodes are %v", unknown[0], ids))
			}
			pool := poolOf(m.Topic)
			if id, found := lists.Find(without(m.To, m.From), func(id int32) bool { return pools.OfNode(id) != pool }); found {
				return nil, m.wrap(fmt.Errorf("node %d is in pool %s, but the topic belongs in pool %s", id, pools.OfNode(id), pool))
			}
			if !slices.Equal(m.From, m.To) {
				moves = append(moves, m)
			}
		}
		return moves, nil
	})
}

// planMoves refuses partitions that are moving already, whose replica lists hold both old and new nodes.
func (a *Admin) planMoves(ctx context.Context, selections []Selection, plan func([]Node, []Partition) ([]Move, error)) ([]Move, error) {
	running, err := a.runningMoves(ctx)
	if err != nil {
		return nil, err
	}
	c, err := a.Cluster(ctx)
	if err != nil {
		return nil, err
	}
	partitions, err := a.Partitions(ctx, selections...)
	if err != nil {
		return nil, err
	}
	selected := setOf(partitions)
	for _, m := range running {
		if selected.Lookup(m.Topic, m.Partition) {
			return nil, m.wrap(&Error{kerr.ReassignmentInProgress, "it is being reassigned"})
		}
	}
	moves, err := plan(c.Nodes, partitions)
	if err != nil {
		return nil, err
	}
	return moves, a.addBytesLeft(ctx, moves)
}

func (a *Admin) addBytesLeft(ctx context.Context, moves []Move) error {
	partitions, err := a.existing(ctx, setOf(moves))
	sizes := a.replicaSizes(ctx, partitions)
	index := indexOf(partitions)
	for i := range moves {
		m := &moves[i]
		p := index[m.key()]
		if size, ok := sizes[replicaKey{m.key(), p.Leader}]; ok {
			m.BytesLeft = new(lists.Sum(without(m.To, p.ISR), func(id int32) int64 { return max(0, size-sizes[replicaKey{m.key(), id}]) }))
		}
	}
	return err
}

// Reassignments returns the running moves.
func (a *Admin) Reassignments(ctx context.Context) ([]Move, error) {
	moves, err := a.runningMoves(ctx)
	if err != nil {
		return nil, err
	}
	err = a.addBytesLeft(ctx, moves)
	a.addReasons(ctx, moves)
	return moves, err
}

func (a *Admin) runningMoves(ctx context.Context) (moves []Move, err error) {
	resp, err := kmsg.NewPtrListPartitionReassignmentsRequest().RequestWith(ctx, a.client)
	if err != nil {
		return nil, err
	}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			moves = append(moves, Move{
				TopicPartition: TopicPartition{t.Topic, p.Partition}, From: without(p.Replicas, p.AddingReplicas), To: without(p.Replicas, p.RemovingReplicas),
			})
		}
	}
	return sortByPartition(moves), codeError(resp.ErrorCode, resp.ErrorMessage)
}

// MovesLeft returns those of the started moves that are still running. Once none is, it fails if a partition is not where it
// was sent, which for a moment may only be stale metadata.
func (a *Admin) MovesLeft(ctx context.Context, started []Move) ([]Move, error) {
	running, err := a.runningMoves(ctx)
	if err != nil {
		return nil, err
	}
	index := indexOf(started)
	running = slices.DeleteFunc(running, func(m Move) bool { return index[m.key()].To == nil })
	if len(running) > 0 {
		return running, a.addBytesLeft(ctx, running)
	}
	partitions, err := a.existing(ctx, setOf(started))
	for _, p := range partitions {
		if to := index[p.key()].To; !slices.Equal(p.Replicas, to) && !index[p.key()].balancers {
			return nil, p.wrap(fmt.Errorf("it is on nodes %v instead of %v: the move was canceled or replaced", p.Replicas, to))
		}
	}
	return nil, err
}

// Reassign starts moves. One whose To is nil cancels the partition's running move.
func (a *Admin) Reassign(ctx context.Context, moves []Move) error {
	var errs []error
	for chunk := range slices.Chunk(moves, maxChangesPerRequest) {
		req := kmsg.NewPtrAlterPartitionAssignmentsRequest()
		req.AllowReplicationFactorChange = true
		for topic, moves := range byTopic(chunk) {
			rt := kmsg.AlterPartitionAssignmentsRequestTopic{Topic: topic}
			for _, m := range moves {
				rt.Partitions = append(rt.Partitions, kmsg.AlterPartitionAssignmentsRequestTopicPartition{Partition: m.Partition, Replicas: m.To})
			}
			req.Topics = append(req.Topics, rt)
		}
		resp, err := req.RequestWith(ctx, a.client)
		if err != nil {
			return a.explainHidden(ctx, err)
		}
		errs = append(errs, codeError(resp.ErrorCode, resp.ErrorMessage))
		for _, t := range resp.Topics {
			for _, p := range t.Partitions {
				errs = append(errs, TopicPartition{t.Topic, p.Partition}.wrap(codeError(p.ErrorCode, p.ErrorMessage)))
			}
		}
	}
	return errors.Join(errs...)
}

// Kafka's configs that throttle replication.
const (
	leaderRate       = "leader.replication.throttled.rate"
	followerRate     = "follower.replication.throttled.rate"
	leaderReplicas   = "leader.replication.throttled.replicas"
	followerReplicas = "follower.replication.throttled.replicas"
)

// Throttle limits what each node sends and receives for the planned and the running moves.
func (a *Admin) Throttle(ctx context.Context, planned []Move, bytesPerSecond int64) error {
	running, err := a.runningMoves(ctx)
	if err != nil {
		return err
	}
	topics := map[string][]ConfigChange{}
	// The balancer's moves obey the rates without being listed, and would be charged for new records if they were.
	a.addReasons(ctx, running)
	running = slices.DeleteFunc(running, func(m Move) bool { return m.balancers })
	for topic, moves := range byTopic(append(running, planned...)) {
		var sources, targets []string
		for _, m := range moves {
			replica := func(id int32) string { return fmt.Sprintf("%d:%d", m.Partition, id) }
			sources = append(sources, lists.Map(m.From, replica)...)
			targets = append(targets, lists.Map(without(m.To, m.From), replica)...)
		}
		topics[topic] = []ConfigChange{{Name: leaderReplicas, Value: strings.Join(sources, ",")}, {Name: followerReplicas, Value: strings.Join(targets, ",")}}
	}
	return a.alterThrottles(ctx, ConfigChange{Value: fmt.Sprint(bytesPerSecond)}, topics)
}

// ClearThrottle removes the replication throttles of all topics and live nodes.
func (a *Admin) ClearThrottle(ctx context.Context) error {
	partitions, err := a.Partitions(ctx)
	if err != nil {
		return err
	}
	const remove = kmsg.IncrementalAlterConfigOpDelete
	topics := map[string][]ConfigChange{}
	configs, err := a.ConfigsOf(ctx, TopicResource, setOf(partitions).Topics(), leaderReplicas, followerReplicas)
	for topic, configs := range configs {
		for _, c := range Changed(configs) {
			if c.Name == leaderReplicas || c.Name == followerReplicas {
				topics[topic] = append(topics[topic], ConfigChange{Name: c.Name, Op: remove})
			}
		}
	}
	return errors.Join(err, a.alterThrottles(ctx, ConfigChange{Op: remove}, topics))
}

// alterThrottles makes a change to both rates of every live node, and then changes the topics' lists of replicas.
func (a *Admin) alterThrottles(ctx context.Context, rate ConfigChange, topics map[string][]ConfigChange) error {
	live, err := a.LiveNodes(ctx)
	if err != nil {
		return err
	}
	rates := []ConfigChange{{leaderRate, rate.Value, rate.Op}, {followerRate, rate.Value, rate.Op}}
	nodes := lists.Index(live, func(node string) (string, []ConfigChange) { return node, rates })
	return errors.Join(a.alterConfigs(ctx, NodeResource, false, nodes), a.alterConfigs(ctx, TopicResource, false, topics))
}
