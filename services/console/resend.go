package console

import (
	"cmp"
	"fmt"

	"github.com/twmb/franz-go/pkg/kgo"

	"chancery.example/chancery.git/services/admin/browse"
	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/admin/replay"
	"chancery.example/chancery.git/services/extensions/tenantname"
)

// resendRecord is the form that writes a copy of a record, to its own topic or to another. It reads the record again for the write, so
// the bytes never pass through the browser.
func resendRecord(r *request, t *kafkaadmin.Topic, form *page) (*page, error) {
	// Otherwise the copy would lack value and headers.
	if r.console.records != recordsAll {
		return nil, errValuesHidden()
	}
	if err := r.pin("topic "+r.shown(t.Name), t.ID); err != nil {
		return nil, err
	}
	found, err := r.recordInPath(browse.Decoders{})
	if err != nil {
		return nil, err
	}
	shown := newRecord(r.Context(), found, inList())
	form.Data["Record"] = shown
	return r.submit(form, func() (*page, error) {
		to, err := r.postedName(tenantname.Topic, "to")
		if err != nil {
			return nil, err
		}
		target, err := replay.Describe(r.Context(), r.admin, cmp.Or(to, t.Name))
		if err != nil {
			return nil, err
		}
		partition, err := integer("The partition", r.FormValue("partition"), 0, int64(target.Partitions)-1)
		if err != nil {
			return nil, err
		}
		sent := &kgo.Record{Topic: target.Topic, Partition: int32(partition), Key: found.Key, Value: found.Value, Headers: found.Headers}
		if r.FormValue("partition") == "" {
			sent.Partition, err = r.place(found.Record, t.PartitionCount, target)
			if err != nil {
				return nil, err
			}
		}
		if r.FormValue("keep-time") != "" {
			sent.Timestamp = found.Timestamp
		}
		if err := r.checkFit(form, target, sent, r.schemaMisfits(t.Name, sent)...); err != nil {
			return nil, err
		}
		err = r.admin.ProduceOne(r.Context(), sent)
		next := shown.Path
		if err == nil && r.topicRights(sent.Topic).Read {
			next = recordPath(sent)
		}
		return r.done(err, next, "Resent to %s, partition %d at offset %d.", r.shown(sent.Topic), sent.Partition, sent.Offset)
	})
}

// schemaMisfits has an entry if a record's schema ids mean other schemas in the registry of the topic that it is sent to, or may do so.
func (r *request) schemaMisfits(source string, sent *kgo.Record) []replay.Misfit {
	from := browse.Place{Registry: r.registry(source), Topic: source}
	if from.SharesRegistry(sent.Topic) {
		return nil
	}
	var ids browse.SchemaIDs
	ids.Add(sent)
	o := replay.CheckSchemaIDs(r.Context(), &ids, from, browse.Place{Registry: r.registry(sent.Topic), Topic: sent.Topic})
	reason := o.Refusal
	if reason == nil {
		reason = o.Warning
	}
	if reason != nil {
		return []replay.Misfit{{Kind: replay.OtherSchema, Reason: tenantname.Message(reason.Error()).Show(r.tenants)}}
	}
	return nil
}

// place picks the partition that has the other records of a key. The target's own keys show best how its producers hash them.
// Without those, the rule is that of 'topics copy'.
func (r *request) place(found *kgo.Record, sourcePartitions int, target *replay.Destination) (int32, error) {
	if target.Topic == found.Topic || found.Key == nil || target.Partitions == 1 {
		return found.Partition % int32(target.Partitions), nil
	}
	census, err := r.census(target.Topic, target.Partitions)
	// The target's keys cannot be read, or do not show how they are placed.
	if _, known := census.Placement(); deniedOn(err) != "" || err == nil && (!known || census.Keys == 0) {
		if target.Partitions == sourcePartitions {
			return found.Partition, nil
		}
		census, err = r.census(found.Topic, sourcePartitions)
	}
	if err != nil {
		return 0, fmt.Errorf("nothing was sent; name a partition, since the one of the key cannot be found: %w", err)
	}
	return census.Place(found.Key, found.Partition, target.Partitions), nil
}

// census samples the newest keys of a topic.
func (r *request) census(topic string, partitions int) (*replay.KeyCensus, error) {
	const perPartition, inAll = 20, 200
	census := new(replay.KeyCensus)
	q := browse.Query{Topic: topic, From: kafkaadmin.BeforeEnd(perPartition), MaxRecords: inAll, MaxTime: searchTimeLimit / 2}
	_, err := r.scan(q, func(found *browse.Record) error {
		census.Add(found.Key, found.Partition, partitions)
		return nil
	})
	return census, err
}
