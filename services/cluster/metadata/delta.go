package metadata

import (
	"cmp"
	"errors"
	"fmt"
	"iter"
	"maps"
	"slices"

	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/uuid"
)

// ErrReplay means that a record does not fit the image: the log and the image have diverged, which only a new snapshot
// fixes.
var ErrReplay = errors.New("metadata record does not fit the image")

// Delta is what some records changed: the image before, the image after, and the differences.
//
// It belongs to one goroutine until Image or one of the differences is asked for; from then on it is immutable.
type Delta struct {
	base *Image
	next *Image

	topics  shardMapEditor[uuid.UUID, *Topic]
	names   shardMapEditor[string, *uuid.UUID]
	configs shardMapEditor[ConfigResource, map[string]string]
	acls    shardMapEditor[uuid.UUID, *metarecord.AccessControlEntryRecord]
	scram   shardMapEditor[ScramID, *metarecord.UserScramCredentialRecord]
	tokens  shardMapEditor[string, *metarecord.DelegationTokenRecord]
	quotas  shardMapEditor[QuotaEntity, map[string]float64]
	// past has an editor for each list that a record has named.
	past [pastListCount]*shardMapEditor[string, string]

	// The small maps of next are copied on first write.
	ownsShards, ownsFeatures bool
	sealed                   bool
	// growth bounds how far beyond its end a topic's list of partitions may grow in one Apply, by the number of its records,
	// so that a corrupt partition number cannot force a large allocation.
	growth int
}

// NewDelta returns an empty delta.
func NewDelta(base *Image) *Delta {
	next := *base
	d := &Delta{base: base, next: &next}
	d.topics.shardMap = base.topics
	d.names.shardMap = base.names
	d.configs.shardMap = base.configs
	d.acls.shardMap = base.acls
	d.scram.shardMap = base.scram
	d.tokens.shardMap = base.tokens
	d.quotas.shardMap = base.quotas
	return d
}

// Apply returns the delta from this image to the one after some records, the last of which is at offset.
func (i *Image) Apply(offset int64, epoch int32, records ...metarecord.Record) (*Delta, error) {
	d := NewDelta(i)
	if err := d.Apply(offset, epoch, records...); err != nil {
		return nil, err
	}
	d.Image()
	return d, nil
}

// Apply applies the records of a batch, the last of which is at offset. After an error the delta is unusable.
func (d *Delta) Apply(offset int64, epoch int32, records ...metarecord.Record) error {
	if d.sealed {
		return errors.New("metadata: a delta cannot change after its image was taken")
	}
	d.growth = len(records)
	for n, r := range records {
		if err := d.replay(r); err != nil {
			return fmt.Errorf("%w: %s, record %d of %d in the batch that ends at offset %d: %w",
				ErrReplay, r.RecordType(), n+1, len(records), offset, err)
		}
	}
	if err := d.checkPartitions(records); err != nil {
		return fmt.Errorf("%w: batch that ends at offset %d: %w", ErrReplay, offset, err)
	}
	d.next.offset = offset
	d.next.epoch = epoch
	return nil
}

// checkPartitions makes sure that topics have partitions 0 to n-1 after a batch, in whatever order they came.
func (d *Delta) checkPartitions(records []metarecord.Record) error {
	for _, r := range records {
		p, ok := r.(*metarecord.PartitionRecord)
		if !ok {
			continue
		}
		t := d.topics.get(p.TopicID)
		if t == nil {
			continue // Created and deleted in one batch.
		}
		if n := slices.Index(t.Partitions, nil); n >= 0 {
			return fmt.Errorf("topic %s has partition %d but no partition %d", t.Name, p.PartitionID, n)
		}
	}
	return nil
}

// Image returns the image after the changes. The delta is immutable after this call.
func (d *Delta) Image() *Image {
	if !d.sealed {
		d.sealed = true
		n := d.next
		n.topics = d.topics.shardMap
		n.names = d.names.shardMap
		n.configs = d.configs.shardMap
		n.acls = d.acls.shardMap
		n.scram = d.scram.shardMap
		n.tokens = d.tokens.shardMap
		n.quotas = d.quotas.shardMap
		tenants := map[string]map[string]string{}
		for r := range d.configs.touched {
			if r.Type == ResourceTenant {
				tenants[r.Name] = n.configs.get(r)
			}
		}
		if len(tenants) > 0 {
			n.tenants = n.tenants.With(tenants)
		}
		d.countHoldings()
		d.listConfigNames()
		d.parseMirrors()
		if d.touchesShares() {
			n.shares = parseShares(n)
		}
		pathsTouched := d.configs.touched[ConfigResource{Type: ResourceReachability}]
		if pathsTouched || n.epoch != d.base.epoch || !slices.Equal(n.brokers, d.base.brokers) || !slices.Equal(n.services, d.base.services) {
			n.reachability = parseReachability(n)
		}
	}
	return d.next
}

// Base returns the image before the changes.
func (d *Delta) Base() *Image { return d.base }

// TopicChange is a topic that was created (Old is nil), deleted (New is nil) or changed.
type TopicChange struct {
	Old, New *Topic
}

// PartitionChange is a partition that was created (Old is nil), deleted (New is nil) or changed.
type PartitionChange struct {
	Partition int32
	Old, New  *Partition
}

// ID returns the topic's id.
func (c TopicChange) ID() uuid.UUID { return cmp.Or(c.New, c.Old).ID }

// Name returns the topic's name.
func (c TopicChange) Name() string { return cmp.Or(c.New, c.Old).Name }

// Partitions returns the partitions that differ, in order.
func (c TopicChange) Partitions() iter.Seq[PartitionChange] {
	return func(yield func(PartitionChange) bool) {
		for p := int32(0); ; p++ {
			before := c.Old.partition(p)
			after := c.New.partition(p)
			if before == nil && after == nil {
				return
			}
			if before != after && !yield(PartitionChange{p, before, after}) {
				return
			}
		}
	}
}

// Topics returns the topics that were created, deleted or changed; the deleted ones come first, since a new topic may have
// the name of a deleted one.
func (d *Delta) Topics() iter.Seq[TopicChange] {
	return func(yield func(TopicChange) bool) {
		for id := range d.topics.touched {
			if before := d.base.Topic(id); before != nil && d.Image().Topic(id) == nil && !yield(TopicChange{Old: before}) {
				return
			}
		}
		for id := range d.topics.touched {
			after := d.Image().Topic(id)
			if before := d.base.Topic(id); after != nil && after != before && !yield(TopicChange{before, after}) {
				return
			}
		}
	}
}

// Change is an entity that was created (Old is nil), deleted (New is nil) or changed.
type Change[T any] struct {
	Old, New *T
}

// Brokers returns the storage nodes that were registered, unregistered or changed, sorted by id.
func (d *Delta) Brokers() iter.Seq[Change[Broker]] {
	return changes(d.base.brokers, d.Image().brokers, func(list []*Broker, b *Broker) (int, bool) { return searchBroker(list, b.ID) })
}

// Services returns the non-Kafka members that were registered, unregistered or changed.
func (d *Delta) Services() iter.Seq[Change[Service]] {
	return changes(d.base.services, d.Image().services, func(list []*Service, s *Service) (int, bool) {
		return searchService(list, ServiceID{s.Kind, s.ID})
	})
}

// changes compares two sorted lists by pointer, listing new and changed elements first, then removed ones.
func changes[T any](before, after []*T, search func([]*T, *T) (int, bool)) iter.Seq[Change[T]] {
	return func(yield func(Change[T]) bool) {
		for _, n := range after {
			var old *T
			if at, ok := search(before, n); ok {
				old = before[at]
			}
			if old != n && !yield(Change[T]{old, n}) {
				return
			}
		}
		for _, old := range before {
			if _, ok := search(after, old); !ok && !yield(Change[T]{Old: old}) {
				return
			}
		}
	}
}

// Shards returns the coordinator shards whose owner or epoch changed, with their new values, in no particular order.
func (d *Delta) Shards() iter.Seq2[ShardID, Shard] {
	return func(yield func(ShardID, Shard) bool) {
		for id, s := range d.Image().shards {
			if before, ok := d.base.shards[id]; (!ok || before != s) && !yield(id, s) {
				return
			}
		}
		for id := range d.base.shards {
			if _, ok := d.Image().shards[id]; !ok && !yield(id, Shard{Owner: -1}) {
				return
			}
		}
	}
}

// Configs returns the resources whose dynamic configs changed, in no particular order, including deleted topics.
func (d *Delta) Configs() iter.Seq[ConfigResource] {
	return func(yield func(ConfigResource) bool) {
		for r := range d.configs.touched {
			if !maps.Equal(d.base.Config(r.Type, r.Name), d.Image().Config(r.Type, r.Name)) && !yield(r) {
				return
			}
		}
	}
}

// DelegationTokens returns the tokens that were added, removed or changed, in no particular order.
func (d *Delta) DelegationTokens() iter.Seq[Change[metarecord.DelegationTokenRecord]] {
	image := d.Image()
	return func(yield func(Change[metarecord.DelegationTokenRecord]) bool) {
		for id := range d.tokens.touched {
			c := Change[metarecord.DelegationTokenRecord]{d.base.DelegationToken(id), image.DelegationToken(id)}
			if c.Old != c.New && !yield(c) {
				return
			}
		}
	}
}
