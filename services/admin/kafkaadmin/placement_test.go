package kafkaadmin

import (
	"slices"
	"testing"

	"pgregory.net/rapid"
)

func TestPlacement(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var nodes []Node
		var ids []int32
		racks := rapid.SliceOfN(rapid.SampledFrom([]string{"a", "b", "c"}[:rapid.IntRange(1, 3).Draw(t, "rack count")]), 4, 8).Draw(t, "racks")
		for id, rack := range racks {
			nodes, ids = append(nodes, Node{ID: int32(id), Rack: rack}), append(ids, int32(id))
		}
		var partitions []Partition
		for i, replicas := range rapid.SliceOfN(rapid.SliceOfNDistinct(rapid.SampledFrom(ids), 1, 3, rapid.ID), 0, 60).Draw(t, "replicas") {
			partitions = append(partitions, Partition{TopicPartition: TopicPartition{"t", int32(i)}, Replicas: replicas})
		}
		spread := func(replicas []int32) int {
			used := map[string]bool{}
			for _, id := range replicas {
				used[racks[id]] = true
			}
			return len(used)
		}
		apply := func(moves []Move, racksLeft int) (after []Partition, load []int) {
			after, load = slices.Clone(partitions), make([]int, len(nodes))
			for _, m := range moves {
				if len(distinct(m.To)) != len(m.From) || spread(m.To) < min(racksLeft, spread(m.From)) {
					t.Fatalf("%+v loses a replica or a rack", m)
				}
				after[m.Partition].Replicas = m.To
			}
			for _, p := range after {
				for _, id := range p.Replicas {
					load[id]++
				}
			}
			return after, load
		}

		_, before := apply(nil, 0)
		drain, err := planDrain(nodes, partitions, []int32{0})
		if _, load := apply(drain, spread(ids[1:])); err != nil || load[0] > 0 || len(drain) != before[0] {
			t.Fatalf("draining node 0 of %v took %d moves and left %v, %v", before, len(drain), load, err)
		}
		balanced, load := apply(planBalance(nodes, partitions), spread(ids))
		if spread(ids) == 1 && slices.Max(load)-slices.Min(load) > 1 {
			t.Fatalf("balancing %v left %v", before, load)
		}
		if again := planBalance(nodes, balanced); len(again) > 0 {
			t.Fatalf("balancing again moves %+v", again)
		}
	})
}
