package servers

import (
	"time"

	"github.com/spf13/cobra"

	"chancery.example/chancery.git/services/cli"
	"chancery.example/chancery.git/services/cli/playground"
)

func rollCommand() *cobra.Command {
	var o playground.RollOptions
	c := &cobra.Command{
		Use:   "roll [NAME ...] [--binary FILE] --data DIR",
		Short: "Restart or upgrade processes one at a time",
		Long:  "Restart the named processes, or all that are running, one at a time. Each must be ready, with its replicas in sync, before the next stops.",
	}
	dir := dataFlag(c)
	c.Flags().StringVar(&o.Binary, "binary", "", "run this `FILE` from now on, to upgrade or roll back")
	c.Flags().DurationVar(&o.Timeout, "timeout", 2*time.Minute, "how long each process may take")
	c.Flags().DurationVar(&o.GatewayPause, "gateway-pause", 11*time.Second, "how long to wait before each gateway, since clients limit how often they refresh metadata")
	c.RunE = func(c *cobra.Command, names []string) error {
		o.Names = names
		return cli.Failed(playground.Roll(c.Context(), *dir, o, c.OutOrStdout()))
	}
	return c
}
