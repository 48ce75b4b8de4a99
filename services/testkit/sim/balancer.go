package sim

import (
	"fmt"
	"slices"
	"time"

	controllerv1 "chancery.example/chancery.git/proto/controller/v1"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/balance"
)

// This file has the runs in which nodes join, leave, die and fill, and the balancer places the replicas.

const (
	rackCount     = 3
	maxNodes      = 8
	roundInterval = 400 * time.Millisecond
	// A node's first directory has dirBytes, and each further one twice as many. A record takes recordBytes.
	dirBytes, recordBytes = 100 << 20, 10 << 10
	// revivalTime is how long after the faults an operator brings back a dead node for which a partition waits.
	revivalTime = 30 * time.Second
	// restTime is longer than the balancer's cooldown and its delay for an imbalance together.
	restTime = 15 * time.Second
)

func balancerConfig() map[string]string {
	return map[string]string{
		"balancer.interval.ms": fmt.Sprint(roundInterval.Milliseconds()), "balancer.join.delay.ms": "1000", "balancer.rebuild.delay.ms": "5000",
		"balancer.lost.directory.delay.ms": "1000", "balancer.imbalance.delay.ms": "3000", "balancer.cooldown.ms": "10000",
		"balancer.stall.timeout.ms": "6000", "balancer.disk.forecast.ms": "0", "log.segment.delete.delay.ms": "0",
	}
}

// fate is what has become of a node for good.
type fate struct {
	// A gone node does not start again.
	drained, full, gone bool
}

func (w *World) balancerFaults() []fault {
	return []fault{
		{"node joins", 14, w.joinNode},
		{"node leaves", 10, on(w.dispensable, w.drainNode)},
		{"node dies", 8, w.buryNode},
		{"node fills", 6, on(w.dispensable, w.fillNode)},
		{"kill", 4, on(w.anyNode, w.killNode)},
		{"controlled shutdown", 4, w.shutDown},
		{"partition", 3, always(w.isolate)},
		{"log directory failure", 3, on(w.anyNode, w.breakDisk)},
		{"controller failover", 3, on(w.live, w.failOver)},
		{"controller pause", 2, on(w.live, w.pauseController)},
		{"cancelled reassignment", 2, always(w.cancelReassignment)},
	}
}

func rackOf(id int32) string { return string('a' + (id-1)%rackCount) }

// balanceRounds runs the balancer while a controller is active. It may be killed between any two steps of a round.
func (w *World) balanceRounds(c *controller, epoch int32) {
	if !c.active || c.epoch != epoch {
		return
	}
	apply := c.core.PlanRound(w.clock(&c.process))
	w.later(&c.process, w.between(0, 100*time.Millisecond), func() {
		if !c.active || c.epoch != epoch {
			return
		}
		d, started := apply(w.clock(&c.process))
		for _, m := range started {
			w.note("the balancer moves partition %d from %v to %v: %s", m.Partition, m.From, m.To, m.Reason)
			w.report.Faults["moves for "+string(m.Goal)]++
			w.lastMove = w.now
		}
		w.submit(c, d, func(bool) {
			w.later(&c.process, roundInterval, func() { w.balanceRounds(c, epoch) })
		})
		if len(d.Records) > 0 && w.chance(25) {
			w.later(&c.process, w.between(0, 5*time.Millisecond), func() {
				w.report.Faults["controller kill in a round"]++
				w.killController(c)
			})
		}
	})
}

// reportLoad tells the controller of a node's disks and replicas.
func (w *World) reportLoad(n *node) {
	req := &controllerv1.ReportLoadRequest{NodeId: n.id}
	for i, d := range n.disks {
		total := int64(dirBytes) << i
		free := total
		if n.fate.full {
			free /= 10
		}
		req.Directories = append(req.Directories, &controllerv1.DirectoryLoad{Id: d.id[:], Path: d.path, TotalBytes: total, FreeBytes: free})
	}
	for _, k := range n.core.Keys() {
		s, _ := n.core.State(k)
		req.Topics = append(req.Topics, &controllerv1.TopicLoad{TopicId: k.TopicID[:], Replicas: []*controllerv1.ReplicaLoad{
			{Partition: k.Partition, LocalBytes: recordBytes * (s.LogEnd - s.LogStart), LogEndOffset: s.LogEnd},
		}})
	}
	w.tell(n, func(c *controller, now time.Time) { c.core.ReportLoad(now, req) })
	w.later(&n.process, roundInterval, func() { w.reportLoad(n) })
}

// askBalancer repeats an operator's request until the metadata shows it.
func (w *World) askBalancer(change balance.Change, stored func(*metadata.Image) bool) {
	if stored(w.quorum.image) {
		return
	}
	for _, c := range w.controllers {
		if c.up && c.active && w.now >= c.heldUntil {
			d, refusal := c.core.ChangeBalancer(w.clock(&c.process), change)
			w.note("%s is asked for %+v: %v", c.name, change, refusal)
			w.submit(c, d, ignore)
		}
	}
	w.after(time.Second, func() { w.askBalancer(change, stored) })
}

// releaseTopic hands the replicas, which were placed without regard to racks, to the balancer.
func (w *World) releaseTopic() {
	w.askBalancer(balance.Change{ReleaseAll: true}, func(image *metadata.Image) bool {
		return metadata.BalancerOf(image).TopicEntries(image.TopicByName(w.topic()).ID) == nil
	})
}

func (w *World) joinNode() bool {
	limit := maxNodes
	if w.o.Pools {
		limit += rackCount
	}
	if len(w.nodes) == limit {
		return false
	}
	n := w.newNode(int32(len(w.nodes) + 1))
	w.nodes = append(w.nodes, n)
	w.note("FAULT: %s joins rack %s", n.name, rackOf(n.id))
	w.boot(n)
	return true
}

// dispensable returns a node whose rack has another that can take its replicas; nil if the one that was drawn has none.
func (w *World) dispensable() *node {
	n := w.anyNode()
	if n == nil || n.fate != (fate{}) || w.quorum.image.Broker(n.id) == nil || !slices.ContainsFunc(w.nodes, func(other *node) bool {
		return other != n && other.fate == fate{} && rackOf(other.id) == rackOf(n.id) && w.poolOf(other.id) == w.poolOf(n.id)
	}) {
		return nil
	}
	return n
}

func (w *World) drainNode(n *node) {
	w.note("FAULT: %s is drained", n.name)
	n.fate.drained = true
	w.askBalancer(balance.Change{Drain: []int32{n.id}}, func(image *metadata.Image) bool {
		_, leaving := metadata.LeavingBy(image, n.id)
		return leaving || n.fate.gone
	})
	w.removeWhenEmpty(n, false)
}

// removeWhenEmpty drains an empty node again if it has lost its mark: one that is down is unregistered, and returns as a new one.
// A node with replicas must keep its mark.
func (w *World) removeWhenEmpty(n *node, wasLeaving bool) {
	_, leaving := metadata.LeavingBy(w.quorum.image, n.id)
	if wasLeaving && !leaving && w.replicasOn(n) == 0 {
		w.drainNode(n)
		return
	}
	if !leaving || w.replicasOn(n) > 0 {
		w.after(time.Second, func() { w.removeWhenEmpty(n, leaving) })
		return
	}
	w.note("%s is empty, and is removed", n.name)
	n.fate.gone = true
	n.removedAt = w.quorum.image.Offset()
	w.kill(n)
}

// drainLateRegistrations drains a removed node again if a registration that was still on its way has brought it back as a new one.
func (w *World) drainLateRegistrations() {
	for _, n := range w.nodes {
		if b := w.quorum.image.Broker(n.id); b != nil && n.removedAt > 0 && b.Epoch > n.removedAt {
			w.askBalancer(balance.Change{Drain: []int32{n.id}}, func(image *metadata.Image) bool { return image.Broker(n.id) == nil })
		}
	}
}

// buryNode ends a node for good, while no other dead one still has replicas.
func (w *World) buryNode() bool {
	n := w.dispensable()
	if n == nil || slices.ContainsFunc(w.nodes, func(other *node) bool { return other.fate.gone && w.replicasOn(other) > 0 }) {
		return false
	}
	w.note("FAULT: %s dies", n.name)
	n.fate.gone = true
	w.kill(n)
	return true
}

func (w *World) fillNode(n *node) {
	w.note("FAULT: the disks of %s fill up", n.name)
	n.fate.full = true
}

func (w *World) replicasOn(n *node) (count int) {
	for _, p := range w.quorum.image.TopicByName(w.topic()).Partitions {
		if slices.Contains(p.Replicas, n.id) {
			count++
		}
	}
	return count
}

// reviveForOfflinePartitions does what the obstacle about a partition without a leader tells the operator to do.
func (w *World) reviveForOfflinePartitions() {
	for _, p := range w.quorum.image.TopicByName(w.topic()).Partitions {
		for _, id := range p.Replicas {
			if n := w.nodeOf(id); p.Leader == metadata.NoLeader && n.fate.gone {
				w.report.Faults["dead node returns"]++
				n.fate.gone = false
				w.boot(n)
			}
		}
	}
}

// awaitBalancerAtRest fails if the balancer keeps moving replicas or leaders. placed alone also holds between two such moves.
func (w *World) awaitBalancerAtRest() {
	w.until(settleTime, "the balancer has come to rest", func() string {
		if w.now < w.lastMove+restTime {
			return fmt.Sprintf("it began a move %s ago", w.now-w.lastMove)
		}
		return w.placed()
	})
}

// placed says what the balancer has yet to do; empty for nothing.
func (w *World) placed() string {
	image := w.quorum.image
	for i, p := range image.TopicByName(w.topic()).Partitions {
		racks := map[string]bool{}
		for _, id := range p.Replicas {
			racks[rackOf(id)] = true
		}
		isElsewhere := func(id int32) bool { return w.poolOf(id) != metadata.TopicPool(image, w.topic()) }
		if len(p.Replicas) != replicationFactor || len(racks) != rackCount || slices.ContainsFunc(p.Replicas, isElsewhere) {
			return fmt.Sprintf("partition %d is on %v", i, p.Replicas)
		}
	}
	for _, n := range w.nodes {
		filling := metadata.BalancerOf(image).Has(metadata.Filling.Entry(n.id))
		_, leaving := metadata.LeavingBy(image, n.id)
		switch registered := image.Broker(n.id) != nil; {
		case n.fate != fate{} && w.replicasOn(n) > 0:
			return fmt.Sprintf("%s, which is %+v, has replicas", n.name, n.fate)
		case leaving || filling && !n.fate.gone:
			return n.name + " is still marked"
		case registered == n.fate.drained:
			return fmt.Sprintf("%s is %+v, and registered: %t", n.name, n.fate, registered)
		}
	}
	if marks := metadata.BalancerOf(image).StoredMoves(); marks != nil {
		return fmt.Sprintf("marks are left: %v", marks)
	}
	return w.together()
}
