// Package points writes recovery points to the object store, and restores topics and clusters from them.
//
// It owns their format, the cut that makes them consistent, and when their objects are deleted. Produce and fetch must never wait for
// it, and it must never see the metadata's secrets, which the controller seals.
//
// The decisions of the writing side are pure: plan.go and recopy.go say what to copy, draft.go makes a point of the results, index.go
// encodes it, and garbage.go says what may be deleted. writer.go, cut.go, copy.go, pack.go and sweep.go do the IO around them.
package points

import (
	"cmp"
	"slices"
	"time"

	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/uuid"
)

// ID identifies a point. It is the time at which its cut began, in milliseconds, unless its chain has a Shift; 0 for none.
type ID int64

// Time returns the time of the cut, or the zero time.
func (id ID) Time() time.Time {
	if id == 0 {
		return time.Time{}
	}
	return time.UnixMilli(int64(id)).UTC()
}

// Point is a recovery point: the cluster's metadata, and each log up to the offset that one cut, a consistent reading of all logs' ends,
// has found. Its manifest is written after all that it names, and never changes. Successive points share the slices of logs that have not
// changed, so nobody may change those in place.
//
// The JSON of Point and of the types in it is a stored format, to which fields may only be added.
type Point struct {
	ID ID `json:"id"`
	// Parent is the point that this one goes on from. Each object that this point needs is either needed by the parent too, or is named
	// after a later cut than the parent's. So a sweep can tell which old objects are needed without reading most points.
	Parent ID `json:"parent,omitempty"`
	// Shift is set if the ids are ahead of the time.
	Shift Shift `json:"shift,omitzero"`
	// Time is when it was complete. Nothing that happened later shows in it, so that is the time by which people choose it.
	Time       time.Time `json:"time"`
	IntervalMs int64     `json:"interval_ms"`
	// RestoreEpoch is that of the cluster which has written it. It tells the histories before and after a restore apart.
	RestoreEpoch int32 `json:"restore_epoch,omitempty"`
	// Doubt says why the point is not atomic for the whole cluster: it may have a transaction in part, or a group's offset beyond the
	// records. Atomic is the newest point without a doubt, which may be this one.
	Doubt  string `json:"doubt,omitempty"`
	Atomic ID     `json:"atomic,omitempty"`
	// Tenants says the same for each tenant. Without it, they all fare as the cluster does.
	Tenants  *TenantAtomicity `json:"tenants,omitempty"`
	Metadata Piece            `json:"metadata"`
	// Defaults are the cluster's defaults of the configs that decide which records a topic keeps.
	Defaults map[string]string `json:"defaults"`
	// Topics are sorted by name. Deleted has those that only earlier points have, without configs and logs, the latest last.
	Topics  []Topic `json:"topics"`
	Deleted []Topic `json:"deleted,omitempty"`

	// index is where Topics and Deleted are stored. It is empty if the manifest itself has them.
	index index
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
	// CopiedFrom is the offset from which the first piece was copied. If that is below Start, the piece has deleted records.
	CopiedFrom int64 `json:"copied_from,omitempty"`
	// CleanedTo and WholeBytes are how far the log was compacted, and its size, when it was last copied whole.
	CleanedTo  int64 `json:"cleaned_to,omitempty"`
	WholeBytes int64 `json:"whole_bytes,omitempty"`
	// CompactedMirror says that the log may be copied again from its source, with other records in the same epochs.
	CompactedMirror bool `json:"compacted_mirror,omitempty"`
	// Unfinished is set while a copy from Base on has not yet reached the end of a cut.
	Unfinished Unfinished `json:"unfinished,omitzero"`
}

// Unfinished describes the beginning of a log's whole copy.
type Unfinished struct {
	// Since is the cut for which it began. PurgedTo is the offset from which the log had all its tombstones and markers then.
	Since    ID    `json:"since"`
	PurgedTo int64 `json:"purged_to,omitempty"`
}

// offsetOf returns the first offset for which a piece is needed.
func (l *Log) offsetOf(piece int) int64 {
	if piece == 0 {
		return l.Base
	}
	return l.Pieces[piece-1].Next
}

// Piece is a range of an object, which is called a pack. A piece of a log has whole batches.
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

// writtenBy returns the cut for which a piece was stored.
func writtenBy(p Piece) ID {
	id, _ := parseName(p.Key)
	return id
}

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

// usedBytes returns how much the point needs of each object, by its key. A run in a shared pack counts with its header.
func (p *Point) usedBytes() map[string]int64 {
	used := map[string]int64{p.Metadata.Key: p.Metadata.Bytes}
	for _, part := range p.index.parts() {
		used[part.Key] = part.Bytes
	}
	for _, t := range p.Topics {
		for _, l := range t.Logs {
			for _, piece := range l.Pieces {
				size := piece.Bytes
				if piece.isShared() {
					size += int64(headerBytes + len(t.Name))
				}
				used[piece.Key] += size
			}
		}
	}
	return used
}

// withoutLogs returns the point for those who keep it for long, and need only its times and the names of its topics.
func (p *Point) withoutLogs() *Point {
	light := *p
	light.Topics = slices.Clone(p.Topics)
	for i := range light.Topics {
		light.Topics[i].Logs = nil
	}
	return &light
}

func compareTopics(a, b Topic) int { return cmp.Compare(a.Name, b.Name) }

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
