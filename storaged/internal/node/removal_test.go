package node_test

import (
	"testing"
	"testing/synctest"
	"time"

	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/metarecord"
)

func TestAWaitingAppendLearnsWhyItsReplicaWasRemoved(t *testing.T) {
	for _, deleted := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			c := newCluster(t, 2, nil)
			topic := c.topic("a", 1, 1, 2)
			c.set(func() { c.cut[2] = true })
			pass(time.Second)
			waiting := make(chan errcode.Code, 1)
			c.node(1).Append(appendRequest(topic, storage.AcksAll, batch("0")), func(r *storage.AppendResult) { waiting <- r.Partitions[0].Error })
			synctest.Wait()
			want := errcode.NotLeaderOrFollower
			if deleted {
				want = errcode.UnknownTopicOrPartition
				c.commit(&metarecord.RemoveTopicRecord{TopicID: topic})
			} else {
				c.commit(&metarecord.PartitionRecord{TopicID: topic, Replicas: []int32{2}, ISR: []int32{2}, Leader: 2, LeaderEpoch: 1, PartitionEpoch: 1})
			}
			if got := <-waiting; got != want {
				t.Errorf("topic deleted %t: got %s, want %s", deleted, got.Name(), want.Name())
			}
		})
	}
}
