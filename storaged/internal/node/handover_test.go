package node_test

import (
	"slices"
	"testing"
	"testing/synctest"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/uuid"
)

// aheadOfFollower returns a cluster whose node 1 has acknowledged a record with acks=1 that node 2 cannot fetch.
func aheadOfFollower(t *testing.T, props map[string]string, replicas ...int32) (*cluster, uuid.UUID) {
	c := newCluster(t, 3, props)
	topic := c.topic("t", 1, replicas...)
	c.elect(topic, 1, 1, 2)
	c.set(func() {
		c.cut[2] = true
		c.cut[3] = true
	})
	produce(c.node(1), appendRequest(topic, storage.AcksLeader, batch("may end a fetch that is waiting")))
	synctest.Wait()
	if got := produce(c.node(1), appendRequest(topic, storage.AcksLeader, batch("promised"))).Error; got != errcode.None {
		t.Fatalf("got %s before the handover, want no error", got.Name())
	}
	return c, topic
}

func (c *cluster) appendAcksOne(topic uuid.UUID) chan errcode.Code {
	answer := make(chan errcode.Code, 1)
	c.node(1).Append(appendRequest(topic, storage.AcksLeader, batch("late")), func(r *storage.AppendResult) {
		answer <- r.Partitions[0].Error
	})
	synctest.Wait()
	return answer
}

func TestALeaderUnderNoticePromisesOnlyWhatItsFollowersHave(t *testing.T) {
	// With 3 the high watermark stands still, which must not hold the handover up.
	for _, minISR := range []string{"1", "3"} {
		synctest.Test(t, func(t *testing.T) {
			c, topic := aheadOfFollower(t, map[string]string{"min.insync.replicas": minISR}, 1, 2, 3)
			k := kafka.TopicIDPartition{TopicID: topic}
			c.commit(metadata.NoticeRecord(k, metadata.Stamp{LeaderEpoch: c.partition(topic).LeaderEpoch, Offset: 77}))
			answer := c.appendAcksOne(topic)
			ready := c.node(1).Replicas().ReadyNotices
			if len(answer) != 0 || len(ready()) != 0 {
				t.Fatalf("got %d answers and the ready notices %v while the follower lags, want none", len(answer), ready())
			}
			c.set(func() { c.cut[2] = false })
			if got := <-answer; got != errcode.None {
				t.Errorf("got %s once the follower has the record, want no error", got.Name())
			}
			eventually(t, "the notice is ready", func() bool { return slices.Equal(ready(), []int64{77}) })

			c.set(func() { c.cut[2] = true })
			c.appendAcksOne(topic)
			answer = c.appendAcksOne(topic)
			c.commit(metadata.NoticeRecord(k, metadata.Stamp{}))
			if got := <-c.appendAcksOne(topic); got != errcode.None || len(answer) != 1 {
				t.Errorf("got %s and %d earlier answers after the notice was withdrawn, want no error and one", got.Name(), len(answer))
			}
			c.commit(metadata.NoticeRecord(k, metadata.Stamp{LeaderEpoch: c.partition(topic).LeaderEpoch, Offset: 78}))
			answer = c.appendAcksOne(topic)
			c.elect(topic, 2, 1, 2)
			if got := <-answer; got != errcode.NotLeaderOrFollower {
				t.Errorf("got %s for a record that the successor lacks, want NOT_LEADER_OR_FOLLOWER", got.Name())
			}
		})
	}
}

func TestANodeLeavesOnceItsFollowersHaveWhatItPromised(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, topic := aheadOfFollower(t, nil, 1, 2)
		prepared := make(chan struct{}, 1)
		go func() {
			c.node(1).Replicas().PrepareToLeave(t.Context())
			prepared <- struct{}{}
		}()
		synctest.Wait()
		answer := c.appendAcksOne(topic)
		if len(answer) != 0 || len(prepared) != 0 {
			t.Fatalf("got %d answers and %d ends of the wait while the follower lags, want none", len(answer), len(prepared))
		}
		c.set(func() { c.cut[2] = false })
		<-prepared
		if got := c.node(2).Replicas().Lookup(kafka.TopicIDPartition{TopicID: topic}).View().LogEnd; got < 2 {
			t.Errorf("got %d records on the follower, want both that were acknowledged", got)
		}
		<-answer
	})
}

func TestANodeLeavesOnlyFollowersThatHaveCaughtUpInTheISR(t *testing.T) {
	for name, tt := range map[string]struct {
		bothLag bool
		want    []int32
	}{"one lags": {false, []int32{1, 3}}, "both lag": {true, []int32{1, 2, 3}}} {
		synctest.Test(t, func(t *testing.T) {
			c := newCluster(t, 3, map[string]string{"replica.lag.time.max.ms": "30000"})
			topic := c.topic("t", 1, 1, 2, 3)
			produce(c.node(1), appendRequest(topic, storage.AcksAll, batch("everywhere")))
			c.set(func() {
				c.cut[2] = true
				c.cut[3] = tt.bothLag
			})
			for range 2 {
				<-c.appendAcksOne(topic)
			}
			c.node(1).Replicas().PrepareToLeave(t.Context())
			if got := c.partition(topic).ISR; !slices.Equal(got, tt.want) {
				t.Errorf("%s: got the ISR %v, want %v", name, got, tt.want)
			}
		})
	}
}
