package txn

import (
	"cmp"
	"maps"
	"math"
	"slices"

	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/recordbatch"
)

// State is how far a transaction is, with Kafka's numbers.
type State int8

// The states. Kafka has two more that are never written: Dead and PrepareEpochFence.
const (
	Empty State = iota
	Ongoing
	PrepareCommit
	PrepareAbort
	CompleteCommit
	CompleteAbort
)

var stateNames = []string{
	"Empty", "Ongoing", "PrepareCommit", "PrepareAbort", "CompleteCommit", "CompleteAbort", "Dead", "PrepareEpochFence",
}

// String is Kafka's name of a state, as it stands in answers and filters.
func (s State) String() string {
	if s < 0 || int(s) >= len(stateNames) {
		return "Unknown"
	}
	return stateNames[s]
}

// KnownState reports whether a name in a filter is that of a state.
func KnownState(name string) bool { return slices.Contains(stateNames, name) }

// ending means that markers are being written.
func (s State) ending() bool { return s == PrepareCommit || s == PrepareAbort }

// expires means that the transactional id may be forgotten in this state.
func (s State) expires() bool { return s == Empty || s == CompleteCommit || s == CompleteAbort }

// Transaction is the immutable state of a transactional id.
type Transaction struct {
	ID         string
	ProducerID int64
	// PrevProducerID is the producer id before the last transition, NextProducerID the one that the producer gets when its
	// transaction has ended, because its epochs are used up.
	PrevProducerID, NextProducerID int64
	Epoch                          int16
	// LastEpoch is the producer's previous epoch, by which a repeated InitProducerId is known. Records of version 0 lack it.
	LastEpoch  int16
	TimeoutMs  int32
	State      State
	Partitions map[kafka.TopicPartition]struct{}
	// StartMs is when the transaction began, -1 for none; UpdatedMs is when anything changed.
	StartMs, UpdatedMs int64
	// ClientVersion is the transaction.version that the client uses.
	ClientVersion int16
}

const (
	noTime int64 = -1
	// epochBumps is the transaction.version from which on each transaction has an epoch of its own.
	epochBumps int16 = 2
	// noTimeout marks transactions that are never aborted by a timeout.
	noTimeout int32 = math.MaxInt32
)

// exhausted means that a producer can get no further epoch: the largest is for fencing only.
func exhausted(epoch int16) bool { return epoch >= math.MaxInt16-1 }

// created returns the state of a new transactional id.
func created(id string, producerID int64, timeoutMs int32, nowMs int64) *Transaction {
	return &Transaction{
		ID: id, ProducerID: producerID, PrevProducerID: recordbatch.NoProducerID, NextProducerID: recordbatch.NoProducerID,
		Epoch: recordbatch.NoProducerEpoch, LastEpoch: recordbatch.NoProducerEpoch, TimeoutMs: timeoutMs,
		StartMs: noTime, UpdatedMs: nowMs,
	}
}

// next is a copy to change.
func (t *Transaction) next(s State, nowMs int64) *Transaction {
	n := *t
	n.State = s
	n.PrevProducerID = t.ProducerID
	n.UpdatedMs = nowMs
	return &n
}

// initialized is the state after InitProducerId. Before is what the producer had; nil for a new one.
func (t *Transaction) initialized(granted Producer, before *Producer, timeoutMs int32, nowMs int64) *Transaction {
	n := t.next(Empty, nowMs)
	n.ProducerID = granted.ID
	n.Epoch = granted.Epoch
	n.TimeoutMs = timeoutMs
	n.LastEpoch = recordbatch.NoProducerEpoch
	if before != nil {
		n.PrevProducerID = before.ID
		n.LastEpoch = before.Epoch
	}
	n.Partitions = nil
	n.StartMs = noTime
	return n
}

// added is the state with more partitions in the transaction.
func (t *Transaction) added(partitions []kafka.TopicPartition, clientVersion int16, nowMs int64) *Transaction {
	n := t.next(Ongoing, nowMs)
	n.Partitions = maps.Clone(t.Partitions)
	if t.State != Ongoing {
		n.StartMs = nowMs
		n.Partitions = nil
	}
	if n.Partitions == nil {
		n.Partitions = make(map[kafka.TopicPartition]struct{}, len(partitions))
	}
	for _, p := range partitions {
		n.Partitions[p] = struct{}{}
	}
	n.ClientVersion = clientVersion
	return n
}

// has reports whether all these partitions are in the transaction.
func (t *Transaction) has(partitions []kafka.TopicPartition) bool {
	for _, p := range partitions {
		if _, ok := t.Partitions[p]; !ok {
			return false
		}
	}
	return true
}

// prepared is the state in which markers are written. By transaction version 2 the producer gets the next epoch with it, or,
// when there is none, the next producer id as soon as they are written.
func (t *Transaction) prepared(commit bool, version int16, nextProducerID int64, nowMs int64) *Transaction {
	n := t.next(PrepareAbort, nowMs)
	if commit {
		n.State = PrepareCommit
	}
	n.ClientVersion = version
	n.NextProducerID = nextProducerID
	if t.State != Ongoing {
		// Nothing was added, but a producer of version 2 cannot know that.
		n.StartMs = nowMs
		n.Partitions = nil
	}
	if version >= epochBumps {
		n.LastEpoch = t.Epoch
		if t.Epoch < math.MaxInt16 {
			n.Epoch = t.Epoch + 1
		}
	}
	return n
}

// fenced is the state in which the markers are written that abort the transaction of a producer that is not to go on: its epoch
// is raised.
func (t *Transaction) fenced(version int16, nextProducerID int64, nowMs int64) *Transaction {
	n := t.prepared(false, version, nextProducerID, nowMs)
	if version < epochBumps {
		n.ClientVersion = 0
		n.LastEpoch = recordbatch.NoProducerEpoch
		if t.Epoch < math.MaxInt16 {
			n.Epoch = t.Epoch + 1
		}
	}
	return n
}

// completed is the state when all markers have been written.
func (t *Transaction) completed(nowMs int64) *Transaction {
	n := t.next(CompleteAbort, nowMs)
	if t.State == PrepareCommit {
		n.State = CompleteCommit
	}
	if t.ClientVersion >= epochBumps && t.NextProducerID != recordbatch.NoProducerID {
		n.ProducerID = t.NextProducerID
		n.Epoch = 0
	}
	n.NextProducerID = recordbatch.NoProducerID
	n.Partitions = nil
	return n
}

// SortedPartitions are the partitions by topic and number.
func (t *Transaction) SortedPartitions() []kafka.TopicPartition {
	return slices.SortedFunc(maps.Keys(t.Partitions), func(a, b kafka.TopicPartition) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
}
