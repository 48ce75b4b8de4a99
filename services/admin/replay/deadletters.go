package replay

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"chancery.example/chancery.git/services/admin/browse"
	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// origins finds the records that dead letters stand for.
type origins struct {
	client   *kgo.Client
	patience time.Duration
	// nearby are the records that came with the last one that was fetched. Failures come in runs.
	nearby map[recordID]*kgo.Record
}

type recordID struct {
	kafkaadmin.TopicPartition
	offset int64
}

// originOf reads a letter's headers. If a record has failed several times, the last ones count. They name a topic as the
// letter's tenant knows it, also when the operator reads them.
func originOf(letter *kgo.Record) (id recordID, ok bool) {
	fields := map[string]string{}
	for _, h := range letter.Headers {
		if field, ok := browse.LetterField(h); ok {
			fields[field] = string(h.Value)
		}
	}
	partition, badPartition := strconv.ParseUint(fields["partition"], 10, 31)
	offset, badOffset := strconv.ParseUint(fields["offset"], 10, 62)
	topic := tenant.PrefixOf(letter.Topic).Add(fields["topic"])
	id = recordID{kafkaadmin.TopicPartition{Topic: topic, Partition: int32(partition)}, int64(offset)}
	return id, fields["topic"] != "" && badPartition == nil && badOffset == nil
}

// restore returns the record of a dead letter, or nil if it is lost. The original is preferred, because a share group's letter
// by default lacks its key, value and headers.
func (o *origins) restore(ctx context.Context, letter *kgo.Record, id recordID) (*kgo.Record, error) {
	original, err := o.fetch(ctx, id)
	if err != nil {
		return nil, err
	}
	hasCopy := letter.Key != nil || letter.Value != nil
	// A topic that was created again has another record at the offset. The margin is for clocks that differ.
	const margin = time.Minute
	if original != nil && (hasCopy && bytes.Equal(letter.Key, original.Key) && bytes.Equal(letter.Value, original.Value) ||
		!hasCopy && original.Timestamp.Before(letter.Timestamp.Add(margin))) {
		return original, nil
	}
	if !hasCopy {
		return nil, nil
	}
	headers := slices.DeleteFunc(slices.Clone(letter.Headers), func(h kgo.RecordHeader) bool { _, ok := browse.LetterField(h); return ok })
	return &kgo.Record{Topic: id.Topic, Partition: id.Partition, Key: letter.Key, Value: letter.Value, Headers: headers, Timestamp: letter.Timestamp}, nil
}

// fetch returns nil if the record is not in the log.
func (o *origins) fetch(ctx context.Context, id recordID) (*kgo.Record, error) {
	if r := o.nearby[id]; r != nil {
		return r, nil
	}
	const nearbyOffsets, nearbyBytes = 10_000, 1 << 20
	admin := kafkaadmin.New(o.client)
	step, cancel := context.WithTimeout(ctx, o.patience)
	defer cancel()
	partitions, err := admin.Partitions(step, kafkaadmin.Selection{Topic: id.Topic})
	if errors.Is(err, kerr.UnknownTopicOrPartition) || err == nil && int(id.Partition) >= len(partitions) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	bounds, err := admin.Bounds(step, partitions[id.Partition:id.Partition+1], kafkaadmin.ReadUncommitted)
	end := min(bounds.End[id.TopicPartition], id.offset+nearbyOffsets)
	if err != nil || id.offset < bounds.Start[id.TopicPartition] || id.offset >= end {
		return nil, err
	}
	o.nearby = map[recordID]*kgo.Record{}
	_, err = browse.Scan(ctx, o.client, browse.Query{
		Topic: id.Topic, Resume: browse.Cursor{{Partition: id.Partition, Next: id.offset, End: end}}, Uncommitted: true, MaxBytes: nearbyBytes, Patience: o.patience,
	}, func(r *browse.Record) error {
		o.nearby[recordID{id.TopicPartition, r.Offset}] = r.Record
		return nil
	})
	return o.nearby[id], err
}
