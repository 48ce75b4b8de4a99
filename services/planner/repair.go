package planner

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"chancery.example/chancery.git/services/extensions/balance"
)

// This file has the goals that need no statistics: rebuilding, draining, replication factors and racks.

// isLost reports whether a replica has to be rebuilt.
func (p *part) isLost(n *node) bool { return n.dead && !n.Draining || slices.Contains(p.Lost, n.ID) }

// isGoing reports whether a replica is to be replaced.
func (p *part) isGoing(n *node) bool { return n.Draining || p.isLost(n) }

// needing returns the partitions that have a certain replica, the most endangered first.
func (pl *planner) needing(test func(*part, *node) bool) (found []*part) {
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

// mayTouch reports whether a partition can be moved at all, and notes why not.
func (pl *planner) mayTouch(p *part, goal balance.Goal) bool {
	switch {
	case p.Leader < 0:
		pl.obstacles.add(goal, balance.LackLeader, p,
			"partitions have no leader, and a replica that is down may hold their only good copy; bring it back, or elect a leader")
	case p.isForeign():
		pl.obstacles.add(goal, balance.Waiting, p, "another tool is reassigning partitions; wait for that to end, or cancel it")
	default:
		return true
	}
	return false
}

func (pl *planner) rebuild() {
	outage := pl.outage()
	renewals := pl.renewals()
	for _, p := range pl.needing((*part).isLost) {
		if !pl.mayTouch(p, balance.Rebuild) {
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
				pl.move(p, p.succeeded(without(p.at, n)), balance.Rebuild, balance.Normal,
					fmt.Sprintf("a log directory of node %d has failed; its replica is removed, and then added in another directory", n.ID))
			}
		}
	}
}

// A lost replica is renewed on its own node in two moves. The first removes it, so that the leader forgets how far it had come, and makes
// the topic's factor its target. reachReplicas then adds it like any other.

// renewalsPerSlot bounds the partitions that are between the two moves, because no metric counts those as under-replicated.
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

// suitsRenewal reports whether a lost replica's own node is the only place for it, or the only one in its rack.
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
	// The target is for the whole topic.
	differs := func(other Partition) bool { return len(other.Replicas)-len(other.Removing) != len(p.at) }
	return p.topic.TargetReplicas == len(p.at) || p.topic.TargetReplicas == 0 && !slices.ContainsFunc(p.topic.Partitions, differs)
}

// departure returns why the replicas of a draining node move.
func (pl *planner) departure(n *node) (_ balance.Goal, reason string) {
	if n.foreign {
		return balance.Pool, fmt.Sprintf("node %d is not in pool %s", n.ID, pl.pool)
	}
	return balance.Drain, fmt.Sprintf("node %d is leaving", n.ID)
}

// drain empties the nodes that are leaving, and takes the pool's replicas off the nodes of others.
func (pl *planner) drain() {
	parts := pl.needing(func(_ *part, n *node) bool { return n.Draining })
	parts = slices.DeleteFunc(parts, func(p *part) bool {
		if slices.ContainsFunc(p.at, func(n *node) bool { return n.Draining && !n.foreign }) {
			return !pl.mayTouch(p, balance.Drain)
		}
		return !pl.mayTouch(p, balance.Pool)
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

// succeeded returns the list after a replica was replaced or removed, with a fit preferred leader if that one was it.
func (p *part) succeeded(list []*node) []*node {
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
		pl.explain(p, goal, subject, func(*node) bool { return true })
		return
	}
	// A missing replica is worse than a missing rack, but a drain can wait for the rack.
	keeps := func(n *node) bool { return keepsRacks(p.at, from, n) }
	if from.Draining && goal != balance.Rebuild && !from.Down && !keeps(to) && len(pl.couldTake(p, keeps)) > 0 {
		pl.explain(p, goal, subject, keeps)
		return
	}
	urgency := balance.Normal
	if !slices.Contains(p.ISR, from.ID) && len(p.ISR) <= p.topic.MinISR {
		urgency = balance.High
	}
	pl.move(p, p.succeeded(replaced(p.at, from, to)), goal, urgency, reason)
}

// candidate is a node that can take a replica, with the figures by which it is ranked.
type candidate struct {
	node                                           *node
	newRack, keepsRacks, avoided, intended, easily bool
	ofTopic, burden                                float64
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
		if best.newRack && !c.newRack || !allowed(n) {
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

// explain notes why no suitable node takes a replica.
func (pl *planner) explain(p *part, goal balance.Goal, subject string, suitable func(*node) bool) {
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

func (pl *planner) reachReplicas() {
	for i := range pl.parts {
		p := &pl.parts[i]
		target := p.topic.TargetReplicas
		if target == 0 || len(p.at) == target || p.renewing || !pl.mayTouch(p, balance.Replicas) {
			continue
		}
		pl.shrink(p)
		if len(p.at) > target {
			pl.obstacles.add(balance.Replicas, balance.Waiting, p, "replicas that would stay are not in sync")
		}
		for len(p.at) < target {
			to := pl.bestTarget(p, nil, func(n *node) bool { return pl.fits(p, n) })
			if to == nil {
				pl.explain(p, balance.Replicas, "more replicas of topic "+p.topic.Name, func(*node) bool { return true })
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

// shrink removes the replicas beyond the topic's target, if those that stay are in sync.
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
		pl.move(p, p.succeeded(list), balance.Replicas, balance.Normal, p.topic.targetReason())
	}
}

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
		case pl.held != "":
			pl.obstacles.add(balance.Racks, balance.Waiting, p, pl.held)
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
		pl.explain(p, balance.Racks, "replicas in another rack", unused)
		return false
	}
	reason := fmt.Sprintf("rack %q has several of its replicas, and rack %q has none", from.Rack, to.Rack)
	pl.move(p, p.succeeded(replaced(p.at, from, to)), balance.Racks, balance.Normal, reason)
	return true
}
