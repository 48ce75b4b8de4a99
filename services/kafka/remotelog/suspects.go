package remotelog

import (
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/fieldcodec"
	"chancery.example/chancery.git/services/kafka/uuid"
)

// Suspects is Chancery's own: it replaces the list of a partition's segments whose fault only a read shows. It is stored as a tagged
// field of an update of no segment, which Kafka's tools print and releases before 0.9 ignore.
type Suspects struct {
	Topic     string
	Partition kafka.TopicIDPartition
	Segments  []Suspect
}

// Suspect is a segment, and the part of its object that shows the fault: the number of a block, or -1 for the footer.
type Suspect struct {
	ID   uuid.UUID
	Part int64
}

// Of is the partition.
func (s *Suspects) Of() kafka.TopicIDPartition { return s.Partition }

func (*Suspects) recordType() uint32 { return updateType }

func (s *Suspects) fields(c *fieldcodec.Codec) {
	carrier := SegmentUpdate{Topic: s.Topic, Partition: s.Partition}
	carrier.untagged(c)
	c.Tags(fieldcodec.Tagged{Tag: suspectsTag, Present: true, Walk: s.segments})
}

func (s *Suspects) segments(c *fieldcodec.Codec) {
	fieldcodec.Array(c, &s.Segments, 24, func(c *fieldcodec.Codec, segment *Suspect) {
		c.UUID(&segment.ID)
		c.Int64(&segment.Part)
	})
}

// decodeUpdate returns a *SegmentUpdate, or the *Suspects, *LeftBehind or *Compaction that one carries.
func decodeUpdate(c *fieldcodec.Codec) (Record, error) {
	update := new(SegmentUpdate)
	update.untagged(c)
	var r Record = update
	c.Tags(fieldcodec.Tagged{Tag: suspectsTag, Walk: func(c *fieldcodec.Codec) {
		suspects := &Suspects{Topic: update.Topic, Partition: update.Partition}
		suspects.segments(c)
		r = suspects
	}}, fieldcodec.Tagged{Tag: leftBehindTag, Walk: func(c *fieldcodec.Codec) {
		left := &LeftBehind{Topic: update.Topic, Partition: update.Partition}
		epochs(c, &left.Epochs)
		r = left
	}}, fieldcodec.Tagged{Tag: compactionTag, Walk: func(c *fieldcodec.Codec) {
		compaction := &Compaction{Topic: update.Topic, Partition: update.Partition}
		compaction.walk(c)
		r = compaction
	}})
	if err := c.End(); err != nil {
		return nil, err
	}
	return r, nil
}
