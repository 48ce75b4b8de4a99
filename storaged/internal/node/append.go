package node

import (
	"iter"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/storaged/internal/replica"
)

// Append implements storage.Node.
func (n *Node) Append(req *storage.AppendRequest, done func(*storage.AppendResult)) {
	if req.Acks < storage.AcksAll || req.Acks > storage.AcksLeader {
		op := replica.NewAppendOp(req, done)
		for i := range req.Partitions {
			op.Refuse(i, errcode.InvalidRequiredAcks, storage.NoLeader)
		}
		return
	}
	if len(req.Partitions) == 0 {
		done(&storage.AppendResult{})
		return
	}
	now := time.Now()
	if req.WriterEpoch == storage.NoWriterEpoch {
		bytes := 0
		for i := range req.Partitions {
			bytes += req.Partitions[i].RecordBytes()
		}
		n.produced.add(now, bytes)
		if !req.Mirrored {
			done = n.sampled(now, done)
		}
	}
	// The replicas own the request as soon as the last of them has received its partition.
	acksAll := req.Acks == storage.AcksAll
	timeout := time.Duration(req.TimeoutMs) * time.Millisecond
	op := replica.NewAppendOp(req, done)
	resolution := newResolution(req)
	held := false
	for i := range req.Partitions {
		held = n.place(op, i, resolution) || held
	}
	if resolution != nil {
		go n.resolve(resolution)
	}
	if held || acksAll {
		n.timeouts.Watch(op, now, timeout)
	} else {
		n.timeouts.List(op)
	}
}

// redirectStuck sends the producers that wait for a hung disk to the partitions' new leaders.
func (n *Node) redirectStuck() {
	image := n.replicas.Newest()
	n.timeouts.Redirect(func(k kafka.TopicIDPartition) (storage.CurrentLeader, bool) {
		r := n.replicas.Lookup(k)
		p := image.Partition(k.TopicID, k.Partition)
		if r == nil || p == nil || p.Leader == n.o.ID || !r.Disk().Lagging {
			return storage.NoLeader, false
		}
		return storage.CurrentLeader{ID: p.Leader, Epoch: p.LeaderEpoch}, true
	})
}

// place routes one partition of an append to its replica, or holds it until the image shows whether there is one, and until its
// reference is resolved. The resolution is nil for an append that has come with all its records.
func (n *Node) place(op *replica.AppendOp, i int, resolution *resolution) (held bool) {
	k := appendKey(op, i)
	if n.held.count.Load() == 0 && resolution == nil && op.Request().Chain == 0 {
		if r, where := n.routeAppend(op.Request(), k); where == toReplica {
			r.Append(op, i)
			return false
		}
	}
	h := heldAppend{op: op, index: i}
	if op.Request().Partitions[i].Unresolved() {
		h.resolution = resolution
	}
	n.held.mu.Lock()
	var r *replica.Replica
	where := toHold
	// An append must not overtake those held for the same partition.
	if len(n.held.byKey[k]) == 0 {
		r, where = n.routeFirst(h, k)
	}
	if where == toHold {
		n.held.add(k, h)
		n.held.mu.Unlock()
		op.Held(i)
		return true
	}
	if where == toReplica {
		r.Append(op, i)
	}
	n.held.mu.Unlock()
	if where != toReplica {
		n.refuse(op, i, where)
	}
	return false
}

func appendKey(op *replica.AppendOp, i int) kafka.TopicIDPartition {
	p := &op.Request().Partitions[i]
	return kafka.TopicIDPartition{TopicID: p.TopicID, Partition: p.Partition}
}

type appendRoute int8

const (
	toReplica appendRoute = iota
	toHold
	toRefusal
	// toResend refuses a batch because of a reference that could not be resolved.
	toResend
)

// routeAppend decides where an append goes. It is held when this node would have to refuse it, but its sender has a newer
// image.
func (n *Node) routeAppend(req *storage.AppendRequest, k kafka.TopicIDPartition) (*replica.Replica, appendRoute) {
	r := n.replicas.Lookup(k)
	behind := n.AppliedOffset() < req.MetadataOffset && n.replicas.Running()
	switch {
	case r == nil && behind:
		return nil, toHold
	case r == nil:
		return nil, toRefusal
	case behind && (!r.View().Leads() || n.writerAhead(req, r) || req.Mirrored || r.View().Mirror.RefusesClients()):
		return nil, toHold
	}
	return r, toReplica
}

// writerAhead reports whether a coordinator writes with a shard epoch that this node does not know yet.
func (n *Node) writerAhead(req *storage.AppendRequest, r *replica.Replica) bool {
	return req.WriterEpoch > n.replicas.Newest().Shard(r.Shards(), r.Key().Partition).Epoch
}

// heldAppends are the appends that wait for the image or for the relay, in call order per partition.
type heldAppends struct {
	count  atomic.Int64
	mu     sync.Mutex
	byKey  map[kafka.TopicIDPartition][]heldAppend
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
	switch {
	case h.resolution.fill(p, h.index):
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

// refuse answers a partition that no replica gets.
func (n *Node) refuse(op *replica.AppendOp, i int, where appendRoute) {
	if where == toResend {
		op.RefuseUnresolved(i)
		return
	}
	_, code, leader := n.find(appendKey(op, i))
	op.Refuse(i, code, leader)
}
