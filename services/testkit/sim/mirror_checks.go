package sim

import (
	"fmt"
	"slices"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/recordbatch"
	"chancery.example/chancery.git/storaged/simulation"
)

// origin is where the source has written a batch.
type origin struct {
	offset int64
	// transaction is the id of its producer if that is transactional, and otherwise -1.
	transaction int64
	// compacted says that the source has removed it since.
	compacted bool
}

// recordsOf returns what a batch has at each of its offsets. A marker has its producer's id, negated, as its batch.
func recordsOf(h recordbatch.Header) []record {
	records := make([]record, h.NextOffset()-h.BaseOffset())
	for i := range h.Count() {
		records[i] = record{h.BaseTimestamp(), i, h.LeaderEpoch()}
	}
	if h.IsControl() {
		records[0].batch = -h.ProducerID()
	}
	return records
}

// hasRecords reports whether a record is committed from one offset up to another, and not deleted. A mirror has offsets without.
func (t *truth) hasRecords(from, to int64) bool {
	from = max(from, t.deleted)
	to = min(to, int64(len(t.committed)))
	return from < to && slices.ContainsFunc(t.committed[from:to], func(r record) bool { return r != record{} })
}

// lacks reports whether a log that agrees up to an offset misses something that was committed.
func (t *truth) lacks(w *World, agrees int64) bool {
	end := int64(len(t.committed))
	return agrees < end && (!w.o.Mirror || t.hasRecords(agrees, end))
}

// checkOrigin fails if a record is committed at another offset than the source's, or a client's record within the mirror.
func (c *checker) checkOrigin(w *World, b *batch, offset int64) {
	seal := w.quorum.image.Mirrors().Topic(b.key.TopicID)
	switch {
	case b.origin != nil && b.origin.offset != offset:
		w.fail("partition %d: the source's batch of offset %d is at offset %d", b.key.Partition, b.origin.offset, offset)
	case b.origin == nil && (seal.IsMirror() || seal.HoldsClients()):
		w.fail("partition %d: a client has written to offset %d of a topic that is %s", b.key.Partition, offset, seal.State)
	}
}

// copiedBy sees to it that a node acknowledges a mirrored append only once it is committed.
func (c *checker) copiedBy(w *World, n *node, k kafka.TopicIDPartition, data []byte) {
	t := c.truth(k)
	if s, _ := n.core.State(k); t.cut || s.LeaderEpoch < t.unclean {
		return
	}
	for it := recordbatch.Iterate(data); it.Next(); {
		h := it.Header()
		if h.BaseOffset() >= t.deleted && (h.NextOffset() > int64(len(t.committed)) || !slices.Equal(t.committed[h.BaseOffset():h.NextOffset()], recordsOf(h))) {
			w.fail("%s acknowledges the copy of offset %d of partition %d, which is not committed", n.name, h.BaseOffset(), k.Partition)
		}
		w.report.Mirrored++
	}
}

// isCut reports whether a change of the metadata asks a leader to drop records.
func isCut(before, after *metadata.Image, k kafka.TopicIDPartition) (offset int64, ok bool) {
	old := before.Mirrors().Topic(k.TopicID)
	state := after.Mirrors().Topic(k.TopicID)
	if old == nil || old.Partitions[k.Partition].Stop == nil {
		return 0, false
	}
	p := state.Partitions[k.Partition]
	if p.Stop != nil || p.CutOffset == nil || before.Partition(k.TopicID, k.Partition).LeaderEpoch == after.Partition(k.TopicID, k.Partition).LeaderEpoch {
		return 0, false
	}
	return *p.CutOffset, true
}

// uncopied names a record of a source that its mirror has not committed; empty for none.
func (w *World) uncopied() string {
	for _, s := range w.mirroring.sources {
		t := w.checker.truth(s.key)
		want := make([]record, s.end)
		for _, b := range s.batches {
			copy(want[b.BaseOffset():], recordsOf(b))
		}
		for offset := max(s.start, t.deleted); offset < max(s.end, int64(len(t.committed))); offset++ {
			var theirs, own record
			if offset < s.end {
				theirs = want[offset]
			}
			if offset < int64(len(t.committed)) {
				own = t.committed[offset]
			}
			// An accepted gap ends in markers of the mirror's own.
			if own != theirs && (theirs != record{} || own.batch > 0 && !w.checker.batches[own.batch].origin.compacted) || t.cut {
				return fmt.Sprintf("offset %d of partition %d has %v, and at the source %v", offset, s.key.Partition, own, theirs)
			}
		}
	}
	return ""
}

// checkEnd judges an answer of EndMirror.
func (w *World) checkEnd(n *node, k kafka.TopicIDPartition, end *simulation.MirrorEnd) {
	t := w.checker.truth(k)
	first := w.mirroring.ends[k.Partition]
	if s, _ := n.core.State(k); t.cut || s.LeaderEpoch < t.unclean {
		return
	}
	if first != nil {
		// Deleted records take their epoch and their transactions with them.
		if t.unclean < w.quorum.image.Mirrors().Topic(k.TopicID).Partitions[k.Partition].SealEpoch && first.GetOffset() != end.GetOffset() {
			w.fail("%s says that the mirror of partition %d has ended at %d, after it ended at %d", n.name, k.Partition, end.GetOffset(), first.GetOffset())
		}
		return
	}
	w.note("%s says that the mirror of partition %d has ended at %d, with %d open transactions", n.name, k.Partition, end.GetOffset(), len(end.GetAborted()))
	w.mirroring.ends[k.Partition] = end
	w.report.Aborted += len(end.GetAborted())
	open := map[int64]bool{}
	for offset := t.deleted; offset < end.GetOffset(); offset++ {
		r := t.committed[offset]
		if r.batch > 0 && w.checker.batches[r.batch].origin.transaction >= 0 {
			open[w.checker.batches[r.batch].origin.transaction] = true
		}
		delete(open, -r.batch)
	}
	for _, aborted := range end.GetAborted() {
		if !open[aborted.GetProducerId()] && aborted.GetFirstOffset() >= t.deleted {
			w.fail("partition %d: the transaction of producer %d was not open, but is aborted", k.Partition, aborted.GetProducerId())
		}
		delete(open, aborted.GetProducerId())
	}
	if len(open) > 0 {
		w.fail("partition %d: the open transactions of the producers %v are not aborted", k.Partition, open)
	}
}
