package console

import (
	"context"
	"maps"
	"slices"
	"time"

	"chancery.example/chancery.git/services/admin/diagnose"
	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/report"
)

// topRows is the length of the rankings on the health page.
const topRows = 6

func loadReport[Q report.Querier, T any](r *request, kind report.Kind[Q, T], q Q) *panel[report.Result[T]] {
	return load(r, func(admin *kafkaadmin.Admin) (report.Result[T], error) {
		return kind.Get(r.Context(), admin.Client(), q)
	})
}

// lacks reports whether a part of a report, or all of it, has not arrived.
func lacks[T any](p *panel[report.Result[T]]) bool { return p.Err != nil || len(p.Value.Missing) > 0 }

func (r *request) loadDiagnosis(timeout time.Duration, o diagnose.Options) *panel[*diagnose.Diagnosis] {
	o.Tenants = r.tenants
	return load(r, func(admin *kafkaadmin.Admin) (*diagnose.Diagnosis, error) {
		ctx, cancel := context.WithTimeout(r.Context(), timeout)
		defer cancel()
		return diagnose.Run(ctx, admin.Client(), o)
	})
}

// service is a tile of the health page.
type service struct {
	Title, Icon string
	Instances   []report.Service
	Running     int
}

func listServices(ctx context.Context, admin *kafkaadmin.Admin) (services []service, _ error) {
	ctx, cancel := context.WithTimeout(ctx, sideTimeout)
	defer cancel()
	all, err := report.Services.Get(ctx, admin.Client(), report.Query{})
	if err != nil {
		return nil, err
	}
	// Without an active controller nothing is fenced, so dead processes would show as running.
	if _, err := admin.Quorum(ctx); err != nil {
		return nil, err
	}
	cluster, err := admin.Cluster(ctx)
	if err != nil {
		return nil, err
	}
	for _, n := range cluster.Nodes {
		all.Rows = append(all.Rows, report.Service{Kind: "node", ID: n.ID, Fenced: n.Fenced})
	}
	for _, tile := range []struct{ kind, title, icon string }{
		{metadata.Gateway.String(), "Gateways", "gateways"},
		{"node", "Storage nodes", "nodes"},
		{metadata.Coordinator.String(), "Coordinators", "transactions"},
		{metadata.Tiering.String(), "Tiering", "tiering"},
	} {
		instances := lists.Filter(all.Rows, func(s report.Service) bool { return s.Kind == tile.kind })
		running := lists.Filter(instances, func(s report.Service) bool { return !s.Fenced && !s.Avoided && !s.Stopping })
		if len(instances) > 0 {
			services = append(services, service{tile.title, tile.icon, instances, len(running)})
		}
	}
	return services, nil
}

// health is the console's home page: the findings of a diagnosis, the running services, traffic, and the groups and partitions that
// stand out. Each panel loads by itself, so the page opens even if parts of the cluster are down.
func health(r *request) (*page, error) {
	diagnosis := r.loadDiagnosis(requestTimeout, diagnose.Options{})
	throughput := loadReport(r, report.Throughput, report.ThroughputQuery{})
	services := load(r, func(admin *kafkaadmin.Admin) ([]service, error) { return listServices(r.Context(), admin) })
	loads := load(r, func(admin *kafkaadmin.Admin) (report.Result[report.Gateway], error) {
		ctx, cancel := context.WithTimeout(r.Context(), sideTimeout)
		defer cancel()
		return report.Gateways.Get(ctx, admin.Client(), report.HistoryQuery{History: true})
	})
	r.loading.Wait()
	data := fields{"Cluster": r.console.deps.ClusterID(), "Diagnosis": diagnosis, "Throughput": throughput, "Services": services}
	data["LagIncomplete"] = diagnosis.Value == nil || diagnosis.Value.LagsIncomplete
	data["HotIncomplete"] = diagnosis.Value == nil || diagnosis.Value.LoadsIncomplete
	if samples := lists.Flat(loads.Value.Rows, func(g report.Gateway) []report.GatewaySample { return g.History }); len(samples) > 0 {
		data["Plots"] = []*plot{plotLatency(samples), plotErrors(samples)}
		data["Unplotted"] = loads.Value.Missing
	}
	if d := diagnosis.Value; d != nil {
		// The counts are of what the pages Topics and Groups list.
		topics := lists.Filter(d.Examined, func(t kafkaadmin.Topic) bool { return !t.Internal })
		groups := lists.Filter(d.Lags, func(g report.GroupLag) bool { return !kafkaadmin.Unlisted(g.Group) })
		data["Topics"] = len(topics)
		data["Groups"] = len(groups)
		data["Partitions"] = lists.Sum(topics, func(t kafkaadmin.Topic) int { return t.PartitionCount })
		data["Lag"] = groups[:min(len(groups), topRows)]
		data["Hot"] = d.Loads[:min(len(d.Loads), topRows)]
	}
	return &page{Template: "health", Title: "Health", Data: data}, nil
}

// plotLatency shows the slowest gateway of each moment, because percentiles cannot be added up.
func plotLatency(samples []report.GatewaySample) *plot {
	p := newPlot("Produce latency at the slowest gateway", "ms", "p99", "Median")
	p.LegendBelow = true
	for _, s := range samples {
		p.include(s.Time)
		if s.ProduceP99Seconds > 0 {
			p.raise(s.Time, 1000*s.ProduceP99Seconds, 1000*s.ProduceP50Seconds)
		}
	}
	return p
}

// namedErrors is how many of the most frequent errors have lines of their own.
const namedErrors = 3

func plotErrors(samples []report.GatewaySample) *plot {
	sums := map[string]float64{}
	for _, s := range samples {
		for name, rate := range s.ErrorsPerSecond {
			sums[name] += rate
		}
	}
	names := slices.Sorted(maps.Keys(sums))
	slices.SortStableFunc(names, by(func(name string) float64 { return -sums[name] }))
	names = names[:min(len(names), namedErrors)]
	p := newPlot("Errors in responses", "/s", append([]string{"All"}, names...)...)
	p.LegendBelow = true
	for _, s := range samples {
		rates := lists.Map(names, func(name string) float64 { return s.ErrorsPerSecond[name] })
		p.add(s.Time, append([]float64{errorRate(&s.GatewayLoad)}, rates...)...)
	}
	return p
}
