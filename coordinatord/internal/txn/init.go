package txn

import (
	"time"

	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/recordbatch"
)

// noProducer is the producer in answers that have none.
var noProducer = Producer{ID: recordbatch.NoProducerID, Epoch: recordbatch.NoProducerEpoch}

// init assigns a producer its id and epoch. Its predecessor's open transaction is aborted first, and the producer retries.
func (m *Machine) init(now time.Time, c *Init, out *Effects) ProducerReply {
	t := m.newest(c.ID)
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
		reply := m.fence(now, t, c.NewProducerID, out)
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

// mayBe reports whether a producer can own the transactional id: it names the current producer id, or the previous one with
// exhausted epochs, which may be a retry.
func (t *Transaction) mayBe(p Producer) bool {
	return t.Epoch == recordbatch.NoProducerEpoch || p.ID == t.ProducerID || p.ID == t.PrevProducerID && exhausted(p.Epoch)
}

// initialize returns the next state of an id without an open transaction: a bumped epoch, a new producer id if epochs are
// exhausted, or the current state for a retry.
func (m *Machine) initialize(now time.Time, t *Transaction, c *Init) (*Transaction, ProducerReply) {
	nowMs := now.UnixMilli()
	if exhausted(t.Epoch) && (c.Expected == nil || c.Expected.Epoch == t.Epoch) {
		if c.NewProducerID == recordbatch.NoProducerID {
			return nil, ProducerReply{NeedsID: true}
		}
		last := recordbatch.NoProducerEpoch
		if c.Expected != nil {
			last = t.Epoch
		}
		return t.initialized(c.NewProducerID, 0, last, c.TimeoutMs, nowMs), ProducerReply{}
	}
	switch {
	case c.Expected == nil:
		return t.initialized(t.ProducerID, t.Epoch+1, recordbatch.NoProducerEpoch, c.TimeoutMs, nowMs), ProducerReply{}
	case t.Epoch == recordbatch.NoProducerEpoch, c.Expected.Epoch == t.Epoch:
		return t.initialized(t.ProducerID, t.Epoch+1, t.Epoch, c.TimeoutMs, nowMs), ProducerReply{}
	case c.Expected.Epoch == t.LastEpoch:
		return t.initialized(t.ProducerID, t.Epoch, t.LastEpoch, c.TimeoutMs, nowMs), ProducerReply{}
	}
	return nil, refusal(errcode.ProducerFenced)
}

// fence aborts the ongoing transaction of a producer that is not to go on.
func (m *Machine) fence(now time.Time, t *Transaction, newProducerID int64, out *Effects) ProducerReply {
	version := m.config.Version()
	next := recordbatch.NoProducerID
	if version >= epochBumps && exhausted(t.Epoch) {
		if newProducerID == recordbatch.NoProducerID {
			return ProducerReply{NeedsID: true}
		}
		next = newProducerID
	}
	m.write(t.fenced(version, next, now.UnixMilli()), out)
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
	return m.fence(now, t, c.NewProducerID, out)
}
