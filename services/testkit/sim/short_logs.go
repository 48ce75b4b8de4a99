package sim

import (
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"chancery.example/chancery.git/services/kafka"
)

// shortLogFaults take records from disks only in a way that their nodes can notice. A committed record must then survive while one
// disk has it.
func (w *World) shortLogFaults() []fault {
	return []fault{
		{"short logs after a stop of all", 8, always(func() { w.shortenSome(w.askToStop) })},
		{"short logs after a crash of all", 4, always(func() { w.shortenSome(w.killNode) })},
		{"short logs at the next start", 4, always(func() { pick(w, w.nodes).shortensLogs = true })},
		{"kill", 6, on(w.anyNode, w.killNode)},
		{"pause", 4, on(w.anyNode, w.pauseNode)},
		{"partition", 6, always(w.isolate)},
		{"controlled shutdown", 8, w.shutDown},
		{"controller failover", 3, on(w.live, w.failOver)},
		{"election", 4, always(w.electLeader)},
	}
}

// shortenSome ends all nodes, one after the other. Any number of them return with short logs.
func (w *World) shortenSome(end func(*node)) {
	for _, n := range w.nodes {
		w.after(w.between(0, 300*time.Millisecond), func() {
			if n.up && !n.leaving && !w.healed {
				n.shortensLogs = w.chance(40)
				end(n)
			}
		})
	}
}

// shortenLogs takes the newest segments from the logs of a node that is down, as a copy to a new disk does that is cut short.
func (w *World) shortenLogs(n *node) {
	n.shortensLogs = false
	for _, k := range w.keys() {
		for _, d := range n.disks {
			dir := fmt.Sprintf("%s/%s-%d", d.path, w.topic(), k.Partition)
			if _, err := d.memory.Stat(dir); err == nil {
				w.shortenLog(n, d, dir, n.checkpoints[k].HighWatermark)
			}
		}
	}
}

// shortenLog leaves at least one segment, and lets the log end below its checkpointed high watermark.
func (w *World) shortenLog(n *node, d *disk, dir string, highWatermark int64) {
	entries, err := d.memory.ReadDir(dir)
	if err != nil {
		w.fail("list %s of %s: %w", dir, n.name, err)
	}
	var ends []int64
	for _, e := range entries {
		if base := baseOffsetOf(e.Name()); strings.HasSuffix(e.Name(), ".log") && 0 < base && base < highWatermark {
			ends = append(ends, base)
		}
	}
	if len(ends) == 0 {
		return
	}
	slices.Sort(ends)
	end := pick(w, ends)
	w.note("FAULT: %s of %s loses the segments from offset %d on", dir, n.name, end)
	for _, e := range entries {
		if baseOffsetOf(e.Name()) < end {
			continue
		}
		if err := d.memory.Remove(path.Join(dir, e.Name())); err != nil {
			w.fail("shorten %s of %s: %w", dir, n.name, err)
		}
	}
	w.report.Shortened++
	w.checker.lost(n)
}

// baseOffsetOf returns the offset in the name of a segment's file, and 0 for any other file.
func baseOffsetOf(name string) int64 {
	stem, _, _ := strings.Cut(name, ".")
	offset, _ := strconv.ParseInt(stem, 10, 64) // It is 0 without a number.
	return offset
}

// checkBest fails if a leader that was elected out of sync has fewer committed records than another disk.
func (t *truth) checkBest(w *World, k kafka.TopicIDPartition, leader *copied) {
	for _, n := range w.nodes {
		other := n.logs[k]
		if other == nil {
			continue
		}
		other.compare(t)
		if other.agrees > leader.agrees {
			w.fail("partition %d goes on with %d committed records, though %s has %d", k.Partition, leader.agrees, n.name, other.agrees)
		}
	}
}

// mayReportLoss reports whether a node is at the point at which it tells the controller of a log that lacks records, and has a
// reason to. It may be wrong about that if it has not heard that it was in the ISR since.
func (w *World) mayReportLoss(id int32) bool {
	b := w.quorum.image.Broker(id)
	return b != nil && b.Fenced && !w.nodeOf(id).lostIn.IsZero()
}
