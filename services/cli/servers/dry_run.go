package servers

import (
	"github.com/spf13/cobra"

	"chancery.example/chancery.git/services/cli/session"
)

// withDryRun adds --dry-run to a command, whose run must obey dryRun.
func withDryRun(c *cobra.Command, dryRun *bool) *cobra.Command {
	session.DryRunFlag(c.Flags(), dryRun)
	c.PostRun = func(c *cobra.Command, _ []string) {
		if asJSON, _ := c.Flags().GetBool("json"); *dryRun && !asJSON {
			c.PrintErrln(session.DryRunNote)
		}
	}
	return c
}
