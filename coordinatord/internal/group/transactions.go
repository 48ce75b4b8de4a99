package group

import (
	"maps"
	"math"
	"time"

	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/grouprecord"
	"chancery.example/chancery.git/services/kafka/recordbatch"
)

// This file has the offsets that a producer commits in a transaction. They stay pending until the transaction's marker commits or aborts
// them.
//
// Offsets that were written after their transaction's marker would stay pending for good. So a producer's first commit in a transaction
// takes two rounds. The machine answers it with a Guard, the handler asks the transaction coordinator whether the transaction is open,
// and then repeats the command with that guard. If a marker has come in between, the guard no longer matches, and the handler must ask
// again.

// The first versions of TxnOffsetCommit that return GROUP_ID_NOT_FOUND and STALE_MEMBER_EPOCH.
const (
	txnGroupNotFound    = 6
	txnStaleMemberEpoch = 6
)

// Guard identifies a verification request to a transaction coordinator. A marker invalidates it, because the result says
// nothing about the next transaction.
type Guard uint64

// firstGuard is the guard of every producer that the shard does not know. It needs no entry, so ids that a client invents leave
// nothing behind. A marker makes the producer known, which invalidates it like any other.
const firstGuard Guard = math.MaxUint64

// producer is a producer that commits offsets in transactions.
type producer struct {
	epoch            int16
	coordinatorEpoch int32
	// open is set while the producer has offsets in an open transaction, in the newest view.
	open bool
	// guard is that of the question which is in progress; 0 for none.
	guard Guard
	// seen is when it last wrote something.
	seen time.Time
}

func (m *Machine) producerOf(id int64) *producer {
	p := m.producers[id]
	if p == nil {
		p = &producer{epoch: recordbatch.NoProducerEpoch, coordinatorEpoch: -1}
		m.producers[id] = p
	}
	return p
}

// commitInTransaction commits offsets in a transaction. As for any partition, the first write needs the word of the transaction's
// coordinator that the partition is in the transaction.
func (m *Machine) commitInTransaction(now time.Time, c *CommitInTransaction, out *Effects) TxnCommitReply {
	p := m.producers[c.ProducerID]
	if p == nil {
		p = &producer{epoch: recordbatch.NoProducerEpoch, guard: firstGuard}
	}
	if c.ProducerEpoch < p.epoch {
		return TxnCommitReply{CommitReply: CommitReply{Code: errcode.InvalidProducerEpoch}}
	}
	p.seen = now
	inTransaction := p.open && c.ProducerEpoch == p.epoch
	if !inTransaction && !c.Trusted && (c.Verified == 0 || c.Verified != p.guard) {
		if p.guard == 0 {
			m.lastGuard++
			p.guard = m.lastGuard
		}
		return TxnCommitReply{Guard: p.guard}
	}
	return TxnCommitReply{CommitReply: m.commitTransactional(now, c, out)}
}

// commitTransactional checks who commits and has the offsets written.
func (m *Machine) commitTransactional(now time.Time, c *CommitInTransaction, out *Effects) CommitReply {
	if m.isFenced(c.Group) || m.holdsTransactional(&c.CommitOffsets) {
		return CommitReply{Code: errcode.CoordinatorLoadInProgress}
	}
	g := m.find(c.Group)
	if g == nil {
		if c.Generation >= 0 {
			if c.APIVersion >= txnGroupNotFound {
				return CommitReply{Code: errcode.GroupIdNotFound}
			}
			return CommitReply{Code: errcode.IllegalGeneration}
		}
		g = m.create(now, c.Group)
	}
	if code := m.validateTransactional(g, &c.CommitOffsets); code != errcode.None {
		return CommitReply{Code: code}
	}
	like := Record{kind: offsetRecord, groupID: c.Group, producerID: c.ProducerID, producerEpoch: c.ProducerEpoch, group: g}
	return m.appendOffsets(now, &c.CommitOffsets, like, grouprecord.NoTimestamp, out)
}

// validateTransactional checks who commits in a transaction. Older clients name neither member nor generation, and the
// group's state does not matter.
func (m *Machine) validateTransactional(g anyGroup, c *CommitOffsets) errcode.Code {
	if isShareGroup(g) {
		return errcode.GroupIdNotFound
	}
	if c.Generation < 0 && c.MemberID == "" && c.InstanceID == nil {
		return errcode.None
	}
	switch g := g.(type) {
	case *Group:
		return g.validateTransactional(c)
	case committingGroup:
		known := *c
		known.APIVersion = commitMemberEpoch // every version knows the members of consumer groups
		code := m.validateModernCommit(g, &known)
		if code == errcode.StaleMemberEpoch && c.APIVersion < txnStaleMemberEpoch {
			return errcode.IllegalGeneration
		}
		return code
	}
	return errcode.UnknownServerError
}

func (g *Group) validateTransactional(c *CommitOffsets) errcode.Code {
	if c.Generation < 0 && g.state == empty {
		return errcode.None
	}
	if _, code := g.validateMember(c.MemberID, c.InstanceID); code != errcode.None {
		return code
	}
	if c.Generation != g.generation {
		return errcode.IllegalGeneration
	}
	return errcode.None
}

// endTransaction writes a marker by the rules of any partition: stale producer and coordinator epochs are refused. From
// transaction version 2 on, each transaction has its own epoch, so a marker with the data's epoch is stale unless it is a
// retry.
func (m *Machine) endTransaction(c *EndTransaction, out *Effects) errcode.Code {
	p := m.producerOf(c.ProducerID)
	late := c.ProducerEpoch < p.epoch
	if c.Version >= 2 && c.ProducerEpoch == p.epoch {
		late = p.open && c.ProducerEpoch != math.MaxInt16
	}
	switch {
	case late:
		return errcode.InvalidProducerEpoch
	case p.coordinatorEpoch > c.CoordinatorEpoch:
		return errcode.TransactionCoordinatorFenced
	}
	marker := recordbatch.EndTxnMarker{Type: recordbatch.Abort, CoordinatorEpoch: c.CoordinatorEpoch}
	if c.Commit {
		marker.Type = recordbatch.Commit
	}
	out.Append(&Record{kind: transactionRecord, producerID: c.ProducerID, producerEpoch: c.ProducerEpoch, marker: marker})
	return errcode.None
}

// applyPending takes in an offset of a transaction.
func (m *Machine) applyPending(r *Record) {
	r.replaced = m.offsets.AddPending(r.producerID, r.groupID, r.key, r.offset)
	p := m.producerOf(r.producerID)
	r.wasOpen = p.open
	r.previousEpoch = p.epoch
	p.epoch = r.producerEpoch
	p.open = true
	p.guard = 0
}

// applyMarker begins to end a transaction. Its offsets are settled once the marker is durable.
func (m *Machine) applyMarker(r *Record) {
	r.ending = m.offsets.BeginEnd(r.producerID)
	p := m.producerOf(r.producerID)
	r.wasOpen = p.open
	r.previousEpoch = p.epoch
	p.epoch = r.producerEpoch
	p.coordinatorEpoch = r.marker.CoordinatorEpoch
	p.open = false
	p.guard = 0
}

// revertTransactional reverts a record's effect on a transaction. That includes the producer's epoch. A marker has that of the next
// transaction, which would otherwise seem to be the open one: the repeated marker would be refused as late, and the next offsets would
// join the old ones without being added to their transaction.
func (m *Machine) revertTransactional(r *Record) {
	if r.producerID == noProducer {
		return
	}
	switch {
	case r.kind == transactionRecord:
		m.offsets.CancelEnd(r.ending)
	case r.offset != nil:
		m.offsets.RestorePending(r.producerID, r.groupID, r.key, r.replaced)
	}
	p := m.producerOf(r.producerID)
	p.open = r.wasOpen
	p.epoch = r.previousEpoch
}

// seen notes when a producer has written.
func (m *Machine) seen(now time.Time, id int64) { m.producerOf(id).seen = now }

// expireProducers forgets the producers that have been silent for long.
func (m *Machine) expireProducers(now time.Time) {
	maps.DeleteFunc(m.producers, func(_ int64, p *producer) bool { return !p.open && now.Sub(p.seen) >= m.config.ProducerIDExpiration })
}
