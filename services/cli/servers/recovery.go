package servers

import (
	"context"
	"errors"
	"log/slog"

	"github.com/spf13/cobra"

	"chancery.example/chancery.git/services/app"
	"chancery.example/chancery.git/services/cli/recovery"
	"chancery.example/chancery.git/services/cli/session"
	"chancery.example/chancery.git/services/cluster/config"
)

// recoveryCommands returns a service's subcommands for backups and disaster recovery.
func recoveryCommands(target app.Target, env session.Env) []*cobra.Command {
	switch target {
	case app.Controllerd:
		return []*cobra.Command{backupCommand(env), joinCommand(env), setPasswordCommand(env), recoverCommand(),
			offlineCommand("preview-restore --config FILE.properties", "Check the recovery point from which new controllers would restore the cluster",
				func(ctx context.Context, s recovery.Stopped) error { return s.PreviewRestore(ctx) }),
			restoreCommand("Prepare an empty controller to start from a backup", "chancery controllerd backup", recovery.Stopped.RestoreController)}
	case app.Storaged:
		return []*cobra.Command{
			restoreCommand("Prepare an empty storage node to serve the segments in the object store", "chancery tiering inventory", recovery.Stopped.RestoreStorage)}
	case app.Tiering:
		return []*cobra.Command{inventoryCommand(), storeCheckCommand()}
	default:
		return nil
	}
}

// offlineCommand works with the settings of a stopped service.
func offlineCommand(use, short string, run func(context.Context, recovery.Stopped) error) *cobra.Command {
	var flags settingFlags
	c := &cobra.Command{Use: use, Short: short, Args: session.NoArgs, RunE: func(c *cobra.Command, _ []string) error {
		settings, err := config.Load(flags.file, flags.sets)
		if err != nil {
			return session.Failed(err)
		}
		logger := slog.New(slog.NewTextHandler(c.ErrOrStderr(), &slog.HandlerOptions{Level: slog.LevelError}))
		return session.Failed(run(c.Context(), recovery.Stopped{Settings: settings, Out: c.OutOrStdout(), Logger: logger}))
	}}
	flags.add(c)
	return c
}

func requiredFile(c *cobra.Command, path *string, name, usage string) {
	c.Flags().StringVar(path, name, "", usage)
	_ = c.MarkFlagRequired(name) // It fails only for an unknown flag.
}

func recoverCommand() *cobra.Command {
	var dryRun bool
	c := offlineCommand("recover --force-new-cluster --config FILE.properties", "Make a stopped controller the only voter, after a majority is lost for good",
		func(ctx context.Context, s recovery.Stopped) error { return s.ForceNewQuorum(ctx, dryRun) })
	force := c.Flags().Bool("force-new-cluster", false, "confirm that the other voters will never start with their old directories")
	c.PreRunE = func(*cobra.Command, []string) error {
		if !*force && !dryRun {
			return errors.New("this drops the other voters and any changes that only they had; read docs/runbooks/lost-quorum.md, then pass --force-new-cluster")
		}
		return nil
	}
	return withDryRun(c, &dryRun)
}

func restoreCommand(short, writer string, restore func(s recovery.Stopped, path string, dryRun bool) error) *cobra.Command {
	var from string
	var dryRun bool
	c := offlineCommand("restore --from FILE --config FILE.properties", short,
		func(_ context.Context, s recovery.Stopped) error { return restore(s, from, dryRun) })
	requiredFile(c, &from, "from", "`FILE` written by '"+writer+"'")
	return withDryRun(c, &dryRun)
}

func inventoryCommand() *cobra.Command {
	var o recovery.InventoryOptions
	c := offlineCommand("inventory --backup FILE --to FILE --config FILE.properties", "List what a lost cluster left in the object store, for restoring its storage nodes",
		func(ctx context.Context, s recovery.Stopped) error { return s.TakeInventory(ctx, o) })
	requiredFile(c, &o.Backup, "backup", "`FILE` written by 'chancery controllerd backup'")
	requiredFile(c, &o.To, "to", "`FILE` to write")
	c.Flags().StringArrayVar(&o.FormerPrefixes, "former-prefix", nil, "also list objects below an earlier `PREFIX` (rsm.config.prefix); repeatable")
	c.Flags().BoolVar(&o.Partial, "partial", false, "accept gaps, and leave out objects that are damaged or unknown to the backup")
	return c
}

func storeCheckCommand() *cobra.Command {
	var asJSON bool
	c := offlineCommand("check --config FILE.properties [--json]", "Try an object store before a cluster uses it",
		func(ctx context.Context, s recovery.Stopped) error { return s.CheckStore(ctx, asJSON) })
	c.Long = "Try the object store of a tiering instance's settings. It writes, reads and deletes about 17 MiB in objects of its own,\n" +
		"names each missing permission, and reports versioning, locks and lifecycle rules if it may read them.\n\n" +
		"Exit code: 0 when the store will work, 1 when it will not, 2 for a wrong command line."
	c.Flags().BoolVar(&asJSON, "json", false, "print JSON")
	return c
}
