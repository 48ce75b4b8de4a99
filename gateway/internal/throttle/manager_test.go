package throttle

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"time"

	"chancery.example/chancery.git/gateway/internal/fake"
	controllerv1 "chancery.example/chancery.git/proto/controller/v1"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/metarecord"
)

// newManager allows each user to produce 1,000 bytes per second, in a cluster of two gateways.
func newManager(scope string) (m *Manager, now *time.Time, log *strings.Builder) {
	c := fake.NewCluster(1)
	c.AddGateway(1, "")
	c.AddGateway(2, "")
	c.Apply(&metarecord.ClientQuotaRecord{Entity: []metarecord.QuotaEntity{{Type: "user"}}, Key: "producer_byte_rate", Value: 1000})
	now = new(time.Unix(1e9, 0))
	log = new(strings.Builder)
	return New(1, configdef.NewNode(map[string]string{"quota.scope": scope}),
		Deps{Image: c.Image, Now: func() time.Time { return *now }, Logger: slog.New(slog.NewTextHandler(log, nil))}), now, log
}

func TestRequestsDoNotAllocate(t *testing.T) {
	m, now, _ := newManager("cluster")
	var a *Account
	if got := testing.AllocsPerRun(100, func() {
		a = m.Bind(a, Identity{User: "u"})
		a.Charge(*now, Produced, 1)
		a.ThrottleTime(*now, All)
		a.Pause(t.Context(), All)
	}); got != 0 {
		t.Errorf("got %v allocations per request, want 0", got)
	}
}

func TestThrottlingIsLoggedOnceAndForgotten(t *testing.T) {
	m, now, log := newManager("broker")
	a := m.Bind(nil, Identity{User: "u"})
	for range 30 {
		a.Charge(*now, Produced, 20_000)
		a.ThrottleTime(*now, All)
		*now = now.Add(time.Second)
		m.sample(*now)
	}
	if want := "limit=1000 rate=20000 throttle_ms=10000\n"; strings.Count(log.String(), "\n") != 1 || !strings.HasSuffix(log.String(), want) {
		t.Errorf("got the log %q, want one line that ends in %q", log, want)
	}
	rates := m.history.read(*now, Produced, func(who Identity) (string, bool) { return who.User, true }).Rates["u"]
	if len(rates) != 3 || rates[1e9] != 20_000 {
		t.Errorf("got the history %v, want three slots of 20000", rates)
	}
	a.Close()
	m.sample(now.Add(2 * time.Hour))
	if len(m.limiters)+len(m.history.clients) > 0 {
		t.Errorf("got %d limiters and %d histories after two hours, want none", len(m.limiters), len(m.history.clients))
	}
}

func TestLimitsHoldWithoutTheAllocator(t *testing.T) {
	m, now, _ := newManager("cluster")
	elsewhere, _, _ := newManager("cluster")
	id := elsewhere.Bind(nil, Identity{User: "moved"}).flows[0].id
	for _, err := range []error{nil, errors.New("no controller")} {
		m.deps.Allocator = func(context.Context, *controllerv1.ReportQuotasRequest) (*controllerv1.ReportQuotasResponse, error) {
			return &controllerv1.ReportQuotasResponse{Grants: []*controllerv1.QuotaGrant{{Id: id, Share: 0.2, SteadyShare: 0.25}}}, err
		}
		m.report(t.Context())
		*now = now.Add(time.Second)
	}
	for user, want := range map[string]time.Duration{"moved": 40 * time.Second, "new": 20 * time.Second} {
		a := m.Bind(nil, Identity{User: user})
		a.Charge(*now, Produced, 10_000)
		if _, got, _ := a.longest(*now, All); got.Round(time.Second) != want {
			t.Errorf("user %s waits %v for 10 s' worth, want %v", user, got, want)
		}
	}
}

func TestStatusFollowsChangesWithoutRequests(t *testing.T) {
	m, _, _ := newManager("broker")
	m.Bind(nil, Identity{User: "u"}).Close()
	c := fake.NewCluster(1)
	m.deps.Image = c.Image
	if len(m.Matching("", nil, nil)) > 0 {
		t.Errorf("got %+v, want no row for a removed quota", m.Matching("", nil, nil))
	}
	c.Apply(&metarecord.ClientQuotaRecord{Entity: []metarecord.QuotaEntity{{Type: "user"}}, Key: "producer_byte_rate", Value: 5})
	if got := m.Matching("", nil, nil); len(got) != 1 || got[0].Limit != 5 {
		t.Errorf("got %+v, want one row with the limit 5", got)
	}
}
