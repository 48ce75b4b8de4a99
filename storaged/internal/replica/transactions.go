package replica

import (
	"slices"
	"time"

	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/recordbatch"
	"chancery.example/chancery.git/services/rpc/transactionclient"
)

// addingVersion is the first version of Produce that adds its partitions to the transaction (KIP-890, transaction version 2).
const addingVersion = 12

// abortableVersion is the first version of Produce whose clients understand TRANSACTION_ABORTABLE.
const abortableVersion = 11

// Transactions connects replicas to the transaction coordinators.
type Transactions struct {
	// Ask queries the transaction's coordinator.
	Ask func(q *transactionclient.Question)
	// Verify is transaction.partition.verification.enable.
	Verify func() bool
}

// awaitVerification parks an append until the coordinator responds, sending a query unless one is in flight. A batch may open a
// transaction in the log only if the coordinator counts this partition in it: otherwise no marker would ever end it.
func (r *Replica) awaitVerification(now time.Time, a appendEvent, h recordbatch.Header) {
	id := h.ProducerID()
	v := r.verifications.begin(h, a.op.req.APIVersion, now)
	if !a.op.advance(a.index, stageVerifying) {
		a.op.free(a.index)
		return
	}
	v.waiting = append(v.waiting, a)
	if v.asked {
		a.op.decided(a.index)
	} else {
		r.ask(id, v, a)
	}
}

// ask asks the coordinator about a producer's transaction.
func (r *Replica) ask(id int64, v *verification, a appendEvent) {
	v.asked = true
	v.void = false
	a.op.ask(a.index, r.env.Transactions.Ask, transactionclient.Question{
		TransactionalID: a.op.req.TransactionalID, ProducerID: id, ProducerEpoch: v.epoch, Add: v.adds,
		Partitions: []transactionclient.Partition{{Topic: r.topic, Partition: r.key.Partition, Done: func(code errcode.Code) {
			r.post(event{do: func() { r.answered(id, v, code) }})
		}}},
	})
}

// answered writes or refuses the appends that have waited for the coordinator.
func (r *Replica) answered(id int64, v *verification, code errcode.Code) {
	if r.verifications.byProducer[id] != v || !v.asked {
		return // leadership was lost, or the producer epoch changed
	}
	v.asked = false
	switch {
	case code != errcode.None:
		r.verifications.refuseWaiting(v, code)
		if v.higher != nil {
			// The refused epoch had displaced the verification of a higher one, which counts again.
			r.verifications.byProducer[id] = v.higher
		}
	case v.void:
		// A marker was written meanwhile, so the answer may be about the transaction that it ended.
		// Ask again, unless all appends have timed out.
		if i := slices.IndexFunc(v.waiting, func(a appendEvent) bool { return !a.op.Settled(a.index) }); i >= 0 {
			r.ask(id, v, v.waiting[i])
		} else {
			delete(r.verifications.byProducer, id)
		}
	default:
		waiting := v.waiting
		v.waiting = nil
		r.verified = verified{producerID: id, epoch: v.epoch, verification: v}
		events := make([]event, len(waiting))
		for i, a := range waiting {
			events[i].append = a
		}
		r.appendAll(events)
		r.verified = noneVerified
		r.endVerified(id, v)
	}
}

// endVerified forgets a verification once the transaction is open in the log, after which its batches need no verification.
func (r *Replica) endVerified(id int64, v *verification) {
	if r.verifications.byProducer[id] == v && r.Log().Producers().InTransaction(id) {
		delete(r.verifications.byProducer, id)
	}
}

// verified is the producer whose appends are written because the coordinator has just confirmed them.
type verified struct {
	producerID   int64
	epoch        int16
	verification *verification
}

var noneVerified = verified{producerID: recordbatch.NoProducerID}

// checkVerified refuses a batch that must not begin the transaction in this partition, since an earlier one has not arrived.
func (r *Replica) checkVerified(h recordbatch.Header) error {
	s := r.Log().Producers().Status(h)
	v := r.verified.verification
	first := h.BaseSequence()
	switch {
	case s.Duplicate.Found, s.InTransaction:
		return nil
	case !s.Fresh && s.Epoch == h.ProducerEpoch():
		// The log knows which sequence is next. The lowest one seen may be a late copy of a batch that it has had for long.
		return nil
	case v.adds && first != 0 && s.Fresh:
		return errcode.OutOfOrderSequenceNumber.Errorf("Invalid sequence number for producer %d at offset %d in partition %s: %d "+
			"(incoming seq. number). Expected sequence 0 for transactions v2 idempotent producer with no existing state.",
			h.ProducerID(), h.BaseOffset(), r, first)
	case first > v.lowest:
		return errcode.OutOfOrderSequenceNumber.Errorf("Out of order sequence number for producer %d at offset %d in partition %s: %d "+
			"(incoming seq. number), %d (earliest seen sequence)", h.ProducerID(), h.BaseOffset(), r, first, v.lowest)
	}
	return nil
}
