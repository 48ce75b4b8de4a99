package throttle

import (
	"math"
	"testing"
	"time"

	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/lib/metadata"
)

func tenantWith(t *testing.T, key string) (connect func() *Account, now *time.Time) {
	const prefix = "_t4k3x9q-"
	config := func(key, value string) metarecord.Record {
		return &metarecord.ConfigRecord{ResourceType: int8(metadata.ResourceTenant), ResourceName: "acme", Name: key, Value: &value}
	}
	delta, err := metadata.Empty("cluster").Apply(1, 1, config("prefix", prefix), config(key, "1000"))
	if err != nil {
		t.Fatal(err)
	}
	m, now, _ := newManager("broker")
	m.deps.Image = func() metadata.Reader { return delta.Image() }
	return func() *Account { return m.Bind(nil, Identity{Tenant: prefix}) }, now
}

func TestReconnectingStaysWithinTenantLimits(t *testing.T) {
	for key, resource := range map[string]Resource{"produce.byte.rate": Produced, "request.rate": Requests} {
		connect, now := tenantWith(t, key)
		began := *now
		for range 1000 {
			a := connect()
			*now = now.Add(a.ThrottleTime(*now, a.Enqueue(*now, true)))
			a.Charge(*now, resource, 100)
			a.Close()
		}
		if got := 100_000 / now.Sub(began).Seconds(); got < 1000 || got > 1110 {
			t.Errorf("%s: got %.0f a second, want 1000 to 1110", key, got)
		}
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
