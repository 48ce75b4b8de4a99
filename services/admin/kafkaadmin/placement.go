package kafkaadmin

import (
	"cmp"
	"fmt"
	"slices"
)

// placement plans where replicas go. It balances their number, and keeps each partition on as many racks as it can.
type placement struct {
	racks map[int32]string
	// targets are the nodes that may receive replicas.
	targets []int32
	load    map[int32]int
	moves   []Move
}

func newPlacement(nodes []Node, partitions []Partition, leaving []int32) *placement {
	pl := &placement{racks: map[int32]string{}, load: map[int32]int{}}
	for _, n := range nodes {
		pl.racks[n.ID] = n.Rack
		if !n.Fenced && !slices.Contains(leaving, n.ID) {
			pl.targets = append(pl.targets, n.ID)
		}
	}
	for _, p := range partitions {
		pl.moves = append(pl.moves, Move{TopicPartition: p.key(), From: p.Replicas, To: slices.Clone(p.Replicas)})
		for _, id := range p.Replicas {
			pl.load[id]++
		}
	}
	return pl
}

// rackMates counts the replicas other than the i-th that are in a node's rack.
func (pl *placement) rackMates(replicas []int32, i int, node int32) (n int) {
	for j, id := range replicas {
		if j != i && pl.racks[id] == pl.racks[node] {
			n++
		}
	}
	return n
}

// substitute returns the best node to take over the i-th replica.
func (pl *placement) substitute(replicas []int32, i int) (best int32, found bool) {
	for _, id := range pl.targets {
		if slices.Contains(replicas, id) {
			continue
		}
		if !found || cmp.Or(pl.rackMates(replicas, i, id)-pl.rackMates(replicas, i, best), pl.load[id]-pl.load[best]) < 0 {
			best, found = id, true
		}
	}
	return best, found
}

func (pl *placement) replace(replicas []int32, i int, node int32) {
	pl.load[replicas[i]]--
	pl.load[node]++
	replicas[i] = node
}

func (pl *placement) changes() []Move {
	return slices.DeleteFunc(pl.moves, func(m Move) bool { return slices.Equal(m.From, m.To) })
}

func planDrain(nodes []Node, partitions []Partition, leaving []int32) ([]Move, error) {
	pl := newPlacement(nodes, partitions, leaving)
	for _, id := range leaving {
		if _, registered := pl.racks[id]; !registered && pl.load[id] == 0 {
			return nil, fmt.Errorf("there is no node %d", id)
		}
	}
	for _, m := range pl.moves {
		for i, id := range m.To {
			if !slices.Contains(leaving, id) {
				continue
			}
			node, found := pl.substitute(m.To, i)
			if !found {
				return nil, m.wrap(fmt.Errorf("no live node is left to take over from node %d: add a node, or reassign the partition to fewer replicas", id))
			}
			pl.replace(m.To, i, node)
		}
	}
	return pl.changes(), nil
}

// planBalance leaves the replicas of fenced nodes where they are, since those nodes may only be restarting.
func planBalance(nodes []Node, partitions []Partition) []Move {
	pl := newPlacement(nodes, partitions, nil)
	// Large differences go first, so that a node is not emptied below the mean and refilled.
	for gap := max(2, len(partitions)); gap >= 2; {
		if !pl.evenReplicas(gap) {
			gap = gap * 3 / 4
		}
	}
	pl.evenLeaders()
	return pl.changes()
}

// evenReplicas moves replicas to nodes that have at least gap fewer, and reports whether it moved any.
func (pl *placement) evenReplicas(gap int) (moved bool) {
	for _, m := range pl.moves {
		for i, id := range m.To {
			node, found := pl.substitute(m.To, i)
			if found && pl.load[id]-pl.load[node] >= gap && slices.Contains(pl.targets, id) && pl.rackMates(m.To, i, node) <= pl.rackMates(m.To, i, id) {
				pl.replace(m.To, i, node)
				moved = true
			}
		}
	}
	return moved
}

// evenLeaders reorders replicas, which copies nothing.
func (pl *placement) evenLeaders() {
	preferred := map[int32]int{}
	for _, m := range pl.moves {
		if len(m.To) > 0 {
			preferred[m.To[0]]++
		}
	}
	for swapped := true; swapped; {
		swapped = false
		for _, m := range pl.moves {
			for i, id := range m.To {
				if preferred[m.To[0]]-preferred[id] >= 2 && slices.Contains(pl.targets, id) {
					preferred[m.To[0]]--
					preferred[id]++
					m.To[0], m.To[i], swapped = id, m.To[0], true
				}
			}
		}
	}
}
