package planner

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"chancery.example/chancery.git/services/extensions/balance"
)

// This file has the goals that take one partition at a time: rebuilding, draining, replication factors and racks. They need no
// statistics, because a dead node sends none.

// isLost reports whether a replica has to be rebuilt.
func (p *part) isLost(n *node) bool { return (n.dead && !n.Draining) || slices.Contains(p.Lost, n.ID) }

// isGoing reports whether a replica is to be replaced.
func (p *part) isGoing(n *node) bool { return n.Draining || p.isLost(n) }

// partitionsWith returns the partitions that have a replica for which a test holds. The smallest ISR comes first, then internal topics.
func (pl *planner) partitionsWith(test func(*part, *node) bool) (found []*part) {
	for i := range pl.parts {
		if p := &pl.parts[i]; slices.ContainsFunc(p.at, func(n *node) bool { return test(p, n) }) {
			found = append(found, p)
		}
	}
	slices.SortStableFunc(found, func(a, b *part) int {
		return cmp.Or(len(a.ISR)-len(b.ISR), preferTrue(a.topic.Internal, b.topic.Internal))
	})
	return found
}

// preferTrue orders true before false.
func preferTrue(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return -1
	}
	return 1
}

// checkMovable reports whether a partition can be moved at all. If not, it notes the obstacle.
func (pl *planner) checkMovable(p *part, goal balance.Goal) bool {
	switch {
	case p.Leader < 0:
		pl.obstacles.add(goal, balance.LackLeader, p,
			"partitions have no leader, and a replica that is down may hold their only good copy; bring it back, or elect a leader")
	case p.isReassignedByOther():
		pl.obstacles.add(goal, balance.Waiting, p, "another tool is reassigning partitions; wait for that to end, or cancel it")
	default:
		return true
	}
	return false
}

// rebuild replaces the replicas on dead nodes and in failed log directories.
func (pl *planner) rebuild() {
	outage := pl.outage()
	renewals := pl.renewals()
	for _, p := range pl.partitionsWith((*part).isLost) {
		if !pl.checkMovable(p, balance.Rebuild) {
			continue
		}
		pl.shrink(p)
		for _, n := range p.at {
			switch {
			case !p.isLost(n):
			case n.dead && outage != "":
				pl.obstacles.add(balance.Rebuild, balance.Outage, p,
					outage+", and copying their replicas could fill the others; bring them back, or drain those that are gone for good")
			case n.dead:
				pl.replace(p, n, balance.Rebuild, fmt.Sprintf("node %d has been down for %s", n.ID, n.For.Round(time.Second)))
			case !pl.suitsRenewal(p, n):
				pl.replace(p, n, balance.Rebuild, fmt.Sprintf("a log directory of node %d has failed", n.ID))
			case renewals >= renewalsPerSlot*pl.settings.MaxMovesPerNode:
				pl.obstacles.add(balance.Rebuild, balance.Waiting, p, "replicas of a failed log directory are rebuilt on their own node a few at a time")
			default:
				renewals++
				p.renewing = true
				pl.move(p, p.withFitLeader(without(p.at, n)), balance.Rebuild, balance.Normal,
					fmt.Sprintf("a log directory of node %d has failed; its replica is removed, and then added in another directory", n.ID))
			}
		}
	}
}

// To renew a replica is to rebuild it on its own node, after its log directory has failed. That takes two moves, both of which storage
// nodes of every release understand:
//  1. rebuild removes the replica, so that the leader forgets how far it had come. When the controller starts that move, it stores the
//     topic's replication factor as Topic.TargetReplicas.
//  2. In a later round, reachReplicas finds the partition below that target, and adds a replica like any other.
//
// The files on the failed disk are not deleted.

// renewalsPerSlot times Settings.MaxMovesPerNode bounds the partitions that are between the two moves, because no metric counts those
// as under-replicated.
const renewalsPerSlot = 2

// renewals counts the partitions that are being renewed.
func (pl *planner) renewals() (count int) {
	for i := range pl.parts {
		if p := &pl.parts[i]; p.topic.Rebuilding && (len(p.at) < p.topic.TargetReplicas || len(p.Adding) > 0) {
			count++
		}
	}
	return count
}

// suitsRenewal reports whether a lost replica should be renewed on its own node n. That must be safe, and no other node may be able to
// take the replica without costing the partition a rack.
func (pl *planner) suitsRenewal(p *part, n *node) bool {
	rest := without(p.at, n)
	switch {
	case !n.takesNow(p.topic) || !pl.fits(p, n) || p.planned || p.IsReassigning():
		return false
	case len(rest) < p.topic.MinISR || slices.ContainsFunc(rest, func(r *node) bool { return !p.willBeInSync(r) }):
		return false // Fewer replicas would be enough for a write, or the failed disk may have the only other copy.
	}
	if to := pl.bestTarget(p, n, func(to *node) bool { return pl.fits(p, to) }); to != nil && keepsRacks(p.at, n, to) {
		return false
	}
	// The target that a renewal stores applies to the whole topic, so all its partitions must have this number of replicas.
	differs := func(other Partition) bool { return len(other.Replicas)-len(other.Removing) != len(p.at) }
	return p.topic.TargetReplicas == len(p.at) || (p.topic.TargetReplicas == 0 && !slices.ContainsFunc(p.topic.Partitions, differs))
}

// departure returns why the replicas of a draining node move.
func (pl *planner) departure(n *node) (_ balance.Goal, reason string) {
	if n.ofOtherPool {
		return balance.Pool, fmt.Sprintf("node %d is not in pool %s", n.ID, pl.pool)
	}
	return balance.Drain, fmt.Sprintf("node %d is leaving", n.ID)
}

// drain empties the nodes that are leaving, and takes the pool's replicas off the nodes of others.
func (pl *planner) drain() {
	parts := pl.partitionsWith(func(_ *part, n *node) bool { return n.Draining })
	parts = slices.DeleteFunc(parts, func(p *part) bool {
		if slices.ContainsFunc(p.at, func(n *node) bool { return n.Draining && !n.ofOtherPool }) {
			return !pl.checkMovable(p, balance.Drain)
		}
		return !pl.checkMovable(p, balance.Pool)
	})
	for _, p := range parts {
		// A change of leader costs no copy, and takes the clients' traffic off the node at once.
		if old, successor := p.at[0], p.successor(p.at); old.Draining && !old.Down && successor != nil && !p.planned && p.Mark == nil {
			goal, reason := pl.departure(old)
			pl.move(p, ledBy(p.at, successor), goal, balance.Normal, reason+", and gives up its leaders first")
		}
	}
	for _, p := range parts {
		pl.shrink(p)
		before := p.at
		for _, n := range before {
			if n.Draining {
				goal, reason := pl.departure(n)
				pl.replace(p, n, goal, reason)
			}
		}
		if racksOf(p.at) < racksOf(before) {
			gone := before[slices.IndexFunc(before, func(n *node) bool { return !inRack(p.at, n.rack, nil) })]
			if gone.Rack != "" && pl.owns(gone) {
				pl.rackLosses.add(balance.Drain, balance.LackRack, p,
					fmt.Sprintf("rack %s would have no node left to take replicas, which costs partitions a rack; "+
						"add a node to it, or accept that with --allow-fewer-racks", gone.Rack))
			}
		}
	}
}

// successor returns the replica in a list that should lead in place of one that goes, or nil. It is in sync already.
func (p *part) successor(list []*node) (best *node) {
	for _, n := range list {
		if n.Down || p.isGoing(n) || !slices.Contains(p.ISR, n.ID) {
			continue
		}
		if best == nil || cmp.Or(
			preferTrue(!n.Demoted, !best.Demoted),
			preferTrue(n.ID == p.Leader, best.ID == p.Leader),
			preferTrue(!slices.Contains(p.WithoutHistory, n.ID), !slices.Contains(p.WithoutHistory, best.ID)),
			cmp.Compare(p.topic.countOn(TopicLeaders, n), p.topic.countOn(TopicLeaders, best)),
			cmp.Compare(n.load[AllLeaders], best.load[AllLeaders]),
		) < 0 {
			best = n
		}
	}
	return best
}

// withFitLeader takes the partition's list of replicas after one was replaced or removed. If that was the preferred leader, it puts
// the successor first, so that a new replica which has yet to catch up does not become the preferred leader by its position.
func (p *part) withFitLeader(list []*node) []*node {
	if successor := p.successor(list); list[0] != p.at[0] && successor != nil {
		return ledBy(list, successor)
	}
	return list
}

// replace moves a replica that has to go, or notes why it cannot.
func (pl *planner) replace(p *part, from *node, goal balance.Goal, reason string) {
	to := pl.bestTarget(p, from, func(n *node) bool { return pl.fits(p, n) })
	subject := fmt.Sprintf("the replicas of node %d", from.ID)
	if to == nil {
		pl.noteNoTarget(p, goal, subject, func(*node) bool { return true })
		return
	}
	// A rebuild accepts a target that costs the partition a rack, because a missing replica is worse. The drain of a live node waits
	// instead, if a node that keeps the racks could take the replica once it is up and has space.
	keeps := func(n *node) bool { return keepsRacks(p.at, from, n) }
	if from.Draining && goal != balance.Rebuild && !from.Down && !keeps(to) && len(pl.couldTake(p, keeps)) > 0 {
		pl.noteNoTarget(p, goal, subject, keeps)
		return
	}
	urgency := balance.Normal
	if !slices.Contains(p.ISR, from.ID) && len(p.ISR) <= p.topic.MinISR {
		urgency = balance.High
	}
	pl.move(p, p.withFitLeader(replaced(p.at, from, to)), goal, urgency, reason)
}

// candidate is a node that can take a replica, with the figures by which it is ranked.
type candidate struct {
	node *node
	// newRack means that no replica that stays is in the node's rack, and keepsRacks that the partition loses no rack.
	newRack, keepsRacks bool
	// avoided and intended mean that the node is in Partition.Avoid or Partition.Intended. easily is the result of fitsEasily.
	avoided, intended, easily bool
	// ofTopic counts the node's replicas of the topic. burden is its fraction of all replicas plus its fraction of all bytes.
	ofTopic, burden float64
}

// bestTarget returns the open node that should take a new replica, in the place of from if that is not nil; nil if there is none.
func (pl *planner) bestTarget(p *part, from *node, allowed func(*node) bool) *node {
	var replicas, bytes float64
	for _, n := range pl.open {
		replicas += n.load[AllReplicas]
		bytes += n.load[Bytes]
	}
	var best candidate
	for _, n := range pl.open {
		if !n.takesNow(p.topic) || p.isOn(n) || slices.Contains(p.Removing, n.ID) {
			continue
		}
		c := candidate{node: n, newRack: !slices.ContainsFunc(p.at, func(r *node) bool { return r.rack == n.rack && r != from && !p.isGoing(r) })}
		if (best.newRack && !c.newRack) || !allowed(n) {
			continue
		}
		c.keepsRacks = from == nil || keepsRacks(p.at, from, n)
		c.avoided = slices.Contains(p.Avoid, n.ID)
		c.intended = slices.Contains(p.Intended, n.ID)
		c.easily = pl.fitsEasily(p, from, n)
		c.ofTopic = p.topic.countOn(TopicReplicas, n)
		c.burden = n.load[AllReplicas]/max(replicas, 1) + n.load[Bytes]/max(bytes, pl.noise(Bytes), 1)
		if best.node == nil || cmp.Or(
			preferTrue(c.newRack, best.newRack), preferTrue(c.keepsRacks, best.keepsRacks),
			preferTrue(!c.avoided, !best.avoided), preferTrue(c.intended, best.intended),
			preferTrue(c.easily, best.easily), cmp.Compare(c.ofTopic, best.ofTopic), cmp.Compare(c.burden, best.burden),
		) < 0 {
			best = c
		}
	}
	return best.node
}

// couldTake returns the suitable nodes that could take a replica if they were up and had space.
func (pl *planner) couldTake(p *part, suitable func(*node) bool) (found []*node) {
	for _, n := range pl.nodes {
		if pl.takesLater(n, p.topic.Topic) && !p.isOn(n) && suitable(n) {
			found = append(found, n)
		}
	}
	return found
}

// noteNoTarget notes, as an obstacle, why no suitable node takes a replica: the nodes are away, they lack space, or there are none.
func (pl *planner) noteNoTarget(p *part, goal balance.Goal, subject string, suitable func(*node) bool) {
	could := pl.couldTake(p, suitable)
	if i := slices.IndexFunc(could, func(n *node) bool { return n.Down || slices.Contains(p.Removing, n.ID) }); i >= 0 {
		pl.obstacles.add(goal, balance.Waiting, p,
			fmt.Sprintf("only node %d could take %s, and it is down or still in a move", could[i].ID, subject))
		return
	}
	if len(could) > 0 {
		pl.obstacles.add(goal, balance.LackSpace, p,
			fmt.Sprintf("there is no space for %s on %s; add a node or a disk, or delete records", subject, describe(could)))
		return
	}
	usable := 0
	for _, n := range pl.nodes {
		if pl.takesLater(n, p.topic.Topic) {
			usable++
		}
	}
	pl.obstacles.add(goal, balance.LackNode, p, fmt.Sprintf(
		"no node is left to take %s: the replication factor is %d, and the number of usable nodes is %d; add a node, or lower the factor",
		subject, max(len(p.at), p.topic.TargetReplicas), usable))
}

// describe names some nodes, with their rack if they share one.
func describe(nodes []*node) string {
	const most = 5
	var names []string
	for _, n := range nodes[:min(len(nodes), most)] {
		names = append(names, fmt.Sprint(n.ID))
	}
	text := "node " + names[0]
	if len(nodes) > 1 {
		text = "nodes " + strings.Join(names, ", ")
	}
	if len(nodes) > most {
		text += " and others"
	}
	if nodes[0].Rack != "" && racksOf(nodes) == 1 {
		text += " in rack " + nodes[0].Rack
	}
	return text
}

// reachReplicas adds and removes replicas until each partition has its topic's TargetReplicas.
func (pl *planner) reachReplicas() {
	for i := range pl.parts {
		p := &pl.parts[i]
		target := p.topic.TargetReplicas
		if target == 0 || len(p.at) == target || p.renewing || !pl.checkMovable(p, balance.Replicas) {
			continue
		}
		pl.shrink(p)
		if len(p.at) > target {
			pl.obstacles.add(balance.Replicas, balance.Waiting, p, "replicas that would stay are not in sync")
		}
		for len(p.at) < target {
			to := pl.bestTarget(p, nil, func(n *node) bool { return pl.fits(p, n) })
			if to == nil {
				pl.noteNoTarget(p, balance.Replicas, "more replicas of topic "+p.topic.Name, func(*node) bool { return true })
				break
			}
			goal := balance.Replicas
			reason := p.topic.targetReason()
			if p.topic.Rebuilding {
				goal = balance.Rebuild
				reason = "it has lost a replica with a failed log directory"
			}
			pl.move(p, append(slices.Clone(p.at), to), goal, balance.Normal, reason)
		}
	}
}

func (t *topic) targetReason() string {
	return fmt.Sprintf("the replication factor of %s is set to %d", t.Name, t.TargetReplicas)
}

// shrink removes the replicas beyond the topic's target, if those that stay are in sync. It prefers to remove a replica that is out of
// sync, then one that has to go anyway, one that shares its rack, one that the last plan removed, a follower, and one on a crowded node.
func (pl *planner) shrink(p *part) {
	target := p.topic.TargetReplicas
	list := p.at
	if target == 0 || len(list) <= target {
		return
	}
	for len(list) > target {
		list = without(list, slices.MinFunc(list, func(a, b *node) int {
			return cmp.Or(
				preferTrue(!p.willBeInSync(a), !p.willBeInSync(b)), preferTrue(p.isGoing(a), p.isGoing(b)),
				preferTrue(inRack(list, a.rack, a), inRack(list, b.rack, b)),
				preferTrue(!slices.Contains(p.Intended, a.ID), !slices.Contains(p.Intended, b.ID)), preferTrue(a != p.at[0], b != p.at[0]),
				cmp.Compare(p.topic.countOn(TopicReplicas, b), p.topic.countOn(TopicReplicas, a)), cmp.Compare(b.load[AllReplicas], a.load[AllReplicas]),
			)
		}))
	}
	if !slices.ContainsFunc(list, func(n *node) bool { return !p.willBeInSync(n) }) {
		pl.move(p, p.withFitLeader(list), balance.Replicas, balance.Normal, p.topic.targetReason())
	}
}

// spreadRacks repairs the partitions that have several replicas in one rack while another rack has none.
func (pl *planner) spreadRacks() {
	if pl.rackCount < 2 {
		return
	}
	// One usable node stands for each rack.
	var racks []*node
	for _, n := range pl.nodes {
		if pl.takesLater(n, nil) && !inRack(racks, n.rack, nil) {
			racks = append(racks, n)
		}
	}
	for i := range pl.parts {
		p := &pl.parts[i]
		unused := func(n *node) bool { return !inRack(p.at, n.rack, nil) }
		isShort := func() bool { return racksOf(p.at) < len(p.at) && slices.ContainsFunc(racks, unused) }
		if !isShort() {
			continue
		}
		pl.out.ShortOfRacks++
		switch {
		case p.topic.Excluded:
		case p.Manual:
			pl.obstacles.add(balance.Racks, balance.Pinned, p,
				"partitions that were placed manually use fewer racks than they could; release them to have that repaired")
		case pl.holdReason != "":
			pl.obstacles.add(balance.Racks, balance.Waiting, p, pl.holdReason)
		case p.isHealthy():
			for isShort() && pl.addRack(p, unused) {
			}
		}
	}
}

// addRack moves a replica that shares its rack to an unused one, and reports whether it could.
func (pl *planner) addRack(p *part, unused func(*node) bool) bool {
	from := slices.MinFunc(p.at, func(a, b *node) int {
		return cmp.Or(
			preferTrue(inRack(p.at, a.rack, a), inRack(p.at, b.rack, b)),
			preferTrue(!slices.Contains(p.Intended, a.ID), !slices.Contains(p.Intended, b.ID)), preferTrue(a != p.at[0], b != p.at[0]),
			cmp.Compare(b.load[AllReplicas], a.load[AllReplicas]),
		)
	})
	to := pl.bestTarget(p, from, func(n *node) bool {
		// Racks come before disks, but a replica that would have to be moved off again gains nothing.
		d := n.roomiest(nil)
		return unused(n) && (pl.fitsEasily(p, from, n) || d.peak(p) < pl.settings.DiskHigh)
	})
	if to == nil {
		pl.noteNoTarget(p, balance.Racks, "replicas in another rack", unused)
		return false
	}
	reason := fmt.Sprintf("rack %q has several of its replicas, and rack %q has none", from.Rack, to.Rack)
	pl.move(p, p.withFitLeader(replaced(p.at, from, to)), balance.Racks, balance.Normal, reason)
	return true
}
