// Package policies has the commands for topic policies.
package policies

import (
	"github.com/spf13/cobra"

	"chancery.example/chancery.git/services/cli/session"
)

// Command returns 'chancery policies'.
func Command(e session.Env) *cobra.Command {
	c := e.Noun("policies", "Set policies for the topics of the cluster or of a tenant",
		policiesList, policiesSet, policiesRemove, policiesCheck)
	c.Aliases = []string{"policy"}
	return c
}
