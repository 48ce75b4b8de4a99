package assignor

import (
	"slices"

	"chancery.example/chancery.git/services/kafka"
)

// Simple is the name of the assignor of share groups.
const Simple = "simple"

// AssignShared assigns the given partitions to the members of a share group. Topics with the same subscribers are spread
// together: every subscriber gets at least one partition, their loads differ by at most one, and within those bounds members
// keep what they have.
func AssignShared(members []Member, assignable Partitions) map[string]Partitions {
	type pool struct {
		members    []*Member
		partitions []kafka.TopicIDPartition
	}
	var pools []*pool
	bySubscribers := map[string]*pool{}
	for _, topic := range SortedTopics(assignable) {
		p, key := &pool{}, make([]byte, len(members))
		for i := range members {
			if _, ok := members[i].Topics[topic]; ok {
				p.members, key[i] = append(p.members, &members[i]), 1
			}
		}
		if known := bySubscribers[string(key)]; known != nil {
			p = known
		} else if len(p.members) > 0 {
			pools, bySubscribers[string(key)] = append(pools, p), p
		}
		for _, n := range assignable[topic] {
			p.partitions = append(p.partitions, kafka.TopicIDPartition{TopicID: topic, Partition: n})
		}
	}
	out := make(map[string]Partitions, len(members))
	for _, m := range members {
		out[m.ID] = Partitions{}
	}
	for _, p := range pools {
		for i, holders := range spread(p.members, p.partitions) {
			for _, m := range holders {
				to, tp := out[p.members[m].ID], p.partitions[i]
				to[tp.TopicID] = append(to[tp.TopicID], tp.Partition)
			}
		}
	}
	return out
}

// spread returns for each partition the indexes of the members that share it, at most ⌈members/partitions⌉.
func spread(members []*Member, partitions []kafka.TopicIDPartition) [][]int {
	sharing := (len(members) + len(partitions) - 1) / len(partitions)
	slots := sharing * len(partitions)
	quota, extras := slots/len(members), slots%len(members)
	holders, load := make([][]int, len(partitions)), make([]int, len(members))
	fill := func(limit int, sticky bool) {
		for p, tp := range partitions {
			for m := 0; m < len(members) && len(holders[p]) < sharing; m++ {
				if load[m] >= limit || load[m] == quota && extras == 0 || slices.Contains(holders[p], m) {
					continue
				}
				if _, had := slices.BinarySearch(members[m].Target[tp.TopicID], tp.Partition); sticky && !had {
					continue
				}
				if load[m] == quota {
					extras--
				}
				holders[p] = append(holders[p], m)
				load[m]++
			}
		}
	}
	fill(quota+1, true)
	fill(quota, false)
	fill(quota+1, false)
	return holders
}
