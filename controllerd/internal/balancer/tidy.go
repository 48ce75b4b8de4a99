package balancer

import (
	"slices"

	"chancery.example/chancery.git/controllerd/internal/rules"
	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/balance"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/planner"
)

// This file finds the stored state that is no longer needed. That happens in every mode.

// maxClearsPerRound bounds the records of a round after many topics have been deleted.
const maxClearsPerRound = 1000

// ended returns the partitions whose marks no longer apply. A move that starts replaces the mark anyway.
func (r *round) ended(starting []rules.Step) (keys []kafka.TopicIDPartition) {
	for _, k := range metadata.BalancerOf(r.image).StoredMoves() {
		if r.running[k] == nil && !slices.ContainsFunc(starting, func(s rules.Step) bool { return s.Key == k }) {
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

// obsolete returns the entries that have served their purpose.
func (r *round) obsolete(d *planner.Decision) (entries []metadata.BalancerEntry) {
	stored := metadata.BalancerOf(r.image)
	allAtRest := true
	for name := range d.Pools {
		allAtRest = allAtRest && r.isAtRest(d, name)
	}
	if stored.Has(metadata.AskedEntry()) && allAtRest {
		entries = append(entries, metadata.AskedEntry())
	}
	for _, mark := range []metadata.NodeMark{metadata.Demoted, metadata.Filling, metadata.Leaving} {
		for _, id := range stored.Marked(mark) {
			n := r.planned(id)
			if isGone := n == nil; isGone || (mark == metadata.Filling && r.hasItsShare(d, n)) {
				entries = append(entries, mark.Entry(id))
			}
		}
	}
	for _, id := range stored.Topics() {
		if len(entries) >= maxClearsPerRound {
			break
		}
		t := r.image.Topic(id)
		if t == nil {
			entries = append(entries, stored.TopicEntries(id)...)
		} else if target := stored.Topic(id).TargetReplicas; target == 0 || hasReplicas(t, target) {
			ofTarget := []metadata.BalancerEntry{metadata.RebuildingEntry(id), metadata.TargetEntry(id)}
			entries = append(entries, lists.Filter(ofTarget, stored.Has)...)
		}
	}
	return entries
}

// hasItsShare reports whether a node that was being filled has all that it will get. A pool at rest shows that only if the round was
// free to move any replica to the node.
func (r *round) hasItsShare(d *planner.Decision, n *planner.Node) bool {
	ofAllTopics := len(metadata.BalancerOf(r.image).AskedTopics()) == 0
	mayMove := r.settings.Mode != balance.Advise || r.asked
	takesReplicas := !n.Down && !n.Cordoned
	return r.isAtRest(d, n.Pool) && ofAllTopics && mayMove && takesReplicas && !r.activityIn(n.Pool).postponed
}

func hasReplicas(t *metadata.Topic, n int) bool {
	return !slices.ContainsFunc(t.Partitions, func(p *metadata.Partition) bool { return p.IsReassigning() || len(p.Replicas) != n })
}
