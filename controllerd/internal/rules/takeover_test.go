package rules

import (
	"math"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	controllerv1 "chancery.example/chancery.git/proto/controller/v1"
	"chancery.example/chancery.git/services/extensions/heartbeat"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/internaltopic"
	"chancery.example/chancery.git/services/kafka/uuid"
)

func TestTakeoverTopicKeepsItsIdentity(t *testing.T) {
	id := uuid.Random()
	w := newWorld(t, map[string]string{"takeover.topics": "old:" + id.String() + ":7"})
	w.up(1)
	if got := w.mustCreate(newTopic("old", 2, 1)); got.ID != id || got.Partitions[1].LeaderEpoch != 7 {
		t.Errorf("listed topic has id %s and leader epoch %d, want %s and 7", got.ID, got.Partitions[1].LeaderEpoch, id)
	}
	w.mustCreate(newTopic("new", 1, 1))
	for name, want := range map[string]errcode.Code{"old": errcode.TopicDeletionDisabled, "new": errcode.None} {
		resp := w.apply(w.m.deleteTopics(request{}, &kmsg.DeleteTopicsRequest{Version: 5, TopicNames: []string{name}})).(*kmsg.DeleteTopicsResponse)
		if got := errcode.Code(resp.Topics[0].ErrorCode); got != want {
			t.Errorf("deleting %s: got %s, want %s", name, got.Name(), want.Name())
		}
	}
}

func TestEpochsPassThoseInForeignLogs(t *testing.T) {
	w := newWorld(t, nil)
	w.up(1, 2)
	const coordinator = controllerv1.ServiceKind_SERVICE_KIND_COORDINATOR
	w.beatService(coordinator, 7, w.registerService(coordinator, 7), false)
	name := internaltopic.TransactionShard.Topic()
	topic := w.mustCreate(assigned(name, []int32{1}))
	w.apply(w.m.AssignShards())
	for _, c := range []struct{ node, found, want int32 }{{1, 0, 0}, {2, 40, 0}, {1, math.MaxInt32, 0}, {1, 40, 41}, {1, 40, 41}} {
		w.beat(c.node, func(req *kmsg.BrokerHeartbeatRequest) {
			heartbeat.SetLogs(req, []heartbeat.Log{{TopicIDPartition: kafka.TopicIDPartition{TopicID: topic.ID}, HighestEpoch: c.found}})
		})
		epoch := w.partition(name, 0).LeaderEpoch
		shard := w.m.Image().Shard(internaltopic.TransactionShard, 0)
		if epoch != c.want || shard.Epoch != c.want+1 || shard.Owner != 7 {
			t.Fatalf("%+v: got leader epoch %d and shard %+v, want %d and a shard epoch above it", c, epoch, shard, c.want)
		}
	}
}
