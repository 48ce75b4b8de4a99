package throttle

import (
	"context"
	"log/slog"
	"math"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	controllerv1 "chancery.example/chancery.git/proto/controller/v1"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/quota/tenantusage"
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

func TestAnOpenConnectionFollowsItsTenantsFill(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const prefix = "_t4k3x9q-"
		delta, err := metadata.Empty("cluster").Apply(1, 1, tenantConfig("prefix", prefix), tenantConfig("max.local.bytes", "60000000000"))
		if err != nil {
			t.Fatal(err)
		}
		m, _, _ := newManager("broker")
		m.deps.Image = func() metadata.Reader { return delta.Image() }
		census := new(tenantusage.Census)
		m.deps.Usage = tenantusage.NewMeter(tenantusage.Config{
			ID: 1, Image: m.deps.Image, Logger: slog.New(slog.DiscardHandler),
			Report: func(_ context.Context, req *controllerv1.ReportTenantsRequest) (*controllerv1.ReportTenantsResponse, error) {
				resp, _ := census.Report(time.Now(), delta.Image(), req)
				return resp, nil
			},
		})
		var stored atomic.Int64
		m.deps.Usage.Measure(tenant.LocalBytes, func(add func(string, int64)) { add(prefix+"orders", stored.Load()) })
		m.deps.Usage.Start(t.Context())
		defer m.deps.Usage.Stop(context.Background())

		// The image stays the same throughout, so only the fill can change the connection's limits.
		var a *Account
		for _, step := range []struct{ stored, wantRate float64 }{{1e9, 0}, {54e9, 100e6}, {594e8, 10e6}, {1e9, 0}} {
			stored.Store(int64(step.stored))
			time.Sleep(time.Minute)
			a = m.Bind(a, Identity{Tenant: prefix})
			rate := 0.0
			if f := a.find(Key{Quota: tenant.NearlyFullQuota, Tenant: "acme", Prefix: prefix, Cluster: true}); f != nil {
				rate = f.perSecond
			}
			if rate != step.wantRate {
				t.Errorf("with %.0f bytes stored: got a rate of %.0f, want %.0f", step.stored, rate, step.wantRate)
			}
		}
	})
}

func TestAnOpenConnectionFollowsItsUser(t *testing.T) {
	m, _, _ := newManager("broker")
	a := m.Bind(nil, Identity{User: "before"})
	a = m.Bind(a, Identity{User: "after"})
	if got := a.flows[0].key.Group.User.Name; got != "after" {
		t.Errorf("got the quota of %q, want that of the user who has logged in last", got)
	}
}
