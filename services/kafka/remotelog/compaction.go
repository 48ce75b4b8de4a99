package remotelog

import (
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/fieldcodec"
)

// Compaction is Chancery's own: it replaces what is known of the compaction of a partition's remote segments. It is stored as Suspects
// is, and releases before 1.1 ignore it.
type Compaction struct {
	Topic     string
	Partition kafka.TopicIDPartition
	CompactionState
}

// CompactionState is zero for a partition that has never been both compacted and tiered.
type CompactionState struct {
	// RoundMs is when the last whole round began, or else when the state was first recorded.
	RoundMs int64
	// LocallyCleanedOffset is the offset below which replicas may differ, because each has compacted its own log.
	LocallyCleanedOffset int64
	// CleanOffset is the offset below which no record of a living segment is replaced by another one below it.
	CleanOffset int64
	// GoalOffset is above CleanOffset while a round is unfinished.
	GoalOffset int64
	// Reliance is the history that the rounds so far have relied on.
	Reliance Reliance
	// PurgedOffset follows the last tombstone or marker that was dropped.
	PurgedOffset int64
	// Settled is the clean offset at a time from which no replaced object is left in the store. Settling is the next one, whose
	// objects may still be there.
	Settled, Settling CleanMark
	// HorizonsHold is unset while readers may have seen a value after its tombstone has got its delete horizon.
	HorizonsHold bool
	// Tombstones are those below CleanOffset.
	Tombstones Tombstones
	// KeylessRecords counts the records without a key below CleanOffset, which stay for ever.
	KeylessRecords int64
	// KeptVersions is the store's refusal to delete the versions of replaced objects, for as long as it may have any.
	KeptVersions string
	// Generation and Erasure are zero in what release 1.1 writes.
	Generation Generation
	Erasure    Erasure
}

// Generation describes the objects from which recovery points read a table.
type Generation struct {
	// SinceMs is when the generation before it has ended.
	SinceMs int64
	// RestoreEpoch is that of the cluster in which it has begun.
	RestoreEpoch int32
}

// Erasure is how far deleted keys are known to have left the disks, the store and the recovery points.
type Erasure struct {
	// Proven is the last step that has got through. Only its Offset and Ms are set.
	Proven ErasureStep
	// Steps are on their way, the oldest first. The unused ones are zero, and come last.
	Steps [ErasureSteps]ErasureStep
	// FreeOffset is the offset below which no disk has a record, and no living segment a tombstone or a replaced value.
	FreeOffset int64
	// ReturnedMs is when a restore or a loss may last have undone deletions; 0 for never.
	ReturnedMs int64
}

// ErasureSteps is how many steps can be on their way.
const ErasureSteps = 8

// ErasureStep follows the records below Offset, which include all that were written before Ms.
type ErasureStep struct {
	Offset, Ms int64
	// RemoteMs is a time at which they had left the disks, and CompactedMs one at which they were below FreeOffset; 0 until then.
	RemoteMs, CompactedMs int64
}

// Tombstones sums up those that have a delete horizon. It is zero without any.
type Tombstones struct{ FirstOffset, FirstHorizonMs, LastHorizonMs int64 }

// CleanMark is a clean offset, and a time. Whatever was marked for deletion later is clean below that offset. The zero value is none.
type CleanMark struct{ Offset, Ms int64 }

// Reliance is the end of the records that have replaced others, with their markers, and the leader epoch of the last of them.
// The zero value relies on nothing.
type Reliance struct {
	Offset int64
	Epoch  int32
}

// Stamp is what a compacted segment's object says about the round that wrote it. It is zero for a segment as a replica had it.
type Stamp struct {
	CleanOffset int64
	Reliance    Reliance
}

// Of is the partition.
func (c *Compaction) Of() kafka.TopicIDPartition { return c.Partition }

func (*Compaction) recordType() uint32 { return updateType }

func (c *Compaction) fields(codec *fieldcodec.Codec) {
	carrier := SegmentUpdate{Topic: c.Topic, Partition: c.Partition}
	carrier.untagged(codec)
	codec.Tags(fieldcodec.Tagged{Tag: compactionTag, Present: true, Walk: c.walk})
}

func (s *CompactionState) walk(c *fieldcodec.Codec) {
	for _, v := range [...]*int64{
		&s.RoundMs, &s.LocallyCleanedOffset, &s.CleanOffset, &s.GoalOffset, &s.Reliance.Offset, &s.PurgedOffset,
		&s.Settled.Offset, &s.Settled.Ms, &s.Settling.Offset, &s.Settling.Ms, &s.KeylessRecords,
		&s.Tombstones.FirstOffset, &s.Tombstones.FirstHorizonMs, &s.Tombstones.LastHorizonMs,
	} {
		c.Int64(v)
	}
	c.Int32(&s.Reliance.Epoch)
	c.Bool(&s.HorizonsHold)
	c.Tags(
		fieldcodec.Tagged{Tag: 0, Present: s.KeptVersions != "", Walk: func(c *fieldcodec.Codec) { c.String(&s.KeptVersions) }},
		fieldcodec.Tagged{Tag: 1, Present: s.Generation != Generation{}, Walk: s.Generation.walk},
		fieldcodec.Tagged{Tag: 2, Present: s.Erasure != Erasure{}, Walk: s.Erasure.walk},
	)
}

func (g *Generation) walk(c *fieldcodec.Codec) {
	c.Int64(&g.SinceMs)
	c.Int32(&g.RestoreEpoch)
}

func (e *Erasure) walk(c *fieldcodec.Codec) {
	c.Int64(&e.FreeOffset)
	c.Int64(&e.ReturnedMs)
	e.Proven.walk(c)
	for i := range e.Steps {
		e.Steps[i].walk(c)
	}
}

func (s *ErasureStep) walk(c *fieldcodec.Codec) {
	for _, v := range [...]*int64{&s.Offset, &s.Ms, &s.RemoteMs, &s.CompactedMs} {
		c.Int64(v)
	}
}
