package reports

import (
	"cmp"
	"context"
	"net"
	"slices"
	"strconv"

	"chancery.example/chancery.git/services/access/mtls"
	"chancery.example/chancery.git/services/cluster/clustersettings"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/balance"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/acl"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/rpc/reportrpc"
)

// This file has the reports on clients and on the cluster's services. Each function makes the report of its name, and is listed in table
// (reports.go). Most gather a part from each gateway or storage node, merge the rows, and keep those that the client may see.

func connections(ctx context.Context, r request, q report.ClientsQuery) (out report.Result[report.Connection], _ error) {
	out = reportrpc.Gather(ctx, r.from, mtls.Gateway, report.Connections, q)
	out.Rows = keep(out.Rows, func(c *report.Connection) bool { return r.revealClient(&c.Identity) })
	slices.SortStableFunc(out.Rows, func(a, b report.Connection) int { return q.By.Compare(a.Traffic, b.Traffic) })
	return out, nil
}

func clients(ctx context.Context, r request, q report.ClientsQuery) (out report.Result[report.Client], _ error) {
	unordered := q // The parts have no order, and not every release knows each one.
	unordered.By = ""
	out = reportrpc.Gather(ctx, r.from, mtls.Gateway, report.Clients, unordered)
	out.Rows = merge(out.Rows, func(c *report.Client) report.Identity { return c.Identity }, func(into, from *report.Client) {
		into.Connections += from.Connections
		into.Add(from.Traffic)
	})
	out.Rows = keep(out.Rows, func(c *report.Client) bool { return r.revealClient(&c.Identity) })
	slices.SortFunc(out.Rows, func(a, b report.Client) int {
		return cmp.Or(q.By.Compare(a.Traffic, b.Traffic), cmp.Compare(a.ClientID, b.ClientID), cmp.Compare(a.Host, b.Host))
	})
	if q.By == report.ByConnections {
		sortByConnections(out.Rows)
	}
	return out, nil
}

// sortByConnections keeps the clients of one user and host together, and begins with those that have the most in sum. An application
// that leaks clients often gives each an id of its own.
func sortByConnections(clients []report.Client) {
	holder := func(c report.Client) [2]string { return [2]string{c.Principal, c.Host} }
	held := map[[2]string]int{}
	for _, c := range clients {
		held[holder(c)] += c.Connections
	}
	slices.SortStableFunc(clients, func(a, b report.Client) int {
		return cmp.Or(cmp.Compare(held[holder(b)], held[holder(a)]), cmp.Compare(a.Principal, b.Principal), cmp.Compare(a.Host, b.Host),
			cmp.Compare(b.Connections, a.Connections))
	})
}

// unsupportedClients refuses nobody, so that an application's own user can learn why it is shut out.
func unsupportedClients(ctx context.Context, r request, q report.Query) (report.Result[report.UnsupportedClient], error) {
	type row = report.UnsupportedClient
	out := reportrpc.Gather(ctx, r.from, mtls.Gateway, report.UnsupportedClients, q)
	seesAll := r.Access.Allows(acl.Describe, acl.Cluster, acl.ClusterName)
	out.Rows = merge(out.Rows, func(c *row) row { return *c }, func(_, _ *row) {})
	out.Rows = keep(out.Rows, func(c *row) bool { return (seesAll || c.Principal == r.Principal) && r.revealClient(&c.Identity) })
	slices.SortFunc(out.Rows, func(a, b row) int {
		return cmp.Or(cmp.Compare(a.ClientID, b.ClientID), cmp.Compare(a.Host, b.Host), cmp.Compare(a.API, b.API))
	})
	return out, nil
}

// exposedProducers makes report.ExposedProducers. It refuses nobody, so that an application's own user can learn what to set.
func exposedProducers(ctx context.Context, r request, q report.Query) (report.Result[report.Identity], error) {
	type row = report.Identity
	out := reportrpc.Gather(ctx, r.from, mtls.Gateway, report.ExposedProducers, q)
	for _, older := range clustersettings.Read(r.from.Image()).Lacking(clustersettings.ExposedProducers) {
		out.Excuse(older.String())
	}
	seesAll := r.Access.Allows(acl.Describe, acl.Cluster, acl.ClusterName)
	out.Rows = merge(out.Rows, func(c *row) row { return *c }, func(_, _ *row) {})
	out.Rows = keep(out.Rows, func(c *row) bool { return (seesAll || c.Principal == r.Principal) && r.revealClient(c) })
	slices.SortFunc(out.Rows, func(a, b row) int {
		return cmp.Or(cmp.Compare(a.ClientID, b.ClientID), cmp.Compare(a.Host, b.Host), cmp.Compare(a.Principal, b.Principal))
	})
	return out, nil
}

// revealClient reports whether the viewer may see a client, and takes the viewer's tenant prefix off the client's principal.
func (v Viewer) revealClient(who *report.Identity) bool {
	owner := tenant.PrefixOfPrincipal(who.Principal)
	who.Principal = v.Tenant.CutFromPrincipal(who.Principal)
	return v.Tenant == "" || v.Tenant == owner
}

func slowReplicas(ctx context.Context, r request, q report.Query) (out report.Result[report.AckWait], _ error) {
	out = reportrpc.Gather(ctx, r.from, mtls.Storage, report.SlowReplicas, q)
	total := func(w report.AckWait) float64 { return float64(w.Appends)*w.MeanWaitMs + w.PendingMs }
	slices.SortFunc(out.Rows, func(a, b report.AckWait) int { return cmp.Compare(total(b), total(a)) })
	return out, nil
}

// forOperator serves the parts of a report as they come.
func forOperator[Q report.Querier, T any](kind report.Kind[Q, T], from mtls.Role) row {
	return serve(kind, func(ctx context.Context, r request, q Q) (report.Result[T], error) {
		return reportrpc.Gather(ctx, r.from, from, kind, q), nil
	}, request.needOperator)
}

func filePasswords(ctx context.Context, r request, q report.UserQuery) (report.Result[report.FilePassword], error) {
	return reportrpc.Gather(ctx, r.from, mtls.Gateway, report.FilePasswords, q), nil
}

func balancer(ctx context.Context, r request, q report.BalancerQuery) (out report.Result[balance.Status], _ error) {
	return reportrpc.AskController(ctx, r.from, report.Balancer, q)
}

func services(_ context.Context, r request, _ report.Query) (out report.Result[report.Service], _ error) {
	for _, kind := range metadata.ServiceKinds() {
		out.Rows = append(out.Rows, registered(r.from.Image(), kind)...)
	}
	return out, nil
}

func registered(image metadata.Reader, kind metadata.ServiceKind) (rows []report.Service) {
	for _, s := range image.Services(kind) {
		row := report.Service{Kind: kind.String(), ID: s.ID, Host: s.Host, Version: s.Version, Fenced: s.Fenced, KeepsPoints: s.Supports(metadata.KeepsPoints)}
		row.Avoided = image.Reachability().Avoided[metadata.Member{Kind: kind, ID: s.ID}]
		row.Stopping = s.Stopping()
		row.Pool = s.Pool
		if s.Rack != nil {
			row.Rack = *s.Rack
		}
		if len(s.Endpoints) > 0 {
			row.Address = net.JoinHostPort(s.Endpoints[0].Host, strconv.Itoa(int(s.Endpoints[0].Port)))
		}
		rows = append(rows, row)
	}
	return rows
}

func pauses(ctx context.Context, r request, _ report.Query) (report.Result[report.Paused], error) {
	return report.Result[report.Paused]{Rows: reportrpc.GatherPauses(ctx, r.from)}, nil
}

func reachability(_ context.Context, r request, _ report.Query) (report.Result[report.Path], error) {
	out := report.Result[report.Path]{Rows: []report.Path{}}
	paths := r.from.Image().Reachability()
	for _, l := range paths.Sorted() {
		row := report.Path{From: l.Caller.String(), To: l.Callee.String(), State: report.PathDown}
		if paths.States[l] == metadata.PathOnProbation {
			row.State = report.PathOnProbation
		}
		for _, end := range []metadata.Member{l.Caller, l.Callee} {
			if paths.Avoided[end] {
				row.Avoided = end.String()
			}
		}
		out.Rows = append(out.Rows, row)
	}
	return out, nil
}

func schemaRegistry(_ context.Context, r request, _ report.Query) (report.Result[report.Registry], error) {
	if r.RegistryURL == "" {
		return report.Result[report.Registry]{Rows: []report.Registry{}}, nil
	}
	return report.Result[report.Registry]{Rows: []report.Registry{{URL: r.RegistryURL}}}, nil
}
