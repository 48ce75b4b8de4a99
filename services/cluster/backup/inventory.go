package backup

import (
	"time"

	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/uuid"
)

// Inventory is what empty storage nodes must start with to serve the segments in an object store. All nodes are restored from one
// inventory, so that their replicas are identical.
type Inventory struct {
	ClusterID string    `json:"cluster_id"`
	Created   time.Time `json:"created"`
	// Nodes are the ids of the cluster's storage nodes.
	Nodes []int32 `json:"nodes"`
	Logs  []Log   `json:"logs"`
}

func (Inventory) format() string { return "chancery inventory v1" }

// Log is the initial state of a partition: either a remote part, or records.
type Log struct {
	Topic     string    `json:"topic"`
	TopicID   uuid.UUID `json:"topic_id"`
	Partition int32     `json:"partition"`
	Replicas  []int32   `json:"replicas"`
	// The offsets from Start up to but excluding End are remote. Epochs covers them, and Producers is the snapshot at End.
	Start     int64              `json:"start"`
	End       int64              `json:"end"`
	Epochs    []kafka.EpochStart `json:"epochs,omitempty"`
	Producers []byte             `json:"producers,omitempty"`
	// Values are the records of a partition of __remote_log_metadata.
	Values [][]byte `json:"values,omitempty"`
}
