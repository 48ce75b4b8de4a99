package node_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	storagev1 "chancery.example/chancery.git/proto/storage/v1"
	"chancery.example/chancery.git/services/base/vfs"
	"chancery.example/chancery.git/services/base/vfs/vfstest"
	"chancery.example/chancery.git/services/cluster/clustertime"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/storaged/internal/log"
	"chancery.example/chancery.git/storaged/internal/node"
	"chancery.example/chancery.git/storaged/internal/replica"
	"chancery.example/chancery.git/storaged/internal/scrub"
)

// halfCommitted is the topic "a" with the log start at 0, the high watermark at 2 and the leader's log end at 4.
func halfCommitted(t *testing.T, configs map[string]string) (*cluster, uuid.UUID) {
	c := newCluster(t, 2, nil)
	c.commit(&metarecord.ShardRecord{Kind: int8(metadata.RemoteLogShard), Shard: 3, Owner: 1, Epoch: 2})
	topic := c.topic("a", 1, 1, 2)
	c.setTopic("a", configs)
	produce(c.node(1), appendRequest(topic, storage.AcksAll, batch("0", "1")))
	c.stop(2)
	c.fence(2, true)
	produce(c.node(1), appendRequest(topic, storage.AcksLeader, batch("2", "3")))
	synctest.Wait()
	if v := c.node(1).Replicas().All()[0].View(); v.HighWatermark != 2 || v.LogEnd != 4 {
		t.Fatalf("got the high watermark %d and the log end %d, want 2 and 4", v.HighWatermark, v.LogEnd)
	}
	return c, topic
}

func (c *cluster) wantRange(id int32, start, end int64) {
	c.t.Helper()
	synctest.Wait()
	if l := c.logOf(id); l.LocalLogStartOffset() != start || l.LogEndOffset() != end {
		c.t.Errorf("node %d has the offsets from %d up to %d, want from %d up to %d", id, l.LocalLogStartOffset(), l.LogEndOffset(), start, end)
	}
}

func trim(t *testing.T, n *node.Node, topic uuid.UUID, offset int64, pruneShard bool) errcode.Code {
	t.Helper()
	resp, err := n.DeleteRecords(t.Context(), &storagev1.DeleteRecordsRequest{
		TimeoutMs: 1000, PruneShard: pruneShard, Partitions: []*storagev1.DeleteRecordsPartition{{TopicId: topic[:], Offset: offset}},
	})
	if err != nil {
		t.Fatal(err)
	}
	return errcode.Code(resp.GetPartitions()[0].GetErrorCode())
}

func TestDeleteRecordsTakesOnlyCommittedRecords(t *testing.T) {
	for name, x := range map[string]struct {
		policy        string
		offset, start int64
		code          errcode.Code
	}{
		"nothing":                  {"delete", 0, 0, errcode.None},
		"up to the high watermark": {"delete", 2, 2, errcode.None},
		"all":                      {"delete", -1, 2, errcode.None},
		"above the high watermark": {"delete", 3, 0, errcode.OffsetOutOfRange},
		"a negative offset":        {"delete", -2, 0, errcode.OffsetOutOfRange},
		"only compacted":           {"compact", 2, 0, errcode.PolicyViolation},
		"also compacted":           {"compact,delete", 2, 2, errcode.None},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, topic := halfCommitted(t, map[string]string{"cleanup.policy": x.policy})
				if got := trim(t, c.node(1), topic, x.offset, false); got != x.code {
					t.Errorf("got %s, want %s", got.Name(), x.code.Name())
				}
				c.wantRange(1, x.start, 4)
			})
		})
	}
}

func TestOnlyItsCoordinatorPrunesAShardsLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, nil)
		topic := c.topic("__share_group_state", 1, 1)
		req := appendRequest(topic, storage.AcksAll, batch("0", "1"))
		req.WriterEpoch = storage.AdminWriterEpoch
		if r := produce(c.node(1), req); r.Error != errcode.None {
			t.Fatalf("got %+v, want no error", r)
		}
		for want, pruneShard := range []bool{false, true} {
			code := trim(t, c.node(1), topic, 1, pruneShard)
			if got := c.node(1).Replicas().All()[0].View().LogStart; got != int64(want) {
				t.Errorf("pruneShard=%t: got %s and the start %d, want the start %d", pruneShard, code.Name(), got, want)
			}
		}
	})
}

func TestWhatKeepsTieringFromMovingTheStart(t *testing.T) {
	for name, x := range map[string]struct {
		leaderEpoch, shardEpoch int32
		asked, start            int64
	}{
		"nothing":              {0, 2, 2, 2},
		"a former owner":       {0, 1, 2, 0},
		"another leader epoch": {1, 2, 2, 0},
		"the high watermark":   {0, 2, 3, 0},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, topic := halfCommitted(t, map[string]string{"remote.storage.enable": "true"})
				updateTier(t, c.node(1), topic, func(q *storagev1.UpdateTierPartition) {
					q.LeaderEpoch = x.leaderEpoch
					q.ShardEpoch = x.shardEpoch
					q.LogStartOffset = x.asked
				})
				c.wantRange(1, x.start, 4)
			})
		})
	}
}

func TestAFollowerDropsOnlyWhatItsCurrentLeaderLacks(t *testing.T) {
	const former, current = 0, 1
	diverges := func(epoch int32, fetchOffset int64) func(*replica.Replica) {
		return func(r *replica.Replica) {
			result := &storage.FetchPartitionResult{Diverging: storage.EpochEndOffset{Epoch: former, EndOffset: 3}}
			r.TakeCopied(&replica.Copied{LeaderEpoch: epoch, FetchOffset: fetchOffset, Result: result, Done: func(errcode.Code) {}})
		}
	}
	has := func(epoch int32, start, end int64) func(*replica.Replica) {
		return func(r *replica.Replica) { r.Rejoin(epoch, start, end) }
	}
	for name, x := range map[string]struct {
		leader     func(*replica.Replica)
		start, end int64
	}{
		"the leader diverges":           {diverges(current, 4), 0, 3},
		"a former leader diverges":      {diverges(former, 4), 0, 4},
		"the answer to an older fetch":  {diverges(current, 2), 0, 4},
		"the leader ends earlier":       {has(current, 1, 3), 0, 3},
		"a former leader ends earlier":  {has(former, 1, 3), 0, 4},
		"the leader starts later":       {has(current, 5, 9), 5, 5},
		"a former leader starts later":  {has(former, 5, 9), 0, 4},
		"the leader starts at its end":  {has(current, 4, 9), 0, 4},
		"the leader's range is unknown": {has(current, -1, -1), 0, 4},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newCluster(t, 2, nil)
				topic := c.topic("a", 1, 1, 2)
				for range 4 {
					produce(c.node(1), appendRequest(topic, storage.AcksAll, batch("v")))
				}
				c.stop(1)
				c.elect(topic, 1, 1, 2)
				x.leader(c.node(2).Replicas().All()[0])
				c.wantRange(2, x.start, x.end)
			})
		})
	}
}

func TestAFollowerInTheISRIsNotToldToStartAgain(t *testing.T) {
	for name, isr := range map[string][]int32{"outside": {1}, "inside": {1, 2}} {
		synctest.Test(t, func(t *testing.T) {
			base := newCluster(t, 2, nil)
			c := compact(base, base.topic("a", 1, 1, 2))
			c.put("erased", []byte("value"))
			c.stop(2)
			c.fence(2, true)
			c.elect(c.id, 1, 1)
			c.put("erased", nil)
			c.churn(5 * time.Second)
			c.elect(c.id, 1, isr...)
			c.start(2)
			pass(5 * time.Second)
			if got, want := c.keys(2)["erased"], name == "inside"; got != want {
				t.Errorf("%s the ISR: the follower has its record: %t, want %t", name, got, want)
			}
		})
	}
}

func TestAMirrorsFollowerStartsAgainOnlyIfItMayHaveCompacted(t *testing.T) {
	for name, x := range map[string]struct {
		policy   string
		cut, end int64
	}{
		"committed and compacted": {"compact", 2, 0},
		"not compacted":           {"delete", 2, 2},
		"not committed":           {"compact", 4, 4},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m := newMirror(t, 1, 2)
				m.configure("cleanup.policy", x.policy)
				m.copy(storage.PartitionAppend{}, at(0, 3), at(2, 3))
				pass(time.Second)
				m.stop(1)
				r := m.node(2).Replicas().All()[0]
				epoch := r.View().LeaderEpoch
				uncommitted := &storage.FetchPartitionResult{
					Diverging: storage.NoDivergence, HighWatermark: 4, Records: storage.Records{Buffers: buffersOf(at(4, 3))},
				}
				r.TakeCopied(&replica.Copied{LeaderEpoch: epoch, FetchOffset: 4, Result: uncommitted, Done: func(errcode.Code) {}})
				m.wantRange(2, 0, 6)
				r.Rejoin(epoch, 0, x.cut)
				m.wantRange(2, 0, x.end)
			})
		})
	}
}

func TestUntieringWithoutTheWishToDeleteKeepsTheHistory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHistory(t, 5)
		h.setTopic("a", map[string]string{"local.retention.ms": "1"})
		updateTier(t, h.node(1), h.id, func(q *storagev1.UpdateTierPartition) { q.RemoteEndOffset = remoteEnd })
		synctest.Wait()
		h.wantRange(1, remoteEnd, 10)
		h.setTopic("a", map[string]string{"remote.storage.enable": "false"})
		pass(time.Minute)
		if got := h.logOf(1).LogStartOffset(); got != 0 {
			t.Fatalf("the log starts at %d, want 0", got)
		}
		h.setTopic("a", untiered)
		eventually(t, "the history to go", func() bool { return h.logOf(1).LogStartOffset() == remoteEnd })
	})
}

func TestARepairTakesNoBatchOfAnotherEpochOrWithDamage(t *testing.T) {
	for name, changedByte := range map[string]int{"intact": -1, "another epoch": epochByte, "damaged": recordByte} {
		synctest.Test(t, func(t *testing.T) {
			c := newRottingCluster(t, nil)
			chunk, err := scrub.ReadChunk(c.logOf(2), 1, 2)
			if err != nil {
				t.Fatal(err)
			}
			if changedByte >= 0 {
				chunk.Records[changedByte] ^= 1
			}
			c.stop(2)
			c.flip(1, 1, recordByte)
			offered := scrub.Copy{Name: "node 2", Read: func(context.Context, int64, int64) (scrub.Chunk, error) { return chunk, nil }}
			verdict := &log.Findings{Damage: []log.Damage{{StartOffset: 1, EndOffset: 2}}}
			_, err = scrub.Repair(t.Context(), c.replica(1), verdict, []scrub.Copy{offered}, nil)
			if refused := errors.As(err, new(*scrub.NoCopyError)); refused != (changedByte >= 0) || !refused && err != nil {
				t.Errorf("%s: got %v, want a repair only from the intact copy", name, err)
			}
			if got := c.read(1, 2); !slices.Equal(got, c.written[2:]) {
				t.Errorf("%s: got %q behind the damage, want %q", name, got, c.written[2:])
			}
		})
	}
}

// When the copy is flushed for the last step, more arrives than that step may copy.
func TestAMoveKeepsItsSourceUntilTheCopyIsCompleteAndFlushed(t *testing.T) {
	const burst = 60
	for name, syncErr := range map[string]error{"the copy is behind": nil, "its flush fails": errors.New("the disk is broken")} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newCluster(t, 0, nil)
				var armed atomic.Bool
				flushing := make(chan struct{})
				resume := make(chan struct{})
				n, dirs := twoDirs(t, c, vfstest.Faulty{FS: vfs.OS{}, Inject: func(op vfstest.Op, file string) error {
					ofCopy := strings.Contains(file, "-future") && strings.HasSuffix(file, ".log")
					if op != vfstest.OpSync || !ofCopy || !armed.Swap(false) {
						return nil
					}
					close(flushing)
					<-resume
					return syncErr
				}})
				topic := c.topic("a", 1, 1)
				c.write(topic, 1)
				from, to := where(t, n, "a", dirs)
				armed.Store(true)
				move(t, n, "a", to)
				<-flushing
				c.write(topic, burst)
				close(resume)

				want := map[string]string{to: "present"}
				if syncErr != nil {
					want = map[string]string{from: "present"}
				}
				eventually(t, fmt.Sprint(want), func() bool { return maps.Equal(described(t, n, "a"), want) })
				c.wantRange(1, 0, 1+burst)
			})
		})
	}
}

func TestAMoveThatCannotEndFailsNoDisk(t *testing.T) {
	for name, x := range map[string]struct{ rolled, damaged bool }{
		"its topic is deleted":          {rolled: true},
		"an old segment is damaged":     {rolled: true, damaged: true},
		"the active segment is damaged": {damaged: true},
	} {
		synctest.Test(t, func(t *testing.T) {
			c := &rottingCluster{cluster: newCluster(t, 0, nil), t: t}
			n, dirs := twoDirs(t, c.cluster, nil)
			c.set(func() { c.refuseAssign = errcode.NotController })
			c.id = c.topic("a", 1, 1)
			c.write("a record")
			if x.rolled {
				c.roll(1)
			}
			from, to := where(t, n, "a", dirs)
			c.dirs[1] = from
			if x.damaged {
				c.flip(1, 0, recordByte)
			}
			move(t, n, "a", to)
			pass(time.Second)
			c.commit(&metarecord.RemoveTopicRecord{TopicID: c.id})
			pass(time.Second)
			if got := c.failures(); got != 0 {
				t.Errorf("%s: got %d failed directories, want none", name, got)
			}
		})
	}
}

// Tiering leads readers across a gap with an empty batch.
func TestAReplicaDoesNotSkipAGapInTheStore(t *testing.T) {
	const recordCountByte = 57
	synctest.Test(t, func(t *testing.T) {
		h := newHistory(t, 9)
		h.store.change(func() {
			empty := slices.Clone(h.store.batches[3])
			clear(empty[recordCountByte:][:4])
			h.store.batches[3] = empty
		})
		h.add(t, 2)
		h.wantRange(2, 0, 10)
	})
}

// A new leader's high watermark can be below what it has purged.
func TestAFollowerBetweenTheHighWatermarkAndThePurgedOffset(t *testing.T) {
	const inISR, inELR, outside = 2, 3, 4
	for name, x := range map[string]struct {
		follower    int32
		purged      int64
		startsAgain bool
	}{
		"in the ISR":           {inISR, 3, false},
		"eligible to lead":     {inELR, 3, false},
		"neither":              {outside, 3, true},
		"at the purged offset": {outside, 2, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			c, topic := halfCommitted(t, map[string]string{"cleanup.policy": "compact"})
			c.register(inELR)
			c.register(outside)
			change := metarecord.NewPartitionChange(topic, 0)
			change.Replicas = []int32{1, inISR, inELR, outside}
			change.EligibleLeaderReplicas = []int32{inELR}
			c.commit(change)
			r := c.node(1).Replicas().All()[0]
			r.Do(func() {
				if err := r.Log().Purges().Inherit(x.purged); err != nil {
					t.Error(err)
				}
			})
			req := fetchRequest(topic, 2)
			req.ReplicaID = x.follower
			req.ReplicaEpoch = c.epoch(x.follower)
			req.Partitions[0].CurrentLeaderEpoch = r.View().LeaderEpoch
			req.Partitions[0].LastFetchedEpoch = 0
			res := fetch(t, c.node(1), req)
			defer res.Records.Release()
			startsAgain := res.Diverging != storage.NoDivergence
			served := res.Records.Len() > 0
			if startsAgain != x.startsAgain || served == x.startsAgain {
				t.Errorf("%s: got %s, startsAgain=%t and served=%t, want startsAgain=%t", name, res.Error.Name(), startsAgain, served, x.startsAgain)
			}
		})
	}
}

func TestAnAbortedMoveKeepsNoTombstone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		base := newCluster(t, 0, map[string]string{"replica.alter.log.dirs.io.max.bytes.per.second": "1000"})
		n, dirs := twoDirs(t, base, nil)
		c := compact(base, base.topic("a", 1, 1))
		c.fill(tenthOfAMiB)
		from, to := where(t, n, "a", dirs)
		for _, dir := range []string{to, from} {
			move(t, n, "a", dir)
			c.put("erased", nil)
			c.churn(5 * time.Second)
			if _, kept := c.keys(1)["erased"]; kept != (dir == to) {
				t.Errorf("moving=%t: got kept=%t", dir == to, kept)
			}
		}
	})
}

func TestARemovedReplicaKeepsNoTombstone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		base := newCluster(t, 1, nil)
		c := compact(base, base.topic("a", 1, 1))
		c.register(2)
		c.assign(c.id, 1, 2)
		c.put("erased", nil)
		req := fetchRequest(c.id, 0)
		req.ReplicaID = 2
		req.ReplicaEpoch = c.epoch(2)
		res := fetch(t, c.node(1), req)
		res.Records.Release()
		for _, replicas := range [][]int32{{1, 2}, {1}} {
			c.assign(c.id, replicas...)
			c.churn(5 * time.Second)
			if _, kept := c.keys(1)["erased"]; kept != (len(replicas) > 1) {
				t.Errorf("with the replicas %v: got kept=%t", replicas, kept)
			}
		}
	})
}

func TestAnAbortedMoveFailsTheDirectoryThatCannotDeleteItsCopy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 0, nil)
		n, dirs := twoDirs(t, c, vfstest.Faulty{FS: vfs.OS{}, Inject: func(op vfstest.Op, file string) error {
			if op == vfstest.OpRename && strings.HasSuffix(file, "-future") {
				return errors.New("the disk is broken")
			}
			return nil
		}})
		c.set(func() { c.refuseAssign = errcode.NotController })
		c.write(c.topic("a", 1, 1), 1)
		from, to := where(t, n, "a", dirs)
		for want, dir := range []string{to, from} {
			move(t, n, "a", dir)
			pass(time.Second)
			if got, in := c.failures(), described(t, n, "a"); got != want || in[from] != "present" {
				t.Errorf("got %d failed directories and %v, want %d and the replica in %s", got, in, want, from)
			}
		}
	})
}

func TestARebuiltReplicaLeavesItsFilesInTheFailedDirectory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 0, nil)
		n, dirs := twoDirs(t, c, nil)
		c.dirs[2] = t.TempDir()
		c.start(2)
		t.Cleanup(func() { c.stop(2) })
		topic := c.topic("a", 1, 1, 2)
		c.write(topic, 1)
		failed, other := where(t, n, "a", dirs)
		n.Replicas().LogFailed(n.Replicas().All()[0].Dir(), errors.New("the disk is broken"))
		eventually(t, "the directory to fail", func() bool { return c.failures() == 1 })
		c.elect(topic, 2, 2)
		c.assign(topic, 2)
		c.assign(topic, 2, 1)
		c.awaitISR(t, topic, 1, 2)
		pass(2 * time.Minute)
		for _, dir := range []string{failed, other} {
			if data, err := os.ReadFile(filepath.Join(dir, "a-0", "00000000000000000000.log")); len(data) < tenthOfAMiB {
				t.Errorf("got %d bytes and %v, want the record in %s", len(data), err, dir)
			}
		}
	})
}

// restartInDoubt gives a node a time that nobody has confirmed.
func (c *cluster) restartInDoubt(id int32) {
	c.stop(id)
	c.clock = clustertime.NewClock()
	c.start(id)
}

func TestTombstonesAndProducersStayWhileTheTimeIsInDoubt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		base := newCluster(t, 1, map[string]string{"producer.id.expiration.ms": "1000", "producer.id.expiration.check.interval.ms": "1000"})
		base.restartInDoubt(1)
		c := compact(base, base.topic("a", 1, 1))
		produce(c.node(1), appendRequest(c.id, storage.AcksAll, producerBatch(7, 0, "value")))
		c.put("erased", nil)
		for _, inDoubt := range []bool{true, false} {
			c.clock.Take(clustertime.Answer{Time: time.Now(), Confirmed: !inDoubt})
			c.churn(5 * time.Second)
			_, tombstone := c.keys(1)["erased"]
			if producer := len(c.logOf(1).Producers().Active()) == 1; tombstone != inDoubt || producer != inDoubt {
				t.Errorf("inDoubt=%t: got tombstone=%t and producer=%t", inDoubt, tombstone, producer)
			}
		}
	})
}

func TestUntieringKeepsSkippedHistoryWhileTheTimeIsInDoubt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHistory(t, 5)
		h.restartInDoubt(2)
		h.add(t, 2)
		h.elect(h.id, 2, 2)
		h.assign(h.id, 2)
		h.setTopic("a", map[string]string{"local.retention.ms": onlyTheFirstExpiresMs})
		h.setTopic("a", untiered)
		pass(time.Minute)
		if got := h.logOf(2).LogStartOffset(); got != 0 {
			t.Fatalf("the log starts at %d, want 0", got)
		}
		h.clock.Take(clustertime.Answer{Time: time.Now(), Confirmed: true})
		eventually(t, "the expired history to go", func() bool { return h.logOf(2).LogStartOffset() > 0 })
	})
}
