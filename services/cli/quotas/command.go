// Package quotas has the commands that set quotas and explain throttling.
package quotas

import (
	"github.com/spf13/cobra"

	"chancery.example/chancery.git/services/cli/session"
)

// Command returns 'chancery quotas'.
func Command(e session.Env) *cobra.Command {
	return e.Noun("quotas", "Set quotas, and explain throttling", quotasList, quotasSet, quotasDelete, quotasStatus, quotasDryRun)
}
