package reports

import (
	"context"
	"sync"
	"time"

	"chancery.example/chancery.git/gateway/internal/throttle"
	"chancery.example/chancery.git/services/access/mtls"
	"chancery.example/chancery.git/services/base/workers"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/quota/tenantusage"
	"chancery.example/chancery.git/services/rpc/reportrpc"
)

// surveyAge is how long all tenants' scrapes share one survey. With reportrpc.Timeout it is below 15 s, so that a scraper with that
// interval sees no counter go back, whichever gateway answers.
const surveyAge = 10 * time.Second

// tenantTraffic is a report among gateways, with a row for each tenant.
const tenantTraffic report.Kind[report.Query, gatewayTraffic] = "tenant-traffic"

type gatewayTraffic struct {
	Gateway int32         `json:"gateway"`
	Tenant  tenant.Prefix `json:"tenant"`
	tenantusage.Traffic
	Waits []throttle.Wait `json:"waits,omitempty"`
}

func ownTraffic(from *reportrpc.Gatherer, quotas *throttle.Manager) (out report.Result[gatewayTraffic]) {
	waits := quotas.Waits()
	for _, t := range from.Image().Tenants().All() {
		out.Rows = append(out.Rows, gatewayTraffic{from.GatewayID, t.Prefix, from.Usage.Of(t.Prefix).Total(), waits[t.Prefix]})
	}
	return out
}

// survey is what the cluster's services have said about all tenants, under stored names; immutable.
type survey struct {
	traffic  map[tenant.Prefix][]gatewayTraffic
	groups   map[tenant.Prefix][]report.GroupLag
	topics   map[string]report.Rates
	complete bool
}

func takeSurvey(ctx context.Context, from *reportrpc.Gatherer) *survey {
	var traffic report.Result[gatewayTraffic]
	var groups report.Result[report.GroupLag]
	var loads report.Result[report.PartitionLoad]
	var remote []report.PartitionLoad
	ask := []func(){
		func() { traffic = reportrpc.Gather(ctx, from, mtls.Gateway, tenantTraffic, report.Query{}) },
		func() { groups = lag(ctx, request{from: from}, report.LagQuery{}) },
		func() {
			loads, remote = gatherTraffic(ctx, request{from: from}, report.HotPartitions, report.TopicsQuery{})
		},
	}
	workers.Each(len(ask), len(ask), func(i int) { ask[i]() })

	s := &survey{
		traffic:  map[tenant.Prefix][]gatewayTraffic{},
		groups:   map[tenant.Prefix][]report.GroupLag{},
		topics:   map[string]report.Rates{},
		complete: len(traffic.Missing)+len(groups.Missing)+len(loads.Missing) == 0,
	}
	for _, t := range traffic.Rows {
		s.traffic[t.Tenant] = append(s.traffic[t.Tenant], t)
	}
	for _, g := range groups.Rows {
		owner := tenant.PrefixOf(g.Group)
		s.groups[owner] = append(s.groups[owner], g)
	}
	for _, p := range append(loads.Rows, remote...) {
		sum := s.topics[p.Topic]
		sum.Add(p.Rates)
		s.topics[p.Topic] = sum
	}
	return s
}

// surveys keeps the last survey, so that the cost to other services does not grow with the number of scrapes.
type surveys struct {
	take func(context.Context) *survey

	mu    sync.Mutex
	last  *survey
	began time.Time
}

func (s *surveys) recent(ctx context.Context) *survey {
	s.mu.Lock()
	defer s.mu.Unlock()
	if time.Since(s.began) >= surveyAge {
		s.began = time.Now()
		s.last = s.take(context.WithoutCancel(ctx)) // Others use it too, and it has a timeout of its own.
	}
	return s.last
}
