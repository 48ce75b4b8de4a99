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
	"chancery.example/chancery.git/services/kafka/metarecord"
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

func TestReportsBeginWithTheFirstClusterWideLimit(t *testing.T) {
	quota := &metarecord.ClientQuotaRecord{Entity: []metarecord.QuotaEntity{{Type: "user"}}, Key: "producer_byte_rate", Value: 1000}
	for scope, first := range map[string]metarecord.Record{"broker": tenantConfig("prefix", "_t4k3x9q-"), "cluster": quota} {
		synctest.Test(t, func(t *testing.T) {
			m, _, _ := newManager(scope)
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
				t.Errorf("scope %s: got %d reports without a cluster-wide limit, want none", scope, reports.Load())
			}
			c.Apply(first)
			pass(2 * sampleInterval)
			if reports.Load() == 0 {
				t.Errorf("scope %s: got no report from a gateway without clients, want it to ask for the shares", scope)
			}
		})
	}
}
