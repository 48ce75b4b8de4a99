// Package balancer is what the active controller remembers between the planner's rounds: how long nodes have been away, the
// smoothed load, the progress of moves. It turns an image into the planner's input, and a plan into the few moves that start now.
//
// It is pure, and none of its state is stored: a new controller starts with an empty one. It must never write a record; package
// rules checks what a round wants against the current metadata, and does that.
package balancer

import (
	"slices"
	"time"

	"chancery.example/chancery.git/controllerd/internal/rules"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/balance"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/nodepool"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/services/planner"
)

// The balancer works in rounds. Each round builds the planner's input (look.go), plans from the present state, and chooses the first few
// moves to start. A move changes the replicas or the leader of one partition, or moves a replica to another directory of its node. Its goal
// says why: for example, to rebuild a lost replica, to drain a node, or only to even out the load (balance.Even).

const (
	// maxStartsPerRound bounds the time that a round takes on the event loop, and the leaders that change at once.
	maxStartsPerRound = 200
	day               = 24 * time.Hour
)

// Balancer belongs to one goroutine at a time, and to one term.
type Balancer struct {
	static *configdef.Node

	// nodes and topics have the load and the timers of each storage node and partition; running has the moves in progress.
	nodes   map[int32]*node
	topics  map[uuid.UUID][]partition
	running map[kafka.TopicIDPartition]*running
	pools   map[nodepool.Name]*pool
	// freeing are the replicas that have moved away and may still take up space.
	freeing []amount
	// relieving are the full directories off which the last plan moved replicas.
	relieving []uuid.UUID
	// asked means that an operator has asked for a balance, which has not ended yet.
	asked bool
	// intended is where the last plan put the partitions whose moves had not all started.
	intended  map[kafka.TopicIDPartition]intent
	previewed previewed
}

// amount is some bytes that count until a time.
type amount struct {
	dir   uuid.UUID
	bytes int64
	until time.Time
}

type nodeState struct {
	id             int32
	down, cordoned bool
}

// intent is where a plan has put a partition, and which measure of load that was to even out.
type intent struct {
	replicas []int32
	measure  planner.Measure
}

// New creates a balancer that knows nothing yet, so all its waits start again.
func New(static *configdef.Node) *Balancer {
	return &Balancer{
		static: static, nodes: map[int32]*node{}, topics: map[uuid.UUID][]partition{}, running: map[kafka.TopicIDPartition]*running{},
		pools: map[nodepool.Name]*pool{},
	}
}

// SettingsOf returns the balancer's settings under an image.
func SettingsOf(static *configdef.Node, image *metadata.Image) planner.Settings {
	return planner.SettingsOf(metadata.Configs(image, static), metadata.BalancerOf(image).InitialMode())
}

// round is one look at the cluster.
type round struct {
	*Balancer
	now      time.Time
	image    *metadata.Image
	settings planner.Settings
	cluster  planner.Cluster
	options  planner.Options
	activity map[nodepool.Name]*activity
}

// Round plans, and returns what should happen now, and the report. The caller passes the outcome to Applied.
func (b *Balancer) Round(now time.Time, image *metadata.Image) (*rules.Balancing, balance.Status) {
	r := b.look(now, image)
	d := planner.Decide(&r.cluster, r.settings, r.options)
	r.notePlan(&d)
	out := &rules.Balancing{Seen: image, Start: r.starts(d.Moves), Cancel: r.cancellations(), Unregister: r.left(d.Nodes), NearlyFull: r.nearlyFull()}
	out.Room = r.room()
	out.WithoutHistory = b.withoutHistory()
	out.Ended = r.ended(out.Start)
	out.Clear = r.obsolete(&d)
	b.intended = intents(image, d.Moves)
	b.relieving = d.Relieving
	return out, r.status(&d)
}

// Applied notes which moves of a round were really started or canceled.
func (b *Balancer) Applied(now time.Time, image *metadata.Image, done *rules.Balanced) {
	s := SettingsOf(b.static, image)
	for _, step := range done.Started {
		p := b.partition(step.Key)
		p.restsUntil = now.Add(s.Cooldown)
		target, copies := step.Target()
		if copies {
			b.running[step.Key] = newRunning(now, image, step.Key, step.Move, now.UnixMilli(), p.sizeBytes)
		}
		filling := metadata.BalancerOf(image).Has(metadata.Filling.Entry(target))
		// The daily budget of bytes limits only the evening out that the balancer does by itself. Moves to a filling node, which has yet to
		// get its share of the replicas, are free, and so are those that an operator has asked for.
		if copies && step.Goal == balance.Even && !filling && !b.asked {
			pool := b.pool(metadata.TopicPool(image, step.Topic))
			pool.spent = append(pool.spent, amount{bytes: step.Bytes, until: now.Add(day)})
		}
	}
	// After a cancellation the pool is planned anew, and the partition avoids the same target for a while.
	for _, step := range done.Cancelled {
		b.pool(metadata.TopicPool(image, step.Topic)).follow = false
		delete(b.running, step.Key)
		delete(b.intended, step.Key)
		if target, copies := step.Target(); copies {
			p := b.partition(step.Key)
			p.avoid = append(p.avoid, target)
			p.avoidUntil = now.Add(s.StallTimeout)
		}
	}
}

// IsDue reports whether something has happened between two images that should not wait for the next regular round.
func IsDue(before, now *metadata.Image) bool {
	if !slices.Equal(before.Brokers(), now.Brokers()) {
		return true
	}
	stored := len(metadata.BalancerOf(now).StoredMoves())
	applying := 0
	for range metadata.BalancerMoves(now) {
		applying++
	}
	// A stored move that no longer applies to its partition has ended, so its nodes have a slot for the next one.
	return applying < stored || !metadata.SameDefaults(before, now) || assignsStorage(before, now)
}

func (r *round) key(m *balance.Move) kafka.TopicIDPartition { return keyOf(r.image, m) }

func keyOf(image *metadata.Image, m *balance.Move) kafka.TopicIDPartition {
	return kafka.TopicIDPartition{TopicID: image.TopicByName(m.Topic).ID, Partition: m.Partition}
}

func intents(image *metadata.Image, moves []balance.Move) map[kafka.TopicIDPartition]intent {
	all := map[kafka.TopicIDPartition]intent{}
	for i := range moves {
		if m := &moves[i]; m.Waits == "" {
			all[keyOf(image, m)] = intent{m.To, planner.Measure(m.Measure)}
		}
	}
	return all
}

// starts chooses the planned moves that begin in this round: at most one for each partition, and only while both nodes have a slot. A node
// sends at most MaxMovesPerNode copies at a time, and receives as many. A move with Waits set is only advice.
func (r *round) starts(moves []balance.Move) (steps []rules.Step) {
	sending := map[int32]int{}
	receiving := map[int32]int{}
	busy := map[kafka.TopicIDPartition]bool{}
	for k, run := range r.running {
		busy[k] = true
		if target, copies := run.move.Target(); copies {
			sending[r.sender(k, &run.move)]++
			receiving[target]++
		}
	}
	for i := 0; i < len(moves) && len(steps) < maxStartsPerRound; i++ {
		m := &moves[i]
		k := r.key(m)
		if m.Waits != "" || busy[k] {
			continue
		}
		busy[k] = true
		if target, copies := m.Target(); copies {
			limit := r.settings.MaxMovesPerNode
			if m.Goal == balance.Even {
				limit = max(limit-1, 1) // Such moves are slow, and must not keep a repair from starting.
			}
			sender := r.sender(k, m)
			if sending[sender] >= limit || receiving[target] >= limit {
				continue
			}
			sending[sender]++
			receiving[target]++
		}
		steps = append(steps, rules.Step{Key: k, Move: *m})
	}
	return steps
}

// sender returns the node from which a move copies.
func (r *round) sender(k kafka.TopicIDPartition, m *balance.Move) int32 {
	if m.Dir != nil {
		return m.Dir.Node
	}
	return r.image.Partition(k.TopicID, k.Partition).Leader
}
