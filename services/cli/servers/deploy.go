package servers

import (
	"errors"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"chancery.example/chancery.git/services/cli/session"
	"chancery.example/chancery.git/services/operations/deploy"
)

// DeployCommand returns the command that makes a cluster's machines match its folder.
func DeployCommand(version string) *cobra.Command {
	var o deploy.Options
	var execute, dryRun bool
	o.CheckFile = CheckFile
	o.Version = version
	c := &cobra.Command{
		Use:   "deploy [--dir DIR] [--package FILE] [--execute]",
		Short: "Make the machines match cluster.yaml, after a preview",
		Long: `Make the machines match the cluster.yaml of 'chancery init', after a preview.

It compares the folder with each machine's files, processes and version. Then it copies, installs, starts, drains, changes
the voters, reloads HAProxy, and restarts one process at a time. It succeeds only if clients are served. It stops at the first
failure, and deletes no data. After an interruption, run it again.

It logs in with your ssh and its configuration, and uses sudo if that user is not root. Neither may ask a question.`,
		Example: `  chancery deploy --dir cluster
  chancery deploy --dir cluster --execute
  chancery deploy --dir cluster --package chancery.deb --execute
  chancery deploy --dir cluster --gone 10.0.0.2 --execute
  chancery deploy --dir cluster --free 10.0.0.2 --execute`,
		Args: session.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			switch {
			case o.Dir == "":
				return errEmptyDir
			case o.PackageFile == "" && c.Flags().Changed("package"):
				return errors.New("--package is empty: expected a .deb or .rpm file")
			case c.Flags().Changed("free") && (len(o.Free) == 0 || slices.Contains(o.Free, "")):
				return errors.New("--free: expected hosts, or all")
			case o.Patience <= 0:
				return errors.New("--timeout: expected a positive duration, such as 5m")
			}
			o.DryRun = dryRun || !execute
			o.Out = c.OutOrStdout()
			o.Warnings = c.ErrOrStderr()
			return session.Failed(deploy.Run(c.Context(), o))
		},
	}
	f := c.Flags()
	f.BoolVar(&execute, "execute", false, "take the steps, instead of showing a preview")
	f.StringVar(&o.PackageFile, "package", "", "the .deb or .rpm `FILE` to install, upgrade or roll back to")
	f.BoolVar(&o.RestartAll, "restart", false, "restart every process in turn")
	f.StringSliceVar(&o.Gone, "gone", nil, "`HOSTS` whose machines or disks are lost for good")
	f.BoolVar(&o.ShortenRetention, "shorten-retention", false, "confirm a setting that deletes data which is kept now")
	f.BoolVar(&o.AcceptOutage, "accept-outage", false, "accept the outages of partitions, the quorum or the gateways that the run lists before its first step")
	f.BoolVar(&o.AcceptOldFolder, "accept-old-folder", false, "undo what another copy of the folder has deployed")
	f.StringSliceVar(&o.Free, "free", nil, "only stop all services on `HOSTS` for good, and rename their data aside; all means the folder's machines")
	f.BoolVar(&o.HideClients, "hide-clients", false, "confirm that gateways lose proxy.protocol.sources, although ACLs for hosts cannot be enforced without it")
	f.BoolVar(&o.Adopt, "adopt", false, "the folder was lost, and has only cluster.yaml: take ids and keys from the machines")
	f.StringVar(&o.User, "ssh-user", "", "log in as `USER`, instead of the one in your ssh configuration")
	f.DurationVar(&o.Patience, "timeout", 5*time.Minute, "end a wait after this `DURATION` without progress")
	addFolderFlags(f, &o.Request)
	for _, other := range []string{"package", "restart", "gone", "adopt", "renew"} {
		c.MarkFlagsMutuallyExclusive("free", other)
	}
	return withDryRun(c, &dryRun)
}
