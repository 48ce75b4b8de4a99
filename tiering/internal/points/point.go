// Package points writes recovery points to the object store, and restores topics and clusters from them.
//
// It owns their format, the cut that makes them consistent, and when their objects are deleted. Produce and fetch must never wait for
// it, and it must never see the metadata's secrets, which the controller seals.
package points

import (
	"cmp"
	"slices"
	"time"

	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/report"
	"chancery.example/chancery.git/services/kafka/uuid"
)

// ID identifies a point. It is the time at which its cut began, in milliseconds; 0 for none.
type ID int64

// Time returns the time of the cut, or the zero time.
func (id ID) Time() time.Time {
	if id == 0 {
		return time.Time{}
	}
	return time.UnixMilli(int64(id)).UTC()
}

// Point is the manifest of a recovery point. It is written after all that it names, and never changes. Fields may only be added.
type Point struct {
	ID ID `json:"id"`
	// Parent is the point that this one goes on from. This one needs no object that is neither its own nor needed by that one.
	Parent ID `json:"parent,omitempty"`
	// Time is when it was complete. Nothing that happened later shows in it, so that is the time by which people choose it.
	Time       time.Time `json:"time"`
	IntervalMs int64     `json:"interval_ms"`
	// Doubt says why it is not atomic. Atomic is the newest point that is, which may be this one.
	Doubt    string `json:"doubt,omitempty"`
	Atomic   ID     `json:"atomic,omitempty"`
	Metadata Piece  `json:"metadata"`
	// Defaults are the cluster's defaults of the configs that decide which records a topic keeps.
	Defaults map[string]string `json:"defaults"`
	// Topics are sorted by name. Deleted has those that only earlier points have, without configs and logs, the latest last.
	Topics  []Topic `json:"topics"`
	Deleted []Topic `json:"deleted,omitempty"`
}

// Topic is a topic in a point.
type Topic struct {
	Name     string            `json:"name"`
	ID       uuid.UUID         `json:"id"`
	Configs  map[string]string `json:"configs,omitempty"`
	Replicas int               `json:"replicas,omitempty"`
	// Restoring says that a restore of its own has not yet filled it.
	Restoring bool `json:"restoring,omitempty"`
	// From is the Time of the first point that has it. To is that of the last one, if it is deleted.
	From time.Time `json:"from"`
	To   time.Time `json:"to,omitzero"`
	Logs []Log     `json:"logs,omitempty"`
}

// Log is a partition in a point.
type Log struct {
	// The offsets from Start up to Base are in the remote segments that the point's __remote_log_metadata lists. Pieces have those
	// from there up to End.
	Start       int64              `json:"start,omitempty"`
	Base        int64              `json:"base,omitempty"`
	End         int64              `json:"end,omitempty"`
	Pieces      []Piece            `json:"pieces,omitempty"`
	LeaderEpoch int32              `json:"leader_epoch,omitempty"`
	Epochs      []kafka.EpochStart `json:"epochs,omitempty"`
	// CleanedTo and WholeBytes are how far the log was compacted, and its size, when it was last copied whole.
	CleanedTo  int64 `json:"cleaned_to,omitempty"`
	WholeBytes int64 `json:"whole_bytes,omitempty"`
	// CompactedMirror says that the log may be copied again from its source, with other records in the same epochs.
	CompactedMirror bool `json:"compacted_mirror,omitempty"`
}

// Piece is a range of an object. That of a log has whole batches.
type Piece struct {
	Key      string `json:"key"`
	Position int64  `json:"position,omitempty"`
	Bytes    int64  `json:"bytes"`
	CRC32C   uint32 `json:"crc32c"`
	// Next is the offset after its last record.
	Next int64 `json:"next,omitempty"`
}

// isShared reports whether the piece is in a pack with those of other partitions, where a header precedes it.
func (p Piece) isShared() bool { return p.Position > 0 }

func bytesOf(pieces []Piece) (sum int64) {
	for _, p := range pieces {
		sum += p.Bytes
	}
	return sum
}

// topic returns a topic, or nil.
func (p *Point) topic(name string) *Topic {
	i, found := slices.BinarySearchFunc(p.Topics, name, func(t Topic, name string) int { return cmp.Compare(t.Name, name) })
	if !found {
		return nil
	}
	return &p.Topics[i]
}

// log returns a partition's log; it is zero if the point lacks the partition.
func (p *Point) log(name string, id uuid.UUID, partition int) Log {
	if t := p.topic(name); t != nil && t.ID == id && partition < len(t.Logs) {
		return t.Logs[partition]
	}
	return Log{}
}

// pieces iterates over all that the point names.
func (p *Point) pieces(yield func(Piece) bool) {
	wanted := yield(p.Metadata)
	for _, t := range p.Topics {
		for _, l := range t.Logs {
			for _, piece := range l.Pieces {
				wanted = wanted && yield(piece)
			}
		}
	}
}

// Offsets returns those of each partition.
func (t *Topic) Offsets() (offsets []report.OffsetRange) {
	for _, l := range t.Logs {
		offsets = append(offsets, report.OffsetRange{Start: l.Start, End: l.End})
	}
	return offsets
}

func (t *Topic) leaderEpoch() (epoch int32) {
	for _, l := range t.Logs {
		epoch = max(epoch, l.LeaderEpoch)
	}
	return epoch
}

// stamp writes a time so that it selects its point.
func stamp(t time.Time) string { return t.UTC().Format("2006-01-02T15:04:05.000Z") }
