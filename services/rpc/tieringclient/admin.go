package tieringclient

import (
	"time"

	"chancery.example/chancery.git/services/extensions/report"
)

// The paths of the admin port that the command line asks.
const (
	StatusPath   = "/tiering/status"
	CheckPath    = "/tiering/check"
	ProgressPath = "/tiering/check/progress"
	TakeOverPath = "/tiering/take-over"
	ConvertPath  = "/tiering/convert"
)

// Difference is something that is in the store or in the metadata, but not in both, or not alike.
type Difference struct {
	// Kind is orphan (an object that the metadata does not know), missing (a segment without its object), short (an object
	// smaller than its segment), damaged (one whose bytes are not those that were copied), unfinished (a copy that was announced
	// and that nobody makes any more; the next pass over the partition deletes it), undeleted (a segment whose deletion has begun
	// and continues failing), archived (an object that must be restored before it can be read), unreadable (one that the store refuses
	// to serve) or foreign (an object that is not a segment).
	Kind  string
	Topic string
	// ShownTopic is the name for tables if the topic is a tenant's, such as @acme/orders.
	ShownTopic string `json:",omitempty"`
	TopicID    string
	Partition  int32
	Segment    string
	Key        string
	Bytes      int64
	// Detail is more about it, for people.
	Detail string
	// Repaired says that the difference is gone.
	Repaired bool
	// GivenUp says that the operator does without an object that only recovery points need.
	GivenUp bool `json:",omitempty"`
}

// CheckOptions control what a check does in addition to comparing.
type CheckOptions struct {
	// Repair adopts orphans that a partition lacks, and restores missing and damaged segments from replicas. It deletes orphans that
	// are known to be needless and aborts incomplete uploads, in both cases only if they are older than OlderThan.
	Repair    bool
	OlderThan time.Duration
	// ForgetMissing and ForgetDamaged give up such segments if no replica has their records.
	ForgetMissing, ForgetDamaged bool
	// AcceptOlder lets a compacted partition take older objects in place of lost segments, although deleted keys may come back.
	AcceptOlder bool
	// ForgetOrphans deletes the orphans that Repair keeps, if they are older than OlderThan.
	ForgetOrphans bool
	// FormerPrefixes are previous values of rsm.config.prefix. Objects under them are compared too.
	FormerPrefixes []string
	// Verify reads every segment and compares it with its checksums. Those that a consumer found corrupt are always read.
	Verify bool
	// Topics, unless empty, limit the check to their partitions.
	Topics []string
	// ID is the name under which ProgressPath knows the check.
	ID string
}

// Changes reports whether a check with the options may change anything.
func (o *CheckOptions) Changes() bool {
	return o.Repair || o.ForgetMissing || o.ForgetDamaged || o.ForgetOrphans || o.AcceptOlder
}

// CheckProgress is how far a check with Verify is. Segments is 0 until the store has been listed.
type CheckProgress struct {
	Segments, Verified, VerifiedBytes int64
}

// CheckReport is what Check found for the shards of this instance.
type CheckReport struct {
	// Instance is the admin port that was asked.
	Instance string
	// Shards are those that the instance answers for, ShardsInAll those that there are.
	Shards       int
	ShardsInAll  int
	Objects      int
	Segments     int
	StaleUploads int
	// RelayObjects counts the whole cluster's relay objects, which belong to no segment. RelayOverdue are those that should have
	// been deleted long ago.
	RelayObjects, RelayOverdue int `json:",omitempty"`
	Differences                []Difference
	// OfPoints are the faults of objects that only recovery points need.
	OfPoints []Difference `json:",omitempty"`
	// Topics are those of CheckOptions.Topics that the instance has partitions of.
	Topics []string `json:",omitempty"`
	// NotOwner is why this cluster does not own the store; empty if it does.
	NotOwner string `json:",omitempty"`
	// Errors are parts of the work that could not be done.
	Errors []string
}

// TakeOverReport counts the shards whose objects an instance has claimed, and those that there are.
type TakeOverReport struct {
	// Instance is the admin port that was asked.
	Instance            string
	Shards, ShardsInAll int
	// Expiring are the partitions with segments that retention deletes now.
	Expiring []PartitionStatus `json:",omitempty"`
	// Points warns of what becomes of the former owner's recovery points. Only the instance with the first shard sets it.
	Points string `json:",omitempty"`
}

// ConvertReport is the answer of an instance whose cluster is converted.
type ConvertReport struct {
	// Already means that it was so before the request.
	Already bool
}

// PartitionStatus is how the remote tier of a partition is. Its figures are those of report.TierState.
type PartitionStatus struct {
	Topic   string
	TopicID string `json:",omitempty"`
	Deleted bool   `json:",omitempty"`
	// ShownTopic is the name for tables if the topic is a tenant's, such as @acme/orders.
	ShownTopic                  string `json:",omitempty"`
	Partition                   int32
	RemoteSegments, RemoteBytes int64
	CopyLagSegments             int64
	CopyLagBytes                int64
	// Reason is why segments wait to be copied, Failure what the last copy failed with, and Failures how many passes failed in a row.
	Reason, Failure   string
	DeleteLagSegments int64
	Failures          int
	// FailedCopies counts the segments to delete that were never stored, and KeptBytes is the size of the others.
	FailedCopies, KeptBytes int64 `json:",omitempty"`
	// DeleteFailure is what the last deletion failed with.
	DeleteFailure string `json:",omitempty"`
	// Unreadable are the segments whose last read failed.
	Unreadable []UnreadableSegment `json:",omitempty"`
	// LostOffsets counts the offsets that consumers skip because no remote segment has them.
	LostOffsets int64 `json:",omitempty"`
	// LeftBehind spans the remote records that an unclean election has taken out of the log.
	LeftBehind report.OffsetRange `json:",omitzero"`
	// StoreFailure is why the partition's tiering instance cannot use the object store at all.
	StoreFailure string `json:",omitempty"`
	// NotOwner is why this cluster does not own the partition's objects; empty if it does.
	NotOwner string `json:",omitempty"`
	// ExpiredSegments and ExpiredBytes are what retention deletes once this cluster owns them, and its restore is confirmed.
	ExpiredSegments, ExpiredBytes int64 `json:",omitempty"`
	// Check is what the continuous check has found.
	Check report.RemoteCheck `json:",omitzero"`
	// Compaction is zero unless the topic is compacted.
	Compaction report.RemoteCompaction `json:",omitzero"`
	// OldestMs is only for report.TierState.
	OldestMs int64 `json:"-"`
}

// UnreadableSegment is a remote segment that could not be read.
type UnreadableSegment struct {
	Segment                string
	StartOffset, EndOffset int64
	// Reason is the kind of the error, as in the metrics; Failure is its text.
	Reason, Failure string
}
