package gateway_test

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/gateway/internal/fake"
	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/uuid"
)

func setMirror(c *fake.Cluster, id uuid.UUID, state mirror.State) {
	c.Apply(&metarecord.ConfigRecord{
		ResourceType: mirror.ResourceType, ResourceName: mirror.TopicResource(id), Name: mirror.ValueKey,
		Value: new(mirror.Encode(&mirror.Topic{State: state, Link: "old"})),
	})
}

// The fake node knows nothing of mirrors, so a request that is not held back is written.
func TestProducesWaitForAPromotionOnceAMinute(t *testing.T) {
	t.Parallel()
	c := fake.NewCluster(1)
	at := newClock()
	id := c.AddTopic("a", 1)
	g := serveAt(t, at.now, c, nil)
	k := dial(t, g)
	req := produce(9, "a", 0, batchOf(t, 1, 10, -1))
	req.TimeoutMillis = 30_000
	wantHeld := func(requests ...kmsg.Request) {
		t.Helper()
		k.send(requests...)
		awaitMetric(t, g, "chancery_gateway_requests_in_flight", float64(len(requests)))
		k.silent()
	}

	setMirror(c, id, mirror.Promoting)
	wantHeld(req, req)
	setMirror(c, id, mirror.Sealed)
	k.silent()
	setMirror(c, id, mirror.Promoted)
	wantBaseOffsets(k, 0, 1)

	at.advance(2 * time.Minute)
	setMirror(c, id, mirror.Promoting)
	wantHeld(req)
	at.advance(5 * time.Second)
	wantCode(t, "after the wait", partOf(k.recv().(*kmsg.ProduceResponse)).ErrorCode, errcode.NotEnoughReplicas)
	k.send(req)
	wantBaseOffsets(k, 2)
}

func TestNoBatchOvertakesOneThatOutwaitedAPromotion(t *testing.T) {
	t.Parallel()
	c := fake.NewCluster(1)
	at := newClock()
	id := c.AddTopic("a", 1)
	setMirror(c, id, mirror.Promoting)
	g := serveAt(t, at.now, c, nil)
	k := dial(t, g)
	first := produce(9, "a", 0, sequenced(t, 0))
	second := produce(9, "a", 0, sequenced(t, 1))
	first.TimeoutMillis = 100
	k.send(first)
	awaitMetric(t, g, "chancery_gateway_requests_in_flight", 1)
	at.advance(100 * time.Millisecond)
	wantCode(t, "the first batch", partOf(k.recv().(*kmsg.ProduceResponse)).ErrorCode, errcode.NotEnoughReplicas)
	setMirror(c, id, mirror.Promoted)
	k.send(second)
	wantCode(t, "the second batch", partOf(k.recv().(*kmsg.ProduceResponse)).ErrorCode, errcode.NotEnoughReplicas)
	k.send(first, second)
	wantBaseOffsets(k, 0, 1)
}
