// Package perf has the commands that measure throughput and latency.
package perf

import (
	"github.com/spf13/cobra"

	"chancery.example/chancery.git/services/cli/session"
)

// Command returns 'chancery perf'.
func Command(e session.Env) *cobra.Command {
	return e.Noun("perf", "Measure the throughput and latency of a cluster", perfProduce, perfConsume, perfLatency)
}
