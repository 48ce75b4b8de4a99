package node_test

import (
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/storaged/internal/logdir"
)

func TestAReturningNodeDeletesOnlyWhatIsOnRecord(t *testing.T) {
	move := func(c *cluster, topic uuid.UUID, leader int32) {
		r := metarecord.NewPartitionChange(topic, 0)
		r.Leader = leader
		r.Replicas = []int32{1}
		r.ISR = []int32{1}
		r.Directories = make([]uuid.UUID, 1)
		c.commit(r)
	}
	removal := func(topic uuid.UUID, partition, epoch int32) metarecord.Record {
		k := kafka.TopicIDPartition{TopicID: topic, Partition: partition}
		return metadata.RemovalRecord(2, k, metadata.Stamp{LeaderEpoch: epoch, Offset: 1})
	}
	remove := func(c *cluster, topic uuid.UUID) { c.commit(&metarecord.RemoveTopicRecord{TopicID: topic}) }
	recovery := func(c *cluster, topic uuid.UUID, state int8) {
		r := metarecord.NewPartitionChange(topic, 0)
		r.LeaderRecoveryState = state
		c.commit(r)
	}
	for name, x := range map[string]struct {
		// away happens in the node's absence. If the replica is then kept, release must make it go.
		away, release func(*cluster, uuid.UUID)
		kept          bool
	}{
		"moved": {away: func(c *cluster, topic uuid.UUID) {
			move(c, topic, 1)
			c.commit(removal(topic, 0, 1))
		}},
		"moved and then deleted": {away: func(c *cluster, topic uuid.UUID) {
			move(c, topic, 1)
			c.commit(removal(topic, 0, 1))
			remove(c, topic)
		}},
		"deleted and created again": {away: func(c *cluster, topic uuid.UUID) {
			name := c.image.Topic(topic).Name
			remove(c, topic)
			c.commit(removal(topic, metadata.WholeTopic, 0))
			c.topic(name, 1, 1)
		}},
		"moved, but offline": {kept: true, release: func(c *cluster, topic uuid.UUID) { c.elect(topic, 1, 1) },
			away: func(c *cluster, topic uuid.UUID) {
				move(c, topic, metadata.NoLeader)
				c.commit(removal(topic, 0, 1))
			}},
		"moved, but elected uncleanly": {kept: true, release: func(c *cluster, topic uuid.UUID) { recovery(c, topic, metarecord.Recovered) },
			away: func(c *cluster, topic uuid.UUID) {
				c.stop(1)
				move(c, topic, 1)
				recovery(c, topic, metarecord.Recovering)
				c.commit(removal(topic, 0, 1))
			}},
		"newer than its removal": {kept: true, release: remove, away: func(c *cluster, topic uuid.UUID) {
			move(c, topic, 1)
			c.commit(removal(topic, 0, 0))
		}},
		"not assigned": {kept: true, release: remove, away: func(c *cluster, topic uuid.UUID) { move(c, topic, 1) }},
		"unknown":      {kept: true, away: remove},
		"set aside earlier": {kept: true, release: remove, away: func(c *cluster, topic uuid.UUID) {
			dirs, err := logdir.Open([]string{c.dirs[2]}, 2, "test-cluster", quiet())
			if err != nil {
				c.t.Fatal(err)
			}
			dirs.Strays()
			_ = dirs.Close()
			move(c, topic, 1)
			c.commit(removal(topic, 0, 1))
		}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newCluster(t, 2, nil)
				topic := c.topic(strings.Repeat("t", 249), 1, 1, 2)
				produce(c.node(1), appendRequest(topic, storage.AcksAll, batch("x")))
				c.halt(2)
				x.away(c, topic)
				c.start(2)
				onDisk := func() int {
					found, _ := filepath.Glob(filepath.Join(c.dirs[2], "ttt*"))
					return len(found)
				}
				if x.kept {
					pass(time.Minute)
					if got := c.node(2).Replicas().Strays(); onDisk() != 1 || len(got) != 1 || got[0].Bytes == 0 {
						t.Fatalf("got %d directories and the report %+v, want the replica in both", onDisk(), got)
					}
					if x.release == nil {
						return
					}
					x.release(c, topic)
				}
				eventually(t, "the replica is deleted", func() bool { return onDisk() == 0 })
			})
		})
	}
}
