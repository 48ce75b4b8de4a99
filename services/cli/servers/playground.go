package servers

import (
	"fmt"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"github.com/spf13/cobra"

	"chancery.example/chancery.git/services/app"
	"chancery.example/chancery.git/services/cli/session"
	"chancery.example/chancery.git/services/cluster/config"
	"chancery.example/chancery.git/services/operations/playground"
)

func playgroundCommand() *cobra.Command {
	var flags settingFlags
	var shape playground.Config
	c := &cobra.Command{
		Use:   "playground [--storage N] [--gateways N] [--controllers N] [--coordinators N] [--tiering N] [--mirroring N] [--log-dirs N] [--zones N] [--secure] [--tenants] --data DIR --base-port N [--config FILE] [--set key=value ...]",
		Short: "Run a cluster of real processes on this machine",
		Long: "Run a cluster of real processes on this machine, in the foreground. The processes are called controller-1, storage-1, gateway-1,\n" +
			"coordinator-1, tiering-1, mirroring-1 and so on, and can be killed, stopped, paused and started again by name.",
		Args: session.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			if shape.LogDirs < 1 {
				return fmt.Errorf("--log-dirs %d: must be at least 1", shape.LogDirs)
			}
			for flag, n := range map[string]*int{"gateways": &shape.Gateways, "tiering": &shape.Tiering} {
				if !c.Flags().Changed(flag) {
					*n = max(*n, shape.Zones)
				}
			}
			if err := shape.Validate(); err != nil {
				return err
			}
			// Report bad settings once here, instead of from every process.
			if _, err := config.Load(flags.file, flags.sets); err != nil {
				return session.Failed(err)
			}
			return session.Failed(runPlayground(c, shape, flags))
		},
	}
	f := c.Flags()
	f.IntVar(&shape.Storage, "storage", 3, "number of storage nodes")
	f.IntVar(&shape.Gateways, "gateways", 2, "number of gateways")
	f.IntVar(&shape.Controllers, "controllers", 3, "number of controllers; must be odd")
	f.IntVar(&shape.Coordinators, "coordinators", 2, "number of coordinators")
	f.IntVar(&shape.Tiering, "tiering", 1, "number of tiering instances")
	f.IntVar(&shape.Mirroring, "mirroring", 1, "number of mirroring instances")
	f.IntVar(&shape.LogDirs, "log-dirs", 1, "number of log directories of each storage node")
	f.IntVar(&shape.Zones, "zones", 0, "spread the processes over this many zones, called a, b, c; by default each gets a gateway and a tiering instance")
	f.StringVar(&shape.Dir, "data", "playground", "`DIR` for everything that the processes write")
	f.IntVar(&shape.BasePort, "base-port", 9092, "first of a range of ports; the gateways' Kafka listeners have the first ones")
	f.StringVar(&shape.Binary, "binary", "", "run the services from this `FILE`, such as an earlier release")
	f.BoolVar(&shape.Secure, "secure", false, "turn on TLS, SASL, ACLs and mutual TLS between the processes; client settings go to DIR/clients")
	f.BoolVar(&shape.Tenants, "tenants", false, "turn on ACLs, and add a listener with SCRAM that tenants share")
	flags.add(c)
	c.AddCommand(statusCommand(), downCommand(), rollCommand(), addCommand(), removeCommand())
	for _, command := range []struct{ name, short string }{
		{playground.Kill, "Kill a process (SIGKILL)"},
		{playground.Stop, "Stop a process gracefully (SIGTERM) and wait for it to exit"},
		{playground.Start, "Start a stopped process"},
		{playground.Pause, "Pause a process (SIGSTOP)"},
		{playground.Resume, "Resume a paused process (SIGCONT)"},
	} {
		c.AddCommand(processCommand(command.name, command.short))
	}
	return c
}

func runPlayground(c *cobra.Command, shape playground.Config, flags settingFlags) error {
	file, err := config.Load(flags.file, nil)
	if err != nil {
		return err
	}
	sets, err := config.Load("", flags.sets)
	if err != nil {
		return err
	}
	shape.Properties = file.Map()
	shape.Overrides = sets.Map()
	if shape.Binary == "" {
		shape.Binary, err = os.Executable()
	} else {
		shape.Binary, err = filepath.Abs(shape.Binary)
	}
	if err != nil {
		return err
	}
	logger := slog.New(slog.NewTextHandler(c.ErrOrStderr(), &slog.HandlerOptions{Level: slog.LevelWarn}))
	ignored := shape.Ignored(app.WithoutEffect)
	for _, key := range slices.Sorted(maps.Keys(ignored)) {
		logger.Warn("ignoring a setting", "key", key, "reason", ignored[key])
	}
	return playground.Run(c.Context(), shape, c.OutOrStdout(), logger)
}
