// Package points has the commands for a running cluster's recovery points. Package recovery restores a whole cluster.
package points

import (
	"github.com/spf13/cobra"

	"chancery.example/chancery.git/services/cli/session"
)

// Command returns 'chancery recovery'.
func Command(e session.Env) *cobra.Command {
	return e.Noun("recovery", "Show the recovery points, purge deleted topics from them, and confirm a restore",
		recoveryStatus, recoveryList, recoveryPurge, recoveryConfirm)
}
