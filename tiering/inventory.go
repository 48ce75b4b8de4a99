package tiering

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"chancery.example/chancery.git/services/cluster/backup"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/internaltopic"
	"chancery.example/chancery.git/services/kafka/remotelog"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/tiering/internal/keeper"
	"chancery.example/chancery.git/tiering/internal/metashards"
	"chancery.example/chancery.git/tiering/internal/objectstore"
	"chancery.example/chancery.git/tiering/internal/objectstore/segmentstore"
	"chancery.example/chancery.git/tiering/internal/objectstore/stores"
	"chancery.example/chancery.git/tiering/internal/remotestate"
)

// An inventory is for a cluster that has lost its disks, but has a backup of its metadata and its remote segments. It describes, from the
// objects alone, the logs that the storage nodes must begin with: each tiered partition, which goes on behind its last segment, and
// __remote_log_metadata, which lists those segments.

// inventoryReaders is how many objects are read at a time.
const inventoryReaders = 16

// Shortfall is what an inventory cannot restore.
type Shortfall struct {
	// Skipped counts objects, by reason.
	Skipped map[string]int
	// Gaps name the offsets between a partition's first and last segment that no object holds, or only one that lacks some keys.
	Gaps []string
}

// Refusal says why only a partial restore is possible; nil if nothing is left out.
func (s *Shortfall) Refusal() error {
	if len(s.Skipped) > 0 {
		return errors.New("the restored cluster would lack the skipped objects; use a newer backup, or pass --partial to go on without them")
	}
	if len(s.Gaps) > 0 {
		return errors.New("consumers would skip the missing offsets; put their objects back, name their prefix with --former-prefix, " +
			"or pass --partial to go on without them")
	}
	return nil
}

// TakeInventory rebuilds the tiered partitions of an image, and their __remote_log_metadata, from the objects in the store. It
// needs no running cluster and changes no object.
func TakeInventory(ctx context.Context, properties map[string]string, image *metadata.Image, formerPrefixes []string, logger *slog.Logger,
) (*backup.Inventory, *Shortfall, error) {
	if image.TopicByName(internaltopic.RemoteLogMetadata) == nil {
		return nil, nil, errors.New("the backup is of a cluster without tiered storage")
	}
	node := configdef.NewNode(properties)
	config, err := stores.Parse(properties, configdef.RemoteLogStorageManagerImplPrefix.Of(node), image.ClusterID())
	if err != nil {
		return nil, nil, err
	}
	store, err := stores.Open(ctx, configdef.RemoteLogStorageManagerClassName.Of(node), config, segmentstore.Deps{Logger: logger})
	if err != nil {
		return nil, nil, err
	}
	defer store.Close()

	scan := &storeScan{
		store: store, image: image, node: node, skipped: map[string]int{}, tableStarts: map[kafka.TopicIDPartition]int64{},
		logs: map[kafka.TopicIDPartition]*backup.Log{}, segments: map[kafka.TopicIDPartition][]remotestate.Found{},
	}
	prefixes := append([]string{config.Store.Prefix}, formerPrefixes...)
	slices.Sort(prefixes)
	for _, prefix := range slices.Compact(prefixes) {
		readers, ctx := errgroup.WithContext(ctx)
		readers.SetLimit(inventoryReaders)
		err := store.ListObjects(ctx, objectstore.Scope{Partition: objectstore.AllPartitions, Former: &prefix}, func(o objectstore.Object) error {
			if o.Segment != nil {
				readers.Go(func() error { return scan.visit(ctx, o) })
			}
			return ctx.Err()
		})
		if readErr := readers.Wait(); readErr != nil {
			return nil, nil, readErr
		}
		if err != nil {
			return nil, nil, err
		}
	}
	if len(scan.logs)+len(scan.skipped) == 0 {
		return nil, nil, fmt.Errorf("the store has no segments of cluster %s; check the bucket and rsm.config.prefix", image.ClusterID())
	}
	gaps := scan.listSegments()
	return scan.inventory(), &Shortfall{Skipped: scan.skipped, Gaps: gaps}, nil
}

// storeScan collects the objects of a store.
type storeScan struct {
	store objectstore.Inventory
	image *metadata.Image
	node  *configdef.Node

	mu       sync.Mutex
	logs     map[kafka.TopicIDPartition]*backup.Log
	segments map[kafka.TopicIDPartition][]remotestate.Found
	skipped  map[string]int
	// tableStarts has the partitions with an object that a round has written, and the highest log start offset that a round has seen.
	tableStarts map[kafka.TopicIDPartition]int64
}

func (c *storeScan) skip(format string, args ...any) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.skipped[fmt.Sprintf(format, args...)]++
}

func (c *storeScan) visit(ctx context.Context, o objectstore.Object) error {
	id := o.Segment.TopicID
	partition := o.Segment.Partition
	if c.image.Partition(id, partition) == nil {
		c.skip("the backup has no partition %d of topic id %s", partition, id)
		return nil
	}
	topic := c.image.Topic(id)
	if config, _ := c.node.Topic(c.image.Config(metadata.ResourceTopic, topic.Name)); !config.RemoteStorageEnable {
		c.skip("topic %s is not tiered in the backup", topic.Name)
		return nil
	}
	switch s, x, err := c.store.Describe(ctx, o); {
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
		l.End = s.EndOffset + 1
		l.Epochs = x.LeaderEpochs
		l.Producers = slices.Clone(x.ProducerSnapshot)
	}

	segment := keeper.RecordOf(t.Name, s, copied.UnixMilli())
	found := remotestate.Found{Entry: remotestate.Entry{Segment: segment, State: segment.State}, Stamp: x.Stamp}
	c.segments[segment.Partition] = append(c.segments[segment.Partition], found)
	if x.Stamp != (remotelog.Stamp{}) && len(x.LeaderEpochs) > 0 {
		c.tableStarts[segment.Partition] = max(c.tableStarts[segment.Partition], x.LeaderEpochs[0].StartOffset)
	}
}

// listSegments writes each partition's segments into the log of its shard, and returns what the partitions lack, by the rules that their
// passes will follow.
func (c *storeScan) listSegments() (gaps []string) {
	for key, found := range c.segments {
		l := c.logs[key]
		tableStart, isTable := c.tableStarts[key]
		// Earlier records were already deleted when the last segment was copied, or when a round dropped their tombstones.
		l.Start = min(max(l.Start, l.Epochs[0].StartOffset, tableStart), l.End)
		log := &remotestate.Log{Epochs: l.Epochs, Start: l.Start, LocalStart: l.End, End: l.End}
		if isTable { // A copy of the bucket may also have objects that rounds have replaced long ago.
			found = remotestate.Newest(found, log)
		}
		number, _ := metashards.NumberOf(c.image, key)
		shard := c.logOf(c.image.TopicByName(internaltopic.RemoteLogMetadata), number)
		for _, f := range found {
			shard.Values = append(shard.Values, remotelog.Append(nil, f.Segment))
		}
		if isTable {
			shard.Values = append(shard.Values, remotelog.Append(nil, compactionOf(found)))
		}
		for _, lack := range lacksOf(found, log) {
			gaps = append(gaps, fmt.Sprintf("%s-%d offsets %s", l.Topic, l.Partition, lack))
		}
	}
	slices.Sort(gaps)
	return gaps
}

// compactionOf returns the state with which a salvaged table begins. Its purged offset keeps the older objects from being adopted later.
func compactionOf(found []remotestate.Found) *remotelog.Compaction {
	nowMs := time.Now().UnixMilli()
	return &remotelog.Compaction{Topic: found[0].Topic, Partition: found[0].Partition, CompactionState: remotelog.CompactionState{
		RoundMs: nowMs, Erasure: remotelog.Erasure{ReturnedMs: nowMs},
		PurgedOffset: remotestate.PurgedBelow(found, remotelog.CompactionState{PurgedOffset: math.MaxInt64}),
	}}
}

// lacksOf describes the offsets of a log that some segments do not have, or have without some of their keys.
func lacksOf(found []remotestate.Found, log *remotestate.Log) (lacks []string) {
	line := remotestate.LineageOf(remotestate.SegmentsOf(remotestate.EntriesIn(found)), log)
	for _, g := range line.Lacks(log) {
		lacks = append(lacks, fmt.Sprintf("%d-%d", g.Start, g.End-1))
	}
	isTorn := map[uuid.UUID]bool{}
	for _, f := range found {
		isTorn[f.ID] = !log.Has(f.Stamp.Reliance)
	}
	for s := range line.Spans(log.Start, nil) { // Only an index can fail, and there is none.
		if isTorn[s.ID] {
			lacks = append(lacks, fmt.Sprintf("%d-%d in part, because compaction has replaced some of them by records that no object has", s.First, s.Last))
		}
	}
	return lacks
}

func (c *storeScan) inventory() *backup.Inventory {
	out := &backup.Inventory{ClusterID: c.image.ClusterID(), Created: time.Now().UTC()}
	for _, b := range c.image.Brokers() {
		out.Nodes = append(out.Nodes, b.ID)
	}
	for _, l := range c.logs {
		out.Logs = append(out.Logs, *l)
	}
	slices.SortFunc(out.Logs, func(a, b backup.Log) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
	return out
}
