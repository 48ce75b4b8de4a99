// Package configs has the commands that show, change and check configs.
package configs

import (
	"github.com/spf13/cobra"

	"chancery.example/chancery.git/services/cli/session"
)

// Command returns 'chancery configs'.
func Command(e session.Env) *cobra.Command {
	return e.Noun("configs", "Show and change the configs of topics, nodes, groups and the cluster",
		configsList, configsGet, configsSet, configsDelete, configsCheck)
}
