package throttle

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"chancery.example/chancery.git/gateway/internal/fake"
	controllerv1 "chancery.example/chancery.git/proto/controller/v1"
)

// pass lets fake time pass.
func pass(d time.Duration) {
	<-time.After(d)
	synctest.Wait()
}

func TestAGatewayWithoutClientsHasTheSharesWhenTheyMoveToIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, _, _ := newManager("cluster")
		elsewhere, _, _ := newManager("cluster")
		id := elsewhere.Bind(nil, Identity{User: "moved"}).flows[0].id
		var away atomic.Bool
		m.deps.Now = time.Now
		m.deps.Allocator = func(context.Context, *controllerv1.ReportQuotasRequest) (*controllerv1.ReportQuotasResponse, error) {
			if away.Load() {
				return nil, errors.New("no controller")
			}
			return &controllerv1.ReportQuotasResponse{Grants: []*controllerv1.QuotaGrant{{Id: id, Share: 0.1, SteadyShare: 0.1}}}, nil
		}
		go m.Run(t.Context())
		pass(time.Second)
		away.Store(true)
		pass(time.Second)
		a := m.Bind(nil, Identity{User: "moved"})
		a.Charge(time.Now(), Produced, 10_000)
		if _, got, _ := a.longest(time.Now(), All); got.Round(time.Second) != 100*time.Second {
			t.Errorf("a connection with a tenth of the quota waits %v for 10 s' worth, want 100 s", got)
		}
	})
}

func TestReportsBeginWithTheFirstTenant(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, _, _ := newManager("broker")
		c := fake.NewCluster(1)
		var reports atomic.Int64
		m.deps.Image = c.Image
		m.deps.Now = time.Now
		m.deps.Allocator = func(context.Context, *controllerv1.ReportQuotasRequest) (*controllerv1.ReportQuotasResponse, error) {
			reports.Add(1)
			return nil, nil
		}
		go m.Run(t.Context())
		pass(5 * time.Second)
		if reports.Load() != 0 {
			t.Errorf("got %d reports without a cluster-wide limit, want none", reports.Load())
		}
		c.Apply(tenantConfig("prefix", "_t4k3x9q-"))
		pass(2 * sampleInterval)
		if reports.Load() == 0 {
			t.Error("got no report from a gateway without clients, want it to ask for the tenant's shares")
		}
	})
}
