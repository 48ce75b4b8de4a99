package tiering

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/internaltopic"
	"chancery.example/chancery.git/services/kafka/remotelog"
	"chancery.example/chancery.git/services/lib/backup"
	"chancery.example/chancery.git/services/lib/metadata"
	"chancery.example/chancery.git/tiering/internal/objectstore"
	"chancery.example/chancery.git/tiering/internal/objectstore/segmentstore"
	"chancery.example/chancery.git/tiering/internal/objectstore/stores"
)

// inventoryReaders is how many objects are read at a time.
const inventoryReaders = 16

// TakeInventory rebuilds the tiered partitions of an image, and their __remote_log_metadata, from the objects in the store. It
// needs no running cluster and changes no object. skipped counts, by reason, the objects that cannot be restored.
func TakeInventory(ctx context.Context, properties map[string]string, image *metadata.Image, formerPrefixes []string, logger *slog.Logger,
) (found *backup.Inventory, skipped map[string]int, err error) {
	if image.TopicByName(internaltopic.RemoteLogMetadata) == nil {
		return nil, nil, errors.New("the backup is of a cluster without tiered storage")
	}
	node := configdef.NewNode(properties)
	config, err := stores.Parse(properties, node.String("remote.log.storage.manager.impl.prefix"), image.ClusterID())
	if err != nil {
		return nil, nil, err
	}
	opened, err := stores.Stores().Open(ctx, node.String(stores.ClassNameConfig), config, segmentstore.Deps{Logger: logger})
	if err != nil {
		return nil, nil, err
	}
	defer opened.Close()
	store, ok := opened.(*segmentstore.Manager)
	if !ok {
		return nil, nil, errors.New("this store cannot be listed")
	}

	scan := &storeScan{store: store, image: image, node: node, logs: map[kafka.TopicIDPartition]*backup.Log{}, skipped: map[string]int{}}
	prefixes := append([]string{config.Store.Prefix}, formerPrefixes...)
	slices.Sort(prefixes)
	for _, prefix := range slices.Compact(prefixes) {
		readers, ctx := errgroup.WithContext(ctx)
		readers.SetLimit(inventoryReaders)
		err := store.ListObjects(ctx, objectstore.Scope{Partition: objectstore.AllPartitions, Former: &prefix}, func(o objectstore.Object) error {
			if o.Segment != nil {
				readers.Go(func() error { return scan.visit(ctx, prefix, o) })
			}
			return ctx.Err()
		})
		if err := cmp.Or(readers.Wait(), err); err != nil {
			return nil, nil, err
		}
	}
	if len(scan.logs)+len(scan.skipped) == 0 {
		return nil, nil, fmt.Errorf("the store has no segments of cluster %s; check the bucket and rsm.config.prefix", image.ClusterID())
	}
	return scan.inventory(), scan.skipped, nil
}

// storeScan collects the objects of a store.
type storeScan struct {
	store *segmentstore.Manager
	image *metadata.Image
	node  *configdef.Node

	mu      sync.Mutex
	logs    map[kafka.TopicIDPartition]*backup.Log
	skipped map[string]int
}

func (c *storeScan) skip(format string, args ...any) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.skipped[fmt.Sprintf(format, args...)]++
}

func (c *storeScan) visit(ctx context.Context, prefix string, o objectstore.Object) error {
	id, partition := o.Segment.TopicID, o.Segment.Partition
	if c.image.Partition(id, partition) == nil {
		c.skip("the backup has no partition %d of topic id %s", partition, id)
		return nil
	}
	topic := c.image.Topic(id)
	if config, _ := c.node.Topic(c.image.Config(metadata.ResourceTopic, topic.Name)); !config.RemoteStorageEnable {
		c.skip("topic %s is not tiered in the backup", topic.Name)
		return nil
	}
	switch s, x, err := c.store.Describe(ctx, prefix, o); {
	case errors.Is(err, objectstore.ErrCorrupt):
		c.skip("%s: %v", o.Key, err)
	case err != nil:
		return fmt.Errorf("read %s: %w", o.Key, err)
	case len(s.LeaderEpochs) == 0:
		c.skip("%s has no leader epochs", o.Key)
	case s.SizeBytes > 0:
		c.add(topic, s, x, o.LastModified)
	}
	return nil
}

func (c *storeScan) logOf(t *metadata.Topic, partition int32) *backup.Log {
	key := kafka.TopicIDPartition{TopicID: t.ID, Partition: partition}
	if c.logs[key] == nil {
		c.logs[key] = &backup.Log{Topic: t.Name, TopicID: t.ID, Partition: partition, Replicas: t.Partitions[partition].Replicas}
	}
	return c.logs[key]
}

func (c *storeScan) add(t *metadata.Topic, s *objectstore.SegmentMetadata, x *objectstore.Indexes, copied time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	l := c.logOf(t, s.Partition)
	first := l.Epochs == nil
	if first || s.BaseOffset < l.Start {
		l.Start = s.BaseOffset
	}
	// After an unclean election the store holds two histories. The one with the later epoch is valid, even if it is shorter.
	if first || cmp.Or(cmp.Compare(s.LastLeaderEpoch(), l.Epochs[len(l.Epochs)-1].Epoch), cmp.Compare(s.EndOffset+1, l.End)) > 0 {
		l.End, l.Epochs, l.Producers = s.EndOffset+1, x.LeaderEpochs, slices.Clone(x.ProducerSnapshot)
	}

	key := kafka.TopicIDPartition{TopicID: t.ID, Partition: s.Partition}
	number, _ := shardOf(c.image, key)
	shard := c.logOf(c.image.TopicByName(internaltopic.RemoteLogMetadata), number)
	shard.Values = append(shard.Values, remotelog.Append(nil, &remotelog.Segment{
		Topic: t.Name, Partition: key, ID: s.ID, StartOffset: s.BaseOffset, EndOffset: s.EndOffset, MaxTimestampMs: s.MaxTimestampMs,
		EventTimestampMs: copied.UnixMilli(), LeaderEpochs: s.LeaderEpochs, SizeBytes: int32(s.SizeBytes), TxnIndexEmpty: s.TxnIndexEmpty,
		State: remotelog.CopyStarted,
	}), remotelog.Append(nil, &remotelog.SegmentUpdate{
		Topic: t.Name, Partition: key, ID: s.ID, EventTimestampMs: copied.UnixMilli(), CustomMetadata: s.Custom, State: remotelog.CopyFinished,
	}))
}

func (c *storeScan) inventory() *backup.Inventory {
	out := &backup.Inventory{ClusterID: c.image.ClusterID(), Created: time.Now().UTC()}
	for _, b := range c.image.Brokers() {
		out.Nodes = append(out.Nodes, b.ID)
	}
	for _, l := range c.logs {
		if l.Epochs != nil {
			l.Start = max(l.Start, l.Epochs[0].StartOffset) // Earlier records were already deleted when the last segment was copied.
		}
		out.Logs = append(out.Logs, *l)
	}
	slices.SortFunc(out.Logs, func(a, b backup.Log) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
	return out
}
