package reports

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"chancery.example/chancery.git/services/access/mtls"
	"chancery.example/chancery.git/services/base/workers"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/acl"
	"chancery.example/chancery.git/services/rpc/reportrpc"
)

func topicUsages(ctx context.Context, r request, q report.TopicsQuery) (out report.Result[report.TopicUsage], _ error) {
	image := r.from.Image()
	var groups map[string][]report.TopicGroup
	var missingGroups report.Gaps
	ask := []func(){
		func() { out = reportrpc.Gather(ctx, r.from, mtls.Gateway, report.TopicUsages, q) },
		func() { groups, missingGroups = groupsByTopic(ctx, r, q) },
	}
	workers.Each(len(ask), len(ask), func(i int) { ask[i]() })
	out = joinUsages(out, image.Services(metadata.Gateway))
	out.AddGaps(missingGroups)
	seesClients := r.Access.Allows(acl.Describe, acl.Cluster, acl.ClusterName)
	out.Rows = keep(out.Rows, func(u *report.TopicUsage) bool {
		if t := image.TopicByName(u.Topic); t != nil {
			state := image.Mirrors().Topic(t.ID)
			u.Mirror = state.IsMirror() || state.Restoring() != nil
		}
		if !r.reveal(acl.Describe, acl.Topic, &u.Topic) {
			return false
		}
		u.Groups = groups[u.Topic]
		if !seesClients {
			u.Clients = nil
			u.MoreClients = false
			u.ClientsHidden = true
		}
		for i, c := range u.Clients {
			kind, name, _ := strings.Cut(c.Principal, ":")
			u.Clients[i].Principal = kind + ":" + r.Tenant.Cut(name)
		}
		return true
	})
	return out, nil
}

// joinUsages merges the gateways' parts. A topic's period is the shortest that any of them knows. A gateway that has not answered,
// be it too old, silent or fenced, may be serving any topic right now, so then no period is known.
func joinUsages(out report.Result[report.TopicUsage], gateways []*metadata.Service) report.Result[report.TopicUsage] {
	for _, g := range gateways {
		if g.Fenced {
			out.Missing = append(out.Missing, fmt.Sprintf("%s is fenced", metadata.Member{Kind: metadata.Gateway, ID: g.ID}))
		}
	}
	out.Rows = merge(out.Rows, func(u *report.TopicUsage) string { return u.Topic }, func(into, from *report.TopicUsage) {
		into.Add(from.LastUse)
		into.KnownSeconds = min(into.KnownSeconds, from.KnownSeconds)
		into.Clients = append(into.Clients, from.Clients...)
		into.MoreClients = into.MoreClients || from.MoreClients
	})
	identity := func(c *report.TopicClient) [2]string { return [2]string{c.Principal, c.ClientID} }
	for i := range out.Rows {
		u := &out.Rows[i]
		if len(out.Missing) > 0 {
			u.KnownSeconds = 0
		}
		u.Clients = merge(u.Clients, identity, func(into, from *report.TopicClient) { into.Add(from.LastUse) })
		u.Clients = keep(u.Clients, func(c *report.TopicClient) bool { return c.Latest() != nil })
		slices.SortFunc(u.Clients, func(a, b report.TopicClient) int {
			return cmp.Or(cmp.Compare(*a.Latest(), *b.Latest()), cmp.Compare(a.Principal, b.Principal), cmp.Compare(a.ClientID, b.ClientID))
		})
	}
	slices.SortFunc(out.Rows, func(a, b report.TopicUsage) int { return cmp.Compare(a.Topic, b.Topic) })
	return out
}

// groupsByTopic goes by the client's names. For the operator, a shared topic also has its readers' groups.
func groupsByTopic(ctx context.Context, r request, q report.TopicsQuery) (map[string][]report.TopicGroup, report.Gaps) {
	lags, _ := clientsLag(ctx, r, report.LagQuery{Topics: q.Topics, Query: report.Query{Tenant: r.Tenant}}) // It refuses nobody.
	groups := map[string][]report.TopicGroup{}
	for _, g := range lags.Rows {
		for _, t := range g.Topics {
			row := report.TopicGroup{Group: g.Group, Type: g.Type, Members: g.Members}
			if t.Unknown == 0 {
				row.Lag = &t.Records
			}
			if t.Unsubscribed {
				row.Members = 0
			}
			groups[t.Topic] = append(groups[t.Topic], row)
		}
	}
	return groups, lags.Gaps
}
