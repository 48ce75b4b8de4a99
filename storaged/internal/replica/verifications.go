package replica

import (
	"maps"
	"sync/atomic"
	"time"

	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/recordbatch"
)

// verificationKept is how long a failed verification is kept for the producer's retry.
const verificationKept = time.Hour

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

// verifications are the transactions that wait for their coordinators to confirm one partition. The loop owns it.
type verifications struct {
	byProducer map[int64]*verification
	// refusals counts the refused appends of all replicas.
	refusals *atomic.Int64
}

// begin returns the verification that a batch must wait for. A batch of a higher epoch fences the appends that wait.
func (all *verifications) begin(h recordbatch.Header, apiVersion int16, now time.Time) *verification {
	id := h.ProducerID()
	v := all.byProducer[id]
	switch {
	case v == nil:
		v = &verification{epoch: h.ProducerEpoch(), lowest: h.BaseSequence()}
		if all.byProducer == nil {
			all.byProducer = map[int64]*verification{}
		}
		all.byProducer[id] = v
	case h.ProducerEpoch() < v.epoch:
		// Any client can claim a higher epoch, so it fences nothing until the coordinator confirms it.
		v = &verification{epoch: h.ProducerEpoch(), lowest: h.BaseSequence(), higher: v}
		all.byProducer[id] = v
	case h.ProducerEpoch() > v.epoch:
		all.refuseWaiting(v, errcode.InvalidProducerEpoch)
		v = v.higher
		if v == nil || v.epoch != h.ProducerEpoch() {
			v = &verification{epoch: h.ProducerEpoch(), lowest: h.BaseSequence()}
		}
		all.byProducer[id] = v
	}
	v.lowest = min(v.lowest, h.BaseSequence())
	v.adds = apiVersion >= addingVersion
	v.at = now
	return v
}

// markerStaged invalidates in-flight coordinator responses for the transaction that a marker ends.
func (all *verifications) markerStaged(id int64) {
	v := all.byProducer[id]
	switch {
	case v == nil:
	case v.asked:
		v.void = true
	default:
		delete(all.byProducer, id)
	}
}

// refuseWaiting fails the appends waiting for the coordinator.
func (all *verifications) refuseWaiting(v *verification, code errcode.Code) {
	waiting := v.waiting
	v.waiting = nil
	for _, a := range waiting {
		code, text := unverified(code, a.op.req.APIVersion)
		all.refusals.Add(1)
		a.op.free(a.index)
		a.op.settle(a.index, func(p *storage.PartitionAppendResult) {
			p.Error = code
			p.ErrorMessage = text
		})
	}
}

// end fails all waiting appends, because this replica is no longer the leader.
func (all *verifications) end(code errcode.Code, leader storage.CurrentLeader) {
	for _, v := range all.byProducer {
		for _, a := range v.waiting {
			a.op.Refuse(a.index, code, leader)
		}
	}
	all.byProducer = nil
}

// expire drops verifications whose producer never retried.
func (all *verifications) expire(now time.Time) {
	maps.DeleteFunc(all.byProducer, func(_ int64, v *verification) bool {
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
