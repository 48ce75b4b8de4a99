package clients

import (
	"context"
	"strings"

	"github.com/spf13/pflag"

	"chancery.example/chancery.git/services/base/phrase"
	"chancery.example/chancery.git/services/cli/flags"
	"chancery.example/chancery.git/services/cli/output"
	"chancery.example/chancery.git/services/cli/session"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/extensions/tenantname"
)

const trafficHeader = " IN/S OUT/S REQUESTS/S MEAN-MS MAX-MS | SOFTWARE"

func trafficRow(id report.Identity, t report.Traffic, where, which any) output.Row {
	return output.Row{
		id.ClientID, tenantname.Principal(id.Principal), where, which, phrase.SizeCell(t.BytesInPerSecond), phrase.SizeCell(t.BytesOutPerSecond), t.RequestsPerSecond,
		t.MeanLatencyMs, t.MaxLatencyMs, strings.Trim(id.SoftwareName+"/"+id.SoftwareVersion, "/"),
	}
}

func clientsList(f *pflag.FlagSet) session.Command {
	return clientsCommand(f, session.Command{
		Use: "list", Short: "List clients by their traffic, latency or connections", Examples: []string{"clients list", "clients list --by latency", "clients list --by connections"},
	}, report.Clients, "CLIENT PRINCIPAL HOST CONNECTIONS"+trafficHeader, func(c report.Client, _ report.Names) output.Row {
		return trafficRow(c.Identity, c.Traffic, c.Host, c.Connections)
	}, report.ByConnections)
}

func clientsConnections(f *pflag.FlagSet) session.Command {
	return clientsCommand(f, session.Command{
		Use: "connections", Short: "List the open connections of all gateways",
		Examples: []string{"clients connections --user alice -o wide"},
	}, report.Connections, "CLIENT PRINCIPAL ADDRESS GATEWAY"+trafficHeader+" LISTENER AGE IDLE THROTTLED", func(c report.Connection, names report.Names) output.Row {
		return append(trafficRow(c.Identity, c.Traffic, c.Address, names.Of(c.Gateway)), c.Listener, output.Since(&c.Opened), output.Age(c.IdleSeconds), c.Throttled)
	})
}

func clientsCommand[T any](
	f *pflag.FlagSet, spec session.Command, kind report.Kind[report.ClientsQuery, T], header string, cells func(T, report.Names) output.Row, moreOrders ...report.Order,
) session.Command {
	q := report.ClientsQuery{By: report.ByBytes}
	spec.Long = session.LastMinute
	orders := []string{string(report.ByBytes), string(report.ByRequests), string(report.ByLatency)}
	for _, order := range moreOrders {
		orders = append(orders, string(order))
	}
	flags.Choice(f, (*string)(&q.By), "by", "", "sort by `KEY`", orders...)
	f.StringVar(&q.User, "user", "", "only the user `NAME`")
	f.StringVar(&q.ClientID, "client-id", "", "only the client `ID`")
	flags.Limit(f, &q.Query)
	spec.Run = func(ctx context.Context, s *session.Session, _ []string) error {
		q.User = strings.TrimPrefix(q.User, "User:")
		rows, err := session.ReportRows(ctx, s, kind, q)
		names := s.GatewayNames(ctx)
		return session.List(s, string(kind), rows, err, header, func(item T) output.Row { return cells(item, names) })
	}
	return spec
}
