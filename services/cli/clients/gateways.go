package clients

import (
	"context"
	"math"
	"slices"

	"github.com/spf13/pflag"

	"chancery.example/chancery.git/services/base/phrase"
	"chancery.example/chancery.git/services/cli/output"
	"chancery.example/chancery.git/services/cli/session"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/nodepool"
)

func gatewaysList(*pflag.FlagSet) session.Command {
	return session.Command{
		Use: "list", Short: "List the gateways with their connections, traffic, CPU and memory",
		Long: "A gateway is named after its host or pod. Rates cover the last 10 to 20 seconds.\n" +
			"BUSY is the share that it uses of the CPU that it can get; add gateways if that stays above 60%. Apache Kafka has no gateways.",
		Examples: []string{"gateways list", "gateways list -o json"},
		Run: func(ctx context.Context, s *session.Session, _ []string) error {
			rows, err := session.ReportRows(ctx, s, report.Gateways, report.HistoryQuery{})
			const header = "NAME ZONE VERSION STATE CONNECTIONS IN/S OUT/S REQUESTS/S BUSY MEMORY | CORES CPU-LIMIT MEMORY-LIMIT ID ADDRESS"
			columns, cells := session.WithPools(rows, func(g report.Gateway) nodepool.Name { return g.Pool }, header, gatewayCells)
			return session.List(s, "gateways", rows, err, columns, cells)
		},
	}
}

func gatewayCells(g report.Gateway) output.Row {
	const loadColumns = 9
	figures := make(output.Row, loadColumns)
	if g.GatewayLoad != nil {
		memoryLimit := ""
		if g.MemoryLimitBytes > 0 {
			memoryLimit = phrase.SizeCell(g.MemoryLimitBytes)
		}
		figures = output.Row{
			g.Connections, phrase.SizeCell(g.BytesInPerSecond), phrase.SizeCell(g.BytesOutPerSecond), math.Round(g.RequestsPerSecond), output.Percent(g.BusyRatio),
			phrase.SizeCell(g.MemoryBytes), g.UsedCores, g.LimitCores, memoryLimit,
		}
	}
	return slices.Concat(output.Row{g.Name, g.Zone, g.Version, g.State}, figures, output.Row{g.ID, g.Address})
}
