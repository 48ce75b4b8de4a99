package servers

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"chancery.example/chancery.git/services/cli/flags"
	"chancery.example/chancery.git/services/cli/output"
	"chancery.example/chancery.git/services/cli/session"
	"chancery.example/chancery.git/services/kafka/nodepool"
	"chancery.example/chancery.git/services/operations/playground"
)

// controlling makes a command act on the playground that runs in the directory of --data.
func controlling(c *cobra.Command, run func(ctx context.Context, dir string, args []string) error) *cobra.Command {
	dir := c.Flags().String("data", "playground", "`DIR` of the playground")
	c.RunE = func(c *cobra.Command, args []string) error { return session.Failed(run(c.Context(), *dir, args)) }
	return c
}

// changing is controlling for a command that changes the playground. Its dry run checks that the named processes exist.
func changing(c *cobra.Command, run func(ctx context.Context, dir string, args []string) error) *cobra.Command {
	var dryRun bool
	return controlling(withDryRun(c, &dryRun), func(ctx context.Context, dir string, args []string) error {
		if !dryRun {
			return run(ctx, dir, args)
		}
		processes, err := playground.Status(ctx, dir)
		if err != nil {
			return err
		}
		for _, name := range args {
			exists := slices.ContainsFunc(processes, func(p playground.Process) bool { return p.Name == name })
			if !exists && !slices.Contains(c.ValidArgs, name) {
				return fmt.Errorf("there is no process %q: see 'chancery playground status'", name)
			}
		}
		return nil
	})
}

func oneProcess(_ *cobra.Command, args []string) error {
	if len(args) != 1 {
		return fmt.Errorf("expected the name of one process, such as storage-1; got %d names", len(args))
	}
	return nil
}

func processCommand(name, short string) *cobra.Command {
	c := &cobra.Command{Use: name + " NAME --data DIR", Short: short, Args: oneProcess}
	return changing(c, func(ctx context.Context, dir string, args []string) error {
		return playground.Command(ctx, dir, name, args[0])
	})
}

func downCommand() *cobra.Command {
	c := &cobra.Command{Use: "down --data DIR", Short: "Stop the playground", Args: session.NoArgs}
	return changing(c, func(ctx context.Context, dir string, _ []string) error { return playground.Down(ctx, dir) })
}

func addCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "add [storage|gateway] [--zone ZONE] [--pool NAME] --data DIR",
		Short: "Add a storage node or a gateway",
		Long: "Start another storage node, or a gateway, on the ports that follow the playground's range. It is part of the playground at later\n" +
			"starts too. After a new gateway is ready, running clients reconnect and spread over all gateways. Give each its own client.id,\n" +
			"because clients of one host and id choose the same gateways. The playground has no load balancer, so a share consumer other\n" +
			"than Java's loses its record locks when it moves.",
		ValidArgs: []string{"storage", "gateway"},
		Args: func(c *cobra.Command, args []string) error {
			if len(args) > 1 || len(args) == 1 && !slices.Contains(c.ValidArgs, args[0]) {
				return fmt.Errorf("cannot add %q: expected storage or gateway", strings.Join(args, " "))
			}
			return nil
		},
	}
	zone := c.Flags().String("zone", "", "put it into this `ZONE`, instead of the one with the fewest of its kind")
	pool := c.Flags().String("pool", nodepool.DefaultText, "put it into the pool `NAME`, which serves only the tenants that are assigned to it")
	return changing(c, func(ctx context.Context, dir string, args []string) (err error) {
		var added playground.Process
		var next string
		place := playground.Place{Zone: *zone, Pool: nodepool.Of(*pool)}
		if slices.Contains(args, "gateway") {
			added, err = playground.AddGateway(ctx, dir, place, c.ErrOrStderr())
			next = "It listens on " + added.Addresses["kafka"] + ", and 'chancery gateways list' shows how the clients spread."
		} else {
			added, err = playground.AddStorage(ctx, dir, place)
			next = "'chancery balancer status' shows how it is filled."
		}
		if err != nil {
			return err
		}
		if added.Pool != nodepool.Default {
			added.Name += " of the pool " + added.Pool.String()
			next = "'chancery pools list' shows the pool, and 'chancery tenants alter' gives it tenants."
		}
		if added.Zone != "" {
			added.Name += " in zone " + added.Zone
		}
		_, err = fmt.Fprintf(c.OutOrStdout(), "%s is ready. %s\n", added.Name, next)
		return err
	})
}

func removeCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "remove NAME --data DIR",
		Short: "Drain a storage node or a gateway, stop it and delete its directory",
		Long: "Drain a storage node or a gateway, stop it and delete its directory. The first gateway serves the console; without it, the\n" +
			"console returns at the playground's next start.",
		Args: oneProcess,
	}
	return changing(c, func(ctx context.Context, dir string, args []string) error {
		binary, err := os.Executable()
		if err != nil {
			return err
		}
		if err := playground.Remove(ctx, dir, args[0], binary, c.ErrOrStderr()); err != nil {
			return err
		}
		_, err = fmt.Fprintf(c.OutOrStdout(), "%s is removed. 'chancery playground status' shows the addresses that remain.\n", args[0])
		return err
	})
}

func rollCommand() *cobra.Command {
	var o playground.RollOptions
	c := &cobra.Command{
		Use:   "roll [NAME ...] [--binary FILE] --data DIR",
		Short: "Restart or upgrade processes one at a time",
		Long:  "Restart the named processes, or all that are running, one at a time. Each must be ready, with its replicas in sync, before the next stops.",
	}
	c.Flags().StringVar(&o.Binary, "binary", "", "run this `FILE` from now on, to upgrade or roll back")
	flags.Duration(c.Flags(), &o.Timeout, "timeout", 2*time.Minute, "how long each process may take")
	flags.Duration(c.Flags(), &o.GatewayPause, "gateway-pause", 11*time.Second,
		"how long to wait before each gateway, since clients limit how often they refresh metadata")
	return changing(c, func(ctx context.Context, dir string, names []string) error {
		o.Names = names
		return playground.Roll(ctx, dir, o, c.OutOrStdout())
	})
}

func statusCommand() *cobra.Command {
	c := &cobra.Command{Use: "status [--json] --data DIR", Short: "Show the processes", Args: session.NoArgs}
	asJSON := c.Flags().Bool("json", false, "print JSON")
	return controlling(c, func(ctx context.Context, dir string, _ []string) error {
		return printStatus(ctx, c.OutOrStdout(), dir, *asJSON)
	})
}

func printStatus(ctx context.Context, w io.Writer, dir string, asJSON bool) error {
	processes, err := playground.Status(ctx, dir)
	if err != nil {
		return err
	}
	if asJSON {
		e := json.NewEncoder(w)
		e.SetIndent("", "  ")
		return e.Encode(processes)
	}
	var rows [][]any
	for _, p := range processes {
		var addresses []string
		for _, k := range slices.Sorted(maps.Keys(p.Addresses)) {
			addresses = append(addresses, k+"="+p.Addresses[k])
		}
		if p.Zone != "" {
			addresses = slices.Insert(addresses, 0, "zone="+p.Zone)
		}
		if p.Pool != nodepool.Default {
			addresses = slices.Insert(addresses, 0, "pool="+p.Pool.String())
		}
		pid := "-"
		if p.PID != 0 {
			pid = fmt.Sprint(p.PID)
		}
		rows = append(rows, []any{p.Name, p.Service, pid, strings.Join(addresses, " "), p.State})
	}
	return output.WriteColumns(w, rows)
}
