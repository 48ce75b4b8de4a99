package report

import "time"

// RemoteCompaction is the state of the compaction of a partition's remote segments. It is zero unless the topic is compacted and tiered.
type RemoteCompaction struct {
	// Enabled is set once a tiering instance has measured such a partition.
	Enabled bool `json:"enabled"`
	// CleanOffset is the offset below which each key has one record. DirtyBytes are the remote bytes from there on.
	CleanOffset int64 `json:"clean_offset"`
	DirtyBytes  int64 `json:"dirty_bytes"`
	// LastRoundMs is when the last whole round began; 0 before the first.
	LastRoundMs int64 `json:"last_round_ms,omitempty"`
	// WaitsFor is why records that could go are still in the store; empty if there are none.
	WaitsFor CompactionWait `json:"waits_for,omitempty"`
	// Detail names the node, the object or the error behind WaitsFor. Only the cluster's operators see it.
	Detail string `json:"detail,omitempty"`
	// OverdueMs is for how long a record has outstayed the time that max.compaction.lag.ms promises; 0 if none has.
	OverdueMs int64 `json:"overdue_ms,omitempty"`
	// KeylessRecords counts the records that compaction cannot remove, because they have no key.
	KeylessRecords int64 `json:"keyless_records,omitempty"`
	// KeptVersions is the refusal because of which a versioned bucket still has values that compaction has erased.
	KeptVersions string `json:"kept_versions,omitempty"`
	// Erasure is zero if the instance is of release 1.1.
	Erasure Erasure `json:"erasure,omitzero"`
}

// Erasure is how far a partition's deleted keys are known to be gone.
type Erasure struct {
	// BeforeMs is a time such that each key which was deleted earlier has left the storage nodes' disks, the bucket and the recovery
	// points, with its values and its tombstone; 0 if no such time is known.
	BeforeMs int64 `json:"before_ms,omitempty"`
	// WaitsFor is what holds later deletions back; empty if nothing has been written since.
	WaitsFor CompactionWait `json:"waits_for,omitempty"`
	// ReturnedMs is when a restore or a loss may last have undone deletions, which BeforeMs does not cover; 0 for never.
	ReturnedMs int64 `json:"returned_ms,omitempty"`
	// Partitions is how many the topic has. A time for the whole table needs them all.
	Partitions int `json:"partitions"`
}

// CompactionWait completes "compaction waits for". The set is fixed, so that diagnose can advise on each.
type CompactionWait string

// What compaction waits for.
const (
	WaitsForRound          CompactionWait = "a round to end"
	WaitsForSlot           CompactionWait = "remote.log.compaction.threads"
	WaitsForDirtyRatio     CompactionWait = "min.cleanable.dirty.ratio"
	WaitsForMinLag         CompactionWait = "min.compaction.lag.ms"
	WaitsForHorizon        CompactionWait = "delete.retention.ms"
	WaitsForLocalRetention CompactionWait = "local retention"
	WaitsForReplica        CompactionWait = "a replica to answer"
	WaitsForTransaction    CompactionWait = "an open transaction"
	WaitsForFirstUpload    CompactionWait = "the upload of the records that the disks have compacted"
	WaitsForDeletions      CompactionWait = "the deletion of replaced objects"
	WaitsForOrphan         CompactionWait = "the deletion of an orphan"
	WaitsForRepair         CompactionWait = "the repair of a segment"
	WaitsForOwnership      CompactionWait = "the ownership of the store"
	WaitsForRestore        CompactionWait = "the end of a restore"
	WaitsForClock          CompactionWait = "the clocks to agree"
	WaitsForRetry          CompactionWait = "another attempt after a failure"
)

// What only Erasure waits for.
const (
	WaitsForLeftBehind CompactionWait = "the deletion of records that an unclean election has left behind"
	WaitsForCopies     CompactionWait = "file.delete.delay.ms or relay.retention.ms"
	WaitsForPoints     CompactionWait = "recovery points to expire"
	WaitsForVersions   CompactionWait = "the deletion of former versions in the bucket"
)

// IsStuck reports whether the wait is for a fault to end, which time alone may not bring about.
func (w CompactionWait) IsStuck() bool {
	return w == WaitsForRetry || w == WaitsForRepair || w == WaitsForReplica
}

// Wait returns WaitsFor with its Detail.
func (c RemoteCompaction) Wait() string {
	if c.WaitsFor == "" || c.Detail == "" {
		return string(c.WaitsFor)
	}
	return string(c.WaitsFor) + ": " + c.Detail
}

// LastRound is LastRoundMs as a time; nil before the first round.
func (c RemoteCompaction) LastRound() *time.Time {
	if c.LastRoundMs == 0 {
		return nil
	}
	return new(time.UnixMilli(c.LastRoundMs))
}

// OverdueSeconds is OverdueMs in seconds.
func (c RemoteCompaction) OverdueSeconds() float64 { return float64(c.OverdueMs) / 1000 }
