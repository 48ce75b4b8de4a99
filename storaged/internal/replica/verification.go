package replica

import (
	"maps"
	"slices"
	"time"

	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/recordbatch"
	"chancery.example/chancery.git/services/lib/clients/transactionclient"
	"chancery.example/chancery.git/services/lib/storage"
)

// addingVersion is the first version of Produce that adds its partitions to the transaction (KIP-890, transaction version 2).
const addingVersion = 12

// verificationKept is how long a failed verification is kept for the producer's retry.
const verificationKept = time.Hour

// Transactions connects replicas to the transaction coordinators.
type Transactions struct {
	// Ask queries the transaction's coordinator.
	Ask func(q *transactionclient.Question)
	// Verify is transaction.partition.verification.enable.
	Verify func() bool
}

// verification gates a producer's first batch of a transaction until the coordinator confirms that the partition belongs to
// it. A marker written while the request is in flight invalidates the response, which may describe the transaction that just
// ended.
type verification struct {
	epoch int16
	// adds means that the producer's requests add the partition.
	adds bool
	// lowest is the lowest sequence number seen. A higher one must not be written first, even if the lowest got a retriable
	// error and has yet to be resent.
	lowest int32
	// asked is set while a query is in flight; waiting holds the producer's appends blocked on it, in order.
	asked   bool
	waiting []appendEvent
	// void is set if a marker was written after the query was sent.
	void bool
	at   time.Time
	// higher is the saved verification of a higher epoch, also unconfirmed. It is restored if the coordinator rejects this one.
	higher *verification
}

// awaitVerification parks an append until the coordinator responds, sending a query unless one is in flight.
func (r *Replica) awaitVerification(now time.Time, a appendEvent, h recordbatch.Header) {
	id := h.ProducerID()
	v := r.verifications[id]
	switch {
	case v == nil:
		v = &verification{epoch: h.ProducerEpoch(), lowest: h.BaseSequence()}
		if r.verifications == nil {
			r.verifications = map[int64]*verification{}
		}
		r.verifications[id] = v
	case h.ProducerEpoch() < v.epoch:
		// Any client can claim a higher epoch, so it fences nothing until the coordinator confirms it.
		v = &verification{epoch: h.ProducerEpoch(), lowest: h.BaseSequence(), higher: v}
		r.verifications[id] = v
	case h.ProducerEpoch() > v.epoch:
		r.refuseWaiting(v, errcode.InvalidProducerEpoch)
		if v = v.higher; v == nil || v.epoch != h.ProducerEpoch() {
			v = &verification{epoch: h.ProducerEpoch(), lowest: h.BaseSequence()}
		}
		r.verifications[id] = v
	}
	v.lowest, v.adds, v.at = min(v.lowest, h.BaseSequence()), a.op.req.APIVersion >= addingVersion, now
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
	v.asked, v.void = true, false
	a.op.ask(a.index, r.env.Transactions.Ask, transactionclient.Question{
		TransactionalID: a.op.req.TransactionalID, ProducerID: id, ProducerEpoch: v.epoch, Add: v.adds,
		Partitions: []transactionclient.Partition{{Topic: r.topic, Partition: r.key.Partition, Done: func(code errcode.Code) {
			r.post(event{do: func() { r.answered(id, v, code) }})
		}}},
	})
}

// answered records the coordinator's answer.
func (r *Replica) answered(id int64, v *verification, code errcode.Code) {
	if r.verifications[id] != v || !v.asked {
		return // leadership was lost, or the producer epoch changed
	}
	v.asked = false
	switch {
	case code != errcode.None:
		r.refuseWaiting(v, code)
		if v.higher != nil {
			r.verifications[id] = v.higher
		}
	case v.void:
		// Ask again to get the transaction's current state, unless all appends have timed out.
		if i := slices.IndexFunc(v.waiting, func(a appendEvent) bool { return !a.op.Settled(a.index) }); i >= 0 {
			r.ask(id, v, v.waiting[i])
		} else {
			delete(r.verifications, id)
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
	if r.verifications[id] == v && r.Log().InTransaction(id) {
		delete(r.verifications, id)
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
	s, v, first := r.Log().ProducerStatus(h), r.verified.verification, h.BaseSequence()
	switch {
	case s.Duplicate.Found, s.InTransaction:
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

// markerStaged invalidates in-flight coordinator responses for the transaction that a marker ends.
func (r *Replica) markerStaged(id int64) {
	v := r.verifications[id]
	switch {
	case v == nil:
	case v.asked:
		v.void = true
	default:
		delete(r.verifications, id)
	}
}

// refuseWaiting fails the appends waiting for the coordinator.
func (r *Replica) refuseWaiting(v *verification, code errcode.Code) {
	waiting := v.waiting
	v.waiting = nil
	for _, a := range waiting {
		code, text := unverified(code, a.op.req.APIVersion)
		r.env.Metrics.FailedProducePartitions.Add(1)
		a.op.free(a.index)
		a.op.settle(a.index, func(p *storage.PartitionAppendResult) { p.Error, p.ErrorMessage = code, text })
	}
}

// failVerifications fails all waiting appends, because this replica is no longer the leader.
func (r *Replica) failVerifications(code errcode.Code) {
	leader := r.View().CurrentLeader()
	for _, v := range r.verifications {
		for _, a := range v.waiting {
			a.op.Refuse(a.index, code, leader)
		}
	}
	r.verifications = nil
}

// expireVerifications drops verifications whose producer never retried.
func (r *Replica) expireVerifications(now time.Time) {
	maps.DeleteFunc(r.verifications, func(_ int64, v *verification) bool {
		return !v.asked && len(v.waiting) == 0 && now.Sub(v.at) > verificationKept
	})
}

// unverified maps a failed verification to the error for the producer, as Kafka does.
func unverified(code errcode.Code, apiVersion int16) (errcode.Code, string) {
	switch code {
	case errcode.ProducerFenced:
		return errcode.InvalidProducerEpoch, ""
	case errcode.TransactionAbortable:
		if apiVersion >= abortableVersion {
			return errcode.TransactionAbortable, ""
		}
		return errcode.InvalidTxnState, "Partition was not added to the transaction"
	case errcode.InvalidTxnState:
		return errcode.InvalidTxnState, "Partition was not added to the transaction"
	case errcode.ConcurrentTransactions:
		if apiVersion >= addingVersion {
			return code, ""
		}
	case errcode.NetworkException, errcode.CoordinatorLoadInProgress, errcode.CoordinatorNotAvailable, errcode.NotCoordinator,
		errcode.RequestTimedOut:
	default:
		return code, ""
	}
	// Producers retry this error without refreshing metadata first.
	return errcode.NotEnoughReplicas,
		"Unable to verify the partition has been added to the transaction. Underlying error: " + code.Name()
}
