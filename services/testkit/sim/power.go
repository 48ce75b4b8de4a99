package sim

import (
	"slices"
	"time"

	"chancery.example/chancery.git/services/kafka"
)

// durableFaults are the faults that must cost a topic with flush.messages=1 no committed record, in any combination.
func (w *World) durableFaults() []fault {
	return []fault{
		{"power loss of one", 10, always(func() { w.cutPower(pick(w, w.nodes)) })},
		{"power loss of all", 6, always(func() { w.cutPower(w.nodes...) })},
		{"kill", 12, on(w.anyNode, w.killNode)},
		{"pause", 6, on(w.anyNode, w.pauseNode)},
		{"partition", 8, always(w.isolate)},
		{"controlled shutdown", 6, w.shutDown},
		{"controller failover", 3, on(w.live, w.failOver)},
		{"election", 8, always(w.electLeader)},
		{"deleted records", 3, w.deleteRecords},
	}
}

// cutPower drops what the nodes have not synced, also where the process is down already.
func (w *World) cutPower(nodes ...*node) {
	for _, n := range nodes {
		w.dropUnsynced(n)
		for _, k := range w.keys() {
			if slices.Contains(w.quorum.image.Partition(k.TopicID, k.Partition).ISR, n.id) {
				n.copyOf(k).promised = int64(len(w.checker.truth(k).committed))
			}
		}
		w.after(w.between(50*time.Millisecond, 2*time.Second), func() { w.boot(n) })
	}
}

func (w *World) dropUnsynced(n *node) {
	w.note("FAULT: %s loses its power", n.name)
	w.kill(n)
	for _, d := range n.disks {
		d.memory.LosePower(w.draw)
	}
	w.checker.lost(n)
}

// checkPromise fails if a replica that was in sync has come back without a committed record.
func (l *copied) checkPromise(w *World, n *node, k kafka.TopicIDPartition) {
	if l.agrees < l.promised {
		w.fail("%s partition %d was in sync, but has only %d of %d committed records after a power loss", n.name, k.Partition, l.agrees, l.promised)
	}
	l.promised = 0
}
