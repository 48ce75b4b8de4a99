package cli

import (
	"context"
	"errors"
	"math"
	"slices"

	"github.com/spf13/pflag"

	"chancery.example/chancery.git/services/admin/diagnose"
	"chancery.example/chancery.git/services/extensions/report"
)

func gatewaysList(*pflag.FlagSet) command {
	return command{
		use: "list", short: "List the gateways with their connections, traffic, CPU and memory",
		long: "A gateway is named after its host or pod. Rates cover the last 10 to 20 seconds.\n" +
			"BUSY is the share that it uses of the CPU that it can get; add gateways if that stays above 60%. Apache Kafka has no gateways.",
		examples: []string{"gateways list", "gateways list -o json"},
		run: func(ctx context.Context, s *session, _ []string) error {
			rows, err := reportRows(ctx, s, report.Gateways, report.Query{})
			const header = "NAME ZONE VERSION STATE CONNECTIONS IN/S OUT/S REQUESTS/S BUSY MEMORY | CORES CPU-LIMIT MEMORY-LIMIT ID ADDRESS"
			return list(s, "gateways", rows, err, header, gatewayCells)
		},
	}
}

func gatewayCells(g report.Gateway) row {
	const loadColumns = 9
	figures := make(row, loadColumns)
	if g.GatewayLoad != nil {
		memoryLimit := ""
		if g.MemoryLimitBytes > 0 {
			memoryLimit = size(g.MemoryLimitBytes)
		}
		figures = row{
			g.Connections, size(g.BytesInPerSecond), size(g.BytesOutPerSecond), math.Round(g.RequestsPerSecond), percent(g.BusyRatio),
			size(g.MemoryBytes), g.UsedCores, g.LimitCores, memoryLimit,
		}
	}
	return slices.Concat(row{g.Name, g.Zone, g.Version, g.State}, figures, row{g.ID, g.Address})
}

// gatewayNames returns the names for a table that people read. Other formats keep the ids.
func (s *session) gatewayNames(ctx context.Context) report.Names {
	if !s.forPeople() || s.port.used() {
		return nil
	}
	return report.GetNames(ctx, s.client)
}

// saySaturations explains why clients may be slow although no quota holds them back.
func (s *session) saySaturations(ctx context.Context) {
	if s.port.used() {
		return
	}
	result, err := report.Saturations.Get(ctx, s.client, report.Query{})
	if !errors.Is(err, report.ErrUnsupported) {
		s.warn(err)
	}
	for _, saturation := range result.Rows {
		s.say("%s", diagnose.DescribeSaturation(saturation))
	}
}
