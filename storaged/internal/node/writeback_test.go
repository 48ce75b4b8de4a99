package node_test

import (
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"chancery.example/chancery.git/services/base/vfs"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/uuid"
)

type writeBackDisk struct {
	vfs.FS
	writeBack func(name string)
}

func (d writeBackDisk) WriteBack(r vfs.Range)    { d.writeBack(r.Name) }
func (writeBackDisk) WritingBack(vfs.Range) bool { return false }

// startWritingBack starts two nodes, of which the first has two directories and leads topic "a".
func startWritingBack(t *testing.T, disk writeBackDisk, configs map[string]string) (*cluster, uuid.UUID) {
	c := newCluster(t, 0, map[string]string{"log.dir.io.timeout.ms": "8000", "log.retention.check.interval.ms": "1000"})
	c.wrapDisks = true
	twoDirs(t, c, disk)
	c.dirs[2] = t.TempDir()
	c.disks[2] = disk
	c.start(2)
	t.Cleanup(func() { c.stop(2) })
	configs["segment.bytes"] = "1048576"
	for name, value := range configs {
		c.commit(&metarecord.ConfigRecord{ResourceType: int8(metadata.ResourceTopic), ResourceName: "a", Name: name, Value: &value})
	}
	return c, c.topic("a", 1, 1, 2)
}

// produceLarge fills a segment with every two batches.
func produceLarge(t *testing.T, c *cluster, topic uuid.UUID, batches int) {
	t.Helper()
	for range batches {
		if r := produce(c.node(1), appendRequest(topic, storage.AcksAll, batch(strings.Repeat("x", 400_000)))); r.Error != errcode.None {
			t.Fatalf("got %s, want no error", r.Error.Name())
		}
		pass(2 * time.Second)
	}
}

func TestNothingWaitsForWriteBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var blocked atomic.Int32
		answers := make(chan struct{})
		defer close(answers)
		disk := writeBackDisk{vfs.OS{}, func(string) {
			blocked.Add(1)
			<-answers
		}}
		c, topic := startWritingBack(t, disk, map[string]string{"retention.bytes": "1000000", "file.delete.delay.ms": "0"})
		produceLarge(t, c, topic, 9)
		if got := blocked.Load(); got != 2 {
			t.Errorf("got %d blocked calls, want one on each node", got)
		}
		for _, id := range []int32{1, 2} {
			r := c.node(id).Replicas().All()[0]
			if r.Log().LogStartOffset() == 0 || r.Disk().Lagging || r.Disk().Hung {
				t.Errorf("node %d: got the log start %d and %+v, want deleted segments and a healthy disk", id, r.Log().LogStartOffset(), r.Disk())
			}
		}
		c.commit(&metarecord.RemoveTopicRecord{TopicID: topic})
		eventually(t, "the topic's files are gone", func() bool {
			left, _ := filepath.Glob(filepath.Join(c.dirs[2], "a-0*"))
			return len(left) == 0
		})
		produceLarge(t, c, c.topic("b", 1, 1, 2), 1)
		c.stop(2)
		if len(c.opened[2].Online()) != 1 {
			t.Error("the node has stopped without closing its directory")
		}
	})
}

func TestLeadersFollowersAndMovesWriteBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var names sync.Map
		c, topic := startWritingBack(t, writeBackDisk{vfs.OS{}, func(name string) { names.Store(name, nil) }}, map[string]string{})
		want := func(dir, pattern string) {
			t.Helper()
			eventually(t, "write-back of "+pattern, func() bool {
				for name := range names.Range {
					if matches, _ := filepath.Match(filepath.Join(dir, pattern), name.(string)); matches {
						return true
					}
				}
				return false
			})
		}
		produceLarge(t, c, topic, 5)
		here, there := where(t, c.node(1), "a", []string{c.dirs[1], c.more[1][0]})
		want(here, "a-0/*.log")
		want(c.dirs[2], "a-0/*.log")
		// A quick move would sync its copy before the next round.
		c.commit(&metarecord.ConfigRecord{
			ResourceType: int8(metadata.ResourceBroker), ResourceName: "1", Name: "replica.alter.log.dirs.io.max.bytes.per.second", Value: new("70000"),
		})
		move(t, c.node(1), "a", there)
		want(there, "a-0.*-future/*.log")
		eventually(t, "the move has ended", func() bool { return described(t, c.node(1), "a")[there] == "present" })
		produceLarge(t, c, topic, 2)
		want(there, "a-0/*.log")
	})
}
