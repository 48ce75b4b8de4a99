// Package clients has the commands that show the gateways and their clients.
package clients

import (
	"github.com/spf13/cobra"

	"chancery.example/chancery.git/services/cli/session"
)

// GatewaysCommand returns 'chancery gateways'.
func GatewaysCommand(e session.Env) *cobra.Command {
	return e.Noun("gateways", "Show the gateways and their load", gatewaysList)
}

// Command returns 'chancery clients'.
func Command(e session.Env) *cobra.Command {
	return e.Noun("clients", "Show the heaviest and the slowest clients", clientsList, clientsConnections)
}
