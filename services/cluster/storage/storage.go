// Package storage is the data path's contract: what a storage node offers to gateways, coordinators, tiering and its peers.
// storaged/internal/node implements it, and services/rpc/storagerpc carries it between processes.
//
// It owns the Append and Fetch messages and the ownership rules for their bytes. It must never know how a node stores its logs
// or how messages are transported.
package storage

import (
	"context"
	"time"

	storagev1 "chancery.example/chancery.git/proto/storage/v1"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/uuid"
)

// Node is one storage node. It is safe for concurrent use.
type Node interface {
	Partitions
	Tier
	Shares
	Mirror

	// Handle answers client requests addressed to this specific node: DescribeLogDirs, AlterReplicaLogDirs, DescribeConfigs of
	// its broker resource, DescribeProducers.
	Handle(ctx context.Context, req *storagev1.HandleRequest) (*storagev1.HandleResponse, error)
	// ReadIntact reads checked record batches from a replica in any role, for another replica that repairs its log.
	ReadIntact(ctx context.Context, req *storagev1.ReadIntactRequest) (*storagev1.ReadIntactResponse, error)
}

// Partitions is the part of a node that serves client requests.
type Partitions interface {
	// Append writes record batches to partitions that the node leads. It returns at once; done is called exactly once, from any
	// goroutine, and must not block. Batches for the same partition are appended in the order of the calls, and within a
	// request in the order of its Partitions. The node takes ownership of req and the buffers of its records, and releases them
	// when done.
	//
	// The result is delivered once each partition has failed or satisfied req.Acks. With acks=0 that is the local append, as
	// with acks=1: nobody waits for the answer, but the client's next request on its connection must see it.
	Append(req *AppendRequest, done func(*AppendResult))

	// Fetch reads from partitions that the node holds. It waits up to req.MaxWaitMs for req.MinBytes; a partition error or a
	// cancelled ctx ends the wait immediately with whatever is available. The caller must Release the result. An error means
	// that the node returned no result: it could not be reached, or it is stopping.
	Fetch(ctx context.Context, req *FetchRequest) (*FetchResult, error)

	// ListOffsets finds offsets by timestamp or special position.
	ListOffsets(ctx context.Context, req *storagev1.ListOffsetsRequest) (*storagev1.ListOffsetsResponse, error)
	// OffsetForLeaderEpoch finds the end offsets of leader epochs (KIP-101, KIP-279).
	OffsetForLeaderEpoch(ctx context.Context, req *storagev1.OffsetForLeaderEpochRequest) (*storagev1.OffsetForLeaderEpochResponse, error)
	// DeleteRecords advances log start offsets (KIP-107) and waits until every live replica has done so.
	DeleteRecords(ctx context.Context, req *storagev1.DeleteRecordsRequest) (*storagev1.DeleteRecordsResponse, error)
}

// Tier is the part of a node that the tiering service uses.
type Tier interface {
	// DescribeTier returns the leader's segments and its view of the remote tier.
	DescribeTier(ctx context.Context, req *storagev1.DescribeTierRequest) (*storagev1.DescribeTierResponse, error)
	// UpdateTier tells leaders what the remote tier has.
	UpdateTier(ctx context.Context, req *storagev1.UpdateTierRequest) (*storagev1.UpdateTierResponse, error)
	// DescribeSegment validates a closed segment and returns the metadata that accompanies its records. NotLeaderOrFollower,
	// FencedLeaderEpoch and OffsetOutOfRange (the segment no longer exists) mean that the caller must refresh its view.
	DescribeSegment(ctx context.Context, req *storagev1.DescribeSegmentRequest) (*storagev1.DescribeSegmentResponse, error)
	// ReadSegment reads a byte range of a closed segment's records. It never returns a short read.
	ReadSegment(ctx context.Context, req *storagev1.ReadSegmentRequest) (*storagev1.ReadSegmentResponse, error)
	// HoldLogs keeps logs readable for a recovery point as if nothing were trimmed, expired or compacted.
	HoldLogs(ctx context.Context, req *storagev1.HoldLogsRequest) (*storagev1.HoldLogsResponse, error)
	// ReadHeld reads record batches of a held log.
	ReadHeld(ctx context.Context, req *storagev1.ReadHeldRequest) (*storagev1.ReadHeldResponse, error)
}

// Mirror is the part of a node that the mirroring service uses, beside mirrored appends.
type Mirror interface {
	// DescribeMirror describes the logs of partitions that the node leads, of any topic.
	DescribeMirror(ctx context.Context, req *storagev1.DescribeMirrorRequest) (*storagev1.DescribeMirrorResponse, error)
	// EndMirror aborts the open transactions of sealed partitions, and answers when the in-sync replicas have the whole log.
	EndMirror(ctx context.Context, req *storagev1.EndMirrorRequest) (*storagev1.EndMirrorResponse, error)
}

// Acks values of a produce request.
const (
	AcksNone   int16 = 0
	AcksLeader int16 = 1
	AcksAll    int16 = -1
)

// NoWriterEpoch marks an append by an ordinary client, which owns no coordinator shard.
const NoWriterEpoch int32 = -1

// AdminWriterEpoch marks an append by one of Kafka's administrative tools, which may write to internal topics as well, without
// owning a shard.
const AdminWriterEpoch int32 = -2

// AppendRequest carries record batches for partitions that one node leads.
type AppendRequest struct {
	Acks      int16
	TimeoutMs int32
	// MetadataOffset is the offset of the sender's metadata image. A node that is behind it and does not (yet) lead a
	// named partition waits for its own image to catch up before it refuses: so the first batch after CreateTopics and
	// the first after an election are never refused because the sender knew first.
	MetadataOffset int64
	// WriterEpoch is the shard epoch of the coordinator that writes to its own shard; the node refuses an epoch older
	// than the one in its image with NotCoordinator. NoWriterEpoch for clients, who may not write to internal topics
	// where Kafka does not let them.
	WriterEpoch int32
	// CheckEndOffset makes the append conditional: the leader appends to a partition only while its log ends at the EndOffset
	// given there, and otherwise refuses with OffsetOutOfRange and OutcomeUnknown false. It is for a partition's sole writer, a
	// coordinator: an append with an unknown outcome can then never land after a later one.
	CheckEndOffset bool
	// Mirrored marks the batches of a source cluster, for partitions that mirror.Topic.Copies; others refuse it with
	// PolicyViolation. It needs CheckEndOffset and AcksAll. A partition has any number of whole batches, which keep their offsets, leader
	// epochs and timestamps. Offsets must rise and epochs not fall, and an epoch at or above the leader's gets FencedLeaderEpoch.
	Mirrored bool
	// Timed asks for the Times of the results.
	Timed bool
	// APIVersion is the version of the Produce request, which affects some responses (zstd before 7, transactions from 11).
	// Coordinators pass the latest.
	APIVersion      int16
	TransactionalID string
	// Chain, unless it is 0, is an id that a series of appends share, in which one has a Reference in place of its records. Once the node
	// has refused an append of the chain as Unresolved, it refuses all later ones in the same way. So none of them overtakes the append that
	// is sent again with its records.
	Chain      uint64
	Partitions []PartitionAppend
	// Charge, if set, is released once the node has freed all records, which may be long before the answer. It is not sent.
	Charge interface{ Release() }
}

// PartitionAppend is the batches for one partition.
type PartitionAppend struct {
	TopicID   uuid.UUID
	Partition int32
	// Records is what the client sent for the partition, not yet checked: the node checks everything.
	Records Buffers
	// Reference is set if the relay has the batch too. Records is then nil, unless the node is to use the reference only for
	// its followers. Only a node that Relays may get a reference without the records.
	Reference *Reference
	// EndOffset is the log end offset that this append requires, with CheckEndOffset.
	EndOffset int64
	// SkipTo moves the end of a mirror's log to this offset after any records, if it is below. An empty log then starts there.
	SkipTo int64
	// StartOffset moves the start of a mirror's log up to this offset, at most to the high watermark.
	StartOffset int64
}

// AppendResult answers an AppendRequest; Partitions is in the order of the request.
type AppendResult struct {
	Partitions []PartitionAppendResult
}

// PartitionAppendResult is the outcome for one partition.
type PartitionAppendResult struct {
	TopicID   uuid.UUID
	Partition int32
	Error     errcode.Code
	// ErrorMessage is for the client; empty means none.
	ErrorMessage string
	RecordErrors []RecordError
	// BaseOffset is the offset of the first record, even for a duplicate of a batch already in the log; -1 on errors.
	BaseOffset      int64
	LogAppendTimeMs int64
	LogStartOffset  int64
	// Leader is the node's own view of the leader, set with NotLeaderOrFollower and FencedLeaderEpoch.
	Leader CurrentLeader
	// OutcomeUnknown means that the batch may be in the log although Error is set: leadership or the connection was lost after
	// the append began, or it timed out. Such an append may be retried only for an idempotent producer.
	OutcomeUnknown bool
	// Unresolved accompanies NotLeaderOrFollower: the node could not resolve this or an earlier reference of the chain, and has
	// written nothing. The batch must be sent again with its records, in another chain.
	Unresolved bool
	// Times is zero unless the request was Timed.
	Times AppendTimes
}

// AppendTimes says how long an append waited for its turn, took to validate and write, and waited for followers.
type AppendTimes struct{ QueueUs, WriteUs, ReplicateUs uint32 }

// TotalUs is the time that the append spent on the node.
func (t AppendTimes) TotalUs() uint32 { return t.QueueUs + t.WriteUs + t.ReplicateUs }

// RecordError identifies a record that made its batch fail (KIP-467).
type RecordError struct {
	BatchIndex int32
	Message    string
}

// CurrentLeader is a node's knowledge of a partition's leader; ID -1 when unknown.
type CurrentLeader struct {
	ID    int32
	Epoch int32
}

// NoLeader means that the leader is unknown.
var NoLeader = CurrentLeader{ID: -1, Epoch: -1}

// ConsumerReplicaID is the replica id of a fetch by a client.
const ConsumerReplicaID int32 = -1

// Isolation levels of a fetch.
const (
	ReadUncommitted int8 = 0
	ReadCommitted   int8 = 1
)

// FetchRequest reads from partitions that one node holds.
type FetchRequest struct {
	// ReplicaID is the id of the follower that replicates, or ConsumerReplicaID.
	ReplicaID int32
	// ReplicaEpoch is the follower's broker epoch (KIP-903); -1 for consumers.
	ReplicaEpoch   int64
	MaxWaitMs      int32
	MinBytes       int32
	MaxBytes       int32
	Isolation      int8
	RackID         string
	MetadataOffset int64
	// Session is set in the fetches of a session, nil in all others.
	Session    *FetchSession
	Partitions []FetchPartition
	// CheckedSessions, in a fetch without partitions, asks for FetchResult.UnchangedSessions.
	CheckedSessions []uint64
	// TakesReferences lets the leader answer a follower with Relayed batches.
	TakesReferences bool
	// Share is set in the fetches of share groups, nil in all others.
	Share *storagev1.ShareFetch
	// WithholdAboveBytes, unless it is 0, lets a node in another process send only the header of a larger batch, if that is all
	// of a partition's records.
	WithholdAboveBytes int32
	// Lender is set if the records will be copied and not sent from their files. A node that has to read them anyway, to check
	// them, then returns what it has read. It is not sent.
	Lender Lender
	// Room, if set, is asked before records from another process are kept in memory. It is not sent.
	Room Room
	// AtEnd marks a fetch at the logs' ends, which must not queue behind reads of old records. It is not sent.
	AtEnd bool
	// ExpectedBytes is what such a fetch will probably bring. It is not sent.
	ExpectedBytes int
}

// Room is the memory for the records of a fetch.
type Room interface {
	// Grow reports whether a result that has some bytes may take more. If not, the result drops them all. It must not block.
	Grow(has, more int) bool
}

// FetchSession makes fetches incremental. The node remembers the session's partitions and the reader's position in each. An
// unknown session fails the whole fetch with FetchSessionIdNotFound.
//
// A follower's request lists only changed positions, and its result only partitions with updates, in any order. After a result
// for which ExpectsPosition is true, the node omits that partition until the follower sends a new position.
//
// A consumer's result has the listed partitions, as without a session, followed by the others that have changed since they were
// last in a result. A change is reported once, so the consumer must keep listing a partition until it has read it to the end. The
// isolation level is fixed for the session. The node may decline to open one; see FetchResult.InSession.
type FetchSession struct {
	// ID is never 0. A follower's is unique among its sessions with one node; a consumer's is random.
	ID uint64
	// Epoch is 0 in the request that opens the session, which lists all partitions, and increments with each later request. One
	// request is in flight at a time.
	Epoch int32
	// Forgotten are partitions to remove from the session.
	Forgotten []kafka.TopicIDPartition
}

// FetchPartition says where to read in one partition.
type FetchPartition struct {
	TopicID            uuid.UUID
	Partition          int32
	CurrentLeaderEpoch int32
	FetchOffset        int64
	// LastFetchedEpoch is the epoch of the last record the reader has; -1 when it does not take part in divergence checks.
	LastFetchedEpoch int32
	// LogStartOffset is the follower's; -1 for consumers.
	LogStartOffset int64
	MaxBytes       int32
	// HasConsumers is set by a follower that consumers read from. In a session, a new high watermark then ends the wait.
	HasConsumers bool
	// Truncations is set by a mirror's follower. It begins at 1 and grows with each Diverging that the follower has applied.
	Truncations uint32
	// SharedBytes is how many more bytes a gateway's readers have received than the node has sent for them, since the gateway last reported
	// that. For example, if three readers share a batch of 1 KiB, it is 2 KiB. The node adds it to its bytes out.
	SharedBytes int64
	// CountedBytes is the opposite: bytes that the node has sent and counted, and that the gateway has dropped. The node does not count so
	// much of this result again.
	CountedBytes int64
}

// UncountedBytes returns how much of the records in the i-th partition of the result has yet to be counted as read.
func (r *FetchRequest) UncountedBytes(i, recordBytes int) int {
	if i >= len(r.Partitions) { // A session has added it.
		return recordBytes
	}
	return max(recordBytes-int(max(r.Partitions[i].CountedBytes, 0)), 0)
}

// FetchResult answers a FetchRequest; Partitions is in the order of the request.
type FetchResult struct {
	Partitions []FetchPartitionResult
	// InSession confirms that the node keeps a consumer's session.
	InSession bool
	// Waited and Interrupted tell a consumer how recent the result is at least. The node began to read it no sooner than Waited after the
	// fetch had arrived. With Interrupted, it began only after the fetch's context was cancelled. A follower gets only Waited.
	Waited      time.Duration
	Interrupted bool
	// UnchangedSessions are those of CheckedSessions in which a fetch is waiting, and whose partitions have not changed since the node read
	// the result of the session's previous fetch.
	UnchangedSessions []uint64
}

// Release frees the records' resources. The result must not be used afterwards. It may be called twice.
func (r *FetchResult) Release() {
	if r == nil {
		return
	}
	for i := range r.Partitions {
		r.Partitions[i].Records.Release()
	}
}

// FetchPartitionResult is what was read from one partition.
type FetchPartitionResult struct {
	TopicID              uuid.UUID
	Partition            int32
	Error                errcode.Code
	HighWatermark        int64
	LastStableOffset     int64
	LogStartOffset       int64
	AbortedTransactions  []AbortedTransaction
	PreferredReadReplica int32
	// Diverging is set when the reader's last fetched epoch and offset are not in this log: the largest epoch here that
	// is not above the reader's, and its end (KIP-595). Epoch -1 means no divergence.
	Diverging EpochEndOffset
	Leader    CurrentLeader
	Records   Records
	// Relayed takes the place of Records: consecutive batches from the fetch offset on, whose records are in the relay.
	Relayed []RelayedBatch
	// Tiered means that the offset is below the local log: the result has no records, and they must be read from the remote
	// tier. TieredEpoch is the leader epoch of the offset, TieredLeaderEpoch that of the leader in whose history it must be
	// read, and LocalLogStart where the local log begins. AbortedTransactions are then those that began in the remote part and
	// ended in the local one.
	Tiered                         bool
	TieredEpoch, TieredLeaderEpoch int32
	LocalLogStart                  int64
	// RemoteEndOffset is the offset after the last record that is in the remote tier, as far as the node knows; 0 for none.
	RemoteEndOffset int64
	// Acquired are the records that a share fetch has locked. For such a fetch, Tiered says that they came from the remote tier.
	Acquired []AcquiredRange
	// AvailableBytes is what the partition adds to the MinBytes of a share fetch that acquires nothing.
	AvailableBytes int32
	// WithheldBytes is the size of the records that are missing for lack of memory: they did not fit the request's Room or
	// WithholdAboveBytes, or the MaxFirstBatchBytes of a share fetch.
	WithheldBytes int32
	// WithheldHeader has the header's bytes of a batch above WithholdAboveBytes.
	WithheldHeader string
	// InOlderSegment tells a consumer that its offset is in an earlier segment than the end up to which it may read.
	InOlderSegment bool
	// If PurgedKnown is set, PurgedOffset tells a follower from where the leader's log has all its tombstones and markers.
	PurgedKnown  bool
	PurgedOffset int64
}

// ExpectsPosition reports whether the follower must send a new position after applying this result, which is the case for
// anything more than a new high watermark.
func (r *FetchPartitionResult) ExpectsPosition(asked *FetchPartition) bool {
	return r.Error != errcode.None || r.Diverging != NoDivergence || r.Tiered || r.RecordBytes() > 0 || r.LogStartOffset > asked.LogStartOffset
}

// AbortedTransaction is an aborted transaction that a read_committed reader must skip from FirstOffset on.
type AbortedTransaction struct {
	ProducerID  int64
	FirstOffset int64
}

// EpochEndOffset is a leader epoch and the offset after its last record.
type EpochEndOffset struct {
	Epoch     int32
	EndOffset int64
}

// NoDivergence means that the logs agree, or that the epoch is unknown.
var NoDivergence = EpochEndOffset{Epoch: -1, EndOffset: -1}

// Epochs converts leader epochs from their form in calls.
func Epochs(list []*storagev1.EpochStart) []kafka.EpochStart {
	out := make([]kafka.EpochStart, len(list))
	for i, e := range list {
		out[i] = kafka.EpochStart{Epoch: e.GetEpoch(), StartOffset: e.GetStartOffset()}
	}
	return out
}

// ProtoEpochs is the reverse of Epochs.
func ProtoEpochs(list []kafka.EpochStart) (out []*storagev1.EpochStart) {
	for _, e := range list {
		out = append(out, &storagev1.EpochStart{Epoch: e.Epoch, StartOffset: e.StartOffset})
	}
	return out
}
