package gateway_test

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/gateway/internal/fake"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/metarecord"
)

// A request that is not flexible, on a connection without a software name, comes from a client that is shown one broker.
const oneBrokerVersion = 7

func TestAPartitionWithoutALeaderStallsNoOthers(t *testing.T) {
	t.Parallel()
	for name, x := range map[string]struct {
		version                int16
		leaderless, recovering bool
	}{
		"no leader":                         {version: 9, leaderless: true},
		"no leader, one broker":             {version: oneBrokerVersion, leaderless: true},
		"a recovering leader":               {version: 9, recovering: true},
		"an unreachable leader, one broker": {version: oneBrokerVersion},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := fake.NewCluster(1, 2)
			id := c.AddTopic("a", 1, 2)
			refuse(c.Node(2), 1<<30, errcode.NetworkException, false)
			if x.leaderless {
				c.Lead("a", 1, -1)
			}
			if x.recovering {
				change := metarecord.NewPartitionChange(id, 1)
				change.LeaderRecoveryState = metarecord.Recovering
				c.Apply(change)
			}
			k := dial(t, serve(t, c, nil))
			healthy := produce(x.version, "a", 0, batchOf(t, 1, 10, -1))
			broken := produce(x.version, "a", 1, batchOf(t, 1, 10, -1))
			broken.TimeoutMillis = int32(2 * limit.Milliseconds())
			k.send(broken, healthy, broken, healthy, metadataOf(7))
			for offset := range int64(2) {
				wantCode(t, "the partition without a leader", partOf(k.recv().(*kmsg.ProduceResponse)).ErrorCode, errcode.NotLeaderOrFollower)
				wantBaseOffsets(k, offset)
			}
			k.recv()
		})
	}
}

// The second batch has been sent before the client knows that the first has failed, and could go to the new leader.
func TestNoBatchOvertakesOneThatFoundNoLeader(t *testing.T) {
	t.Parallel()
	for name, idempotent := range map[string]bool{"read before the failure": false, "idempotent, read after it": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := fake.NewCluster(1)
			at := newClock()
			c.AddTopic("a", 1)
			c.Lead("a", 0, -1)
			g := serveAt(t, at.now, c, nil)
			k := dial(t, g)
			first := produce(9, "a", 0, batchOf(t, 1, 10, -1))
			second := produce(9, "a", 0, batchOf(t, 1, 10, -1))
			first.TimeoutMillis = 100
			if idempotent {
				first.Topics[0].Partitions[0].Records = sequenced(t, 0)
				second.Topics[0].Partitions[0].Records = sequenced(t, 1)
				k.send(first)
			} else {
				k.send(first, second)
			}
			awaitMetric(t, g, "chancery_gateway_requests_in_flight", float64(len(k.sent)))
			at.advance(100 * time.Millisecond)
			wantCode(t, "the first batch", partOf(k.recv().(*kmsg.ProduceResponse)).ErrorCode, errcode.NotLeaderOrFollower)
			c.Lead("a", 0, 1)
			if idempotent {
				k.send(second)
			}
			wantCode(t, "the second batch", partOf(k.recv().(*kmsg.ProduceResponse)).ErrorCode, errcode.NotLeaderOrFollower)
			k.send(first, second)
			wantBaseOffsets(k, 0, 1)
		})
	}
}

func TestAnUnreachableLeaderCostsNoOtherRecordsWithAcksZero(t *testing.T) {
	t.Parallel()
	c := fake.NewCluster(1, 2)
	id := c.AddTopic("a", 1, 2)
	refuse(c.Node(2), 1<<30, errcode.NetworkException, true)
	k := dial(t, serve(t, c, nil))
	healthy := produce(oneBrokerVersion, "a", 0, batchOf(t, 1, 10, -1))
	broken := produce(oneBrokerVersion, "a", 1, batchOf(t, 1, 10, -1))
	healthy.Acks = 0
	broken.Acks = 0
	for _, req := range []kmsg.Request{broken, healthy} {
		k.write(k.frame(req))
		ask[*kmsg.MetadataResponse](k, metadataOf(7))
	}
	if got := c.Node(1).End(id, 0); got != 1 {
		t.Errorf("the healthy partition has %d records, want 1", got)
	}
	// Now a refresh of its metadata tells the client to hold the records back.
	c.Lead("a", 1, -1)
	k.write(k.frame(broken))
	k.closed()
}
