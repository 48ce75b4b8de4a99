package nodes

import (
	"context"
	"errors"
	"net"
	"strconv"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/admin/manifest"
	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/cli/session"
	"chancery.example/chancery.git/services/extensions/balance"
	"chancery.example/chancery.git/services/kafka/nodepool"
)

// resizeMark tells the marks of this command from those that an operator has set, which it leaves alone.
const resizeMark = "resize"

func nodesResize(f *pflag.FlagSet) session.Command {
	// drains is set once the cluster has said that there are nodes to drain.
	var drains bool
	nextHost := f.String("next-host", "", "succeed without the cluster's answer if this `NAME`, that of node COUNT, does not exist")
	pool := poolFlag(f, "drain only nodes of the pool `NAME`")
	spec := moveCommand(f, session.Command{
		Use: "resize COUNT", Short: "Drain the nodes whose ids are COUNT or higher, after a preview",
		Long: "This is for nodes that are numbered from 0, as in the Helm chart, whose Job runs it. Nodes below COUNT that an earlier\n" +
			"resize has marked as leaving stay. It leaves the nodes of other pools alone. COUNT may be 0 for a pool that is removed.",
		Examples:     []string{"nodes resize 3 --execute", "nodes resize 23 --pool gold --execute"},
		RequiredRole: kafkaadmin.Operator, Unchecked: manifest.UncheckedInMoves,
	}, func(ctx context.Context, s *session.Session, args []string) (movePlan, error) {
		n, err := strconv.ParseInt(args[0], 10, 32)
		if err != nil || n < 0 || n == 0 && *pool == nodepool.Default {
			return movePlan{}, session.Usagef("%q is not a number of nodes: expected a whole number from 1", args[0])
		}
		change, err := resizeChange(ctx, s, *pool, int32(n))
		drains = len(change.Drain) > 0
		if err != nil || len(change.Drain)+len(change.Undrain) == 0 {
			return movePlan{}, err
		}
		return planChange(ctx, s, change)
	})
	spec.Adjust = func(c *cobra.Command) {
		run := c.RunE
		c.RunE = func(c *cobra.Command, args []string) error {
			err := run(c, args)
			// A release that removes no node must get through to a cluster that is down, since it may be what repairs it.
			if _, failed := errors.AsType[session.Failure](err); failed && !drains && *nextHost != "" && !mayExist(c.Context(), *nextHost) {
				c.PrintErrf("warning: %v\nNo node has to be drained, because there is no host %s.\n", err, *nextHost)
				return nil
			}
			return err
		}
	}
	return spec
}

func resizeChange(ctx context.Context, s *session.Session, pool nodepool.Name, count int32) (balance.Change, error) {
	change := balance.Change{By: resizeMark}
	cluster, err := s.Admin.Cluster(ctx)
	if err != nil {
		return change, err
	}
	pools, err := s.Admin.Pools(ctx)
	if err != nil {
		return change, err
	}
	change.Drain = lists.Pick(cluster.Nodes, func(n kafkaadmin.Node) (int32, bool) { return n.ID, n.ID >= count && pools.OfNode(n.ID) == pool })
	status, err := s.Admin.Balancer(ctx, nil, 1)
	if lacksBalancer(&status, err) {
		return change, nil
	}
	marked := func(n balance.NodeBalance) (int32, bool) {
		return n.ID, n.ID < count && n.Pool == pool && n.LeavingBy == resizeMark
	}
	change.Undrain = lists.Pick(status.Nodes, marked)
	return change, err
}

// mayExist is false only if DNS says that there is no such host.
func mayExist(ctx context.Context, host string) bool {
	_, err := net.DefaultResolver.LookupHost(ctx, host)
	dns, ok := errors.AsType[*net.DNSError](err)
	return !ok || !dns.IsNotFound
}
