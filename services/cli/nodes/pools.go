package nodes

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/base/phrase"
	"chancery.example/chancery.git/services/cli/output"
	"chancery.example/chancery.git/services/cli/session"
	"chancery.example/chancery.git/services/extensions/balance"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/nodepool"
)

func poolFlag(f *pflag.FlagSet, usage string) *nodepool.Name {
	pool := new(nodepool.Name)
	f.Func("pool", usage+" instead of default", func(text string) (err error) {
		*pool, err = nodepool.Parse(text)
		return err
	})
	return pool
}

// PoolsCommand returns 'chancery pools'.
func PoolsCommand(e session.Env) *cobra.Command {
	return e.Noun("pools", "Show the pools of storage nodes and gateways", poolsList)
}

func poolsList(*pflag.FlagSet) session.Command {
	return session.Command{
		Use: "list", Short: "List the pools with their nodes, gateways, tenants and load", Examples: []string{"pools list"},
		Long: "NODES and GATEWAYS count those that are up, of all. MISPLACED counts the pool's replicas that are still in other pools.\n" +
			"A process joins a pool by node.pool, and 'chancery tenants alter' sets a tenant's storage.pool and gateway.pool.",
		Run: func(ctx context.Context, s *session.Session, _ []string) error {
			pools, err := session.ReportRows(ctx, s, report.Pools, report.Query{})
			if err != nil {
				return err
			}
			const header = "NAME NODES GATEWAYS SIZE CAPACITY TRAFFIC/S MISPLACED INTERNAL-TOPICS TENANTS ADDRESSES | ZONES NODE-IDS STORES SERVES"
			return session.List(s, "pools", s.Admin.WithLoads(ctx, pools), nil, header, poolRow)
		},
	}
}

func poolRow(p kafkaadmin.PoolLoad) output.Row {
	size := func(bytes *int64) string { return phrase.SizeCell(output.OrUnknown(bytes)) }
	joined := func(names []string) string { return strings.Join(names, ",") }
	tenants := lists.Distinct(slices.Concat(p.StorageTenants, p.GatewayTenants))
	return output.Row{
		p.Name.String(), fmt.Sprintf("%d/%d", p.LiveNodes, len(p.Nodes)), fmt.Sprintf("%d/%d", p.LiveGateways, len(p.Gateways)),
		size(p.StoredBytes), size(p.CapacityBytes), size(p.BytesPerSec), p.Misplaced, p.InternalTopics, len(tenants), joined(p.Addresses),
		joined(p.Zones), p.Nodes, joined(p.StorageTenants), joined(p.GatewayTenants),
	}
}

func poolOfBalance(n balance.NodeBalance) nodepool.Name { return n.Pool }
