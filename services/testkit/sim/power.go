package sim

import (
	"slices"
	"time"

	"chancery.example/chancery.git/services/kafka"
)

// durableFaults are the faults that must cost a topic with flush.messages=1 no committed record, in any combination.
func durableFaults() []fault {
	return []fault{
		{"power loss of one", 10, func(w *World) bool { return w.cutPower(pick(w, w.nodes)) }},
		{"power loss of all", 6, func(w *World) bool { return w.cutPower(w.nodes...) }},
		{"kill", 12, (*World).killNode},
		{"pause", 6, (*World).pauseNode},
		{"partition", 8, (*World).isolate},
		{"controlled shutdown", 6, (*World).shutDown},
		{"controller failover", 3, (*World).failOver},
		{"election", 8, (*World).electLeader},
		{"deleted records", 3, (*World).deleteRecords},
	}
}

// cutPower drops what the nodes have not synced, also where the process is down already.
func (w *World) cutPower(nodes ...*node) bool {
	for _, n := range nodes {
		w.note("FAULT: %s loses its power", n.name)
		w.kill(n)
		for _, d := range n.disks {
			d.memory.LosePower(w.draw)
		}
		w.checker.lost(n)
		for _, k := range w.keys() {
			if slices.Contains(w.quorum.image.Partition(k.TopicID, k.Partition).ISR, n.id) {
				w.checker.copyOf(n.id, k).promised = int64(len(w.checker.truth(k).committed))
			}
		}
		w.after(w.between(50*time.Millisecond, 2*time.Second), func() { w.boot(n) })
	}
	return true
}

// checkPromise fails if a replica that was in sync has come back without a committed record.
func (l *copied) checkPromise(w *World, n *node, k kafka.TopicIDPartition) {
	if l.agrees < l.promised {
		w.fail("%s partition %d was in sync, but has only %d of %d committed records after a power loss", n.name, k.Partition, l.agrees, l.promised)
	}
	l.promised = 0
}
