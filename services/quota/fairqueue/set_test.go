package fairqueue

import (
	"testing"
	"testing/synctest"
	"time"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/kafka/uuid"
)

func TestEachResourceOfANodeHasOneQueueOnceThereAreTenants(t *testing.T) {
	image := metadata.Empty("c")
	s := New(func() *tenant.Set { return image.Tenants() })
	if s.Node(Appends, 1) != nil || (*Set)(nil).Store() != nil {
		t.Error("got a queue without tenants, want none")
	}

	var records []metarecord.Record
	for key, value := range map[string]string{tenant.PrefixKey: "_t4k3x9q-", tenant.ClusterIDKey: uuid.Random().String()} {
		records = append(records, &metarecord.ConfigRecord{ResourceType: int8(metadata.ResourceTenant), ResourceName: "acme", Name: key, Value: &value})
	}
	delta, err := image.Apply(2, 1, records...)
	if err != nil {
		t.Fatal(err)
	}
	image = delta.Image()
	queues := map[*Queue]bool{}
	for _, q := range []*Queue{s.Node(Appends, 1), s.Node(Appends, 1), s.Node(Appends, 2), s.Node(Fetches, 1), s.Store()} {
		queues[q] = true
	}
	if len(queues) != 4 || queues[nil] {
		t.Errorf("got the queues %v, want 4", queues)
	}
}

func TestALargeRecordPausesItsTenantOnlyBesideABusyOne(t *testing.T) {
	for name, c := range map[string]struct {
		bytes     int64
		otherIdle time.Duration
		want      bool
	}{
		"the other is between two requests": {32 << 20, time.Millisecond, true},
		"the other is idle":                 {32 << 20, 2 * shortQueue, false},
		"a small record":                    {1000, time.Millisecond, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			q := queueOf(Appends)
			other := q.Try(Request{Tenant: "b", Bytes: 1000})
			turn := q.Try(Request{Tenant: "a", Bytes: c.bytes})
			time.Sleep(4 * time.Second)
			other.End(other.Bytes)
			time.Sleep(c.otherIdle)
			turn.End(turn.Bytes)
			if paused := q.Try(Request{Tenant: "a", Bytes: 1}) == nil; paused != c.want {
				t.Errorf("%s: got paused=%t, want %t", name, paused, c.want)
			}
			time.Sleep(3 * shortQueue)
			if q.Try(Request{Tenant: "a", Bytes: 1}) == nil {
				t.Errorf("%s: the pause goes on while the other is idle, want it to end", name)
			}
		})
	}
}
