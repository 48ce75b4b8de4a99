package txn

import (
	"math"
	"time"

	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/recordbatch"
)

// noProducer is the producer in answers that have none.
var noProducer = Producer{ID: recordbatch.NoProducerID, Epoch: recordbatch.NoProducerEpoch}

// init assigns a producer its id and epoch. Its predecessor's open transaction is aborted first, and the producer retries.
func (m *Machine) init(now time.Time, c *Init, out *Effects) ProducerReply {
	t := m.newest(c.ID)
	if c.OnlyStartMs != nil && (t == nil || t.State != Ongoing || t.StartMs != *c.OnlyStartMs) {
		return refusal(errcode.InvalidTxnState)
	}
	if t == nil {
		if err := m.checkNewID(c.ID, m.evictFor(now, c.ID, out)); err != nil {
			return refusal(errcode.Of(err))
		}
		if c.NewProducerID == recordbatch.NoProducerID {
			return ProducerReply{NeedsID: true}
		}
		t = created(c.ID, c.NewProducerID, c.TimeoutMs, now.UnixMilli())
	}
	if t.State.ending() {
		return refusal(errcode.ConcurrentTransactions)
	}
	if c.Expected != nil && !t.mayBe(*c.Expected) {
		return refusal(errcode.ProducerFenced)
	}
	if t.State == Ongoing {
		reply := m.fence(now, t, c.Expected, c.NewProducerID, out)
		if reply.NeedsID {
			return ProducerReply{NeedsID: true}
		}
		return refusal(errcode.ConcurrentTransactions)
	}
	next, reply := m.initialize(now, t, c)
	if next != nil {
		m.write(next, out)
		reply.Producer = Producer{next.ProducerID, next.Epoch}
	}
	return reply
}

// mayBe reports whether a producer can own the transactional id: the id is new, or the producer is its current one or retries.
func (t *Transaction) mayBe(p Producer) bool {
	return t.Epoch == recordbatch.NoProducerEpoch || p == Producer{t.ProducerID, t.Epoch} || t.isRetry(p)
}

// isRetry reports whether a producer has missed the last change of its epoch or id. A successor's InitProducerId clears LastEpoch,
// and an ongoing transaction shows that the change has arrived.
func (t *Transaction) isRetry(p Producer) bool {
	if t.State == Ongoing || p.Epoch != t.LastEpoch || p == (Producer{t.ProducerID, t.Epoch}) {
		return false
	}
	return p.ID == t.ProducerID || p.ID == t.PrevProducerID
}

// initialize returns the next state of an id without an open transaction: a bumped epoch, a new producer id if epochs are
// exhausted, or the current ones for a retry. The state remembers who asked, so that the request can be repeated.
func (m *Machine) initialize(now time.Time, t *Transaction, c *Init) (*Transaction, ProducerReply) {
	granted := Producer{t.ProducerID, t.Epoch}
	switch {
	case c.Expected != nil && t.isRetry(*c.Expected) && t.Epoch < math.MaxInt16: // The largest epoch is for fencing only.
	case !exhausted(t.Epoch):
		granted.Epoch++
	case c.NewProducerID == recordbatch.NoProducerID:
		return nil, ProducerReply{NeedsID: true}
	default:
		granted = Producer{ID: c.NewProducerID}
	}
	return t.initialized(granted, c.Expected, c.TimeoutMs, now.UnixMilli()), ProducerReply{}
}

// fence aborts an ongoing transaction and raises the epoch. If its own producer has asked for that, it may retry with the epoch it has.
func (m *Machine) fence(now time.Time, t *Transaction, asking *Producer, newProducerID int64, out *Effects) ProducerReply {
	version := m.config.Version()
	next := recordbatch.NoProducerID
	if version >= epochBumps && exhausted(t.Epoch) {
		if newProducerID == recordbatch.NoProducerID {
			return ProducerReply{NeedsID: true}
		}
		next = newProducerID
	}
	aborting := t.fenced(version, next, now.UnixMilli())
	if asking != nil {
		aborting.LastEpoch = asking.Epoch
	}
	m.write(aborting, out)
	return ProducerReply{Producer: noProducer}
}

// abandon aborts a transaction whose time is over, if it is still the same.
func (m *Machine) abandon(now time.Time, c *Abandon, out *Effects) ProducerReply {
	t := m.newest(c.ID)
	if t == nil || t.State != Ongoing || t.ProducerID != c.Producer.ID || t.Epoch != c.Producer.Epoch {
		return refusal(errcode.ConcurrentTransactions)
	}
	if !m.isOverdue(m.ids[c.ID], now) {
		return refusal(errcode.ConcurrentTransactions) // another one has begun
	}
	return m.fence(now, t, nil, c.NewProducerID, out)
}
