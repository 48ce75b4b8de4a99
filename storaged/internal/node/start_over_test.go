package node_test

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/recordbatch"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/storaged/internal/log"
)

// compactedTopic is topic "a", whose tombstones and markers expire after two seconds.
type compactedTopic struct {
	*cluster
	id uuid.UUID
	// mirror, if set, takes the records as a source's.
	mirror *mirrored
}

func compact(c *cluster, id uuid.UUID) compactedTopic {
	c.setTopic("a", map[string]string{
		"cleanup.policy": "compact", "segment.ms": "300", "min.cleanable.dirty.ratio": "0", "delete.retention.ms": "2000",
	})
	c.commit(&metarecord.ConfigRecord{ResourceType: int8(metadata.ResourceBroker), Name: "log.cleaner.backoff.ms", Value: new("200")})
	return compactedTopic{cluster: c, id: id}
}

func (c *cluster) setTopic(name string, configs map[string]string) {
	var records []metarecord.Record
	for key, value := range configs {
		r := &metarecord.ConfigRecord{ResourceType: int8(metadata.ResourceTopic), ResourceName: name, Name: key, Value: &value}
		records = append(records, r)
	}
	c.commit(records...)
}

func (c *cluster) assign(topic uuid.UUID, replicas ...int32) {
	change := metarecord.NewPartitionChange(topic, 0)
	change.Replicas = replicas
	c.commit(change)
}

func (c *cluster) logOf(id int32) *log.Log {
	for _, r := range c.node(id).Replicas().All() {
		if !strings.HasPrefix(r.Topic(), "__") {
			return r.Log()
		}
	}
	return nil
}

func (c *cluster) awaitISR(t *testing.T, topic uuid.UUID, ids ...int32) {
	t.Helper()
	eventually(t, fmt.Sprint("the ISR ", ids), func() bool { return sameSet(c.partition(topic).ISR, ids...) })
}

func (c compactedTopic) put(key string, value []byte) {
	c.t.Helper()
	b := recordbatch.NewBuilder(nil, recordbatch.NewOptions())
	b.Append(time.Now().UnixMilli(), []byte(key), value)
	data, _ := b.Build() // only codecs fail, and there is none
	if c.mirror != nil {
		recordbatch.Header(data).SetBaseOffset(c.mirror.describe().GetEndOffset())
		recordbatch.Header(data).SetLeaderEpoch(3)
		c.mirror.copy(storage.PartitionAppend{}, data)
		return
	}
	if r := produce(c.node(c.partition(c.id).Leader), appendRequest(c.id, storage.AcksAll, buffersOf(data))); r.Error != errcode.None {
		c.t.Fatalf("got %v, want no error", r.Error)
	}
}

// churn writes a little, so that segments roll and are compacted.
func (c compactedTopic) churn(d time.Duration) {
	for end := time.Now().Add(d); time.Now().Before(end); pass(400 * time.Millisecond) {
		c.put("tick", []byte("tock"))
	}
}

// keys says of each key in a node's log whether its last record has a value.
func (c compactedTopic) keys(id int32) map[string]bool {
	c.t.Helper()
	// The log is read segment by segment. A pass that is due at this instant could drop a value that has been read, and its tombstone.
	synctest.Wait()
	l := c.logOf(id)
	out := map[string]bool{}
	for next := l.LogStartOffset(); next < l.LogEndOffset(); {
		records, err := l.Read(next, 1<<30, l.LogEndOffset(), true)
		if err != nil {
			c.t.Fatal(err)
		}
		data, err := records.ReadAll()
		records.Release()
		if err != nil || len(data) == 0 {
			c.t.Fatalf("offset %d: got %d bytes and %v, want batches", next, len(data), err)
		}
		for it := recordbatch.Iterate(data); it.Next(); next = it.Header().NextOffset() {
			for r := recordbatch.RecordsOf(it.Bytes()); !it.Header().IsControl() && r.Next(); {
				out[string(r.Record().Key)] = r.Record().Value != nil
			}
		}
	}
	return out
}

func TestAbsentReplicaMissesNoTombstoneOrMarker(t *testing.T) {
	for name, meanwhile := range map[string]func(*testing.T, compactedTopic){
		"the same leader": func(*testing.T, compactedTopic) {},
		"another leader":  func(_ *testing.T, c compactedTopic) { c.elect(c.id, 2, 1, 2) },
		"a leader that has restarted": func(_ *testing.T, c compactedTopic) {
			c.stop(1)
			c.start(1)
			c.elect(c.id, 1, 1)
		},
		"a topic that has become tiered": func(_ *testing.T, c compactedTopic) {
			c.setTopic("a", map[string]string{"cleanup.policy": "delete", "remote.storage.enable": "true"})
		},
		"a leader that never had them": func(t *testing.T, c compactedTopic) {
			c.assign(c.id, 1, 2, 3, 4)
			c.awaitISR(t, c.id, 1, 2, 4)
			c.elect(c.id, 4, 1, 2, 4)
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				base, id, _ := txnClusterOf(t, 1, 1, 2, 3)
				base.dirs[4] = t.TempDir()
				base.start(4)
				t.Cleanup(func() { base.stop(4) })
				c := compact(base, id)
				c.put("erased", []byte("value"))
				c.put("kept", []byte("value"))
				if r := produce(c.node(1), txnAppend(id, 12, txnBatch(0, 0, "aborted"))); r.Error != errcode.None {
					t.Fatalf("got %v, want no error", r.Error)
				}
				c.stop(3)
				c.fence(3, true)
				c.elect(id, 1, 1, 2)
				c.put("erased", nil)
				endTxn(t, base, kmsg.WriteTxnMarkersRequestMarker{ProducerEpoch: 1}, 0)
				c.churn(10 * time.Second)
				want := map[string]bool{"kept": true, "tick": true}
				if got := c.keys(1); !maps.Equal(got, want) {
					t.Fatalf("the leader has %v while a node is dead, want %v", got, want)
				}
				meanwhile(t, c)
				c.start(3)
				eventually(t, "node 3 in sync", func() bool { return slices.Contains(c.partition(id).ISR, 3) })
				if got, open := c.keys(3), c.logOf(3).Producers().OpenTransactions(); !maps.Equal(got, want) || len(open) > 0 {
					t.Errorf("node 3 has %v and the open transactions %v, want %v and none", got, open, want)
				}
				if lost := c.node(3).Replicas().Env().Metrics.TruncatedByLeader.Load(); lost != 0 {
					t.Errorf("%d truncations count as a loss of records, want none", lost)
				}
			})
		})
	}
}

func TestAbsentFollowerOfAMirrorMissesNoTombstone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMirror(t, 1, 2)
		c := compact(m.cluster, m.topic)
		c.mirror = m
		c.put("erased", []byte("value"))
		c.stop(2)
		c.fence(2, true)
		c.elect(c.id, 1, 1)
		c.put("erased", nil)
		c.churn(10 * time.Second)
		c.start(2)
		c.awaitISR(t, c.id, 1, 2)
		if got, want := c.keys(2), map[string]bool{"tick": true}; !maps.Equal(got, want) {
			t.Errorf("the follower has %v, want %v", got, want)
		}
	})
}

// fill writes a key that is about to be deleted, 30 values of a size, and a tombstone that expires.
func (c compactedTopic) fill(bytes int) {
	c.put("erased", []byte("value"))
	for i := range 30 {
		c.put(fmt.Sprint(i), make([]byte, bytes))
	}
	c.put("earlier", nil)
	c.churn(5 * time.Second)
}

func TestSlowCopyOfABusyCompactedLog(t *testing.T) {
	for name, test := range map[string]struct {
		meanwhile func(compactedTopic)
		restarts  bool
	}{
		"undisturbed":        {meanwhile: func(compactedTopic) {}},
		"a new leader epoch": {meanwhile: func(c compactedTopic) { c.elect(c.id, 1, 1, 2) }},
		"another leader":     {meanwhile: func(c compactedTopic) { c.elect(c.id, 2, 1, 2) }, restarts: true},
		"the copier is dead for long": {restarts: true, meanwhile: func(c compactedTopic) {
			c.stop(3)
			pass(6 * time.Minute)
			c.churn(5 * time.Second)
			if _, has := c.keys(1)["erased"]; has {
				c.t.Error("the leader keeps a tombstone for a dead node")
			}
			c.start(3)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				slow := map[string]string{"follower.replication.throttled.rate": "2000", "replica.fetch.max.bytes": "3000"}
				base := newCluster(t, 3, slow)
				c := compact(base, base.topic("a", 1, 1, 2))
				c.setTopic("a", map[string]string{"follower.replication.throttled.replicas": "0:3"})
				c.fill(2000)
				c.assign(c.id, 1, 2, 3)
				eventually(t, "the first record", func() bool { return c.logOf(3) != nil && c.logOf(3).LogEndOffset() > 0 })
				c.put("erased", nil)
				c.churn(8 * time.Second)
				test.meanwhile(c)
				for i := 0; !sameSet(c.partition(c.id).ISR, 1, 2, 3); i++ {
					if i > 100 {
						t.Fatalf("the copy is at offset %d, want it to end", c.logOf(3).LogEndOffset())
					}
					c.put(fmt.Sprint("deleted", i), nil)
					c.churn(time.Second)
				}
				if c.keys(3)["erased"] {
					t.Error("the new replica has the value of a deleted key")
				}
				if cuts, _ := c.logOf(3).Truncations(); cuts > 0 != test.restarts {
					t.Errorf("the copy has started again %d times, want restarts: %v", cuts, test.restarts)
				}
				c.churn(5 * time.Second)
				if _, has := c.keys(c.partition(c.id).Leader)["erased"]; has {
					t.Error("the leader keeps a tombstone that all replicas have")
				}
			})
		})
	}
}

func TestSlowMoveOfACompactedLogToAnotherDirectory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		base := newCluster(t, 0, map[string]string{"replica.alter.log.dirs.io.max.bytes.per.second": "100000"})
		n, dirs := twoDirs(t, base, nil)
		c := compact(base, base.topic("a", 1, 1))
		c.fill(tenthOfAMiB)
		_, to := where(t, n, "a", dirs)
		move(t, n, "a", to)
		pass(time.Second)
		c.put("erased", nil)
		eventually(t, "the move", func() bool {
			c.churn(time.Second)
			return described(t, n, "a")[to] == "present"
		})
		if c.keys(1)["erased"] {
			t.Error("the moved replica has the value of a deleted key")
		}
	})
}

func TestRepairFromAReplicaThatWasAwayBringsNothingBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		base := newCluster(t, 2, nil)
		c := compact(base, base.topic("a", 1, 1, 2))
		for _, key := range []string{"erased", "before", "kept", "after"} {
			c.put(key, []byte("value"))
		}
		c.stop(2)
		c.fence(2, true)
		c.elect(c.id, 1, 1)
		c.put("erased", nil)
		c.churn(5 * time.Second)
		rotting := &rottingCluster{cluster: base, t: t, id: c.id}
		pass(3 * time.Second)
		rotting.flip(1, 2, recordByte)
		rotting.read(1, 0)
		eventually(t, "the damage", func() bool { return c.node(1).Replicas().Damaged() != nil })
		c.start(2)
		eventually(t, "the repair", func() bool { return rotting.repairs(1) == 1 })
		c.awaitISR(t, c.id, 1, 2)
		for id := range int32(2) {
			if got := c.keys(id + 1); got["erased"] || !got["kept"] {
				t.Errorf("node %d has %v, want kept but not erased", id+1, got)
			}
		}
	})
}

func TestCompactionWithoutTombstonesMakesNoReplicaStartAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		base := newCluster(t, 2, nil)
		c := compact(base, base.topic("a", 1, 1))
		c.churn(5 * time.Second)
		c.stop(1)
		c.start(1)
		c.elect(c.id, 1, 1)
		c.assign(c.id, 1, 2)
		c.awaitISR(t, c.id, 1, 2)
		if c.logOf(1).CleanedTo() == 0 {
			t.Fatal("the log is not compacted")
		}
		if restarted, copied := c.logOf(1).Purges().Last().Below, c.logOf(2).Purges().Last().Below; restarted != 0 || copied != 0 {
			t.Errorf("got purges below %d after a restart and below %d in a copy, want none", restarted, copied)
		}
	})
}
