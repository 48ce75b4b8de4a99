package partition

import (
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/errcode"
)

// Effects is what an event asks the caller to do, in the order of the fields. The zero value asks for nothing.
type Effects struct {
	// AssignEpoch must be written to the log's leader epochs before anything else.
	AssignEpoch *kafka.EpochStart
	// StopFetching stops replicating from the leader; Fetch restarts it from the log's end.
	StopFetching bool
	Fetch        *FetchFrom
	// HighWatermarkMoved means that readers may see more, and that appends with acks=all that end at or below the high
	// watermark can be acknowledged.
	HighWatermarkMoved bool
	// FailAcks, when not None, is the error for every waiting append; whether its batch survives is unknown.
	FailAcks errcode.Code
	// AlterPartition must be sent to the controller, and its outcome reported with AlterPartitionDone or AlterPartitionFailed.
	AlterPartition *AlterPartition
	// ISRGrowth is the change in ISR size, negative for a shrink, of a partition that this replica was already leading.
	ISRGrowth int
	// LowWatermarkMoved means that waiting deletions may have completed.
	LowWatermarkMoved bool
	// Recheck means that the leader, its epoch or the log itself changed: waiting readers must recheck.
	Recheck bool
}

// FetchFrom identifies the leader to fetch from.
type FetchFrom struct {
	Leader      int32
	LeaderEpoch int32
}

// AlterPartition is an immutable ISR change proposed to the controller.
type AlterPartition struct {
	LeaderEpoch    int32
	PartitionEpoch int32
	// ISR is the proposed ISR. The broker epochs ensure that each member is the incarnation that caught up.
	ISR []Member
	// Added is the replica that joins; -1 when replicas leave.
	Added int32
}

// Member is a replica in a proposed ISR.
type Member struct {
	ID int32
	// BrokerEpoch is -1 if unknown, which the controller treats as the current one.
	BrokerEpoch int64
}
