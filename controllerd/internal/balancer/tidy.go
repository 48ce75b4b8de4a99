package balancer

import (
	"maps"
	"slices"
	"strconv"
	"strings"

	"chancery.example/chancery.git/controllerd/internal/rules"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/balance"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/nodepool"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/services/planner"
)

// This file finds the stored state that is no longer needed. That happens in every mode.

// maxClearsPerRound bounds the records of a round after many topics have been deleted.
const maxClearsPerRound = 1000

// ended returns the partitions whose marks no longer apply. A move that starts replaces the mark anyway.
func (r *round) ended(starting []rules.Step) (keys []kafka.TopicIDPartition) {
	for _, text := range slices.Sorted(maps.Keys(r.image.Config(metadata.ResourceBalancer, balance.MovesResource))) {
		k, ok := balance.ParseMarkKey(text)
		if ok && r.running[k] == nil && !slices.ContainsFunc(starting, func(s rules.Step) bool { return s.Key == k }) {
			keys = append(keys, k)
		}
	}
	return keys
}

// left returns a draining node that is empty and has stopped, or -1. The delay keeps its mark through a restart.
func (r *round) left(nodes []balance.NodeBalance) int32 {
	for _, b := range nodes {
		if n := r.planned(b.ID); n != nil && n.Draining && n.Down && n.For >= r.settings.JoinDelay && b.Now.Replicas == 0 {
			return b.ID
		}
	}
	return -1
}

func (r *round) obsolete(d *planner.Decision) (keys []rules.StateKey) {
	mode := r.settings.Mode
	allAtRest := true
	for name := range d.Pools {
		allAtRest = allAtRest && r.isAtRest(d, name)
	}
	scope, _ := clusterState(r.image, balance.AskedKey)
	isFilled := func(pool nodepool.Name) bool {
		return r.isAtRest(d, pool) && scope == "" && (mode != balance.Advise || r.asked) && !r.activityIn(pool).postponed
	}
	for _, key := range slices.Sorted(maps.Keys(r.image.Config(metadata.ResourceBalancer, balance.ClusterResource))) {
		prefix, number, _ := strings.Cut(key, ".")
		id, _ := strconv.ParseInt(number, 10, 32)
		var done bool
		switch n := r.planned(int32(id)); prefix + "." {
		case balance.AskedKey + ".":
			done = allAtRest
		case balance.LeavingPrefix, balance.DemotedPrefix:
			done = n == nil
		case balance.FillingPrefix:
			done = n == nil || isFilled(n.Pool) && !n.Down && !n.Cordoned
		}
		if done {
			keys = append(keys, rules.StateKey{Resource: balance.ClusterResource, Key: key})
		}
	}
	for _, resource := range r.image.ConfigResources(metadata.ResourceBalancer) {
		id, err := uuid.Parse(resource)
		if err != nil || len(keys) >= maxClearsPerRound {
			continue
		}
		t := r.image.Topic(id)
		state := r.image.Config(metadata.ResourceBalancer, resource)
		for _, key := range slices.Sorted(maps.Keys(state)) {
			target := state[balance.ReplicasKey]
			ofTarget := key == balance.ReplicasKey || key == rules.RebuildingKey
			if t == nil || ofTarget && (target == "" || hasReplicas(t, target)) {
				keys = append(keys, rules.StateKey{Resource: resource, Key: key})
			}
		}
	}
	return keys
}

func hasReplicas(t *metadata.Topic, target string) bool {
	n, _ := strconv.Atoi(target)
	return !slices.ContainsFunc(t.Partitions, func(p *metadata.Partition) bool { return p.IsReassigning() || len(p.Replicas) != n })
}
