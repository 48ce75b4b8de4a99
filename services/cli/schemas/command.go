// Package schemas has the commands for a schema registry.
package schemas

import (
	"github.com/spf13/cobra"

	"chancery.example/chancery.git/services/cli/session"
)

// Command returns 'chancery schemas'.
func Command(e session.Env) *cobra.Command {
	return e.Noun("schemas", "List, register, compare and import the schemas of a registry",
		schemasList, schemasShow, schemasRegister, schemasCheck, schemasCompare, schemasSetLevel, schemasDelete, schemasImport)
}
