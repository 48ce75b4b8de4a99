package replica

import (
	"sort"
	"sync"
	"sync/atomic"

	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka/recordbatch"
)

// A leader remembers at most this many references for one partition, and for all. One takes about 100 bytes.
const maxRelayed, maxRelayedOnNode = 1 << 14, 1 << 18

// relayedBatches are the batches above a leader's high watermark that are also in relay objects. Every follower in sync has those
// below it, and compaction changes none above it. The replica's loop changes the list, and fetches read it.
type relayedBatches struct {
	// count spares topics without the relay the mutex.
	count atomic.Int32
	// onNode is the sum of all replicas' counts.
	onNode *atomic.Int64

	mu sync.Mutex
	// list is sorted by offset, and of one leader epoch. Its entries never change, so fetch results can share them.
	list []storage.RelayedBatch
}

func headerOf(b *storage.RelayedBatch) recordbatch.Header { return b.Header[:] }

// remember notes the references of the staged batches, which have just been written.
func (b *relayedBatches) remember(staged *stagedWrite) {
	for i, s := range staged.appends {
		reference := s.op.req.Partitions[s.index].Reference
		batch := &staged.batches[i]
		if reference == nil || batch.Rebuilt || batch.Size() != int(reference.Length) ||
			b.count.Load() >= maxRelayed || b.onNode.Load() >= maxRelayedOnNode {
			continue
		}
		b.mu.Lock()
		b.list = append(b.list, storage.RelayedBatch{Header: [recordbatch.HeaderSize]byte(batch.Header()), Reference: *reference})
		b.mu.Unlock()
		b.count.Add(1)
		b.onNode.Add(1)
	}
}

// forget drops the references that no follower should get any more.
func (b *relayedBatches) forget(v *View) {
	if b.count.Load() == 0 {
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	list := b.list
	n := len(list)
	if v.Leads() && headerOf(&list[0]).LeaderEpoch() == v.LeaderEpoch && headerOf(&list[n-1]).NextOffset() <= v.LogEnd {
		n = firstFrom(list, v.HighWatermark)
	}
	b.list = list[n:]
	if n == len(list) {
		b.list = nil
	}
	b.count.Add(int32(-n))
	b.onNode.Add(int64(-n))
}

// firstFrom returns the index of the first batch that begins at or after an offset.
func firstFrom(list []storage.RelayedBatch, offset int64) int {
	return sort.Search(len(list), func(i int) bool { return headerOf(&list[i]).BaseOffset() >= offset })
}

// read returns the consecutive relayed batches from an offset on, within the limits of a fetch. bytesEnd is the offset up to which
// the follower needs bytes instead; it is the given offset if a relayed batch begins there.
func (b *relayedBatches) read(v *View, offset int64, maxBytes int, minOne bool) (batches []storage.RelayedBatch, bytesEnd int64) {
	if b.count.Load() == 0 {
		return nil, v.LogEnd
	}
	b.mu.Lock()
	list := b.list
	b.mu.Unlock()
	list = list[firstFrom(list, offset):]
	if len(list) == 0 || headerOf(&list[0]).LeaderEpoch() != v.LeaderEpoch {
		return nil, v.LogEnd
	}
	n := 0
	for next := offset; n < len(list); n++ {
		h := headerOf(&list[n])
		maxBytes -= h.Size()
		if h.BaseOffset() != next || h.NextOffset() > v.LogEnd || maxBytes < 0 && (n > 0 || !minOne) {
			break
		}
		next = h.NextOffset()
	}
	return list[:n:n], min(headerOf(&list[0]).BaseOffset(), v.LogEnd)
}
