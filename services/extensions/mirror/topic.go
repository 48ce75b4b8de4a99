package mirror

import (
	"maps"
	"slices"
	"time"
)

// State is how far a topic is on its way from a mirror, which is a read-only copy of another cluster's topic, to an ordinary topic.
//
// A mirror ends in one of two ways. A promotion is planned, and first copies the rest of the source's records. A failover is for a source
// that is lost, and gives up what was not copied. Afterwards, a reversal can make the former source a mirror of the new topic.
type State string

// The states. A promotion passes Promoting, Sealed and Promoted; a failover Sealed and FailedOver.
const (
	Mirroring State = "mirroring"
	Paused    State = "paused"
	// Promoting still copies, and makes producers and the followed groups wait.
	Promoting State = "promoting"
	// Sealed copies no more, and clients still wait. The leaders have new epochs, and abort the open transactions.
	Sealed State = "sealed"
	// Promoted and FailedOver are ordinary topics that remember where their mirror ended.
	Promoted   State = "promoted"
	FailedOver State = "failed-over"
	// Fenced is an ordinary topic whose producers wait, because another cluster takes it over.
	Fenced State = "fenced"
)

// The distances between a mirror partition's leader epoch and its source's. Clients keep the source's epoch across a cutover, and
// ignore metadata with a lower one.
const (
	// EpochLead is how far the epoch is raised above the source's.
	EpochLead = 1000
	// MinEpochLead is the distance at which it is raised again.
	MinEpochLead = 100
)

// FenceGrace is how long consumers can still commit the last records of a topic that is Fenced, so that they need not read them
// again from the other cluster.
const FenceGrace = 2 * time.Second

// Topic is what the metadata knows of a topic that is or was a mirror, or is fenced. It is immutable once it is in an image.
// Its methods accept nil, which stands for any other topic.
type Topic struct {
	State State `json:"state"`
	// SinceMs is when the state began.
	SinceMs int64 `json:"since_ms"`
	// BeganMs is when the topic last became a mirror.
	BeganMs int64 `json:"began_ms,omitempty"`
	// Link is empty for a fenced topic that was never a mirror. A link that is deleted leaves only topics whose mirror has ended.
	Link string `json:"link,omitempty"`
	// SourceID is the topic's id at the source; empty before Kafka 2.8. The topic's name there is the local one without the prefix.
	SourceID string `json:"source_id,omitempty"`
	// WithTenant says that the link copies the topic's whole tenant, whose limits then do not apply.
	WithTenant bool `json:"with_tenant,omitempty"`
	// Fence asks a promotion to deny writes with an ACL at a source that is not Chancery.
	Fence bool `json:"fence,omitempty"`
	// Hold keeps a promotion in Promoting, without fencing the source, while the operator moves the clients.
	Hold bool `json:"hold,omitempty"`
	// Failover says which state follows Sealed.
	Failover bool `json:"failover,omitempty"`
	// Followed has the configs that were last copied from the source. A local value that differs is an override, and stays.
	Followed map[string]string `json:"followed,omitempty"`
	// Overridden has the configs that were found to be overrides. They remain so if the source comes to have the same value.
	Overridden []string `json:"overridden,omitempty"`
	// FollowedStart is set when a mirror ends, if its log's start followed the source's until then; see FollowsStart. A later reversal uses it,
	// with each partition's End.Start, to tell which old records this cluster once had.
	FollowedStart bool `json:"followed_start,omitempty"`
	// TableBytes is the size that a compacted and tiered source had when the mirror was created on disks, which keep that much room.
	TableBytes int64 `json:"table_bytes,omitempty"`
	// DeletedMs makes the mirror a deleted copy: it is when the link learned that the tenant has deleted the topic at the source. All
	// partitions are stopped as Deleted, so release 1.1 sees a mirror that waits for the operator.
	DeletedMs int64 `json:"deleted_ms,omitempty"`
	// Trial is set from the seal for a tenant's trial until that trial's records are gone.
	Trial bool `json:"trial,omitempty"`
	// Restore is set if the source is a recovery point. There is no link then, and the mirror ends as FailedOver.
	Restore *Restore `json:"restore,omitempty"`
	// Partitions has only those with something to remember. They are stored apart, one in each record.
	Partitions map[int32]Partition `json:"-"`
}

// Restore is a topic in a recovery point, from which a tiering instance fills a mirror.
type Restore struct {
	Point int64  `json:"point"`
	Topic string `json:"topic"`
	// Partial skips what is missing or damaged.
	Partial bool `json:"partial,omitempty"`
	// Cluster says that the whole cluster is restored. The topic then keeps its id and its remote segments.
	Cluster bool `json:"cluster,omitempty"`
}

// Restoring returns the restore that is in progress, or nil.
func (t *Topic) Restoring() *Restore {
	if !t.IsReadOnly() {
		return nil
	}
	return t.Restore
}

// RestoresTopic reports whether a restore of this topic alone is still filling its logs.
func (t *Topic) RestoresTopic() bool { return t.IsMirror() && t.Restore != nil && !t.Restore.Cluster }

// IsMirror reports whether the log has only the source's batches, and so no leader epoch of this cluster.
func (t *Topic) IsMirror() bool {
	return t != nil && (t.State == Mirroring || t.State == Paused || t.State == Promoting)
}

// IsReadOnly reports whether the topic's mirror has begun and has not ended.
func (t *Topic) IsReadOnly() bool { return t.IsMirror() || (t != nil && t.State == Sealed) }

// DeletedCopyTime is how long a deleted copy stays, unless its name is needed or its tenant changes clusters.
const DeletedCopyTime = 24 * time.Hour

// IsDeletedCopy reports whether the topic has a DeletedMs.
func (t *Topic) IsDeletedCopy() bool { return t != nil && t.DeletedMs != 0 }

// IsTried reports whether a trial may have written to the topic, so that nothing in it may be removed or changed.
func (t *Topic) IsTried() bool { return t != nil && t.Trial }

// HasLostSource reports whether a partition has stopped because the source no longer has the topic, or has another of its name.
func (t *Topic) HasLostSource() bool {
	return t.has(func(p Partition) bool { return p.SourceIsDeleted() || p.Stop != nil && p.Stop.Reason == Recreated })
}

// HasPendingCut reports whether a partition has a cut that is not confirmed.
func (t *Topic) HasPendingCut() bool {
	return t.has(func(p Partition) bool { return p.CutOffset != nil })
}

func (t *Topic) has(test func(Partition) bool) bool {
	return t != nil && slices.ContainsFunc(slices.Collect(maps.Values(t.Partitions)), test)
}

// SourceIsDeleted reports whether a partition has stopped because the source no longer has the topic.
func (t *Topic) SourceIsDeleted() bool { return t.has(Partition.SourceIsDeleted) }

// Overrides reports whether a config is set here and does not follow the source. local has the topic's own configs.
func (t *Topic) Overrides(key string, local map[string]string) bool {
	value, set := local[key]
	if t == nil || !set {
		return set
	}
	followed, ok := t.Followed[key]
	return !ok || value != followed || slices.Contains(t.Overridden, key)
}

// Copies reports whether a partition takes mirrored appends.
func (t *Topic) Copies(partition int32) bool {
	return t.IsMirror() && t.State != Paused && t.Partitions[partition].Stop == nil && t.Partitions[partition].CutOffset == nil
}

// RefusesReaders reports whether consumers of a partition get POLICY_VIOLATION.
func (t *Topic) RefusesReaders(partition int32) bool {
	return t != nil && t.Partitions[partition].Differs
}

// RefusesClients reports whether clients' writes get POLICY_VIOLATION.
func (t *Topic) RefusesClients() bool { return t != nil && (t.State == Mirroring || t.State == Paused) }

// HoldsClients reports whether producers get a retriable error.
func (t *Topic) HoldsClients() bool {
	return t != nil && (t.State == Promoting || t.State == Sealed || t.State == Fenced)
}

// StandsStill reports whether a topic has been fenced for FenceGrace or longer, so that its groups' offsets may no longer move.
func (t *Topic) StandsStill(now time.Time) bool {
	return t != nil && t.State == Fenced && now.Sub(time.UnixMilli(t.SinceMs)) >= FenceGrace
}

// Partition is what the metadata knows of one partition of a Topic.
type Partition struct {
	// StartOffset is where copying goes on if the log ends below it: the link's start, or the end of a gap that was accepted.
	// Records below it may be missing here.
	StartOffset int64 `json:"start_offset,omitempty"`
	Stop        *Stop `json:"stop,omitempty"`
	// CutOffset asks the leader to drop the records from this offset on. It is then the only in-sync replica, in a new epoch.
	CutOffset *int64 `json:"cut_offset,omitempty"`
	// Recopy says that the cut drops records which are copied again with the same epochs. A replica that missed it would keep its
	// own, so all must follow it before it is confirmed.
	Recopy bool `json:"recopy,omitempty"`
	// Unproven says that compaction may have left the log with other keys or values than its source. It cannot be promoted until an
	// instance has compared them. After a failover the mark stays.
	Unproven bool `json:"unproven,omitempty"`
	// Differs says that the comparison has found other keys, and that the log has stayed as it was. Consumers get an error, also after a
	// failover, until the topic is copied again or the operator accepts it.
	Differs bool `json:"differs,omitempty"`
	// SealEpoch is the first leader epoch after the mirror. Every mirrored batch has a lower one.
	SealEpoch int32 `json:"seal_epoch,omitempty"`
	// SourceEndOffset is the last end of the source's log that was known at a failover.
	SourceEndOffset *int64 `json:"source_end_offset,omitempty"`
	End             *End   `json:"end,omitempty"`
}

// SourceIsDeleted reports whether the partition has stopped because its source no longer has the topic.
func (p Partition) SourceIsDeleted() bool { return p.Stop != nil && p.Stop.Reason == Deleted }

// Reason is why a partition cannot go on.
type Reason string

// The reasons.
const (
	// Diverged means that the source no longer has records that were copied, as after an unclean election.
	Diverged Reason = "diverged"
	// Recreated and Deleted are about the source's topic.
	Recreated Reason = "recreated"
	Deleted   Reason = "deleted"
	// Overtaken means that the source's retention removed records before they were copied.
	Overtaken Reason = "overtaken"
	// Compacted means that the source has removed tombstones or markers before they were copied.
	Compacted Reason = "compacted"
	// Unreadable means that the source sent a batch that cannot be stored.
	Unreadable Reason = "unreadable"
)

// Stop says why a partition is stopped until an operator resyncs it.
type Stop struct {
	Reason Reason `json:"reason"`
	// Detail is a sentence with the offsets.
	Detail  string `json:"detail"`
	SinceMs int64  `json:"since_ms"`
}

// End is where a partition's mirror ended.
type End struct {
	// Offset follows the last mirrored record, whose leader epoch is Epoch; -1 for an empty log.
	Offset int64 `json:"offset"`
	Epoch  int32 `json:"epoch"`
	// Start is where the log began then; nil if that is not known.
	Start *int64 `json:"start,omitempty"`
	// Aborted has the first MaxAborted transactions that were open; AbortedCount counts all.
	Aborted      []Transaction `json:"aborted,omitempty"`
	AbortedCount int           `json:"aborted_count,omitempty"`
}

// MaxAborted keeps an End small enough for a metadata record.
const MaxAborted = 100

// Transaction is a producer's transaction in one partition.
type Transaction struct {
	ProducerID  int64 `json:"producer_id"`
	FirstOffset int64 `json:"first_offset"`
}
