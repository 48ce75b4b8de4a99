// Package nodes has the commands that show nodes, move replicas and leaders, and steer the balancer.
package nodes

import (
	"github.com/spf13/cobra"

	"chancery.example/chancery.git/services/cli/session"
)

// Command returns 'chancery nodes'.
func Command(e session.Env) *cobra.Command {
	c := e.Noun("nodes", "Show nodes and their disks, and move replicas and leaders",
		nodesList, nodesServices, nodesProcesses, nodesReachability, nodesQuorum, nodesLogDirs, nodesSlowReplicas, nodesReassign, nodesRelocate,
		nodesDrain, nodesUndrain, nodesDemote, nodesUndemote,
		nodesResize, nodesBalance, nodesReassignments, nodesElectLeaders, nodesUnregister, nodesTakeBack, nodesRemoveController)
	c.Aliases = append(c.Aliases, "brokers")
	c.SuggestFor = []string{"cluster"}
	return c
}

// BalancerCommand returns 'chancery balancer'.
func BalancerCommand(e session.Env) *cobra.Command {
	c := e.Noun("balancer", "Show and steer what moves replicas and leaders by itself",
		balancerStatus, balancerPlan, balancerPause, balancerResume, balancerMode, balancerRelease, balancerCancel)
	c.Aliases = nil
	c.SuggestFor = []string{"balance", "rebalance"}
	return c
}
