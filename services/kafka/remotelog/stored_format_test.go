package remotelog

import (
	"testing"

	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/fieldcodec"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/services/testkit/golden"
)

func TestStoredFormats(t *testing.T) {
	for name, r := range map[string]Record{
		"segment": new(Segment), "update": new(SegmentUpdate), "partition": new(PartitionDelete), "suspects": new(Suspects), "left-behind": new(LeftBehind),
		"compaction": new(Compaction), "compaction-kept-versions": new(Compaction), "compaction-erasure": new(Compaction),
	} {
		golden.Format[Record]{
			Sample: func(fill func(any)) Record {
				fill(r)
				return r
			},
			Encode: func(r Record) []byte { return Append(nil, r) },
			Decode: Decode,
		}.Check(t, name)
	}
}

// named gives entries what their record or object says for all, and what rows keep only once.
func named(entries []Entry, topic string, of kafka.TopicIDPartition) {
	for _, e := range entries {
		e.Topic = topic
		e.Partition = of
		e.Segment.State = e.State
		e.Segment.CustomMetadata = e.CustomMetadata
	}
}

func TestStoredFormatsOfAConvertedCluster(t *testing.T) {
	records := golden.Format[Record]{Encode: func(r Record) []byte { return Append(nil, r) }, Decode: Decode}
	records.Sample = func(fill func(any)) Record {
		c := new(Change)
		fill(c)
		named(c.Segments, c.Topic, c.Partition)
		c.Indexes[0].Object.Topic = c.Topic
		c.Indexes[0].Object.Partition = c.Partition
		return c
	}
	records.Check(t, "change")
	records.Sample = func(fill func(any)) Record {
		p := new(Past)
		fill(p)
		p.Holders[0].ShardEpoch = 0
		return p
	}
	records.Check(t, "past")

	golden.Format[[]Entry]{
		Sample: func(fill func(any)) []Entry {
			entries := make([]Entry, 2)
			for i := range entries {
				fill(&entries[i])
				entries[i].CustomMetadata = append(entries[i].CustomMetadata, "prefix"...)
			}
			named(entries, sampleObject.Topic, sampleObject.Partition)
			return entries
		},
		Encode: sampleObject.Encode,
		Decode: func(data []byte) ([]Entry, error) {
			rows, err := sampleObject.Decode(data)
			return rows.Range(0, rows.Len()), err
		},
	}.Check(t, "index-object")
}

func TestEarlierReleasesReadOwnRecordsAsAnUpdateOfNoSegment(t *testing.T) {
	const frameBytes = 3
	for _, r := range []Record{
		&Suspects{Topic: "t", Segments: []Suspect{{ID: uuid.UUID{1}, Part: 7}}}, &LeftBehind{Topic: "t", Epochs: []kafka.EpochStart{{Epoch: 1}}},
	} {
		stored := Append(nil, r)
		c := fieldcodec.Read(stored[frameBytes:], ErrCorrupt)
		var got SegmentUpdate
		got.fields(&c)
		if err := c.End(); err != nil || stored[1] != updateType || got.Topic != "t" || got.ID != (uuid.UUID{}) {
			t.Errorf("got %+v of type %d, and %v", got, stored[1], err)
		}
	}
}
