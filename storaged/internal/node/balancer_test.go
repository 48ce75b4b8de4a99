package node_test

import (
	"context"
	"errors"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	storagev1 "chancery.example/chancery.git/proto/storage/v1"
	tieringv1 "chancery.example/chancery.git/proto/tiering/v1"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/extensions/balance"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/services/rpc/storagerpc"
	"chancery.example/chancery.git/services/rpc/tieringclient"
)

// markRecord sets the mark of a topic's first partition, or removes it for nil.
func markRecord(topic uuid.UUID, mark *balance.Mark) metarecord.Record {
	r := &metarecord.ConfigRecord{ResourceType: balance.ResourceType, ResourceName: balance.MovesResource, Name: balance.MarkKey(kafka.TopicIDPartition{TopicID: topic})}
	if mark != nil {
		r.Value = new(mark.String())
	}
	return r
}

// addSecond has the balancer add node 2 to a partition of node 1.
func (c *cluster) addSecond(topic uuid.UUID) { c.addSecondFor(topic, balance.Even) }

func (c *cluster) addSecondFor(topic uuid.UUID, goal balance.Goal) {
	change := metarecord.NewPartitionChange(topic, 0)
	change.Replicas = []int32{1, 2}
	change.AddingReplicas = []int32{2}
	c.commit(change, markRecord(topic, &balance.Mark{To: change.Replicas, Goal: goal, Urgency: balance.Low}))
}

const tenthOfAMiB = 100 << 10

// write appends records of a tenth of a MiB with acks=all.
func (c *cluster) write(topic uuid.UUID, records int) {
	c.t.Helper()
	for range records {
		if r := produce(c.node(1), appendRequest(topic, storage.AcksAll, batch(strings.Repeat("x", tenthOfAMiB)))); r.Error != errcode.None {
			c.t.Fatalf("got %v, want no error", r.Error)
		}
	}
}

// Producers write four times what either node may copy, and no fake time passes unless somebody waits.
func TestMoveOfABusyPartitionEndsUnnoticed(t *testing.T) {
	for _, ceiling := range []string{"leader.replication.throttled.rate", "follower.replication.throttled.rate"} {
		synctest.Test(t, func(t *testing.T) {
			c := newCluster(t, 2, map[string]string{ceiling: "1048576", "min.insync.replicas": "2"})
			topic := c.topic("a", 1, 1)
			c.write(topic, 100)
			c.addSecond(topic)
			began := time.Now()
			for !sameSet(c.partition(topic).ISR, 1, 2) && time.Since(began) < 15*time.Second {
				before := time.Now()
				c.write(topic, 4)
				if time.Since(before) > 0 || c.node(1).Replicas().All()[0].View().UnderReplicated {
					t.Fatalf("%s: appends waited %v for the new replica, or it counts as under-replicated", ceiling, time.Since(before))
				}
				pass(100 * time.Millisecond)
			}
			if took := time.Since(began); took < 4*time.Second || took >= 15*time.Second {
				t.Fatalf("%s: the ISR is %v after %v, want both nodes after about 10 s", ceiling, c.partition(topic).ISR, took)
			}
			c.write(topic, 1)
			if !slices.Equal(c.everything(1, topic), c.everything(2, topic)) {
				t.Errorf("%s: the logs differ", ceiling)
			}
		})
	}
}

// store has every record, unless it is away.
type store struct{ away bool }

func (s store) Read(context.Context, *tieringv1.ReadRequest) (*storagerpc.TierRead, error) {
	if s.away {
		return nil, errors.New("connection refused")
	}
	return &storagerpc.TierRead{Records: storage.Records{Buffers: batch("remote")}}, nil
}

func (store) FindEnd(context.Context, *tieringv1.FindEndRequest) (*tieringv1.FindEndResponse, error) {
	return &tieringv1.FindEndResponse{}, nil
}

func (s store) Confirm(_ context.Context, req *tieringv1.ConfirmRequest) tieringclient.Confirmation {
	if s.away {
		return tieringclient.Confirmation{Offset: req.GetFromOffset()}
	}
	return tieringclient.Confirmation{Offset: req.GetEndOffset(), Presence: tieringclient.Present}
}

func (store) FindOffset(context.Context, *tieringv1.FindOffsetRequest) (*tieringv1.FindOffsetResponse, error) {
	return &tieringv1.FindOffsetResponse{}, nil
}

func TestAddedReplicaSkipsTheRemotePart(t *testing.T) {
	// The log has a remote segment of 10 records, and an active one with the rest.
	for name, test := range map[string]struct {
		rest          int
		away, uploads bool
		start, rolled int
		waitsAtLeast  time.Duration
		goal          balance.Goal
	}{
		"a small rest is copied":   {rest: 1, start: 10},
		"a large rest is uploaded": {rest: 9, uploads: true, start: 19, rolled: 1},
		"the upload never comes":   {rest: 9, start: 10, rolled: 1, waitsAtLeast: 45 * time.Second},
		"a rebuild does not wait":  {rest: 9, start: 10, goal: balance.Rebuild},
		"the store is away":        {rest: 9, away: true, start: 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			c := newTieredCluster(t, 2, nil, store{test.away})
			topic := tieredTopic(c, 1)
			for key, value := range map[string]string{"local.retention.ms": "3600000", "internal.segment.bytes": "1048576"} {
				c.commit(&metarecord.ConfigRecord{ResourceType: 2, ResourceName: "tiered", Name: key, Value: &value})
			}
			c.write(topic, 10+test.rest)
			upload := func() {
				segments := describeTier(t, c.node(1), topic).GetSegments()
				updateTier(t, c.node(1), topic, func(q *storagev1.UpdateTierPartition) { q.RemoteEndOffset = segments[len(segments)-1].GetBaseOffset() })
			}
			upload()
			began := time.Now()
			c.addSecondFor(topic, test.goal)
			eventually(t, name, func() bool {
				if test.uploads {
					upload()
				}
				return sameSet(c.partition(topic).ISR, 1, 2)
			})
			start := c.node(2).Replicas().All()[0].View().LocalStart
			segments := len(describeTier(t, c.node(1), topic).GetSegments())
			took := time.Since(began)
			if start != int64(test.start) || segments != 2+test.rolled || took < test.waitsAtLeast || took > test.waitsAtLeast+5*time.Second {
				t.Errorf("%s: the replica starts at %d after %v, and the leader has %d segments; want %+v", name, start, took, segments, test)
			}
		})
	}
}

func TestMarkMovesAReplicaBetweenDirectories(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 0, map[string]string{"leader.replication.throttled.rate": "1048576"})
		n, dirs := twoDirs(t, c, nil)
		topic := c.topic("a", 1, 1)
		c.write(topic, 50)
		from, to := where(t, n, "a", dirs)
		target := n.Replicas().Dirs()[slices.Index(dirs, to)].ID()
		assign := func(dir uuid.UUID) {
			change := metarecord.NewPartitionChange(topic, 0)
			change.Directories = []uuid.UUID{dir}
			c.commit(change)
		}
		await := func(what string, want map[string]string) {
			t.Helper()
			eventually(t, what, func() bool { return maps.Equal(described(t, n, "a"), want) })
		}
		assign(n.Replicas().All()[0].Dir().ID())
		mark := &balance.Mark{To: []int32{1}, Dir: &balance.DirMove{Node: 1, ID: target.String()}}
		c.commit(markRecord(topic, mark))
		await("the copy", map[string]string{from: "present", to: "future"})
		c.commit(markRecord(topic, nil))
		await("the copy to go with its mark", map[string]string{from: "present"})

		c.commit(markRecord(topic, mark))
		eventually(t, "the node to ask for the directory", func() bool { return c.placed(topic) == target })
		assign(target)
		c.commit(markRecord(topic, nil))
		pass(time.Minute)
		await("the replica to stay moved", map[string]string{to: "present"})
		if got := len(c.everything(1, topic)); got != 50 {
			t.Errorf("%d records after the move, want 50", got)
		}
	})
}

func TestAMoveIsChargedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 2, nil)
		topic := c.topic("a", 1, 1)
		expect := func(when string, counts int32) {
			t.Helper()
			for id, dir := range c.dirs {
				if got, _ := c.charged.Load(filepath.Join(dir, "a-0")); got != (id == counts) {
					t.Errorf("%s: node %d is charged: %v; want only node %d", when, id, got, counts)
				}
			}
		}
		c.addSecond(topic)
		expect("during the move", 1)
		eventually(t, "the copy", func() bool { return sameSet(c.partition(topic).ISR, 1, 2) })
		change := metarecord.NewPartitionChange(topic, 0)
		change.Replicas = []int32{2}
		change.ISR = []int32{2}
		change.AddingReplicas = []int32{}
		change.Leader = 2
		c.commit(change)
		expect("after it", 2)
	})
}
