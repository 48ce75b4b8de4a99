package node

import (
	"iter"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/storaged/internal/replica"
)

// heldAppends are the appends that cannot go to their replica yet, in call order per partition. Each waits for metadata that its sender
// already has, or for records that it has sent as a reference to the relay.
//
// An append must not overtake one that is held for its partition. So held appends go to their replica under the mutex, and count falls
// only afterwards: whoever reads a count of zero finds all earlier appends in the mailboxes already.
type heldAppends struct {
	count atomic.Int64
	mu    sync.Mutex
	byKey map[kafka.TopicIDPartition][]heldAppend
	// broken has the chains in which an append has failed here. A chain is a series of appends from one sender that must stay in order,
	// so its later appends are refused too, and are sent again.
	broken brokenChains
}

type heldAppend struct {
	op    *replica.AppendOp
	index int
	// resolution is set if the batch has come as a reference.
	resolution *resolution
}

func (h *heldAppends) add(k kafka.TopicIDPartition, a heldAppend) {
	if h.byKey == nil {
		h.byKey = map[kafka.TopicIDPartition][]heldAppend{}
	}
	h.byKey[k] = append(h.byKey[k], a)
	h.count.Add(1)
}

// routeFirst decides about an append that has none held before it. The mutex of heldAppends is held.
func (n *Node) routeFirst(h heldAppend, k kafka.TopicIDPartition) (*replica.Replica, appendRoute) {
	chain := h.op.Request().Chain
	p := &h.op.Request().Partitions[h.index]
	awaitsRelay := h.resolution.fill(p, h.index)
	switch {
	case awaitsRelay:
		return nil, toHold
	case p.Unresolved(), h.op.Settled(h.index):
		// One that has timed out keeps its answer, and must not be overtaken either.
		n.held.broken.add(chain, time.Now())
		return nil, toResend
	case n.held.broken.has(chain):
		return nil, toResend
	}
	return n.routeAppend(h.op.Request(), k)
}

// resolve asks the relay for the bytes of an append whose partitions have been placed, and releases them.
func (n *Node) resolve(r *resolution) {
	r.finish(n.o.Resolver.Resolve(r.references))
	n.release(slices.Values(r.keys))
}

// releaseHeld releases the held appends that the applied image resolves, and those that have timed out.
func (n *Node) releaseHeld() {
	if n.held.count.Load() > 0 {
		n.release(func(yield func(kafka.TopicIDPartition) bool) { maps.Keys(n.held.byKey)(yield) })
	}
}

// release releases what need not be held any longer in some partitions. It reads them with the mutex of heldAppends held.
func (n *Node) release(keys iter.Seq[kafka.TopicIDPartition]) {
	type refusal struct {
		heldAppend
		where appendRoute
	}
	var refused []refusal
	n.held.mu.Lock()
	for k := range keys {
		waiting := n.held.byKey[k]
		taken := 0
		for _, h := range waiting {
			r, where := n.routeFirst(h, k)
			if where == toHold {
				break
			}
			if where == toReplica {
				r.Append(h.op, h.index)
			} else {
				refused = append(refused, refusal{h, where})
			}
			taken++
		}
		n.held.count.Add(-int64(taken))
		if taken == len(waiting) {
			delete(n.held.byKey, k)
		} else {
			n.held.byKey[k] = waiting[taken:]
		}
	}
	n.held.mu.Unlock()
	// Callbacks may append again, so they run outside of the lock.
	for _, h := range refused {
		n.refuse(h.op, h.index, h.where)
	}
}
