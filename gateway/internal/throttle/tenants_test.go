package throttle

import (
	"math"
	"testing"
	"testing/synctest"
	"time"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/metarecord"
)

func tenantConfig(key, value string) metarecord.Record {
	return &metarecord.ConfigRecord{ResourceType: int8(metadata.ResourceTenant), ResourceName: "acme", Name: key, Value: &value}
}

func tenantWith(t *testing.T, key string) (connect func() *Account, now *time.Time) {
	const prefix = "_t4k3x9q-"
	delta, err := metadata.Empty("cluster").Apply(1, 1, tenantConfig("prefix", prefix), tenantConfig(key, "1000"))
	if err != nil {
		t.Fatal(err)
	}
	m, now, _ := newManager("broker")
	m.deps.Image = func() metadata.Reader { return delta.Image() }
	return func() *Account { return m.Bind(nil, Identity{Tenant: prefix}) }, now
}

func TestReconnectingStaysWithinLimits(t *testing.T) {
	for _, limit := range []string{"produce.byte.rate", "request.rate", "broker", "cluster"} {
		synctest.Test(t, func(t *testing.T) {
			m, _, _ := newManager(limit)
			connect := func() *Account { return m.Bind(nil, Identity{User: "u"}) }
			want := 1000.0
			if limit == "cluster" {
				want /= 2 // There are two gateways and no allocator.
			} else if limit != "broker" {
				connect, _ = tenantWith(t, limit)
			}
			began := time.Unix(1e9, 0)
			sent := 0.0
			time.Sleep(time.Until(began))
			for connect().m.deps.Now = time.Now; time.Since(began) < 30*time.Second && sent < 60_000; sent++ {
				a, _ := connect().AwaitTurn(t.Context(), Arrival{ProduceBytes: 1})
				a.Charge(time.Now(), Produced, 1)
				a.Charge(time.Now(), Requests, 1)
				a.Close()
			}
			if got := sent / time.Since(began).Seconds(); math.Abs(got/want-1) > 0.05 {
				t.Errorf("%s: got %.0f a second, want %v", limit, got, want)
			}
		})
	}
}

func TestColdLimitLeavesLocalReadsAlone(t *testing.T) {
	connect, now := tenantWith(t, "cold.read.byte.rate")
	a := connect()
	a.Charge(*now, ColdRead, 10_000)
	if cold, local, mute := a.AwaitColdRead(t.Context(), 0), a.FetchBytes(), a.ThrottleTime(*now, All); cold != 0 || local != math.MaxInt32 || mute != 0 {
		t.Errorf("got %d cold bytes, %d local bytes and a mute of %v; want 0, unlimited, 0", cold, local, mute)
	}
}
