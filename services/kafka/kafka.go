// Package kafka holds the identifiers that every service shares. Its subpackages hold Kafka's formats, tables and rules.
//
// All of them are pure: they must never use a clock, a file, a socket or a goroutine.
package kafka

import (
	"strconv"

	"chancery.example/chancery.git/services/kafka/uuid"
)

// TopicPartition identifies a partition by its topic's name.
type TopicPartition struct {
	Topic     string
	Partition int32
}

// String returns Kafka's notation, such as "payments-3".
func (p TopicPartition) String() string { return p.Topic + "-" + strconv.Itoa(int(p.Partition)) }

// TopicIDPartition identifies a partition by its topic's id, which a recreated topic does not share with its predecessor.
type TopicIDPartition struct {
	TopicID   uuid.UUID
	Partition int32
}

// EpochStart is the first offset that was written in a leader epoch.
//
// It is part of two stored formats. Remote segments depend on the order and the widths of its fields, and the manifests of recovery
// points on their names. So no field may be added, moved or renamed.
type EpochStart struct {
	Epoch       int32
	StartOffset int64
}
