package servers

import (
	"github.com/spf13/cobra"

	"chancery.example/chancery.git/services/cli"
)

// withDryRun adds --dry-run to a command, whose run must obey dryRun.
func withDryRun(c *cobra.Command, dryRun *bool) *cobra.Command {
	cli.DryRunFlag(c.Flags(), dryRun)
	c.PostRun = func(c *cobra.Command, _ []string) {
		if asJSON, _ := c.Flags().GetBool("json"); *dryRun && !asJSON {
			c.PrintErrln(cli.DryRunNote)
		}
	}
	return c
}
