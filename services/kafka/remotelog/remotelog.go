// Package remotelog is the records of __remote_log_metadata: what is known of the segments in the remote tier.
//
// It owns their format, which is Kafka's except in index.go, suspects.go, left_behind.go and compaction.go, the format of index
// objects, and the names of the states. It must never know what follows from a record: package tiering/internal/remotestate does.
package remotelog

import (
	"fmt"

	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/fieldcodec"
	"chancery.example/chancery.git/services/kafka/uuid"
)

// SegmentState is the lifecycle state of a remote segment.
type SegmentState int8

// The states of a segment, in the order of its life.
const (
	CopyStarted SegmentState = iota
	CopyFinished
	DeleteStarted
	DeleteFinished
)

// String is Kafka's name of the state.
func (s SegmentState) String() string {
	names := [...]string{"COPY_SEGMENT_STARTED", "COPY_SEGMENT_FINISHED", "DELETE_SEGMENT_STARTED", "DELETE_SEGMENT_FINISHED"}
	if s < 0 || int(s) >= len(names) {
		return fmt.Sprintf("SEGMENT_STATE_%d", int8(s))
	}
	return names[s]
}

// MayFollow reports whether a segment may go from a state to this one. The same state again is a repetition, which may be.
func (s SegmentState) MayFollow(from SegmentState) bool {
	switch s {
	case CopyStarted:
		return from == CopyStarted
	case CopyFinished:
		return from == CopyStarted || from == CopyFinished
	case DeleteStarted:
		return from != DeleteFinished
	case DeleteFinished:
		return from == DeleteStarted || from == DeleteFinished
	}
	return false
}

// DeleteState is how far the deletion of a partition is.
type DeleteState int8

// The states of a partition's deletion, in their order.
const (
	PartitionMarked DeleteState = iota
	PartitionStarted
	PartitionFinished
)

// String is Kafka's name of the state.
func (s DeleteState) String() string {
	names := [...]string{"DELETE_PARTITION_MARKED", "DELETE_PARTITION_STARTED", "DELETE_PARTITION_FINISHED"}
	if s < 0 || int(s) >= len(names) {
		return fmt.Sprintf("DELETE_STATE_%d", int8(s))
	}
	return names[s]
}

// Record is a record of the topic: *Segment, *SegmentUpdate, *PartitionDelete, *Change, *Past, *Suspects, *LeftBehind or
// *Compaction.
// It is not changed once it is made.
type Record interface {
	// Of is the partition that the record is about.
	Of() kafka.TopicIDPartition
	fields(c *fieldcodec.Codec)
	recordType() uint32
}

// Segment is the first record about a remote segment.
type Segment struct {
	Topic     string
	Partition kafka.TopicIDPartition
	ID        uuid.UUID
	// StartOffset and EndOffset are those of the first and the last record.
	StartOffset, EndOffset int64
	BrokerID               int32
	MaxTimestampMs         int64
	EventTimestampMs       int64
	LeaderEpochs           []kafka.EpochStart
	SizeBytes              int32
	// CustomMetadata is what the store wants to be told again; nil for null.
	CustomMetadata []byte
	State          SegmentState
	// TxnIndexEmpty says that no aborted transaction ends in the segment.
	TxnIndexEmpty bool
}

// Of is the segment's partition.
func (s *Segment) Of() kafka.TopicIDPartition { return s.Partition }

// SegmentUpdate changes the state of a segment.
type SegmentUpdate struct {
	Topic            string
	Partition        kafka.TopicIDPartition
	ID               uuid.UUID
	BrokerID         int32
	EventTimestampMs int64
	CustomMetadata   []byte
	State            SegmentState
}

// Of is the segment's partition.
func (u *SegmentUpdate) Of() kafka.TopicIDPartition { return u.Partition }

// PartitionDelete says that everything remote of a partition is to go, or has gone.
type PartitionDelete struct {
	Topic            string
	Partition        kafka.TopicIDPartition
	BrokerID         int32
	EventTimestampMs int64
	State            DeleteState
	// Claim is set in a record that only carries a claim.
	Claim Claim
	// Prefix is the rsm.config.prefix of the claim's maker. Releases before 0.8 leave it out.
	Prefix *string
}

// Claim is Chancery's own: a step in the sequence by which a shard shows that the objects in the store are its cluster's.
type Claim struct {
	// Number is above 0.
	Number int64
	// Token is random for each holder of the shard, so that two clusters never make the same claim.
	Token      uuid.UUID
	ShardEpoch int32
}

// Record returns the record of a claim. It is a tagged field of the finished deletion of a partition that does not exist, which means
// nothing to Kafka's tools and to releases without claims. They would refuse a new type of record.
func (c Claim) Record(nowMs int64) *PartitionDelete {
	return &PartitionDelete{EventTimestampMs: nowMs, State: PartitionFinished, Claim: c}
}

// These are far from the tags that Kafka assigns.
const (
	claimTag      = 10_000
	prefixTag     = 10_001
	suspectsTag   = 10_002
	leftBehindTag = 10_003
	compactionTag = 10_004
)

func (c *Claim) fields(codec *fieldcodec.Codec) {
	codec.Int64(&c.Number)
	codec.UUID(&c.Token)
	codec.Int32(&c.ShardEpoch)
}

// Of is the partition.
func (d *PartitionDelete) Of() kafka.TopicIDPartition { return d.Partition }

// The types of records. Snapshots are in files of Kafka's only, never in the topic.
const (
	segmentType   = 0
	updateType    = 1
	partitionType = 2
	snapshotType  = 3
)

func (*Segment) recordType() uint32         { return segmentType }
func (*SegmentUpdate) recordType() uint32   { return updateType }
func (*PartitionDelete) recordType() uint32 { return partitionType }

func (s *Segment) fields(c *fieldcodec.Codec) {
	segmentID(c, &s.Topic, &s.Partition, &s.ID)
	c.Int64(&s.StartOffset)
	c.Int64(&s.EndOffset)
	c.Int32(&s.BrokerID)
	c.Int64(&s.MaxTimestampMs)
	c.Int64(&s.EventTimestampMs)
	epochs(c, &s.LeaderEpochs)
	c.Int32(&s.SizeBytes)
	c.NullableBytes(&s.CustomMetadata)
	c.Int8((*int8)(&s.State))
	taggedBool(c, &s.TxnIndexEmpty)
}

func (u *SegmentUpdate) fields(c *fieldcodec.Codec) {
	u.untagged(c)
	c.Tags()
}

func (u *SegmentUpdate) untagged(c *fieldcodec.Codec) {
	segmentID(c, &u.Topic, &u.Partition, &u.ID)
	c.Int32(&u.BrokerID)
	c.Int64(&u.EventTimestampMs)
	c.NullableBytes(&u.CustomMetadata)
	c.Int8((*int8)(&u.State))
}

func (d *PartitionDelete) fields(c *fieldcodec.Codec) {
	topicPartition(c, &d.Topic, &d.Partition)
	c.Int32(&d.BrokerID)
	c.Int64(&d.EventTimestampMs)
	c.Int8((*int8)(&d.State))
	c.Tags(
		fieldcodec.Tagged{Tag: claimTag, Present: d.Claim.Number > 0, Walk: d.Claim.fields},
		fieldcodec.Tagged{Tag: prefixTag, Present: d.Prefix != nil, Walk: func(c *fieldcodec.Codec) { c.NullableString(&d.Prefix) }},
	)
}
