package txn

import (
	"math"
	"time"

	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/recordbatch"
)

func refusal(code errcode.Code) ProducerReply { return ProducerReply{Code: code, Producer: noProducer} }

// end commits or aborts a transaction.
func (m *Machine) end(now time.Time, c *End, out *Effects) ProducerReply {
	t := m.newest(c.ID)
	switch {
	case t == nil:
		return refusal(errcode.InvalidProducerIdMapping)
	case c.Version < epochBumps:
		return m.endByEpoch(now, t, c, out)
	}
	return m.endWithBump(now, t, c, out)
}

// endByEpoch ends a transaction without an epoch bump. A retry gets the same reply; asking for the opposite outcome is an
// error.
func (m *Machine) endByEpoch(now time.Time, t *Transaction, c *End, out *Effects) ProducerReply {
	switch {
	case t.ProducerID != c.Producer.ID:
		return refusal(errcode.InvalidProducerIdMapping)
	case t.Epoch != c.Producer.Epoch:
		return refusal(errcode.ProducerFenced)
	case t.State.ending():
		return refusal(errcode.ConcurrentTransactions)
	case t.State == Ongoing:
		m.write(t.prepared(c.Commit, 0, recordbatch.NoProducerID, now.UnixMilli()), out)
		return ProducerReply{Producer: noProducer}
	case t.State == CompleteCommit && c.Commit, t.State == CompleteAbort && !c.Commit:
		return ProducerReply{Producer: noProducer}
	}
	return refusal(errcode.InvalidTxnState)
}

// endWithBump ends a transaction and bumps the epoch. A request with the previous epoch is a retry. One with the current epoch
// refers to the new transaction, which may always be aborted because the producer cannot know whether anything was added to it.
// In the table, "repeated" is the previous epoch and "now" the current one; "none" succeeds without a write.
//
//	                 abort           commit
//	                 repeated  now   repeated  now
//	Empty            fenced    bump  fenced    invalid
//	CompleteAbort    none      bump  fenced    invalid
//	CompleteCommit   invalid   bump  none      invalid
func (m *Machine) endWithBump(now time.Time, t *Transaction, c *End, out *Effects) ProducerReply {
	if t.State.ending() {
		// The producer may have the id and epoch of its next transaction already.
		return refusal(errcode.ConcurrentTransactions)
	}
	// A transaction that used up the epochs ended with a new producer id, so its retry comes with the previous id.
	overflow := t.PrevProducerID == c.Producer.ID && c.Producer.Epoch == math.MaxInt16-1 && t.Epoch == 0
	repeated := overflow || int(t.Epoch) == int(c.Producer.Epoch)+1
	complete := t.State == CompleteCommit || t.State == CompleteAbort
	switch {
	case t.ProducerID != c.Producer.ID && !overflow:
		return refusal(errcode.InvalidProducerIdMapping)
	case t.Epoch != c.Producer.Epoch && (!complete || !repeated):
		return refusal(errcode.ProducerFenced)
	case complete && repeated:
		if c.Commit == (t.State == CompleteCommit) {
			return ProducerReply{Producer: Producer{t.ProducerID, t.Epoch}}
		}
		if c.Commit {
			// A retry asks for the same outcome, so this is no retry: the coordinator has aborted the transaction, as after its
			// timeout. Kafka Streams recovers from being fenced, but ends for good on INVALID_TXN_STATE.
			return refusal(errcode.ProducerFenced)
		}
		return refusal(errcode.InvalidTxnState)
	case t.State != Ongoing && c.Commit:
		return refusal(errcode.InvalidTxnState)
	}
	next := recordbatch.NoProducerID
	if exhausted(t.Epoch) {
		if c.NewProducerID == recordbatch.NoProducerID {
			return ProducerReply{NeedsID: true}
		}
		next = c.NewProducerID
	}
	prepared := t.prepared(c.Commit, c.Version, next, now.UnixMilli())
	m.write(prepared, out)
	completed := prepared.completed(now.UnixMilli())
	return ProducerReply{Producer: Producer{completed.ProducerID, completed.Epoch}}
}
