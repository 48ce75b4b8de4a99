package txn

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/recordbatch"
)

// newestValueVersion is the newest version of a record's value that is understood.
const newestValueVersion = 1

// lastEpochTag is the tagged field that holds Transaction.LastEpoch. It is far from Kafka's tags, so other readers skip it.
const lastEpochTag = 10000

// Record is one record of the shard's log.
type Record struct {
	id string
	// state is nil for a tombstone.
	state *Transaction
	// version is that of the value, which transaction.version decides.
	version int16
}

// Codec is the codec of a shard's records: those of Kafka's transaction log.
type Codec struct {
	// Skipped, if set, is called for each record that is skipped because its version is unknown.
	Skipped func(reason string)
}

// Encode appends the key and the value of a record.
func (Codec) Encode(dst []byte, r *Record) (out []byte, valueAt int, hasValue bool) {
	key := kmsg.TxnMetadataKey{TransactionalID: r.id}
	dst = key.AppendTo(dst)
	valueAt = len(dst)
	if r.state == nil {
		return dst, valueAt, false
	}
	t := r.state
	v := kmsg.NewTxnMetadataValue()
	v.Version = r.version
	v.ProducerID = t.ProducerID
	v.ProducerEpoch = t.Epoch
	v.TimeoutMillis = t.TimeoutMs
	v.State = kmsg.TransactionState(t.State)
	v.LastUpdateTimestamp = t.UpdatedMs
	v.StartTimestamp = t.StartMs
	v.PreviousProducerID = t.PrevProducerID
	v.NextProducerID = t.NextProducerID
	v.ClientTransactionVersion = t.ClientVersion
	if t.LastEpoch != recordbatch.NoProducerEpoch {
		v.UnknownTags.Set(lastEpochTag, binary.BigEndian.AppendUint16(nil, uint16(t.LastEpoch)))
	}
	if t.State != Empty {
		v.Topics = topicsOf(t.SortedPartitions())
	}
	return v.AppendTo(dst), valueAt, true
}

// topicsOf is never null: Kafka reads null only where the state is Empty.
func topicsOf(sorted []kafka.TopicPartition) []kmsg.TxnMetadataValueTopic {
	topics := []kmsg.TxnMetadataValueTopic{}
	for _, p := range sorted {
		if len(topics) == 0 || topics[len(topics)-1].Topic != p.Topic {
			topics = append(topics, kmsg.TxnMetadataValueTopic{Topic: p.Topic})
		}
		t := &topics[len(topics)-1]
		t.Partitions = append(t.Partitions, p.Partition)
	}
	return topics
}

// Decode reads a record of the log. What a newer broker has written in a form that is not known is left out, as Kafka does.
func (c Codec) Decode(batch recordbatch.Header, record *recordbatch.Record) (*Record, bool, error) {
	if batch.IsControl() {
		return nil, false, nil
	}
	if len(record.Key) < 2 {
		return nil, false, fmt.Errorf("record at offset %d: the key is shorter than its version", record.Offset)
	}
	if v := int16(binary.BigEndian.Uint16(record.Key)); v != 0 {
		c.skip(record, fmt.Sprintf("key of version %d", v))
		return nil, false, nil
	}
	var key kmsg.TxnMetadataKey
	if err := key.ReadFrom(record.Key); err != nil {
		return nil, false, fmt.Errorf("record at offset %d: key: %w", record.Offset, err)
	}
	r := &Record{id: key.TransactionalID}
	if record.Value == nil {
		return r, true, nil
	}
	if len(record.Value) < 2 {
		return nil, false, fmt.Errorf("record at offset %d: the value is shorter than its version", record.Offset)
	}
	r.version = int16(binary.BigEndian.Uint16(record.Value))
	if r.version < 0 || r.version > newestValueVersion {
		c.skip(record, fmt.Sprintf("value of version %d", r.version))
		return nil, false, nil
	}
	state, err := decodeValue(key.TransactionalID, record.Value)
	if err != nil {
		return nil, false, fmt.Errorf("transactional id %q at offset %d: %w", r.id, record.Offset, err)
	}
	r.state = state
	return r, true, nil
}

func (c Codec) skip(record *recordbatch.Record, what string) {
	if c.Skipped != nil {
		c.Skipped(fmt.Sprintf("record at offset %d has a %s", record.Offset, what))
	}
}

func decodeValue(id string, value []byte) (*Transaction, error) {
	v := kmsg.NewTxnMetadataValue()
	if err := v.ReadFrom(value); err != nil {
		return nil, err
	}
	s := State(v.State)
	if s < Empty || s > CompleteAbort {
		return nil, errors.New("state " + s.String() + " does not belong into the log")
	}
	t := &Transaction{
		ID: id, ProducerID: v.ProducerID, PrevProducerID: v.PreviousProducerID, NextProducerID: v.NextProducerID,
		Epoch: v.ProducerEpoch, LastEpoch: recordbatch.NoProducerEpoch, TimeoutMs: v.TimeoutMillis, State: s,
		StartMs: v.StartTimestamp, UpdatedMs: v.LastUpdateTimestamp, ClientVersion: v.ClientTransactionVersion,
	}
	v.UnknownTags.Each(func(tag uint32, field []byte) {
		if tag == lastEpochTag && len(field) == 2 {
			t.LastEpoch = int16(binary.BigEndian.Uint16(field))
		}
	})
	for i := range v.Topics {
		for _, p := range v.Topics[i].Partitions {
			if t.Partitions == nil {
				t.Partitions = map[kafka.TopicPartition]struct{}{}
			}
			t.Partitions[kafka.TopicPartition{Topic: v.Topics[i].Topic, Partition: p}] = struct{}{}
		}
	}
	return t, nil
}
