package node_test

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka/uuid"
)

func followerRead(topic uuid.UUID, offset int64, maxWaitMs int32) *storage.FetchRequest {
	req := fetchRequest(topic, offset)
	req.RackID = "here"
	req.MaxWaitMs = maxWaitMs
	return req
}

func TestAFollowersConsumerGetsARecordAtOnce(t *testing.T) {
	for _, isolation := range []int8{storage.ReadUncommitted, storage.ReadCommitted} {
		synctest.Test(t, func(t *testing.T) {
			c := newCluster(t, 3, nil)
			topic := c.topic("a", 1, 1, 2, 3)
			// The longest pause is one in which only the waiting fetch shows that there is a consumer.
			for offset, quiet := range []time.Duration{time.Second, 70 * time.Millisecond, 30 * time.Second} {
				req := followerRead(topic, int64(offset), 60000)
				req.Isolation = isolation
				arrived := make(chan []string)
				go func() { arrived <- values(t, fetch(t, c.node(2), req)) }()
				pass(quiet)
				sent := time.Now()
				produce(c.node(1), appendRequest(topic, storage.AcksAll, batch("x")))
				if got, took := <-arrived, time.Since(sent); len(got) != 1 || took > 10*time.Millisecond {
					t.Errorf("isolation %d, after %v: got %q after %v, want the record within 10ms", isolation, quiet, got, took)
				}
			}
		})
	}
}

func TestAFollowersFirstConsumerSeesWhatWasAcknowledged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		topic := c.topic("a", 1, 1, 2, 3)
		pass(time.Second)
		produce(c.node(1), appendRequest(topic, storage.AcksAll, batch("x")))
		synctest.Wait()
		asked := time.Now()
		got := fetch(t, c.node(2), followerRead(topic, 0, 0))
		if took := time.Since(asked); got.HighWatermark != 1 || !slices.Equal(values(t, got), []string{"x"}) || took > 10*time.Millisecond {
			t.Errorf("got %+v after %v, want the record and high watermark 1 within 10ms", got, took)
		}
	})
}

func TestAFollowersFirstConsumerDoesNotWaitLongForAStuckHighWatermark(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		topic := c.topic("a", 1, 1, 2, 3)
		c.set(func() { c.cut[3] = true })
		pass(time.Second)
		produce(c.node(1), appendRequest(topic, storage.AcksLeader, batch("x")))
		synctest.Wait()
		asked := time.Now()
		for range 3 {
			if got := fetch(t, c.node(2), followerRead(topic, 0, 0)); got.HighWatermark != 0 || got.Records.Len() > 0 {
				t.Errorf("got %+v, want nothing that is not committed", got)
			}
		}
		if took := time.Since(asked); took > 250*time.Millisecond {
			t.Errorf("three fetches took %v, want one wait of 250ms at most", took)
		}
	})
}

func TestOnlyFollowersWithConsumersFetchTheHighWatermark(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const records = 20
		c := newCluster(t, 3, nil)
		topic := c.topic("a", 1, 1, 2, 3)
		rounds := func() int64 {
			fetches := &c.node(1).Replicas().Env().Metrics.FollowerFetches
			produce(c.node(1), appendRequest(topic, storage.AcksAll, batch("x")))
			synctest.Wait()
			before := fetches.Load()
			for range records {
				produce(c.node(1), appendRequest(topic, storage.AcksAll, batch("x")))
				synctest.Wait()
			}
			return fetches.Load() - before
		}
		pass(time.Second)
		without := rounds()
		fetch(t, c.node(2), followerRead(topic, 0, 0))
		with := rounds()
		pass(time.Minute)
		if after := rounds(); without != 2*records || with != 3*records || after != without {
			t.Errorf("got %d fetches without a consumer, %d with one and %d after it left; want %d, %d and %d", without, with, after, 2*records, 3*records, 2*records)
		}
	})
}
