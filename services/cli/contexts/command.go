// Package contexts has the commands that save clusters' addresses and credentials under names.
package contexts

import (
	"github.com/spf13/cobra"

	"chancery.example/chancery.git/services/cli/session"
)

// Command returns 'chancery contexts'.
func Command(e session.Env) *cobra.Command {
	return e.Noun("contexts", "Save the addresses and credentials of clusters under names", contextsList, contextsSet, contextsUse, contextsDelete)
}
