package cli

import (
	"context"
	"errors"
	"net"
	"strconv"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/extensions/balance"
)

// resizeMark tells the marks of this command from those that an operator has set, which it leaves alone.
const resizeMark = "resize"

func nodesResize(f *pflag.FlagSet) command {
	// drains is set once the cluster has said that there are nodes to drain.
	var drains bool
	nextHost := f.String("next-host", "", "succeed without the cluster's answer if this `NAME`, that of node COUNT, does not exist")
	spec := moveCommand(f, command{
		use: "resize COUNT", short: "Drain the nodes whose ids are COUNT or higher, after a preview",
		long: "This is for nodes that are numbered from 0, as in the Helm chart, whose Job runs it. Nodes below COUNT that an earlier\n" +
			"resize has marked as leaving stay.",
		examples: []string{"nodes resize 3 --execute"},
	}, func(ctx context.Context, s *session, args []string) (movePlan, error) {
		n, err := strconv.ParseInt(args[0], 10, 32)
		if err != nil || n < 1 {
			return movePlan{}, usagef("%q is not a number of nodes: expected a whole number from 1", args[0])
		}
		change, err := s.resizeChange(ctx, int32(n))
		drains = len(change.Drain) > 0
		if err != nil || len(change.Drain)+len(change.Undrain) == 0 {
			return movePlan{}, err
		}
		return s.planChange(ctx, change)
	})
	spec.adjust = func(c *cobra.Command) {
		run := c.RunE
		c.RunE = func(c *cobra.Command, args []string) error {
			err := run(c, args)
			// A release that removes no node must get through to a cluster that is down, since it may be what repairs it.
			if _, failed := errors.AsType[Failure](err); failed && !drains && *nextHost != "" && !mayExist(c.Context(), *nextHost) {
				c.PrintErrf("warning: %v\nNo node has to be drained, because there is no host %s.\n", err, *nextHost)
				return nil
			}
			return err
		}
	}
	return spec
}

func (s *session) resizeChange(ctx context.Context, count int32) (balance.Change, error) {
	change := balance.Change{By: resizeMark}
	cluster, err := s.admin.Cluster(ctx)
	if err != nil {
		return change, err
	}
	change.Drain = lists.Pick(cluster.Nodes, func(n kafkaadmin.Node) (int32, bool) { return n.ID, n.ID >= count })
	status, err := s.admin.Balancer(ctx, nil, 1)
	if lacksBalancer(&status, err) {
		return change, nil
	}
	marked := func(n balance.NodeBalance) (int32, bool) { return n.ID, n.ID < count && n.LeavingBy == resizeMark }
	change.Undrain = lists.Pick(status.Nodes, marked)
	return change, err
}

// mayExist is false only if DNS says that there is no such host.
func mayExist(ctx context.Context, host string) bool {
	_, err := net.DefaultResolver.LookupHost(ctx, host)
	dns, ok := errors.AsType[*net.DNSError](err)
	return !ok || !dns.IsNotFound
}
