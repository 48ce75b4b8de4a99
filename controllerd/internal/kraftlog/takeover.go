package kraftlog

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/recordbatch"
	"chancery.example/chancery.git/services/kafka/uuid"
)

// ReadTopics returns the ids and leader epochs of the topics in a metadata log that Apache Kafka has written, by name. It changes
// nothing in the directory.
func ReadTopics(dir string) (map[string]configdef.TakeoverTopic, error) {
	l, err := list(dir)
	if err != nil {
		return nil, err
	}
	h := history{topics: map[uuid.UUID]*topicHistory{}}
	if n := len(l.snapshots); n > 0 {
		s := l.snapshots[n-1]
		if err := h.readFile(filepath.Join(dir, snapshotName(s.end, s.epoch)), true); err != nil {
			return nil, err
		}
		h.next = s.end
	}
	for i, s := range l.segments {
		if i+1 < len(l.segments) && l.segments[i+1].base <= h.next {
			continue
		}
		if s.base > h.next {
			return nil, fmt.Errorf("%s lacks the offsets from %d to %d; copy the whole directory", dir, h.next, s.base-1)
		}
		if err := h.readFile(filepath.Join(dir, segmentName(s.base)), false); err != nil {
			return nil, err
		}
	}
	if len(h.topics) == 0 {
		return nil, fmt.Errorf("%s has no topics", dir)
	}
	topics := make(map[string]configdef.TakeoverTopic, len(h.topics))
	for id, t := range h.topics {
		topics[t.name] = configdef.TakeoverTopic{ID: id, LeaderEpoch: t.highestEpoch}
	}
	return topics, nil
}

// history replays only the records about topics, so that it does not matter which others Kafka has written.
type history struct {
	topics map[uuid.UUID]*topicHistory
	// next is the first offset of the log that has not been replayed.
	next int64
}

type topicHistory struct {
	name string
	// epochs has each partition's current leader epoch. highestEpoch leaves out those without a leader, in which nothing was written.
	epochs       map[int32]int32
	highestEpoch int32
}

// readFile replays a snapshot or a segment. A crash may have cut off a segment's last batch.
func (h *history) readFile(path string, isSnapshot bool) error {
	data, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	it := recordbatch.Iterate(data)
	for it.Next() {
		header := it.Header()
		if !isSnapshot && header.NextOffset() <= h.next {
			continue
		}
		if err := h.readBatch(data[it.Position():][:header.Size()]); err != nil {
			return fmt.Errorf("%s, offset %d: %w", path, header.BaseOffset(), err)
		}
		h.next = header.NextOffset()
	}
	if err := it.Err(); err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	return nil
}

func (h *history) readBatch(batch []byte) error {
	if !recordbatch.CheckCRC(batch) {
		return fmt.Errorf("%w: wrong checksum", metarecord.ErrCorrupt)
	}
	if recordbatch.Header(batch).IsControl() {
		return nil
	}
	wanted := []metarecord.Type{metarecord.Topic, metarecord.RemoveTopic, metarecord.Partition, metarecord.PartitionChange}
	records := recordbatch.RecordsOf(batch)
	for records.Next() {
		frame := records.Record().Value
		if t, err := metarecord.FrameType(frame); err != nil || !slices.Contains(wanted, t) {
			continue
		}
		record, err := metarecord.Decode(frame)
		if err != nil {
			return err
		}
		h.replay(record)
	}
	return records.Err()
}

func (h *history) replay(record metarecord.Record) {
	switch r := record.(type) {
	case *metarecord.TopicRecord:
		h.topics[r.TopicID] = &topicHistory{name: r.Name, epochs: map[int32]int32{}}
	case *metarecord.RemoveTopicRecord:
		delete(h.topics, r.TopicID)
	case *metarecord.PartitionRecord:
		if t := h.topics[r.TopicID]; t != nil {
			t.epochs[r.PartitionID] = r.LeaderEpoch
			t.highestEpoch = max(t.highestEpoch, r.LeaderEpoch)
		}
	case *metarecord.PartitionChangeRecord:
		if t := h.topics[r.TopicID]; t != nil && r.Leader != metarecord.NoLeaderChange {
			t.epochs[r.PartitionID]++
			if r.Leader >= 0 {
				t.highestEpoch = max(t.highestEpoch, t.epochs[r.PartitionID])
			}
		}
	}
}
