// Package transactions has the commands that show and abort transactions.
package transactions

import (
	"github.com/spf13/cobra"

	"chancery.example/chancery.git/services/cli/session"
)

// Command returns 'chancery transactions'.
func Command(e session.Env) *cobra.Command {
	return e.Noun("transactions", "Show transactions, and find and abort hanging ones", transactionsList, transactionsDescribe,
		transactionsProducers, transactionsFindHanging, transactionsAbort, transactionsTerminate)
}
