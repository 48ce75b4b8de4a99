package throttle

import (
	"context"
	"fmt"
	"log/slog"
	"math"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	controllerv1 "chancery.example/chancery.git/proto/controller/v1"
	"chancery.example/chancery.git/services/base/lifecycle"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/quota/quotashare"
)

// runManagers runs gateways with a real allocator. The client's limits on request time, fetches and cold reads are all perSecond.
func runManagers(t *testing.T, n int, scope string, perSecond int) (managers []*Manager, client Identity) {
	client = Identity{Tenant: "_t4k3x9q-", User: "_t4k3x9q-u"}
	quota := func(key string, value float64) *metarecord.ClientQuotaRecord {
		return &metarecord.ClientQuotaRecord{Entity: []metarecord.QuotaEntity{{Type: "user", Name: &client.User}}, Key: key, Value: value}
	}
	delta, err := metadata.Empty("cluster").Apply(1, 3,
		tenantConfig("prefix", string(client.Tenant)), tenantConfig("cold.read.byte.rate", fmt.Sprint(perSecond)),
		quota("request_percentage", float64(perSecond)/RequestTime.unit()),
		quota("consumer_byte_rate", float64(perSecond)), quota("producer_byte_rate", float64(perSecond)))
	if err != nil {
		t.Fatal(err)
	}
	var mu sync.Mutex
	var allocator quotashare.Allocator
	allocate := func(_ context.Context, req *controllerv1.ReportQuotasRequest) (*controllerv1.ReportQuotasResponse, error) {
		var usage []quotashare.Usage
		for _, u := range req.Usage {
			usage = append(usage, quotashare.Usage{
				ID: u.Id, Total: u.Total, Recent: float64(u.Recent), Unpaid: float64(u.Unpaid), Active: u.Active, Saturated: u.Saturated,
				Rate: float64(u.Rate), UnsaturatedRate: float64(u.UnsaturatedRate), TurnRate: float64(u.TurnRate), Owed: float64(u.Owed),
				Next: float64(u.Next), NextDue: float64(u.NextDueSeconds),
			})
		}
		mu.Lock()
		defer mu.Unlock()
		grants, learning := allocator.Report(time.Now(), req.GatewayId, usage)
		resp := &controllerv1.ReportQuotasResponse{Learning: learning}
		for _, g := range grants {
			resp.Grants = append(resp.Grants, &controllerv1.QuotaGrant{
				Id: g.ID, Share: float32(g.Share), SteadyShare: float32(g.SteadyShare), Backlog: new(float32(g.Backlog)),
			})
		}
		return resp, nil
	}
	for id := range int32(n) {
		m := New(id, configdef.NewNode(map[string]string{"quota.scope": scope}), Deps{
			Image: func() metadata.Reader { return delta.Image() }, Allocator: allocate, Now: time.Now, Logger: slog.New(slog.DiscardHandler),
		})
		go m.Run(t.Context())
		managers = append(managers, m)
		time.Sleep(37 * time.Millisecond)
	}
	return managers, client
}

func TestReconnectingWithUnknownCosts(t *testing.T) {
	const perSecond, warmUp = 1_000_000, 25 * time.Second
	for _, c := range []struct {
		resource                        Resource
		scope                           string
		gateways, reconnecting, staying int
		cost                            int64
	}{
		{RequestTime, "broker", 1, 3, 0, 20_000},
		{RequestTime, "broker", 1, 3, 3, 20_000},
		{RequestTime, "cluster", 3, 6, 0, 20_000},
		{RequestTime, "cluster", 3, 3, 3, 20_000},
		{ColdRead, "broker", 3, 1, 0, 16_000},
		{ColdRead, "broker", 3, 9, 0, 16_000},
		{ColdRead, "broker", 3, 3, 3, 64_000},
		{ColdRead, "broker", 3, 9, 0, 300_000},
		{ColdRead, "broker", 3, 3, 3, 300_000},
		{ColdRead, "broker", 3, 30, 0, 300_000},
		{ColdRead, "broker", 3, 9, 0, 1_000_000},
	} {
		synctest.Test(t, func(t *testing.T) {
			managers, who := runManagers(t, c.gateways, c.scope, perSecond)
			ctx := t.Context()
			used := make([]atomic.Int64, c.reconnecting+c.staying)
			// Clients that join together read together, so the interval must span many rounds.
			measured := 20*time.Second + 30*time.Second*time.Duration(len(used))*time.Duration(c.cost)/perSecond
			from := time.Now().Add(warmUp)
			for i := range used {
				go func() {
					var a *Account
					for lifecycle.Sleep(ctx, 5*time.Millisecond+time.Duration(i)*time.Microsecond) == nil {
						a = managers[i%c.gateways].Bind(a, who)
						if a.TakesTurns(Arrival{}) {
							a, _ = a.AwaitTurn(ctx, Arrival{})
						}
						if c.resource == ColdRead && a.AwaitColdRead(ctx, 250*time.Millisecond) == 0 {
							continue
						}
						a.Charge(time.Now(), c.resource, c.cost)
						if time.Now().After(from) {
							used[i].Add(c.cost)
						}
						if i < c.reconnecting {
							a.Close()
							a = nil
						}
						for muted := true; muted; {
							muted = a.Pause(ctx, All)
						}
					}
				}()
			}
			time.Sleep(warmUp + measured)
			total := 0.0
			least := 1.0
			for i := range used {
				part := float64(used[i].Load()) / measured.Seconds() / perSecond
				total += part
				least = min(least, part*float64(len(used)))
			}
			t.Logf("%+v: %.3f of the limit", c, total)
			if math.Abs(total-1) > 0.05 || least < 0.25 {
				t.Errorf("%+v: got %.3f of the limit, one client %.2f of an equal part; want 1 and at least 0.25", c, total, least)
			}
		})
	}
}
