package report

import "time"

// The reports about partitions use Topics. A client sees the topics that it may describe.
const (
	// HotPartitions lists the partitions with traffic in the last minute, the most bytes first.
	HotPartitions Kind[TopicsQuery, PartitionLoad] = "hot-partitions"
	// Throughput is the sum over the topics at every SampleInterval of the last HistoryLength, oldest first. Without Topics it
	// covers all but the internal topics, and needs Describe on the cluster. The operator can select a tenant's with TenantName.
	Throughput Kind[ThroughputQuery, Sample] = "throughput"
	// LaggingReplicas lists the followers that are outside the ISR or over a second behind, the furthest behind first.
	LaggingReplicas Kind[TopicsQuery, ReplicaLag] = "lagging-replicas"
	// Refusals lists the partitions that refused appends in the last minute.
	Refusals Kind[TopicsQuery, Refusal] = "refusals"
	// Truncations lists the replicas that lost committed records within TruncationWindow, and since their node started. A
	// loss of all records is listed until it is accepted.
	Truncations Kind[TopicsQuery, Truncation] = "truncations"
	// OpenTransactions lists the transactions that hold back last stable offsets, oldest first. Like DescribeProducers, it needs
	// Read on the topic.
	OpenTransactions Kind[TopicsQuery, OpenTransaction] = "open-transactions"
	// Tiering lists the partitions of tiered topics by name, and those of deleted topics that are still in the store.
	Tiering Kind[TopicsQuery, TierState] = "tiering"
)

// How traffic is sampled.
const (
	SampleInterval = 10 * time.Second
	RateWindow     = time.Minute
	HistoryLength  = 15 * time.Minute
)

// TopicPartition is the subject of a row.
type TopicPartition struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
}

// Subject gives generic code access to the partition of a row.
func (p *TopicPartition) Subject() *TopicPartition { return p }

// Rates is the traffic of producers and consumers, without replication.
type Rates struct {
	BytesInPerSecond   float64 `json:"bytes_in_per_second"`
	RecordsInPerSecond float64 `json:"records_in_per_second"`
	BytesOutPerSecond  float64 `json:"bytes_out_per_second"`
}

// Add sums rates.
func (r *Rates) Add(o Rates) {
	r.BytesInPerSecond += o.BytesInPerSecond
	r.RecordsInPerSecond += o.RecordsInPerSecond
	r.BytesOutPerSecond += o.BytesOutPerSecond
}

// PartitionLoad is a partition's traffic.
type PartitionLoad struct {
	TopicPartition
	Leader int32 `json:"leader"`
	Rates
	// TopicShare is the partition's part of the bytes produced to its topic, from 0 to 1.
	TopicShare float64 `json:"topic_share"`
}

// Sample is the traffic in the interval that ends at a time.
type Sample struct {
	Time time.Time `json:"time"`
	Rates
}

// ReplicaLag is a follower that is behind its leader.
type ReplicaLag struct {
	TopicPartition
	Leader   int32 `json:"leader"`
	Follower int32 `json:"follower"`
	// InSync means that it is still in the ISR, so that acks=all waits for it.
	InSync bool `json:"in_sync"`
	// Adding means that a reassignment is filling it, so that the partition is not short of a replica.
	Adding bool `json:"adding,omitempty"`
	// Records is -1 if the follower has not fetched from this leader.
	Records int64 `json:"records"`
	// Seconds is the time since it last had everything, LastFetchSeconds since its last fetch; -1 for never under this leader.
	Seconds          float64 `json:"seconds"`
	LastFetchSeconds float64 `json:"last_fetch_seconds"`
	// The rates cover the last minute. The follower catches up only if it copies more than is produced.
	ProducedPerSecond float64 `json:"produced_records_per_second"`
	CopiedPerSecond   float64 `json:"copied_records_per_second"`
	// Throttled means that a replication quota applies, on either side.
	Throttled bool `json:"throttled,omitempty"`
	// StalledSeconds is how long it has been outside the ISR without progress. Waiting for a throttle or its turn does not count.
	StalledSeconds float64 `json:"stalled_seconds,omitempty"`
	// Truncating means that it keeps dropping what it has copied.
	Truncating bool `json:"truncating,omitempty"`
	// Failure is the follower's last fetch error. Only the cluster's operators see it.
	Failure string `json:"failure,omitempty"`
}

// Refusal is the last append that a partition refused, other than for a leader change or a duplicate.
type Refusal struct {
	TopicPartition
	Node int32 `json:"node"`
	// Error is the name of a Kafka error, such as NOT_ENOUGH_REPLICAS. Only the cluster's operators see Message.
	Error   string `json:"error"`
	Message string `json:"message,omitempty"`
	// Count is the number of refusals with this error, each within a minute of the one before.
	Count      int64   `json:"count"`
	AgeSeconds float64 `json:"age_seconds"`
	// Recovered means that the partition has accepted an append since.
	Recovered bool `json:"recovered,omitempty"`
}

// OpenTransaction is the oldest open transaction in a partition.
type OpenTransaction struct {
	TopicPartition
	ProducerID    int64 `json:"producer_id"`
	ProducerEpoch int16 `json:"producer_epoch"`
	StartOffset   int64 `json:"start_offset"`
	// Blocked counts the offsets that read_committed consumers cannot reach.
	Blocked int64 `json:"blocked"`
	// AgeSeconds is how long the node has seen the transaction open, whatever the timestamps of its records say.
	AgeSeconds float64 `json:"age_seconds"`
	// Late means that a coordinator should have ended it by now, given transaction.max.timeout.ms.
	Late bool `json:"late"`
}

// UntieredReason is the Reason of a partition that has remote segments, although its topic is not tiered and nobody has asked to
// delete them.
const UntieredReason = "tiering is off, and remote.log.delete.on.disable is not set"

// NoTieringInstance is in Result.Missing of Tiering while nobody can say what the store has.
const NoTieringInstance = "no tiering instance is running"

// UnmeasuredReason is the Reason of a partition whose figures are unknown.
const UnmeasuredReason = "no tiering instance has measured it"

// TierState is a partition's state in the remote tier. Its counts of segments and bytes are -1 while no instance knows them.
type TierState struct {
	TopicPartition
	// TopicID tells topics of one name apart.
	TopicID string `json:"topic_id,omitempty"`
	// Deleted means that the topic is gone, even if another one has its name.
	Deleted        bool  `json:"deleted,omitempty"`
	RemoteSegments int64 `json:"remote_segments"`
	RemoteBytes    int64 `json:"remote_bytes"`
	// OldestMs is the time from which retention counts for the first remote segment. It is 0 without one.
	OldestMs int64 `json:"oldest_ms,omitempty"`
	// CopyLagSegments and CopyLagBytes count the closed segments that are not remote yet; Reason is why.
	CopyLagSegments    int64  `json:"copy_lag_segments"`
	CopyLagBytes       int64  `json:"copy_lag_bytes"`
	Reason             string `json:"reason,omitempty"`
	DeleteLagSegments  int64  `json:"delete_lag_segments"`
	UnreadableSegments int    `json:"unreadable_segments,omitempty"`
	// FailedCopies counts those of DeleteLagSegments that were never stored. KeptBytes is the size of the others, as far as
	// RemoteBytes leaves them out.
	FailedCopies int64 `json:"failed_copies,omitempty"`
	KeptBytes    int64 `json:"kept_bytes,omitempty"`
	// Failures counts the passes that failed in a row.
	Failures         int  `json:"failures,omitempty"`
	StoreUnavailable bool `json:"store_unavailable,omitempty"`
	// CannotDelete is set if the last attempt to delete segments has failed.
	CannotDelete bool `json:"cannot_delete,omitempty"`
	// Failure is the last error. Only the cluster's operators see it.
	Failure string `json:"failure,omitempty"`
	// NotOwner is why the cluster does not own the partition's objects; empty if it does.
	NotOwner string `json:"not_owner,omitempty"`
	// LostOffsets counts the offsets that consumers skip because no remote segment has them.
	LostOffsets int64       `json:"lost_offsets,omitempty"`
	Check       RemoteCheck `json:"check,omitzero"`
	// LeftBehind spans the remote records that an unclean election has taken out of the log.
	LeftBehind OffsetRange `json:"left_behind,omitzero"`

	Compaction RemoteCompaction `json:"compaction,omitzero"`
}

// Measured reports whether the figures are known.
func (s TierState) Measured() bool { return s.RemoteBytes >= 0 }

// StoreSample is a tiering instance's traffic with the object store, for any purpose, in the interval that ends at a time.
type StoreSample struct {
	Time                 time.Time `json:"time"`
	UploadBytesPerSecond float64   `json:"upload_bytes_per_second"`
	ReadBytesPerSecond   float64   `json:"read_bytes_per_second"`
	RequestsPerSecond    float64   `json:"requests_per_second"`
	FailuresPerSecond    float64   `json:"failures_per_second"`
}

// TruncationWindow is how long a truncation is reported.
const TruncationWindow = 24 * time.Hour

// Truncation is a replica's last truncation below its high watermark.
type Truncation struct {
	TopicPartition
	Node int32 `json:"node"`
	// Leader is the node whose log lacks the records, or -1 if they were missing from the replica's disk at startup.
	Leader int32 `json:"leader"`
	// The offsets from EndOffset up to but excluding HighWatermark were lost.
	EndOffset     int64   `json:"end_offset"`
	HighWatermark int64   `json:"high_watermark"`
	AgeSeconds    float64 `json:"age_seconds"`
	// All means that the partition has gone on without records of which no copy was left.
	// The offsets and the age are not known.
	All bool `json:"all,omitempty"`
}
