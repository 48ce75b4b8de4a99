package copier

import (
	"time"

	"chancery.example/chancery.git/services/kafka/mirror"
)

// A compacted source removes a tombstone or a marker delete.retention.ms after it has removed the records that it ends. A mirror
// that has those records and comes later keeps them for good. That needs both a hole in what is fetched, and that much time since
// progress.safeSince.

func (p *partition) tombstonesUnknown() bool { return p.safeSince.IsZero() }

// suspectTombstones has the time of the last local batch looked up, if an instance that has just taken the partition needs it.
func (l *link) suspectTombstones(p *partition) {
	if p.topic.tombstoneLife < 0 || p.isEmpty() || !p.tombstonesUnknown() {
		return
	}
	p.doubt = unproven
}

// learnTombstones takes the timestamp of the last local batch. What follows it was written later. Copying began no earlier than
// the mirror, however old the records are.
func (p *partition) learnTombstones(now time.Time, lastTimestampMs int64) {
	if p.tombstonesUnknown() && !p.isEmpty() {
		p.safeSince = time.UnixMilli(min(max(lastTimestampMs, p.topic.state.BeganMs), now.UnixMilli()))
	}
}

// mayHaveMissedTombstones stops a partition whose source has a hole at an offset, if it is too far behind.
func (l *link) mayHaveMissedTombstones(p *partition, offset int64) bool {
	life, behind := p.topic.tombstoneLife, l.now.Sub(p.safeSince)
	if life < 0 || p.isEmpty() || p.tombstonesUnknown() || behind <= life {
		return false
	}
	p.halt(l.now, mirror.Compacted, "The source has compacted records from offset %d on while the mirror was %s behind, more than its delete.retention.ms of %s. "+
		"Tombstones or transaction markers may be missing.", offset, behind.Round(time.Millisecond), life)
	return true
}
