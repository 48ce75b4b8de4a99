package replica

import (
	"slices"
	"sort"
	"sync/atomic"
	"time"

	"chancery.example/chancery.git/services/cluster/storage"
)

// waitingAck is an append that waits for the high watermark to reach an offset.
type waitingAck struct {
	appendEvent
	offset int64
	result appendResult
	since  time.Time
}

// pendingAcks are the appends with acks=all that wait for the high watermark: Kafka's produce purgatory, for one partition. The loop
// owns it.
type pendingAcks struct {
	// list is sorted by offset.
	list []waitingAck
	// gauge counts the entries of all replicas.
	gauge *atomic.Int64
}

// add parks an append. Only a duplicate batch can arrive out of order.
func (p *pendingAcks) add(w waitingAck) {
	p.gauge.Add(1)
	at := len(p.list)
	if at > 0 && p.list[at-1].offset > w.offset {
		at = len(p.upTo(w.offset))
	}
	p.list = slices.Insert(p.list, at, w)
}

// upTo returns the appends that end at or before an offset.
func (p *pendingAcks) upTo(offset int64) []waitingAck {
	return p.list[:sort.Search(len(p.list), func(i int) bool { return p.list[i].offset > offset })]
}

// waitingSince returns when the first append that ends after an offset was written; zero for none.
func (p *pendingAcks) waitingSince(offset int64) time.Time {
	if n := len(p.upTo(offset)); n < len(p.list) {
		return p.list[n].since
	}
	return time.Time{}
}

// acknowledge answers the appends that the high watermark has reached.
func (p *pendingAcks) acknowledge(highWatermark int64) {
	committed := p.upTo(highWatermark)
	for _, w := range committed {
		w.settle(w.result)
	}
	p.drop(len(committed))
}

// end fails the appends of a replica that no longer leads.
func (p *pendingAcks) end(fail func(*storage.PartitionAppendResult)) {
	for _, w := range p.list {
		w.op.settle(w.index, fail)
	}
	p.drop(len(p.list))
}

func (p *pendingAcks) drop(n int) {
	if n == 0 {
		return
	}
	p.gauge.Add(-int64(n))
	p.list = slices.Delete(p.list, 0, n)
}
