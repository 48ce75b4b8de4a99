package replica

import (
	"sync"
	"sync/atomic"
)

// Metrics counts replica activity. The Waiting fields are gauges; the rest are counters.
type Metrics struct {
	BytesIn, MessagesIn                     atomic.Int64
	BytesOut, SharedBytes                   atomic.Int64
	ReplicationBytesIn, ReplicationBytesOut atomic.Int64
	ProducePartitions                       atomic.Int64
	FailedProducePartitions                 atomic.Int64
	ConsumerFetches, FollowerFetches        atomic.Int64
	FailedFetchPartitions                   atomic.Int64
	ISRShrinks, ISRExpands                  atomic.Int64
	FailedISRUpdates                        atomic.Int64
	WaitingProduces, WaitingDeletes         atomic.Int64
	Truncations, ReplicaFetchErrors         atomic.Int64
	// These count the truncations below the high watermark, by cause.
	TruncatedByLeader, TruncatedByDisk atomic.Int64
	// AckWaits maps a follower's node id to its *AckWaits.
	AckWaits sync.Map
}
