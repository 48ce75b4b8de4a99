package node

import (
	"sync/atomic"
	"time"

	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka"
)

// A batch that arrives as a reference is held, with everything behind it in its partition, until the relay has returned its bytes.
// If the relay does not, the batch is refused, and so is every later append of its chain, even one that is still on its way.

const (
	// brokenChainTime is how long a broken chain is remembered: far longer than an append can be on its way.
	brokenChainTime = 5 * time.Minute
	maxBrokenChains = 1 << 16
)

// resolution gets the bytes for the references of one append.
type resolution struct {
	references []*storage.Reference
	// indexes and keys say to which partition of the append each reference belongs.
	indexes []int
	keys    []kafka.TopicIDPartition
	// records has the bytes by the index of their partition, until a replica gets them. It is set before done.
	records []storage.Buffers
	done    atomic.Bool
}

// newResolution returns nil for an append that has come with all its records.
func newResolution(req *storage.AppendRequest) (r *resolution) {
	for i := range req.Partitions {
		p := &req.Partitions[i]
		if !p.Unresolved() {
			continue
		}
		if r == nil {
			r = &resolution{records: make([]storage.Buffers, len(req.Partitions))}
		}
		r.references = append(r.references, p.Reference)
		r.indexes = append(r.indexes, i)
		r.keys = append(r.keys, kafka.TopicIDPartition{TopicID: p.TopicID, Partition: p.Partition})
	}
	return r
}

// finish takes the relay's answer. After a failure the partitions stay unresolved.
func (r *resolution) finish(resolved []storage.Buffers, err error) {
	if err == nil {
		for j, i := range r.indexes {
			r.records[i] = resolved[j]
		}
	}
	r.done.Store(true)
}

// fill gives the i-th partition its bytes, if they have come, and reports whether it must still wait for them. r may be nil.
func (r *resolution) fill(p *storage.PartitionAppend, i int) (wait bool) {
	if r == nil || !p.Unresolved() {
		return false
	}
	if !r.done.Load() {
		return true
	}
	p.Records = r.records[i]
	r.records[i] = nil
	return false
}

// brokenChains are the chains in which a reference could not be resolved. The mutex of heldAppends guards them.
type brokenChains struct {
	since map[uint64]time.Time
	// order has the oldest first.
	order []uint64
}

func (b *brokenChains) has(chain uint64) bool {
	_, ok := b.since[chain]
	return ok
}

func (b *brokenChains) add(chain uint64, now time.Time) {
	if chain == 0 || b.has(chain) {
		return
	}
	for len(b.order) >= maxBrokenChains || len(b.order) > 0 && now.Sub(b.since[b.order[0]]) > brokenChainTime {
		delete(b.since, b.order[0])
		b.order = b.order[1:]
	}
	if b.since == nil {
		b.since = map[uint64]time.Time{}
	}
	b.since[chain] = now
	b.order = append(b.order, chain)
}
