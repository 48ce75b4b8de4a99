package node_test

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/errcode"
)

func TestAResultSaysWhenItWasRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, nil)
		req := fetchRequest(c.topic("a", 1, 1), 0)
		req.MinBytes = 1
		req.MaxWaitMs = 2000
		for cancelAfter, want := range map[time.Duration]time.Duration{time.Second: time.Second, time.Minute: 2 * time.Second} {
			ctx, cancel := context.WithTimeout(t.Context(), cancelAfter)
			res, err := c.node(1).Fetch(ctx, req)
			cancel()
			if err != nil || res.Waited != want || res.Interrupted != (cancelAfter == want) {
				t.Errorf("with a cancel after %v: got %+v and the error %v, want it read after %v", cancelAfter, res, err, want)
			}
		}
	})
}

func TestWhatReadersShareCountsAsRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, nil)
		topic := c.topic("a", 1, 1)
		req := fetchRequest(topic, 0)
		req.Partitions[0].SharedBytes = 700
		fetch(t, c.node(1), req)
		set := c.node(1).Replicas()
		m := set.Env().Metrics
		partition := &set.Lookup(kafka.TopicIDPartition{TopicID: topic}).Activity
		if got := []int64{m.BytesOut.Load(), m.SharedBytes.Load(), partition.BytesOut.Load()}; !slices.Equal(got, []int64{700, 700, 700}) {
			t.Errorf("got %v as the node's bytes out, its shared bytes and the partition's bytes out, want 700 each", got)
		}
	})
}

func TestConsumerSession(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, nil)
		topic := c.topic("a", 3, 1)
		write := func(partition int32) {
			req := appendRequest(topic, storage.AcksAll, batch("x"))
			req.Partitions[0].Partition = partition
			produce(c.node(1), req)
		}
		session := storage.FetchSession{ID: 7}
		ask := func(listed ...int32) (*storage.FetchResult, error) {
			req := fetchRequest(topic, 0)
			position := req.Partitions[0]
			req.Session = new(session)
			req.MinBytes = 1
			req.MaxWaitMs = 60_000
			req.Partitions = nil
			for _, position.Partition = range listed {
				req.Partitions = append(req.Partitions, position)
			}
			session.Epoch++
			session.Forgotten = nil
			return c.node(1).Fetch(t.Context(), req)
		}
		expect := func(listed, want []int32, after time.Duration) {
			t.Helper()
			began := time.Now()
			res, err := ask(listed...)
			if err != nil || !res.InSession {
				t.Fatalf("got %+v, %v; want a result in the session", res, err)
			}
			defer res.Release()
			var got []int32
			for _, p := range res.Partitions {
				got = append(got, p.Partition)
			}
			if !slices.Equal(got, want) || time.Since(began) != after {
				t.Fatalf("got the partitions %v after %s, want %v after %s", got, time.Since(began), want, after)
			}
		}
		expect([]int32{0, 1, 2}, []int32{0, 1, 2}, time.Minute)
		expect(nil, nil, time.Minute)
		time.AfterFunc(time.Second, func() { write(1) })
		expect([]int32{2}, []int32{2, 1}, time.Second)
		write(0)
		write(2)
		expect([]int32{2}, []int32{2, 0}, 0)
		write(0)
		session.Forgotten = []kafka.TopicIDPartition{{TopicID: topic}}
		expect(nil, nil, time.Minute)
		pass(time.Minute)
		if _, err := ask(); errcode.Of(err) != errcode.FetchSessionIdNotFound {
			t.Fatalf("got %v after an idle minute, want FETCH_SESSION_ID_NOT_FOUND", err)
		}
	})
}

func TestASessionIsUnchangedOnlyWhileItsFetchHasNothingToTell(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, nil)
		topic := c.topic("a", 1, 1)
		write := func() { produce(c.node(1), appendRequest(topic, storage.AcksAll, batch("x"))) }
		nothing := func() {}
		for epoch, step := range []struct {
			name           string
			offset         int64
			before, during func()
			want           bool
		}{
			{"a new partition", 0, nothing, nothing, false},
			{"no change", 0, nothing, nothing, true},
			{"a record that is held back", 0, nothing, write, false},
			{"a record between two fetches", 1, write, nothing, false},
			{"all was told", 2, nothing, nothing, true},
		} {
			step.before()
			req := fetchRequest(topic, step.offset)
			req.Session = &storage.FetchSession{ID: 7, Epoch: int32(epoch)}
			req.MinBytes = 1 << 20
			req.MaxWaitMs = 1000
			go func() {
				res, _ := c.node(1).Fetch(t.Context(), req)
				res.Release()
			}()
			synctest.Wait()
			step.during()
			res, err := c.node(1).Fetch(t.Context(), &storage.FetchRequest{ReplicaID: storage.ConsumerReplicaID, CheckedSessions: []uint64{7, 8}})
			if err != nil || slices.Equal(res.UnchangedSessions, []uint64{7}) != step.want {
				t.Errorf("%s: got %+v and the error %v, want unchanged=%t", step.name, res, err, step.want)
			}
			pass(2 * time.Second)
		}
	})
}
