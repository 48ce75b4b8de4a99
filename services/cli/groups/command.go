// Package groups has the commands for groups and their offsets.
package groups

import (
	"github.com/spf13/cobra"

	"chancery.example/chancery.git/services/cli/session"
)

// Command returns 'chancery groups'.
func Command(e session.Env) *cobra.Command {
	return e.Noun("groups", "Show the lag and members of groups, and reset their offsets",
		groupsList, groupsDescribe, groupsReset, groupsCopy, groupsRestore, groupsDelete, groupsDeleteOffsets, groupsRemoveMembers)
}
