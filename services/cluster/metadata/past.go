package metadata

import (
	"strconv"
	"sync"

	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/uuid"
)

// That an image lacks a topic does not show that the topic was deleted: the metadata may come from an older backup. So the
// metadata keeps a record of its deletions, and of its last restore.

const lastRestore, restoreEpochKey = "restore", "epoch"

// RestoreEpoch returns the epoch to which the last restore has raised all leader and shard epochs; 0 if none is on record.
func RestoreEpoch(image Reader) int32 {
	epoch, _ := strconv.ParseInt(image.Config(ResourcePast, lastRestore)[restoreEpochKey], 10, 32) // It is 0 without a number.
	return int32(epoch)
}

// RestoreRecord stores what RestoreEpoch returns.
func RestoreRecord(epoch int32) metarecord.Record {
	return ResourcePast.record(lastRestore, restoreEpochKey, new(strconv.Itoa(int(epoch))))
}

// Deletions knows which topics were deleted. It adds those that this process has seen to those on record, because controllers of
// older releases keep no record. It is safe for concurrent use.
type Deletions struct {
	mu    sync.Mutex
	seen  map[uuid.UUID]bool
	order []uuid.UUID
}

// Note remembers the topics that a delta deletes. It must come before the delta's image is used.
func (d *Deletions) Note(delta *Delta) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.seen == nil {
		d.seen = map[uuid.UUID]bool{}
	}
	for c := range delta.Topics() {
		if c.New == nil {
			d.seen[c.Old.ID] = true
			d.order = append(d.order, c.Old.ID)
		}
	}
	excess := max(0, len(d.order)-MaxPastNames)
	for _, id := range d.order[:excess] {
		delete(d.seen, id)
	}
	d.order = d.order[excess:]
}

// Has reports whether a topic is known to have been deleted.
func (d *Deletions) Has(image Reader, id uuid.UUID) bool {
	if image.Topic(id) != nil {
		return false
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.seen[id] || image.PastTime(DeletedTopics, id.String()) != ""
}
