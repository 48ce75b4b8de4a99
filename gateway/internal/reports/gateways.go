package reports

import (
	"cmp"
	"context"
	"slices"
	"time"

	"chancery.example/chancery.git/gateway/internal/load"
	"chancery.example/chancery.git/services/access/mtls"
	"chancery.example/chancery.git/services/base/workers"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/acl"
	"chancery.example/chancery.git/services/kafka/internaltopic"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/rpc/reportrpc"
)

// This file has the reports on the gateways and their load, and on saturations: the resources, anywhere in the cluster, for which clients
// are waiting.

// explainTimeout is what the second step of saturations gets if a silent gateway has used up the first. Clients wait for five seconds.
const explainTimeout = 500 * time.Millisecond

// names is empty for all but the operator: the names of hosts are not for every client.
func (r request) names() report.Names {
	if !r.isOperator() {
		return nil
	}
	return report.NamesOf(registered(r.from.Image(), metadata.Gateway))
}

func gatewayNames(_ context.Context, r request, _ report.Query) (report.Result[report.Names], error) {
	out := report.Result[report.Names]{Rows: []report.Names{}}
	if r.isOperator() {
		out.Rows = append(out.Rows, r.names())
	}
	return out, nil
}

func gateways(ctx context.Context, r request, q report.HistoryQuery) (report.Result[report.Gateway], error) {
	parts := reportrpc.Gather(ctx, r.from, mtls.Gateway, report.Gateways, q)
	answers := map[int32]report.Gateway{}
	for _, part := range parts.Rows {
		answers[part.ID] = part
	}
	out := report.Result[report.Gateway]{Rows: []report.Gateway{}, Gaps: parts.Gaps}
	all := registered(r.from.Image(), metadata.Gateway)
	names := report.NamesOf(all)
	for _, s := range all {
		out.Rows = append(out.Rows, report.Gateway{
			ID: s.ID, Name: names.Of(s.ID), Host: s.Host, Zone: s.Rack, Version: s.Version, Address: s.Address, Pool: s.Pool,
			State: stateOf(s, &parts.Gaps), GatewayLoad: answers[s.ID].GatewayLoad, History: answers[s.ID].History,
		})
	}
	slices.SortFunc(out.Rows, func(a, b report.Gateway) int { return cmp.Or(cmp.Compare(a.Host, b.Host), cmp.Compare(a.ID, b.ID)) })
	return out, nil
}

func stateOf(s report.Service, gaps *report.Gaps) string {
	switch {
	case s.Avoided:
		return report.GatewayAvoided
	case s.Fenced:
		return report.GatewayFenced
	case s.Stopping:
		return report.GatewayStopping
	case gaps.IsSilent(metadata.Member{Kind: metadata.Gateway, ID: s.ID}.String()):
		return report.GatewaySilent
	}
	return report.GatewayRunning
}

// saturations makes report.Saturations in two steps. It asks the gateways what has delayed their clients, and only if anything has, it asks
// storage nodes and tiering instances for their load, by which load.Explain finds the causes. A client without the right gets no rows and
// no error, because pages and commands ask for this report beside what their user has asked for.
func saturations(ctx context.Context, r request, q report.Query) (report.Result[report.Saturation], error) {
	out := report.Result[report.Saturation]{Rows: []report.Saturation{}}
	if !r.Access.Allows(acl.Describe, acl.Cluster, acl.ClusterName) {
		return out, nil
	}
	ctx, cancel := context.WithTimeout(ctx, reportrpc.Timeout+explainTimeout)
	defer cancel()
	delays := reportrpc.Gather(ctx, r.from, mtls.Gateway, load.Delays, q)
	out.Gaps = delays.Gaps
	if len(delays.Rows) == 0 {
		return out, nil
	}
	facts := load.Facts{Delays: delays.Rows, Names: r.names()}
	ask := []func(){
		func() {
			facts.Nodes = reportrpc.Gather(ctx, r.from, mtls.Storage, report.InstanceLoads, report.Query{}).Rows
		},
		func() {
			facts.Tiers = reportrpc.Gather(ctx, r.from, mtls.Tiering, report.InstanceLoads, report.Query{}).Rows
		},
	}
	workers.Each(len(ask), len(ask), func(i int) { ask[i]() })
	tenants := r.from.Image().Tenants()
	out.Rows = r.revealCauses(load.Explain(facts), func(prefix tenant.Prefix) string {
		if t := tenants.Get(prefix); t != nil {
			return t.Name
		}
		return ""
	})
	return out, nil
}

// revealCauses gives a tenant only the kinds of resources that it uses. Even its own share would tell it how much others use.
func (v Viewer) revealCauses(causes []load.Cause, nameOf func(tenant.Prefix) string) []report.Saturation {
	rows := []report.Saturation{}
	for _, c := range causes {
		heaviest, share := c.Heaviest()
		_, uses := c.Usage[v.Tenant]
		row := report.Saturation{Resource: c.Resource, Seconds: c.Seconds}
		switch {
		case v.Tenant == "":
			row = c.Saturation
			row.HeaviestTenant = nameOf(heaviest)
			row.HeaviestShare = share
		case !uses:
			continue
		case heaviest == v.Tenant:
			row.HeaviestTenant = nameOf(heaviest)
		}
		rows = append(rows, row)
	}
	key := func(s *report.Saturation) [2]string { return [2]string{string(s.Resource), s.Instance} }
	return merge(rows, key, func(into, from *report.Saturation) {
		into.Seconds = max(into.Seconds, from.Seconds)
		into.HeaviestTenant = cmp.Or(into.HeaviestTenant, from.HeaviestTenant)
	})
}

// gatherTraffic returns what the storage nodes have counted, and apart from it what gateways have read from the remote tier.
func gatherTraffic[Q report.Querier, T any](ctx context.Context, r request, kind report.Kind[Q, T], q Q) (local report.Result[T], remote []T) {
	var fromGateways report.Result[T]
	ask := []func(){func() { local = reportrpc.Gather(ctx, r.from, mtls.Storage, kind, q) }}
	if r.from.Image().TopicByName(internaltopic.RemoteLogShard.Topic()) != nil {
		ask = append(ask, func() { fromGateways = reportrpc.Gather(ctx, r.from, mtls.Gateway, kind, q) })
	}
	workers.Each(len(ask), len(ask), func(i int) { ask[i]() })
	local.AddGaps(fromGateways.Gaps)
	return local, fromGateways.Rows
}
