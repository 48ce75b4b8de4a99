package sim

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"time"

	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/recordbatch"
	"chancery.example/chancery.git/storaged/simulation"
)

// Disks hang in every seed. Bits flip only in those whose processes never end, because crash recovery rightly cuts a log at damage.

const (
	ioTimeout = 2 * time.Second
	// reliefTime is how long a hung disk may hold a leader if nothing else is wrong.
	reliefTime = 8 * time.Second
	// movesPerFault is how often one fault of a disk may change a partition's leader: away and back.
	movesPerFault = 2
)

// mix says which faults a seed has.
type mix int

const (
	allFaults mix = iota
	// withoutRestarts has flipped bits beside the faults that end no storage node.
	withoutRestarts
	// disksOnly has one hung disk or flipped bit at a time, so that the cluster's answer to it can be judged.
	disksOnly
)

func (w *World) mix() mix {
	if w.o.Wrong.HideDiskTrouble {
		return disksOnly
	}
	if w.o.Durable || w.o.ShortLogs || w.o.CutOff || w.o.Wrong != (Wrong{}) {
		return allFaults
	}
	return [...]mix{allFaults, allFaults, allFaults, withoutRestarts, allFaults, allFaults, allFaults, disksOnly}[w.o.Seed%8]
}

// events is how many happen before the faults end. Disks take many seconds to be judged, and their faults come one at a time.
func (w *World) events() int {
	if w.mix() == disksOnly {
		return 6 * w.o.Events
	}
	return w.o.Events
}

// diskFaults is what the disk faults of a run have done.
type diskFaults struct {
	// hanging counts the hangs and flapping disks in progress.
	hanging int
	// rotten is the node with a flipped bit in each partition, until that is repaired.
	rotten map[kafka.TopicIDPartition]*node
}

// faultsOfSeed adds the faults of disks to the others, and leaves out those that the seed's mix does not have.
func (w *World) faultsOfSeed(others []fault) []fault {
	w.disks.rotten = map[kafka.TopicIDPartition]*node{}
	hangs := []fault{{"hung disk", 6, w.hangDisk}, {"flapping disk", 1, w.flapDisk}}
	flips := fault{"flipped bit", 20, w.flipBit}
	switch w.mix() {
	case withoutRestarts:
		ends := []string{"kill", "power loss", "controlled shutdown", "log directory failure", "log directory gone", "outage with a lost disk"}
		return append(append(slices.DeleteFunc(others, func(f fault) bool { return slices.Contains(ends, f.name) }), hangs...), flips)
	case disksOnly:
		flips.weight = 6
		return append(hangs, flips)
	case allFaults:
	}
	return append(others, hangs...)
}

// diskFaultMayBegin reports whether the seed has room for another one.
func (w *World) diskFaultMayBegin() bool {
	if w.mix() != disksOnly {
		return true
	}
	return w.disks.hanging == 0 && len(w.disks.rotten) == 0 && !w.diskOnProbation()
}

func (w *World) diskOnProbation() bool {
	return slices.ContainsFunc(w.nodes, func(n *node) bool { return n.up && len(n.core.Disks().Recovering) > 0 })
}

func (w *World) hangDisk() bool {
	return w.hangRepeatedly(1, w.between(500*time.Millisecond, 14*time.Second))
}

func (w *World) flapDisk() bool { return w.hangRepeatedly(4, 6*time.Second) }

// hangRepeatedly lets a disk hang some times, with two seconds in between.
func (w *World) hangRepeatedly(times int, length time.Duration) bool {
	n := w.anyNode()
	if n == nil || !w.diskFaultMayBegin() {
		return false
	}
	dir := w.draw(len(n.disks))
	core := n.core
	w.note("FAULT: %s of %s hangs %d times for %s", n.disks[dir].path, n.name, times, length)
	w.disks.hanging++
	for i := range times {
		begin := time.Duration(i) * (length + 2*time.Second)
		w.after(begin, func() {
			if n.core == core && !w.healed {
				core.Hang(dir)
			}
		})
		w.after(begin+length, func() {
			if n.core == core && length >= reliefTime && !w.healed && w.mix() == disksOnly {
				w.checkRelieved(n, dir)
			}
			if n.core == core {
				look := func() { w.checker.look(w, n) }
				w.use(n, func() { core.Answer(dir, look) })
			}
			if i == times-1 {
				w.disks.hanging--
			}
		})
	}
	return true
}

// timesRelief reports whether a hung disk is being held to reliefTime, which has no room for heartbeats that are lost or late.
func (w *World) timesRelief() bool { return w.disks.hanging > 0 && w.mix() == disksOnly }

// checkRelieved fails if a disk that has hung for long is in an ISR that has other members.
func (w *World) checkRelieved(n *node, dir int) {
	for _, k := range w.keys() {
		if p := w.quorum.image.Partition(k.TopicID, k.Partition); n.core.DirectoryOf(k) == dir && len(p.ISR) > 1 && slices.Contains(p.ISR, n.id) {
			w.fail("partition %d: after %s on a hung disk, %s is in the ISR %v of leader %d", k.Partition, reliefTime, n.name, p.ISR, p.Leader)
		}
	}
}

func (w *World) flipBit() bool {
	n := w.anyNode()
	k := pick(w, w.keys())
	// An unclean election may leave a damaged record without a copy.
	if n == nil || w.disks.rotten[k] != nil || !w.diskFaultMayBegin() || w.shape.unclean && w.mix() != disksOnly || !w.hasOtherCopy(n, k) {
		return false
	}
	where, err := n.core.FlipBit(k, w.draw)
	if err != nil {
		w.fail("%s cannot flip a bit: %w", n.name, err)
	}
	if where != "" {
		w.note("FAULT: a bit flips in %s of %s", where, n.name)
		w.disks.rotten[k] = n
	}
	return where != ""
}

func (w *World) hasOtherCopy(n *node, k kafka.TopicIDPartition) bool {
	p := w.quorum.image.Partition(k.TopicID, k.Partition)
	return len(p.ISR) > 1 && slices.Contains(p.ISR, n.id) && len(p.RemovingReplicas) == 0
}

// watchDisks does what a node's watchdog and scrubber do.
func (w *World) watchDisks(n *node) {
	w.later(&n.process, simulation.DiskTick, func() {
		n.core.TickDisks(ioTimeout)
		for _, k := range n.core.Keys() {
			if n.up {
				w.use(n, func() { w.scrub(n, k, w.chance(10)) })
			}
		}
		if n.up {
			w.watchDisks(n)
		}
	})
}

// scrub fails if it finds damage where no bit has flipped.
func (w *World) scrub(n *node, k kafka.TopicIDPartition, all bool) (damaged bool) {
	var others []*simulation.Node
	for _, other := range w.nodes {
		if other != n && other.up && w.now >= other.heldUntil && len(w.cut) == 0 {
			others = append(others, other.core)
		}
	}
	repaired := false
	err := error(nil)
	if w.chance(40) { // Not every time, so that the controller also learns of the damage.
		repaired, err = n.core.Repair(k, others)
	}
	damage, scrubErr := n.core.Scrub(k, all || repaired)
	switch {
	case errors.Is(err, errDisk) && scrubErr == nil:
		// A repair cannot write to a directory that has been broken.
	case err != nil || scrubErr != nil:
		w.fail("%s cannot check or repair partition %d: %v, %v", n.name, k.Partition, scrubErr, err)
	case damage.IndexOnly && !n.lostIn.IsZero():
		// A power loss may tear the last index entry of a segment whose records were durable when it was closed.
	case damage.Text != "" && w.disks.rotten[k] != n:
		w.fail("%s finds damage in partition %d, where no bit has flipped: %s", n.name, k.Partition, damage.Text)
	case repaired:
		w.note("%s has repaired partition %d", n.name, k.Partition)
		w.report.Repaired++
		delete(w.disks.rotten, k)
	}
	if damage.Text != "" {
		w.note("%s finds damage in partition %d: %s", n.name, k.Partition, damage.Text)
	}
	return damage.Text != ""
}

// disksMissing says what is still missing until all logs are intact and equal; empty for nothing.
func (w *World) disksMissing(k kafka.TopicIDPartition) string {
	if w.disks.hanging > 0 {
		return "a disk hangs"
	}
	replicas := w.quorum.image.Partition(k.TopicID, k.Partition).Replicas
	start := int64(0)
	for _, id := range replicas {
		n := w.nodeOf(id)
		if w.scrub(n, k, true) {
			return n.name + " is damaged"
		}
		s, _ := n.core.State(k)
		start = max(start, s.LogStart)
	}
	if w.mix() == allFaults {
		return ""
	}
	first, err := w.nodeOf(replicas[0]).core.Records(k, start)
	for _, id := range replicas[1:] {
		if records, otherErr := w.nodeOf(id).core.Records(k, start); err != nil || otherErr != nil || !bytes.Equal(fromStart(records, start), fromStart(first, start)) {
			return fmt.Sprintf("nodes %d and %d have different bytes (%v, %v)", replicas[0], id, err, otherErr)
		}
	}
	return ""
}

// fromStart shortens a first batch without records that begins before the log's start, as the repair of its segment does.
func fromStart(records []byte, start int64) []byte {
	it := recordbatch.Iterate(records)
	if !it.Next() {
		return records
	}
	h := it.Header()
	if h.Count() > 0 || h.HasProducerID() || h.BaseOffset() >= start {
		return records
	}
	return append(recordbatch.EmptyBatch(start, h.LastOffset(), h.LeaderEpoch()), records[h.Size():]...)
}

// checkDiskMoves fails if disks alone have moved leaders more often than away and back.
func (w *World) checkDiskMoves() {
	if w.o.Mirror {
		return // Its epochs also change while the leader stays.
	}
	faults := 0
	for _, count := range w.report.Faults {
		faults += count
	}
	if most := w.shape.partitions * (1 + movesPerFault*faults); w.mix() == disksOnly && w.report.Leaders > most {
		w.fail("%d faults of disks have led to %d leaders, want at most %d", faults, w.report.Leaders, most)
	}
}

// awaitLeadersAtRest waits until no leadership is still to return from an earlier trouble. A leader that is cut off just after its
// election has heard of no follower, and shrinks its ISR within the simulator's short lag time.
func (w *World) awaitLeadersAtRest() {
	const longestProbation = 5 * time.Minute
	troubled := w.now
	lastKill := w.now + shutdownTimeout
	w.until(longestProbation+settleTime, "no link or disk is on probation", func() string {
		if w.now <= lastKill || len(w.quorum.image.Reachability().States) > 0 || w.diskOnProbation() {
			troubled = w.now
		}
		if w.now < troubled+4*heartbeatInterval {
			return "leaderships may still return"
		}
		for _, k := range w.keys() {
			if p := w.quorum.image.Partition(k.TopicID, k.Partition); p.Leader != p.Replicas[0] {
				troubled = w.now
				return "a preferred leader has yet to be elected"
			}
		}
		return w.together()
	})
}
