package sim

import (
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/errcode"
)

// fault is something that goes wrong, or that somebody asks for.
type fault struct {
	name string
	// weight is how often it happens beside the others.
	weight int
	// strike does it, and reports whether it could.
	strike func() bool
}

// on strikes whom choose draws, unless that is nil.
func on[T any](choose func() *T, strike func(*T)) func() bool {
	return func() bool {
		victim := choose()
		if victim != nil {
			strike(victim)
		}
		return victim != nil
	}
}

// always is a fault that needs nothing to happen.
func always(strike func()) func() bool { return func() bool { strike(); return true } }

// faults are all that can happen to a cluster.
func (w *World) faults() []fault {
	return []fault{
		{"kill", 12, on(w.anyNode, w.killNode)},
		{"power loss", 8, on(w.safeToLose, w.losePower)},
		{"pause", 10, on(w.anyNode, w.pauseNode)},
		{"partition", 14, always(w.isolate)},
		{"one-way partition", 6, always(w.isolateOneWay)},
		{"partial partition", 4, always(w.severNodes)},
		{"controlled shutdown", 8, w.shutDown},
		{"log directory failure", 5, on(w.anyNode, w.breakDisk)},
		{"log directory gone", 3, on(w.safeToLose, w.wipeDisk)},
		{"outage with a lost disk", 3, on(w.safeToLose, w.crashAllAndWipe)},
		{"slow disk", 6, always(w.slowDisk)},
		{"clock jump", 5, always(w.jumpClock)},
		{"controller failover", 6, on(w.live, w.failOver)},
		{"controller kill", 5, on(w.live, w.killController)},
		{"controller pause", 4, on(w.live, w.pauseController)},
		{"reassignment", 8, always(w.reassign)},
		{"cancelled reassignment", 3, always(w.cancelReassignment)},
		{"election", 4, always(w.electLeader)},
		{"deleted records", 3, w.deleteRecords},
	}
}

// strike lets one fault after the other happen, until the cluster is healed.
func (w *World) strike(all []fault) {
	w.after(w.between(50*time.Millisecond, 1500*time.Millisecond), func() {
		if w.healed {
			return
		}
		var lots []fault
		for _, f := range all {
			lots = append(lots, slices.Repeat([]fault{f}, f.weight)...)
		}
		if f := pick(w, lots); f.strike() {
			w.report.Faults[f.name]++
		}
		w.strike(all)
	})
}

// anyNode is a storage node that is up; nil when the one that was drawn is not.
func (w *World) anyNode() *node {
	if n := pick(w, w.nodes); n.up {
		return n
	}
	return nil
}

// safeToLose is such a node whose records are elsewhere, too.
func (w *World) safeToLose() *node {
	if n := w.anyNode(); n != nil && w.checker.maySafelyLose(w, n) {
		return n
	}
	return nil
}

func (w *World) killNode(n *node) {
	w.note("FAULT: %s is killed", n.name)
	w.kill(n)
	w.after(w.between(50*time.Millisecond, 8*time.Second), func() { w.boot(n) })
}

func (w *World) losePower(n *node) {
	w.dropUnsynced(n)
	w.after(w.between(50*time.Millisecond, 8*time.Second), func() { w.boot(n) })
}

func (w *World) pauseNode(n *node) {
	n.heldUntil = w.now + w.between(500*time.Millisecond, 10*time.Second)
	w.note("FAULT: %s is paused until %s", n.name, n.heldUntil)
}

// isolate takes some processes off from the others.
func (w *World) isolate() {
	some := map[*process]bool{}
	name := ""
	for range 1 + w.draw(2) {
		p := pick(w, w.processes)
		some[p] = true
		name += " " + p.name
	}
	w.note("FAULT: cut off are%s", name)
	for _, p := range w.processes {
		for _, q := range w.processes {
			if some[p] != some[q] {
				w.cut[[2]int{p.index, q.index}] = true
			}
		}
	}
	w.mendLater()
}

func (w *World) isolateOneWay() {
	p := pick(w, w.processes)
	q := pick(w, w.processes)
	w.note("FAULT: nothing comes from %s to %s", p.name, q.name)
	w.cut[[2]int{p.index, q.index}] = true
	w.mendLater()
}

// mendLater brings all connections back.
func (w *World) mendLater() {
	w.after(w.between(300*time.Millisecond, 9*time.Second), func() {
		w.note("all connections are mended")
		clear(w.cut)
	})
}

// shutdownTimeout is also the longest time after which any fault ends a node.
const shutdownTimeout = 15 * time.Second

func (w *World) shutDown() bool {
	n := w.anyNode()
	if n == nil || n.leaving {
		return false
	}
	w.askToStop(n)
	return true
}

func (w *World) askToStop(n *node) {
	w.note("FAULT: %s is asked to stop", n.name)
	n.leaving = true
	// One that nobody lets go is killed in the end.
	incarnation := n.process.incarnation
	w.after(shutdownTimeout, func() {
		if n.up && n.process.incarnation == incarnation {
			w.kill(n)
			w.boot(n)
		}
	})
}

func (w *World) breakDisk(n *node) {
	d := pick(w, n.disks)
	d.broken = true
	d.left = 0
	if w.chance(60) {
		// It breaks in the middle of something.
		d.left = 1 + w.draw(12)
	}
	w.note("FAULT: %s of %s is broken after %d operations", d.path, n.name, d.left)
	// It is repaired with a restart.
	w.after(w.between(time.Second, 10*time.Second), func() {
		d.broken = false
		w.kill(n)
		w.after(w.between(50*time.Millisecond, time.Second), func() { w.boot(n) })
	})
}

// wipeDisk has a node start again with an empty log directory.
func (w *World) wipeDisk(n *node) {
	d := pick(w, n.disks)
	w.note("FAULT: %s of %s is lost", d.path, n.name)
	w.kill(n)
	w.checker.lost(n)
	w.format(n, d)
	w.after(w.between(50*time.Millisecond, 5*time.Second), func() { w.boot(n) })
}

// crashAllAndWipe kills every node, and replaces the log directories of one, or one of them. Another replica still has every
// committed record, but no replica is eligible once all have returned.
func (w *World) crashAllAndWipe(victim *node) {
	w.note("FAULT: all nodes are killed, and %s loses a disk", victim.name)
	for _, n := range w.nodes {
		w.kill(n)
		w.after(w.between(50*time.Millisecond, 8*time.Second), func() { w.boot(n) })
	}
	w.checker.lost(victim)
	for _, d := range victim.disks[w.draw(len(victim.disks)):] {
		w.format(victim, d)
	}
}

func (w *World) slowDisk() {
	n := pick(w, w.nodes)
	n.slow = w.between(time.Millisecond, 200*time.Millisecond)
	w.note("FAULT: the disks of %s are slow by %s", n.name, n.slow)
	w.after(w.between(time.Second, 8*time.Second), func() { n.slow = 0 })
}

func (w *World) jumpClock() {
	p := pick(w, w.processes)
	p.skew += w.between(-time.Hour, time.Hour) / time.Duration(1+w.draw(3000))
	w.note("FAULT: the clock of %s jumps to %s from the right time", p.name, p.skew)
}

// live is a controller that runs; nil when the one that was drawn does not.
func (w *World) live() *controller {
	if c := pick(w, w.controllers); c.up {
		return c
	}
	return nil
}

func (w *World) failOver(c *controller) {
	w.note("FAULT: %s is elected", c.name)
	w.claim(c)
}

// killController ends a controller; another one takes over soon, if it was the active one.
func (w *World) killController(c *controller) {
	w.note("FAULT: %s is killed", c.name)
	wasActive := c.active && c.epoch == w.quorum.epoch
	w.end(&c.process)
	c.active = false
	w.after(w.between(100*time.Millisecond, 5*time.Second), func() {
		if !c.up {
			w.start(&c.process)
		}
	})
	if wasActive {
		w.after(w.between(200*time.Millisecond, 2*time.Second), w.takeOver)
	}
}

// takeOver makes some controller the active one when there is none.
func (w *World) takeOver() {
	for _, c := range w.controllers {
		if c.up && c.active && c.epoch == w.quorum.epoch {
			return
		}
	}
	if c := w.live(); c != nil {
		w.claim(c)
		return
	}
	w.after(200*time.Millisecond, w.takeOver)
}

func (w *World) pauseController(c *controller) {
	c.heldUntil = w.now + w.between(500*time.Millisecond, 8*time.Second)
	w.note("FAULT: %s is paused until %s", c.name, c.heldUntil)
	if c.active && w.chance(70) {
		epoch := c.epoch
		w.after(w.between(time.Second, 3*time.Second), func() {
			if other := w.live(); other != nil && other != c && w.quorum.epoch == epoch {
				w.claim(other)
			}
		})
	}
}

func (w *World) reassign() { w.alterAssignment(w.draw(w.shape.partitions), w.drawReplicas()) }

func (w *World) drawReplicas() (replicas []int32) {
	for _, i := range w.random.Perm(w.shape.nodes)[:replicationFactor] {
		replicas = append(replicas, int32(i+1))
	}
	return replicas
}

func (w *World) cancelReassignment() { w.alterAssignment(w.draw(w.shape.partitions), nil) }

func (w *World) alterAssignment(partition int, replicas []int32) {
	w.note("FAULT: partition %d is assigned to %v", partition, replicas)
	in := []kmsg.AlterPartitionAssignmentsRequestTopicPartition{{Partition: int32(partition), Replicas: replicas}}
	req := kmsg.NewPtrAlterPartitionAssignmentsRequest()
	req.Topics = []kmsg.AlterPartitionAssignmentsRequestTopic{{Topic: w.topic(), Partitions: in}}
	w.request(&w.admin.process, req, ignore)
}

// electLeader asks for the preferred leader, or, where that is allowed, for any.
func (w *World) electLeader() {
	t := kmsg.ElectLeadersRequestTopic{Topic: w.topic(), Partitions: []int32{int32(w.draw(w.shape.partitions))}}
	req := kmsg.NewPtrElectLeadersRequest()
	req.Version = 2
	if w.shape.unclean && w.chance(30) {
		req.ElectionType = 1
	}
	req.Topics = append(req.Topics, t)
	w.note("FAULT: an election of type %d is asked for", req.ElectionType)
	w.request(&w.admin.process, req, ignore)
}

// deleteRecords has a leader delete its oldest records.
func (w *World) deleteRecords() bool {
	k := pick(w, w.keys())
	to, _ := w.leader(w.admin, k)
	if to == nil || !to.up || w.now < to.heldUntil {
		return false
	}
	w.use(to, func() {
		s, ok := to.core.State(k)
		if !ok || !s.Leads || s.HighWatermark <= s.LogStart || to.image.Mirrors().Topic(k.TopicID).IsReadOnly() {
			return
		}
		offset := s.LogStart + 1 + int64(w.draw(int(s.HighWatermark-s.LogStart)))
		w.note("FAULT: %s deletes records of partition %d below %d", to.name, k.Partition, offset)
		t := w.checker.truth(k)
		t.deleted = max(t.deleted, offset)
		if code := to.core.DeleteRecords(k, offset); code != errcode.None && code != errcode.KafkaStorageError && code != errcode.RequestTimedOut {
			w.fail("%s refuses to delete records below %d with %s", to.name, offset, code.Name())
		}
	})
	return true
}

// heal ends all faults permanently.
func (w *World) heal() {
	w.note("everything is healed")
	w.healed = true
	clear(w.cut)
	clear(w.severed)
	for _, p := range w.processes {
		p.heldUntil = 0
		p.skew = 0
	}
	for _, c := range w.controllers {
		if !c.up {
			w.start(&c.process)
		}
	}
	w.claim(w.controllers[0])
	for _, n := range w.nodes {
		n.slow = 0
		n.leaving = false
		broken := false
		for _, d := range n.disks {
			broken = broken || d.broken
			d.broken = false
		}
		if n.up && (broken || n.failures > 0 || w.isStopping(n)) {
			w.kill(n)
		}
		w.boot(n)
	}
}

// isStopping reports whether a node has begun to stop in the eyes of the controller, which only a new start takes back.
func (w *World) isStopping(n *node) bool {
	b := w.quorum.image.Broker(n.id)
	return b != nil && b.InControlledShutdown
}

// together says what is still missing until the cluster has come together; empty for nothing.
func (w *World) together() string {
	for _, k := range w.keys() {
		if missing := w.missing(k); missing != "" {
			return fmt.Sprintf("partition %d: %s", k.Partition, missing)
		}
		if missing := w.disksMissing(k); missing != "" {
			return fmt.Sprintf("partition %d: %s", k.Partition, missing)
		}
	}
	if missing := w.mirrorMissing(); missing != "" {
		return missing
	}
	for _, p := range w.producers {
		if len(p.queue) > 0 {
			return fmt.Sprintf("%s still has %d batches", p.name, len(p.queue))
		}
	}
	for _, c := range w.consumers {
		if end := int64(len(w.checker.truth(c.key).committed)); c.position != end {
			return fmt.Sprintf("%s is at %d of %d", c.name, c.position, end)
		}
	}
	return ""
}

func (w *World) missing(k kafka.TopicIDPartition) string {
	p := w.quorum.image.Partition(k.TopicID, k.Partition)
	if p.Leader == metadata.NoLeader || len(p.ISR) != len(p.Replicas) || len(p.AddingReplicas)+len(p.RemovingReplicas) > 0 {
		return fmt.Sprintf("leader %d, ISR %v of %v, ELR %v, last known %v, adding %v, removing %v", p.Leader, p.ISR, p.Replicas, p.ELR,
			p.LastKnownELR, p.AddingReplicas, p.RemovingReplicas)
	}
	committed := int64(len(w.checker.truth(k).committed))
	for _, id := range p.Replicas {
		n := w.nodeOf(id)
		if !n.up {
			return n.name + " is down"
		}
		s, ok := n.core.State(k)
		w.checker.look(w, n)
		if !ok || s.LogEnd != committed || s.HighWatermark != committed || n.copyOf(k).agrees != committed {
			return fmt.Sprintf("%s has records up to %d and the high watermark %d of %d", n.name, s.LogEnd, s.HighWatermark, committed)
		}
	}
	return ""
}
