// Package cli assembles the commands that act as a Kafka client. Each subject has a folder with its flags, help and output, and they
// share the packages session, flags and output. What they do to a cluster is in services/admin. They must never print a name or a
// record to a terminal unescaped, or put anything but the result on standard output.
package cli

import (
	"github.com/spf13/cobra"

	"chancery.example/chancery.git/services/cli/access"
	"chancery.example/chancery.git/services/cli/apply"
	"chancery.example/chancery.git/services/cli/clients"
	"chancery.example/chancery.git/services/cli/configs"
	"chancery.example/chancery.git/services/cli/contexts"
	"chancery.example/chancery.git/services/cli/groups"
	"chancery.example/chancery.git/services/cli/mirrors"
	"chancery.example/chancery.git/services/cli/nodes"
	"chancery.example/chancery.git/services/cli/perf"
	"chancery.example/chancery.git/services/cli/points"
	"chancery.example/chancery.git/services/cli/policies"
	"chancery.example/chancery.git/services/cli/quotas"
	"chancery.example/chancery.git/services/cli/records"
	"chancery.example/chancery.git/services/cli/schemas"
	"chancery.example/chancery.git/services/cli/session"
	"chancery.example/chancery.git/services/cli/tenants"
	"chancery.example/chancery.git/services/cli/topics"
	"chancery.example/chancery.git/services/cli/transactions"
	"chancery.example/chancery.git/services/cli/troubleshoot"
)

// Commands returns the top-level client commands.
func Commands(e session.Env) []*cobra.Command {
	return []*cobra.Command{
		topics.Command(e),
		e.Build(records.Produce), e.Build(records.Consume),
		groups.Command(e),
		configs.Command(e),
		transactions.Command(e),
		nodes.Command(e), nodes.BalancerCommand(e), nodes.PoolsCommand(e),
		clients.GatewaysCommand(e), clients.Command(e),
		access.ACLsCommand(e), access.UsersCommand(e), access.TokensCommand(e),
		quotas.Command(e),
		tenants.Command(e),
		policies.Command(e),
		schemas.Command(e),
		mirrors.LinksCommand(e), mirrors.Command(e),
		points.Command(e),
		e.Build(apply.Apply), e.Build(apply.Export),
		perf.Command(e),
		e.Build(troubleshoot.Diagnose), e.Build(troubleshoot.Runbook), e.Build(troubleshoot.Bundle),
		contexts.Command(e),
	}
}
