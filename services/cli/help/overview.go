package help

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/cli/output"
	"chancery.example/chancery.git/services/cli/session"
)

// tasks is the order of the root command's help. The last task takes the commands that no other one names.
var tasks = []struct {
	title    string
	commands []string
}{
	{"Work with topics and records", []string{"topics", "produce", "consume", "groups", "configs", "schemas", "transactions"}},
	{"Connect and automate", []string{"contexts", "apply", "export"}},
	{"Manage tenants and access", []string{"tenants", "quotas", "policies", "users", "acls", "tokens"}},
	{"Keep history and recover", []string{"tiering check", "tiering status", "tiering fsck", "recovery", "links", "mirrors"}},
	{"Scale and troubleshoot", []string{"diagnose", "runbook", "gateways", "nodes", "pools", "balancer", "clients", "perf", "bundle"}},
	{"Run a cluster", []string{"all", "playground", "init", "deploy", "gateway", "storaged", "controllerd", "coordinatord", "tiering", "mirroring", "certs", "health"}},
	{"Other commands", nil},
}

// GroupByTask replaces the root's list of commands. Cobra's own groups are sorted by name, and cannot hold a subcommand.
func GroupByTask(root *cobra.Command) {
	usual := root.UsageFunc()
	root.SetUsageFunc(func(c *cobra.Command) error {
		if c != root {
			return usual(c)
		}
		_, err := fmt.Fprintf(c.OutOrStderr(), "Usage:\n  chancery [command]\n%s\nFlags:\n%s\n%s\n", overview(root), c.LocalFlags().FlagUsages(),
			`Use "chancery [command] --help" for more information about a command.`)
		return err
	})
}

func overview(root *cobra.Command) string {
	var b strings.Builder
	left := output.Map(session.Children(root), (*cobra.Command).Name)
	for _, task := range tasks {
		fmt.Fprintf(&b, "\n%s:\n", task.title)
		if task.commands == nil {
			task.commands = left
		}
		for _, name := range task.commands {
			if c, rest, _ := root.Find(strings.Fields(name)); len(rest) == 0 {
				fmt.Fprintf(&b, "  %-15s %s\n", name, c.Short)
			}
		}
		left = lists.Filter(left, func(name string) bool { return !slices.Contains(task.commands, name) })
	}
	return b.String()
}
