package sharestate

import (
	"encoding/binary"
	"errors"
	"fmt"

	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/fieldcodec"
)

// ErrCorrupt marks bytes that are not a record of __share_group_state.
var ErrCorrupt = errors.New("corrupt share state record")

// Key identifies a share-partition.
type Key struct {
	Group string
	kafka.TopicIDPartition
}

// RecordKind says what a Record does to its key.
type RecordKind int8

// A Snapshot replaces the state, an Update is merged into it, and a Tombstone deletes it.
const (
	Snapshot RecordKind = iota
	Update
	Tombstone
)

const (
	snapshotType = 0
	updateType   = 1
	batchBytes   = 20
)

// Record is a record of __share_group_state. An Update stores neither the state epoch nor the timestamps.
type Record struct {
	Kind RecordKind
	Key
	State
	SnapshotEpoch int32
	// The timestamps differ in a snapshot that only repeats an idle state so that the log can be pruned.
	CreateTimestampMs, WriteTimestampMs int64
}

// AppendKey appends the encoded key.
func (r *Record) AppendKey(dst []byte) []byte {
	recordType := uint16(snapshotType)
	if r.Kind == Update {
		recordType = updateType
	}
	dst = binary.BigEndian.AppendUint16(dst, recordType)
	dst = binary.BigEndian.AppendUint16(dst, uint16(len(r.Group)))
	dst = append(append(dst, r.Group...), r.TopicID[:]...)
	return binary.BigEndian.AppendUint32(dst, uint32(r.Partition))
}

// AppendValue appends the encoded value; a Tombstone has none.
func (r *Record) AppendValue(dst []byte) []byte {
	if r.Kind == Tombstone {
		return dst
	}
	c := fieldcodec.Write(dst)
	r.walk(&c)
	return c.Written()
}

func (r *Record) walk(c *fieldcodec.Codec) {
	var version int16
	c.Int16(&version)
	c.Int32(&r.SnapshotEpoch)
	if r.Kind == Snapshot {
		c.Int32(&r.StateEpoch)
	}
	c.Int32(&r.LeaderEpoch)
	c.Int64(&r.StartOffset)
	if r.Kind == Snapshot {
		c.Int64(&r.CreateTimestampMs)
		c.Int64(&r.WriteTimestampMs)
	}
	fieldcodec.Array(c, &r.Batches, batchBytes, func(c *fieldcodec.Codec, b *Batch) {
		c.Int64(&b.FirstOffset)
		c.Int64(&b.LastOffset)
		c.Int8((*int8)(&b.State))
		c.Int16(&b.DeliveryCount)
		c.Tags()
	})
	c.Tags(fieldcodec.Tagged{Present: r.DeliveryCompleteCount != Unset, Walk: func(c *fieldcodec.Codec) { c.Int32(&r.DeliveryCompleteCount) }})
}

// DecodeRecord decodes a record. It returns false for a record type of a later Kafka version, which readers skip.
func DecodeRecord(key, value []byte) (r Record, known bool, err error) {
	const fixedKeyBytes = 2 + 2 + 16 + 4
	if len(key) >= 2 && binary.BigEndian.Uint16(key) > updateType {
		return r, false, nil
	}
	if len(key) < fixedKeyBytes || len(key) != fixedKeyBytes+int(binary.BigEndian.Uint16(key[2:])) {
		return r, false, fmt.Errorf("%w: a key of %d bytes does not hold a group, a topic id and a partition", ErrCorrupt, len(key))
	}
	r.Group = string(key[4 : len(key)-20])
	copy(r.TopicID[:], key[len(key)-20:])
	r.Partition = int32(binary.BigEndian.Uint32(key[len(key)-4:]))
	if value == nil {
		r.Kind = Tombstone
		return r, true, nil
	}
	if binary.BigEndian.Uint16(key) == updateType {
		r.Kind = Update
	}
	r.DeliveryCompleteCount = Unset
	c := fieldcodec.Read(value, ErrCorrupt)
	r.walk(&c)
	if err := c.End(); err != nil {
		return r, false, err
	}
	for _, b := range r.Batches {
		if !b.Valid() {
			return r, false, fmt.Errorf("%w: group %q has the impossible state batch %+v", ErrCorrupt, r.Group, b)
		}
	}
	return r, true, nil
}
