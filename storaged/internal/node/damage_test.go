package node_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	tieringv1 "chancery.example/chancery.git/proto/tiering/v1"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/recordbatch"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/services/rpc/storagerpc"
	"chancery.example/chancery.git/storaged/internal/logdir"
	"chancery.example/chancery.git/storaged/internal/replica"
	"chancery.example/chancery.git/storaged/internal/scrub"
)

// rottingCluster has the topic "a" on nodes 1 and 2, with one record in each batch.
type rottingCluster struct {
	*cluster
	t       *testing.T
	id      uuid.UUID
	written []string
}

// newRottingCluster writes 12 records. Node 1 starts a segment after every fourth, and node 2 after every fifth.
func newRottingCluster(t *testing.T, props map[string]string) *rottingCluster {
	c := &rottingCluster{cluster: newCluster(t, 2, props), t: t}
	c.id = c.topic("a", 1, 1, 2)
	for i := 1; i <= 12; i++ {
		c.write(fmt.Sprint("record ", i))
		for node, every := range map[int32]int{1: 4, 2: 5} {
			if i%every == 0 && i < 12 {
				c.roll(node)
			}
		}
	}
	pass(3 * time.Second)
	return c
}

func (c *rottingCluster) replica(node int32) *replica.Replica {
	return c.node(node).Replicas().Lookup(kafka.TopicIDPartition{TopicID: c.id})
}

func (c *rottingCluster) write(value string) {
	if r := produce(c.node(1), appendRequest(c.id, storage.AcksAll, batch(value))); r.Error != errcode.None {
		c.t.Fatalf("got %+v, want no error", r)
	}
	c.written = append(c.written, value)
}

func (c *rottingCluster) roll(node int32) {
	if r := c.replica(node); r.Write(r.Log().Roll) != nil {
		c.t.Fatalf("node %d cannot roll", node)
	}
}

// flip changes a bit in one byte of the batch at an offset.
func (c *rottingCluster) flip(node int32, offset int64, at int) {
	files, _ := filepath.Glob(filepath.Join(c.dirs[node], "a-0", "*.log"))
	for _, name := range files {
		data, _ := os.ReadFile(name)
		for it := recordbatch.Iterate(data); it.Next(); {
			if it.Header().BaseOffset() == offset {
				data[it.Position()+at] ^= 1
				if os.WriteFile(name, data, 0o644) == nil {
					return
				}
			}
		}
	}
	c.t.Fatalf("cannot change offset %d on node %d", offset, node)
}

// read returns the values that a node's log gives from an offset on, up to the first error.
func (c *rottingCluster) read(node int32, from int64) (got []string) {
	for l := c.replica(node).Log(); from < l.LogEndOffset(); {
		chunk, err := scrub.ReadChunk(l, from, l.LogEndOffset())
		if err != nil || chunk.Missing {
			break
		}
		got = append(got, values(c.t, storage.FetchPartitionResult{Records: storage.Records{Buffers: buffersOf(chunk.Records)}})...)
		from = chunk.NextOffset
	}
	return got
}

func (c *rottingCluster) await(node int32, want []string) {
	c.t.Helper()
	eventually(c.t, fmt.Sprintf("node %d has %.20q", node, want), func() bool {
		return slices.Equal(c.read(node, 0), want) && c.node(node).Replicas().Damaged() == nil
	})
}

func (c *rottingCluster) repairs(node int32) int64 {
	set := c.node(node).Replicas()
	return set.Scrubber(set.Dirs()[0]).Metrics.RepairedSegments.Load()
}

func (c *rottingCluster) configure(resource metadata.ResourceType, name, key, value string) {
	c.commit(&metarecord.ConfigRecord{ResourceType: int8(resource), ResourceName: name, Name: key, Value: &value})
}

// The bytes of a batch that tests change.
const baseOffsetByte, lengthByte, epochByte, magicByte, recordByte = 6, 11, 15, 16, 70

func TestReplicasRepairEachOther(t *testing.T) {
	for _, at := range []int{baseOffsetByte, lengthByte, epochByte, magicByte, recordByte} {
		t.Run(fmt.Sprint("byte ", at), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newRottingCluster(t, map[string]string{"log.scrub.bytes.per.second": "1000000"})
				// Neighbours in segments that overlap, and one in the active segment.
				c.flip(1, 10, at)
				c.flip(1, 4, at)
				c.flip(2, 3, at)
				c.flip(2, 5, at)
				eventually(t, "the scrubbers have repaired all", func() bool { return c.repairs(1) == 2 && c.repairs(2) == 2 })
				c.write("later")
				c.await(1, c.written)
				c.await(2, c.written)
			})
		})
	}
}

func TestReadersSetOffTheRepair(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newRottingCluster(t, nil)
		c.flip(1, 1, baseOffsetByte)
		if got := values(t, fetch(t, c.node(1), fetchRequest(c.id, 0))); !slices.Equal(got, c.written[:1]) {
			t.Fatalf("got %q, want only the record before the damage", got)
		}
		fetch(t, c.node(1), fetchRequest(c.id, 1))
		eventually(t, "the repair", func() bool { return c.repairs(1) == 1 })

		// A new replica must neither copy the damage nor stay stuck at it.
		c.flip(1, 6, epochByte)
		c.dirs[3] = t.TempDir()
		c.start(3)
		defer c.stop(3)
		change := metarecord.NewPartitionChange(c.id, 0)
		change.Replicas = []int32{1, 2, 3}
		c.commit(change)
		c.await(3, c.written)
		if got := c.replica(3).Log().Epochs(); len(got) != 1 {
			t.Errorf("got epochs %v, want one", got)
		}
	})
}

func TestOffsetsWithoutACopyWaitForTheOperator(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newRottingCluster(t, nil)
		c.flip(1, 5, recordByte)
		c.flip(1, 6, recordByte)
		c.flip(2, 6, recordByte)
		c.flip(2, 7, recordByte)
		if got := fetch(t, c.node(1), fetchRequest(c.id, 5)); got.Error != errcode.KafkaStorageError {
			t.Fatalf("got %s, want KAFKA_STORAGE_ERROR", got.Error.Name())
		}
		reported := func(node int32) func() bool {
			return func() bool {
				found := c.node(node).Replicas().Damage()
				return len(found) == 1 && found[0].NoCopy && found[0].Range == scrub.Range{StartOffset: 6, EndOffset: 7}
			}
		}
		eventually(t, "node 1 names offset 6", reported(1))
		eventually(t, "node 2 names offset 6", reported(2))
		c.stop(2)
		c.start(2)
		eventually(t, "node 2 remembers it", reported(2))
		c.configure(metadata.ResourceBroker, "", "log.accepted.losses", "a:0:5-5,b:0:6-6,a:1:6-6")
		pass(time.Minute)
		if !reported(1)() {
			t.Fatalf("got %+v, want no change for other offsets", c.node(1).Replicas().Damage())
		}
		c.configure(metadata.ResourceBroker, "", "log.accepted.losses", "a:0:6-6")
		want := slices.Delete(slices.Clone(c.written), 6, 7)
		c.await(1, want)
		c.await(2, want)
	})
}

// The leader has compacted a key away with its tombstone, and the follower has both. The value must not come back alone.
func TestRepairOfACompactedLogBringsNothingBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &rottingCluster{cluster: newCluster(t, 2, map[string]string{"log.cleaner.backoff.ms": "100"}), t: t}
		c.commit(&metarecord.ConfigRecord{ResourceType: int8(metadata.ResourceBroker), ResourceName: "2", Name: "log.cleaner.threads", Value: new("0")})
		for key, value := range map[string]string{"cleanup.policy": "compact", "min.cleanable.dirty.ratio": "0", "delete.retention.ms": "1"} {
			c.configure(metadata.ResourceTopic, "a", key, value)
		}
		c.configure(metadata.ResourceTopic, "a", "segment.bytes", "1048576")
		c.id = c.topic("a", 1, 1, 2)
		large := strings.Repeat("x", 600_000) // Two of them keep the cleaner from merging segments.
		for i, r := range [][2]string{{"gone", "old"}, {"a", large}, {"b", large}, {"gone", ""}, {"c", "1"}, {"d", "2"}, {"e", "3"}} {
			b := recordbatch.NewBuilder(nil, recordbatch.NewOptions())
			var value []byte
			if r[1] != "" {
				value = []byte(r[1])
			}
			b.Append(time.Now().UnixMilli(), []byte(r[0]), value)
			data, _ := b.Build()
			produce(c.node(1), appendRequest(c.id, storage.AcksAll, buffersOf(data)))
			if i >= 3 {
				c.roll(1)
				c.roll(2)
				pass(time.Second)
			}
		}
		c.await(1, []string{large, large, "1", "2", "3"})
		c.flip(1, 1, recordByte)
		c.read(1, 0)
		eventually(t, "the repair", func() bool { return c.repairs(1) == 1 })
		if got := c.read(1, 0); slices.Contains(got, "old") && !slices.Contains(got, "") {
			t.Fatal("the deleted value is back without its tombstone")
		}
		eventually(t, "the cleaner goes on", func() bool { return !slices.Contains(c.read(1, 0), "old") })
	})
}

func TestScrubberGoesOnWhereItStopped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		// At this rate each segment takes about a minute.
		c := newRottingCluster(t, map[string]string{"log.scrub.bytes.per.second": "4000"})
		for range 3 {
			c.write(strings.Repeat("x", 300_000))
			c.roll(2)
		}
		cursor := func() int64 {
			offsets, _ := logdir.ReadOffsets(filepath.Join(c.dirs[2], "scrub-checkpoint"))
			return offsets[kafka.TopicPartition{Topic: "a"}]
		}
		pass(80 * time.Second)
		c.stop(2)
		if got := cursor(); got < 10 {
			t.Fatalf("got the cursor at offset %d, want it behind the small segments", got)
		}
		c.flip(2, 0, recordByte)
		c.flip(2, 14, recordByte)
		c.start(2)
		for range 600 {
			pass(time.Second)
			if c.repairs(2) > 0 {
				break
			}
		}
		if got := c.read(2, 13); c.repairs(2) != 1 || len(got) != 2 {
			t.Errorf("got %d repairs and %d records from offset 13, want the last segment repaired first", c.repairs(2), len(got))
		}
	})
}

// Its node's word is all that keeps the controller from electing such a replica, and the others from cutting their logs back to it.
func TestAReplicaThatLacksSegmentsIsLost(t *testing.T) {
	for name, c := range map[string]struct {
		removed string
		want    bool
	}{
		"the directory":     {"a-0", true},
		"its files":         {"a-0/*", true},
		"only the segments": {"a-0/*.log", true},
		"the last segment":  {"a-0/*8.*", true},
		"only the indexes":  {"a-0/*index", false},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				cluster := newRottingCluster(t, nil)
				first := cluster.replica(1)
				if err := first.Write(func() error { return first.Log().SetLogStartOffset(5) }); err != nil {
					t.Fatal(err)
				}
				cluster.stop(1)
				cluster.elect(cluster.id, metadata.NoLeader, 1)
				paths, _ := filepath.Glob(filepath.Join(cluster.dirs[1], c.removed))
				for _, path := range paths {
					if err := os.RemoveAll(path); err != nil {
						t.Fatal(err)
					}
				}
				// The second start finds the segment that the first has made, and a lower high watermark.
				for range 2 {
					cluster.start(1)
					synctest.Wait()
					if got, _ := cluster.replica(1).ReportLog(cluster.node(1).Replicas().Newest()); got.Lost != c.want {
						t.Errorf("got the report %+v, want it lost: %t", got, c.want)
					}
					cluster.stop(1)
				}
			})
		})
	}
}

func TestAShortLogReportsALossOnlyIfItLeadsWithoutItsRecords(t *testing.T) {
	for name, copiesFirst := range map[string]bool{"it leads at once": false, "it has copied them": true} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newRottingCluster(t, nil)
				c.stop(1)
				c.elect(c.id, metadata.NoLeader, 2)
				if err := os.Remove(filepath.Join(c.dirs[1], "a-0", "00000000000000000008.log")); err != nil {
					t.Fatal(err)
				}
				c.start(1)
				synctest.Wait()
				c.stop(1) // Only the marker has the former high watermark from here on.
				c.start(1)
				if copiesFirst {
					c.elect(c.id, 2, 2)
					pass(3 * time.Second)
				}
				c.elect(c.id, 1, 1)
				synctest.Wait()
				if losses := c.replica(1).Log().Losses(); losses.Lost() || losses.LostAll() == copiesFirst {
					t.Errorf("the log counts as lost: %t, and reports a loss: %t; want false and %t", losses.Lost(), losses.LostAll(), !copiesFirst)
				}
			})
		})
	}
}

func TestAShortFollowerOfAStaleLeaderReportsTheLoss(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newRottingCluster(t, nil)
		c.stop(1)
		c.stop(2)
		c.elect(c.id, metadata.NoLeader, 2)
		c.removeSegment(1, 8)
		c.removeSegment(2, 10)
		// Without its checkpoint, node 2 looks as if it had stopped before the last records.
		if err := os.Remove(filepath.Join(c.dirs[2], logdir.HighWatermarkFile)); err != nil {
			t.Fatal(err)
		}
		c.start(1)
		c.start(2)
		c.elect(c.id, 2, 2)
		pass(3 * time.Second)
		c.elect(c.id, 2, 2, 1)
		synctest.Wait()
		if !c.replica(1).Log().Losses().LostAll() {
			t.Error("the follower reports no loss")
		}
	})
}

// loseOldestSegments stops a node cleanly, and starts it without the segments that begin before an offset, and without some other files.
func (c *rottingCluster) loseOldestSegments(node int32, before int64, others ...string) {
	c.stop(node)
	if err := c.opened[node].MarkClean(c.epoch(node)); err != nil {
		c.t.Fatal(err)
	}
	files, _ := filepath.Glob(filepath.Join(c.dirs[node], "a-0", "*"))
	for _, name := range files {
		isLost := filepath.Base(name) < fmt.Sprintf("%020d", before) || slices.Contains(others, filepath.Base(name))
		if isLost && os.Remove(name) != nil {
			c.t.Fatalf("cannot remove %s", name)
		}
	}
	c.start(node)
	synctest.Wait()
}

func TestOldestSegmentsThatHaveDisappearedAreRestored(t *testing.T) {
	for name, tt := range map[string]struct {
		leader     int32
		key, value string
		// alsoLost is a file beside the segments.
		alsoLost string
	}{
		"on the leader":           {1, "cleanup.policy", "delete", ""},
		"on a follower":           {2, "cleanup.policy", "delete", ""},
		"of a table":              {1, "cleanup.policy", "compact", ""},
		"before their upload":     {1, "remote.storage.enable", "true", ""},
		"after tiering has ended": {1, "remote.log.delete.on.disable", "true", ""},
		"with the leader epochs":  {1, "cleanup.policy", "delete", "leader-epoch-checkpoint"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newRottingCluster(t, map[string]string{"log.cleaner.enable": "false", "remote.log.storage.system.enable": "true"})
				c.configure(metadata.ResourceTopic, "a", tt.key, tt.value)
				c.elect(c.id, metadata.NoLeader, 1, 2)
				c.stop(2)
				c.loseOldestSegments(1, 8, tt.alsoLost)
				c.stop(1) // A crash before the repair.
				c.start(1)
				c.start(2)
				c.elect(c.id, tt.leader, 1, 2)
				pass(2 * time.Minute)
				c.await(1, c.written)
				c.await(2, c.written)
			})
		})
	}
}

func TestOldestSegmentsThatNoReplicaHasAreReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newRottingCluster(t, nil)
		c.elect(c.id, metadata.NoLeader, 1, 2)
		c.loseOldestSegments(1, 8)
		c.loseOldestSegments(2, 5)
		c.elect(c.id, 1, 1, 2)
		pass(time.Minute)
		found := c.node(1).Replicas().Damage()
		if want := (scrub.Range{EndOffset: 5}); len(found) != 1 || found[0].Range != want || !found[0].NoCopy {
			t.Fatalf("the leader reports %+v, want no copy of %+v", found, want)
		}
		c.configure(metadata.ResourceBroker, "", "log.accepted.losses", "a:0:0-4")
		pass(time.Minute)
		c.await(1, c.written[5:])
		c.await(2, c.written[5:])
	})
}

func TestAGapInTheTierIsNoCopy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		gaps := &bucket{batches: map[int64][]byte{0: recordbatch.EmptyBatch(0, 0, 0)}}
		c := &rottingCluster{cluster: newTieredCluster(t, 1, map[string]string{"remote.log.storage.system.enable": "true"}, gaps), t: t}
		c.id = c.topic("a", 1, 1)
		c.configure(metadata.ResourceTopic, "a", "remote.storage.enable", "true")
		c.write("lost")
		c.roll(1)
		c.write("kept")
		c.loseOldestSegments(1, 1)
		c.elect(c.id, 1, 1)
		pass(time.Minute)
		if found := c.node(1).Replicas().Damage(); len(found) != 1 || !found[0].NoCopy {
			t.Errorf("the node reports %+v, want no copy of the first record", found)
		}
	})
}

// silentTier answers no read.
type silentTier struct{ *bucket }

func (silentTier) Read(ctx context.Context, _ *tieringv1.ReadRequest) (*storagerpc.TierRead, error) {
	<-ctx.Done()
	return nil, ctx.Err()
}

func TestASilentTierHidesNoOtherDamage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &rottingCluster{cluster: newTieredCluster(t, 1, map[string]string{"remote.log.storage.system.enable": "true"}, silentTier{&bucket{}}), t: t}
		c.id = c.topic("a", 1, 1)
		c.configure(metadata.ResourceTopic, "a", "remote.storage.enable", "true")
		for range 3 {
			c.write("lost")
			c.roll(1)
		}
		c.write("kept")
		c.loseOldestSegments(1, 0, "00000000000000000000.log", "00000000000000000002.log")
		c.elect(c.id, 1, 1)
		pass(5 * time.Second)
		if found := c.node(1).Replicas().Damage(); len(found) != 2 {
			t.Errorf("the node reports %+v, want both segments", found)
		}
	})
}

func TestMissingSegmentsAreRestoredFromTheMiddleOfABatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &rottingCluster{cluster: newCluster(t, 2, nil), t: t}
		c.id = c.topic("a", 1, 1, 2)
		c.configure(metadata.ResourceTopic, "a", "segment.bytes", "1048576")
		large := strings.Repeat("x", 300_000)
		for range 4 {
			produce(c.node(1), appendRequest(c.id, storage.AcksAll, batch(large, large)))
		}
		r := c.replica(1)
		if err := r.Write(func() error { return r.Log().SetLogStartOffset(1) }); err != nil {
			t.Fatal(err)
		}
		c.elect(c.id, metadata.NoLeader, 1, 2)
		c.loseOldestSegments(1, 6)
		c.elect(c.id, 1, 1, 2)
		pass(time.Minute)
		var bases []int64
		for _, s := range c.replica(1).Log().Segments() {
			bases = append(bases, s.BaseOffset)
		}
		if want := []int64{0, 2, 4, 6}; !slices.Equal(bases, want) || c.replica(1).Log().LogStartOffset() != 1 || len(c.read(1, 1)) != 8 {
			t.Errorf("the segments begin at %v, the log at %d; want %v and 1, and all records", bases, c.replica(1).Log().LogStartOffset(), want)
		}
	})
}

func TestSegmentsThatALogHasDeletedAreNotMissed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newRottingCluster(t, nil)
		c.elect(c.id, metadata.NoLeader, 1, 2)
		c.stop(1)
		// Release 1.1 runs meanwhile. It deletes a segment, and leaves its own marker.
		c.removeSegment(1, 0)
		if err := os.WriteFile(filepath.Join(c.dirs[1], ".kafka_cleanshutdown"), []byte(`{"version":0,"brokerEpoch":1}`), 0o644); err != nil {
			t.Fatal(err)
		}
		c.start(1)
		synctest.Wait()
		if start := c.replica(1).Log().LogStartOffset(); start != 4 {
			t.Errorf("the log starts at %d, want 4", start)
		}
	})
}

// removeSegment deletes all files of one segment on a stopped node.
func (c *rottingCluster) removeSegment(node int32, base int64) {
	files, _ := filepath.Glob(filepath.Join(c.dirs[node], "a-0", fmt.Sprintf("%020d.*", base)))
	for _, file := range files {
		if err := os.Remove(file); err != nil {
			c.t.Fatal(err)
		}
	}
}

func TestAMissingReplicaIsNoLossIfItsNodeHasNeverHadIt(t *testing.T) {
	for name, c := range map[string]struct{ onRecord, restored, newDisk, want bool }{
		"it was created while the node was dead": {},
		"the disk is from an old snapshot":       {onRecord: true, want: true},
		"the metadata is from a backup":          {restored: true, want: true},
		"the disk is new":                        {newDisk: true, want: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				cluster := newRottingCluster(t, nil)
				p := &metarecord.PartitionRecord{
					TopicID: uuid.Random(), Replicas: []int32{1}, ISR: []int32{1}, Leader: metadata.NoLeader, LeaderEpoch: 5,
					Directories: []uuid.UUID{uuid.UnassignedDir},
				}
				if c.onRecord {
					p.Directories[0] = cluster.replica(1).Dir().ID()
				}
				cluster.stop(1)
				cluster.commit(&metarecord.TopicRecord{Name: "b", TopicID: p.TopicID}, p)
				if c.restored {
					cluster.commit(metadata.RestoreRecord(p.LeaderEpoch))
				}
				if c.newDisk {
					if err := os.RemoveAll(cluster.dirs[1]); err != nil {
						t.Fatal(err)
					}
				}
				cluster.start(1)
				synctest.Wait()
				cluster.stop(1) // The next start finds a log.
				cluster.start(1)
				cluster.elect(p.TopicID, 1, 1)
				synctest.Wait()
				r := cluster.node(1).Replicas().Lookup(kafka.TopicIDPartition{TopicID: p.TopicID})
				if got := r.Log().Losses().LostAll(); got != c.want {
					t.Errorf("a loss is reported: %t, want %t", got, c.want)
				}
			})
		})
	}
}
