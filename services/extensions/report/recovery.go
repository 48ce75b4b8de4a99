package report

import (
	"fmt"
	"time"

	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/extensions/recovery"
)

const (
	// Recovery has one row, from the tiering instance that writes the recovery points. It has none if they are off.
	Recovery Kind[Query, RecoveryState] = "recovery"
	// RestoredBackup has one row if the metadata was restored from a backup, unless a restore from the bucket is still to be confirmed.
	RestoredBackup Kind[Query, BackupRestore] = "restored-backup"
	// Restorable has the topics that the points have, and those that were restored. It takes Topics.
	Restorable Kind[TopicsQuery, RestorableTopic] = "restorable"
	// RestorePreview has one row for the one topic of Topics, and takes At. It has no row while it is being worked out.
	RestorePreview Kind[RestoreQuery, TopicPreview] = "restore-preview"
)

// BackupRestore is the restore of a backup of the metadata.
type BackupRestore struct {
	// Confirmed means that retention applies again.
	Confirmed bool `json:"confirmed"`
}

// RecoveryState is the state of the recovery points.
type RecoveryState struct {
	IntervalMs int64 `json:"interval_ms"`
	// The times are those of cuts. They are zero while there is no such point.
	Oldest       time.Time `json:"oldest,omitzero"`
	Newest       time.Time `json:"newest,omitzero"`
	NewestAtomic time.Time `json:"newest_atomic,omitzero"`
	// The ages count from the instance's start while there is no such point.
	AgeSeconds       float64 `json:"age_seconds"`
	AtomicAgeSeconds float64 `json:"atomic_age_seconds"`
	// Doubt says why the newest point is not atomic, and Failure why the last attempt has written none, or could not delete.
	Doubt   string `json:"doubt,omitempty"`
	Failure string `json:"failure,omitempty"`
	// StoreFull means that the last attempt has found no room.
	StoreFull bool `json:"store_full,omitempty"`
	// Copying is set while a point's records are being copied.
	Copying *PointProgress `json:"copying,omitempty"`
	// Unrestorable says what would stop a restore of the newest point.
	Unrestorable string `json:"unrestorable,omitempty"`
	// Checked is when the check for that has last ended, and Unchecked why the last attempt has not.
	Checked   time.Time `json:"checked,omitzero"`
	Unchecked string    `json:"unchecked,omitempty"`
	// KeptFor names a topic whose restore has not ended, and keeps points that have expired.
	KeptFor string `json:"kept_for,omitempty"`
	// These are set in a cluster that was restored from the bucket: how far that is, and the point's cut.
	Stage         recovery.Stage `json:"stage,omitempty"`
	RestoredPoint time.Time      `json:"restored_point,omitzero"`
	// SilenceSeconds is for how long the writer has read the bucket without a failure, and has seen no new point.
	SilenceSeconds float64 `json:"silence_seconds"`
	// Outdated says what the original has removed from the bucket, of what an unconfirmed cluster was restored with.
	Outdated string `json:"outdated,omitempty"`
}

// PointProgress is how far the next recovery point is. It includes what interrupted attempts have stored.
type PointProgress struct {
	// Percent is the share of the offsets to copy that are in the store, and Bytes is their size.
	Percent        int   `json:"percent"`
	Bytes          int64 `json:"bytes"`
	PartitionsLeft int   `json:"partitions_left"`
}

// IsOld reports whether points of some age are overdue.
func (s *RecoveryState) IsOld(ageSeconds float64) bool {
	return ageSeconds*1000 > 3*float64(s.IntervalMs)
}

// CannotDelete begins the Failure of a cluster that writes points, but can neither purge them nor let them expire.
const CannotDelete = "cannot delete from the points"

// GroupNote begins a note about a group, whose quoted name follows.
const GroupNote = "group "

// The states of a RestorableTopic.
const (
	TopicExists    = "exists"
	TopicDeleted   = "deleted"
	TopicPurging   = "purging"
	TopicRestoring = "restoring"
)

// RestorableTopic is one topic, by its id.
type RestorableTopic struct {
	Topic   string `json:"topic"`
	TopicID string `json:"topic_id"`
	State   string `json:"state"`
	// From and To are the times of the first and the last point that have the topic.
	From time.Time `json:"from,omitzero"`
	To   time.Time `json:"to,omitzero"`
	// KeptUntil is when the retention of a deleted topic's last point ends.
	KeptUntil time.Time `json:"kept_until,omitzero"`
	// Restore is set if a restore has made the topic.
	Restore *mirror.Restore `json:"restore,omitempty"`
	// RestoredAs is the name under which a deleted topic is back. Clients set it, with LinkRestores.
	RestoredAs string `json:"restored_as,omitempty"`
	// Percent and Failure are those of a restore in progress. Notes name the groups and records that it has left out.
	// The Failure of a purge names what it cannot remove.
	Percent int      `json:"percent,omitempty"`
	Failure string   `json:"failure,omitempty"`
	Notes   []string `json:"notes,omitempty"`
	// AwaitsUploads says that the restore waits for tiering to copy what it has appended.
	AwaitsUploads bool `json:"awaits_uploads,omitempty"`
}

// IsBack reports whether a deleted topic has been restored under its own name.
func (t RestorableTopic) IsBack() bool { return t.RestoredAs != "" && t.RestoredAs == t.Topic }

// LinkRestores sets RestoredAs. A restore records its point but not its source's id. Topics of one name follow each other, so
// the source is the first of them whose points reach that far.
func LinkRestores(topics []RestorableTopic) {
	byName := map[string][]*RestorableTopic{}
	for i, t := range topics {
		byName[t.Topic] = append(byName[t.Topic], &topics[i])
	}
	for _, made := range topics {
		if made.Restore == nil || made.State != TopicExists {
			continue
		}
		var source *RestorableTopic
		for _, t := range byName[made.Restore.Topic] {
			if t.To.UnixMilli() >= made.Restore.Point && (source == nil || t.To.Before(source.To)) {
				source = t
			}
		}
		if source != nil && source.State == TopicDeleted && !source.IsBack() {
			source.RestoredAs = made.Topic
		}
	}
}

// NotWhole is in the Failure of a restore that cannot go on, because an object is missing or damaged.
const NotWhole = "is not whole"

// TopicPreview is a topic as a recovery point has it.
type TopicPreview struct {
	// Refusal says why there is no such point. All else is empty then.
	Refusal string    `json:"refusal,omitempty"`
	Point   int64     `json:"point"`
	Time    time.Time `json:"time"`
	// Doubt says why the point is not atomic. NewestAtomic is then the cut of the last one before it that is, if that has the topic.
	Doubt        string            `json:"doubt,omitempty"`
	NewestAtomic time.Time         `json:"newest_atomic,omitzero"`
	Replicas     int               `json:"replicas"`
	Configs      map[string]string `json:"configs"`
	LeaderEpoch  int32             `json:"leader_epoch"`
	Partitions   []OffsetRange     `json:"partitions"`
	// Damage names what is missing, and the newest point that is whole.
	Damage string `json:"damage,omitempty"`
	// NoRoom names the limit of the new topic's tenant that it would exceed.
	Space  *RestoreSpace `json:"space,omitempty"`
	NoRoom string        `json:"no_room,omitempty"`
	// Expiring has those of retention.ms and retention.bytes that the oldest records are already beyond, with their values.
	Expiring map[string]string `json:"expiring,omitzero"`
}

// ProposedRestore is the topic that a restore is to create.
type ProposedRestore struct {
	Topic string `json:"topic"`
	// Configs are those that differ from the point's.
	Configs map[string]string `json:"configs,omitempty"`
}

// RestoreSpace is an estimate of what the retention of a restored topic keeps.
type RestoreSpace struct {
	// LocalBytes is for one replica of each partition.
	LocalBytes  int64 `json:"local_bytes"`
	RemoteBytes int64 `json:"remote_bytes"`
}

// OffsetRange has the offsets from Start up to but excluding End.
type OffsetRange struct {
	Start int64 `json:"start"`
	End   int64 `json:"end"`
}

// String returns the first and the last offset.
func (r OffsetRange) String() string { return fmt.Sprintf("%d-%d", r.Start, r.End-1) }
