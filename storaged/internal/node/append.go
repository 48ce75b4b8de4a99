package node

import (
	"time"

	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/storaged/internal/replica"
)

// Append implements storage.Node. It hands each partition to its replica, and does not wait: the last one to finish calls done.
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
	fromCoordinatorOrTool := req.WriterEpoch != storage.NoWriterEpoch
	if !fromCoordinatorOrTool {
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
	anyHeld := false
	for i := range req.Partitions {
		if held := n.place(op, i, resolution); held {
			anyHeld = true
		}
	}
	if resolution != nil {
		go n.resolve(resolution)
	}
	// As in Kafka, the timeout bounds the wait for others, and not a write to the leader's own disk.
	if anyHeld || acksAll {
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

// place sends one partition of an append to its replica, refuses it, or holds it: keeps it waiting for newer metadata or for the relay.
// An append may carry references instead of records, which the resolution is fetching from the relay. The resolution is nil for an append
// that has come with all its records.
func (n *Node) place(op *replica.AppendOp, i int, resolution *resolution) (held bool) {
	k := appendKey(op, i)
	// Nearly every append has nothing to wait for and nothing to overtake, and takes no lock here.
	usesRelay := resolution != nil || op.Request().Chain != 0
	if n.held.count.Load() == 0 && !usesRelay {
		if r, where := n.routeAppend(op.Request(), k); where == toReplica {
			r.Append(op, i)
			return false
		}
	}
	h := heldAppend{op: op, index: i}
	if op.Request().Partitions[i].Unresolved() {
		h.resolution = resolution
	}
	where := n.placeBehindHeld(h, k)
	switch where {
	case toHold:
		op.Held(i)
	case toRefusal, toResend:
		n.refuse(op, i, where) // Its callback may append again, so this runs outside of the lock.
	case toReplica:
	}
	return where == toHold
}

// placeBehindHeld gives an append to its replica or holds it, without overtaking those that are held. It leaves a refusal to the caller.
func (n *Node) placeBehindHeld(h heldAppend, k kafka.TopicIDPartition) appendRoute {
	n.held.mu.Lock()
	defer n.held.mu.Unlock()
	if len(n.held.byKey[k]) > 0 {
		n.held.add(k, h)
		return toHold
	}
	r, where := n.routeFirst(h, k)
	switch where {
	case toHold:
		n.held.add(k, h)
	case toReplica:
		r.Append(h.op, h.index)
	case toRefusal, toResend:
	}
	return where
}

func appendKey(op *replica.AppendOp, i int) kafka.TopicIDPartition {
	p := &op.Request().Partitions[i]
	return kafka.TopicIDPartition{TopicID: p.TopicID, Partition: p.Partition}
}

// appendRoute is where one partition of an append goes.
type appendRoute int8

const (
	toReplica appendRoute = iota
	// toHold makes it wait for a newer image, or for its records from the relay.
	toHold
	// toRefusal answers that this node has no such replica.
	toRefusal
	// toResend refuses a batch because of a reference that could not be resolved.
	toResend
)

// routeAppend decides where an append goes. It is held when this node would have to refuse it, but its sender has a newer
// image.
func (n *Node) routeAppend(req *storage.AppendRequest, k kafka.TopicIDPartition) (*replica.Replica, appendRoute) {
	r := n.replicas.Lookup(k)
	senderKnowsMore := n.AppliedOffset() < req.MetadataOffset && n.replicas.Running()
	if senderKnowsMore && n.imageMayDecide(req, r) {
		return nil, toHold
	}
	if r == nil {
		return nil, toRefusal
	}
	return r, toReplica
}

// imageMayDecide reports whether a newer image could turn the refusal of an append into its acceptance. The replica may be nil.
func (n *Node) imageMayDecide(req *storage.AppendRequest, r *replica.Replica) bool {
	if r == nil || !r.View().Leads() {
		return true
	}
	// A mirror's state says who may write to it: its link, or clients.
	dependsOnMirror := req.Mirrored || r.View().Mirror.RefusesClients()
	return dependsOnMirror || n.writerAhead(req, r)
}

// writerAhead reports whether a coordinator writes with a shard epoch that this node does not know yet.
func (n *Node) writerAhead(req *storage.AppendRequest, r *replica.Replica) bool {
	return req.WriterEpoch > n.replicas.Newest().Shard(r.Shards(), r.Key().Partition).Epoch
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
