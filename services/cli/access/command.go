// Package access has the commands for ACLs, SCRAM users and delegation tokens.
package access

import (
	"github.com/spf13/cobra"

	"chancery.example/chancery.git/services/cli/session"
)

// ACLsCommand returns 'chancery acls'.
func ACLsCommand(e session.Env) *cobra.Command {
	return e.Noun("acls", "List, add and delete ACLs", aclsList, aclsAdd, aclsDelete)
}

// UsersCommand returns 'chancery users'.
func UsersCommand(e session.Env) *cobra.Command {
	return e.Noun("users", "Manage SCRAM users and their passwords", usersList, usersSet, usersDelete)
}

// TokensCommand returns 'chancery tokens'.
func TokensCommand(e session.Env) *cobra.Command {
	return e.Noun("tokens", "Create, renew and expire delegation tokens", tokensList, tokensCreate, tokensRenew, tokensExpire)
}
