package sim

import (
	"fmt"
	"slices"
	"time"

	controllerv1 "chancery.example/chancery.git/proto/controller/v1"
	"chancery.example/chancery.git/services/cluster/metadata"
)

const (
	// A node probes the others, and reports them, as services/rpc/peerwatch does.
	probeInterval = time.Second
	maxUnanswered = 5
	// maxOutage is how long a broken link may keep a partition from taking writes.
	maxOutage = 20 * time.Second
	// flappingTime is how long a link comes and goes in the last phase of a run, and maxFlappingMoves how many leaders a
	// partition may get meanwhile: a hand-over and a return for each probation, of 15, 30 and 60 seconds.
	flappingTime     = 2 * time.Minute
	maxFlappingMoves = 7
)

// watchLinks probes the other nodes, and reports those that do not answer.
func (w *World) watchLinks(n *node, unanswered map[int32]int, owed bool) {
	req := &controllerv1.ReportLinksRequest{Kind: controllerv1.ServiceKind_SERVICE_KIND_STORAGE, Id: n.id}
	for _, b := range n.image.Brokers() {
		if b.Fenced || b.ID == n.id {
			delete(unanswered, b.ID)
			continue
		}
		unanswered[b.ID]++
		if unanswered[b.ID] > maxUnanswered {
			req.Unreachable = append(req.Unreachable, &controllerv1.Peer{Kind: req.GetKind(), Id: b.ID, Epoch: b.Epoch})
		}
		w.call(&n.process, &w.nodeOf(b.ID).process, maxUnanswered*probeInterval,
			func(answer func(func())) { answer(func() { delete(unanswered, b.ID) }) }, func() {})
	}
	broken := len(req.GetUnreachable()) > 0
	if broken || owed {
		w.tell(n, func(c *controller, now time.Time) { c.core.ReportLinks(now, req) })
	}
	w.later(&n.process, probeInterval, func() { w.watchLinks(n, unanswered, broken) })
}

// drawLinks returns the links from one node to one other, or to all others, in one direction or both.
func (w *World) drawLinks() (links [][2]int, what string) {
	n := pick(w, w.nodes)
	all := w.chance(50)
	both := w.chance(50)
	others := slices.DeleteFunc(slices.Clone(w.nodes), func(o *node) bool { return o == n })
	what = "all other nodes"
	if !all {
		others = []*node{pick(w, others)}
		what = others[0].name
	}
	for _, o := range others {
		links = append(links, [2]int{n.index, o.index})
		if both {
			links = append(links, [2]int{o.index, n.index})
		}
	}
	return links, fmt.Sprintf("%s and %s (both ways: %t)", n.name, what, both)
}

func (w *World) sever(links [][2]int, severed bool) {
	for _, l := range links {
		w.severed[l] = severed
	}
}

// severNodes cuts nodes off from each other but not from the controllers, for long enough that the controller acts.
func (w *World) severNodes() {
	links, what := w.drawLinks()
	w.note("FAULT: a partial partition between %s", what)
	w.sever(links, true)
	w.after(w.between(6*time.Second, 25*time.Second), func() {
		if !w.healed {
			w.sever(links, false)
		}
	})
}

// surviveBrokenLinks breaks links in a cluster that is otherwise well, first for good and then again and again.
func (w *World) surviveBrokenLinks() {
	links, what := w.drawLinks()
	w.note("FAULT: a lasting partial partition between %s", what)
	w.report.Faults["lasting partial partition"]++
	w.sever(links, true)
	w.until(maxOutage, "each leader is reached by its whole ISR", w.stalledByLinks)
	moves := map[int32]int{}
	leaders := map[int32]int32{}
	down := true
	nextFlap := w.now
	end := w.now + flappingTime
	for w.failure == nil && w.now < end {
		w.step()
		if w.now >= nextFlap {
			down = !down
			nextFlap = w.now + w.between(2*time.Second, 14*time.Second)
			w.sever(links, down)
		}
		for _, k := range w.keys() {
			leader := w.quorum.image.Partition(k.TopicID, k.Partition).Leader
			// The periodic balancing may have had one move left to make.
			if last, seen := leaders[k.Partition]; seen && last != leader {
				moves[k.Partition]++
				if moves[k.Partition] > maxFlappingMoves+1 {
					w.fail("partition %d changed its leader %d times in %s of a flapping link", k.Partition, moves[k.Partition], flappingTime)
				}
			}
			leaders[k.Partition] = leader
		}
	}
	w.sever(links, false)
	w.until(settleTime+2*time.Minute, "everything has come together after the partial partition", w.together)
}

// stalledByLinks names a partition that cannot commit; empty if there is none.
func (w *World) stalledByLinks() string {
	for _, k := range w.keys() {
		p := w.quorum.image.Partition(k.TopicID, k.Partition)
		if p.Leader == metadata.NoLeader || len(p.ISR) < w.shape.minISR || slices.ContainsFunc(p.ISR, func(id int32) bool {
			follower := w.nodeOf(id).index
			leader := w.nodeOf(p.Leader).index
			return w.severed[[2]int{follower, leader}] || w.severed[[2]int{leader, follower}]
		}) {
			return fmt.Sprintf("partition %d has leader %d and ISR %v of %v", k.Partition, p.Leader, p.ISR, p.Replicas)
		}
	}
	return ""
}
