package traffic

import (
	"cmp"
	"context"
	"slices"

	"chancery.example/chancery.git/services/base/telemetry"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/quota/clientquota"
	"chancery.example/chancery.git/services/rpc/reportrpc"
)

// topClients is how many clients each metric names.
const topClients = 10

// Provide adds the gateway's part of the reports about clients.
func (r *Registry) Provide(sources *reportrpc.Sources, gateway int32) {
	reportrpc.Provide(sources, report.Connections, func(_ context.Context, q report.ClientsQuery) report.Result[report.Connection] {
		return r.connections(q, gateway)
	})
	reportrpc.Provide(sources, report.Clients, func(_ context.Context, q report.ClientsQuery) report.Result[report.Client] {
		return report.Result[report.Client]{Rows: r.clients(q, func(who report.Identity) report.Identity { return who })}
	})
}

func selects(q *report.ClientsQuery, who report.Identity) bool {
	user := clientquota.User(who.Principal)
	return q.Tenant.Owns(user) && (q.User == "" || q.User == user) && (q.ClientID == "" || q.ClientID == who.ClientID)
}

func (r *Registry) connections(q report.ClientsQuery, gateway int32) (out report.Result[report.Connection]) {
	r.each(func(c report.Connection, open bool) {
		c.Gateway = gateway
		if open && selects(&q, c.Identity) {
			out.Rows = append(out.Rows, c)
		}
	})
	slices.SortFunc(out.Rows, func(a, b report.Connection) int {
		return cmp.Or(q.By.Compare(a.Traffic, b.Traffic), a.Opened.Compare(b.Opened))
	})
	out.Truncate(q.Limit)
	return out
}

// clients sums the connections with the same key.
func (r *Registry) clients(q report.ClientsQuery, key func(report.Identity) report.Identity) (rows []report.Client) {
	index := map[report.Identity]int{}
	r.each(func(c report.Connection, open bool) {
		if !selects(&q, c.Identity) {
			return
		}
		who := key(c.Identity)
		i, ok := index[who]
		if !ok {
			i = len(rows)
			index[who] = i
			rows = append(rows, report.Client{Identity: who})
		}
		rows[i].Add(c.Traffic)
		if open {
			rows[i].Connections++
		}
	})
	return rows
}

// Collect names the heaviest and the slowest clients.
func (r *Registry) Collect(to *telemetry.Scrape) {
	rows := r.clients(report.ClientsQuery{}, func(who report.Identity) report.Identity {
		return report.Identity{Principal: who.Principal, ClientID: who.ClientID}
	})
	rows = slices.DeleteFunc(rows, func(c report.Client) bool { return c.Traffic == report.Traffic{} })
	top := func(by report.Order) []report.Client {
		slices.SortFunc(rows, func(a, b report.Client) int { return by.Compare(a.Traffic, b.Traffic) })
		return rows[:min(len(rows), topClients)]
	}
	for _, c := range top(report.ByBytes) {
		to.FloatGauge("chancery_gateway_top_client_bytes_per_second", "Bytes in and out of the ten heaviest clients in the last minute.",
			c.BytesInPerSecond+c.BytesOutPerSecond, "principal", c.Principal, "client_id", c.ClientID)
	}
	for _, c := range top(report.ByLatency) {
		to.FloatGauge("chancery_gateway_top_client_latency_seconds", "Mean latency of the ten slowest clients in the last minute, without long polls' waits.",
			c.MeanLatencyMs/1000, "principal", c.Principal, "client_id", c.ClientID)
	}
}
