package servers

import (
	"errors"
	"fmt"
	"maps"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"chancery.example/chancery.git/services/cli/session"
	"chancery.example/chancery.git/services/operations/clusterdir"
	"chancery.example/chancery.git/services/operations/clusterdir/plan"
)

// InitCommand returns the command that writes a production cluster's files.
func InitCommand() *cobra.Command {
	var first newClusterFlags
	o := clusterdir.Options{CheckFile: CheckFile}
	c := &cobra.Command{
		Use:   "init [--machines HOST,HOST,HOST --address HOST] [--dir DIR]",
		Short: "Write the files of a secure cluster on several machines",
		Long: `Write the files of a secure cluster on several machines, and print the steps that remain. It logs in to no machine.

  cluster.yaml      the machines, their services and the settings
  MACHINE/          what goes into /etc/chancery on that machine
  haproxy.cfg       for the load balancer; haproxy-POOL.cfg is for that of a pool
  admin.properties  your own client settings
  secrets/          the keys to back up

'chancery deploy' takes those steps for you, and makes every later change. Without it, edit cluster.yaml and run this
command again with only --dir. It keeps ids, keys and passwords, and shows what changes and what must restart.`,
		Example: `  chancery init --machines 10.0.0.1,10.0.0.2,10.0.0.3 --address kafka.example.com --dir cluster
  chancery init --dir cluster --renew`,
		Args: session.NoArgs,
		RunE: func(c *cobra.Command, _ []string) (err error) {
			if o.Dir == "" {
				return errEmptyDir
			}
			o.Cluster, err = first.cluster()
			if err != nil {
				return err
			}
			o.Out = c.OutOrStdout()
			o.Warnings = c.ErrOrStderr()
			return session.Failed(clusterdir.Run(o))
		},
	}
	f := c.Flags()
	f.StringSliceVar(&first.machines, "machines", nil, "new cluster: three or more `HOSTS`, as they reach each other")
	f.StringVar(&first.address, "address", "", "new cluster: the load balancer's `HOST`, which clients dial")
	f.StringSliceVar(&first.zones, "zones", nil, "new cluster: `ZONES`, which the machines take in turn")
	f.StringVar(&first.bucket, "bucket", "", "new cluster: `NAME` of a bucket for tiered storage and recovery points")
	f.StringVar(&first.region, "region", "", "new cluster: the bucket's `REGION`")
	f.StringVar(&first.endpoint, "endpoint", "", "new cluster: `URL` of the object store, unless it is Amazon S3")
	f.StringArrayVar(&first.sets, "set", nil, "new cluster: a setting as `key=value`; repeatable")
	f.StringSliceVar(&o.Drained, "drained", nil, "`HOSTS` whose storage nodes you have drained, so that they may be removed")
	f.BoolVar(&o.ChangeControllers, "change-controllers", false, "add or remove one controller, and print how to change the voters")
	addFolderFlags(f, &o.Request)
	return withDryRun(c, &o.DryRun)
}

// addFolderFlags adds what init and deploy have in common.
func addFolderFlags(f *pflag.FlagSet, r *plan.Request) {
	f.StringVar(&r.Dir, "dir", "cluster", "`DIR` with the cluster's files")
	f.BoolVar(&r.Renew, "renew", false, "renew all certificates, and not only those with less than 90 days left")
	f.StringSliceVar(&r.Moved, "moved", nil, "`HOSTS` that have no data left in the directories which their settings drop")
	f.BoolVar(&r.SameBucket, "same-bucket", false, "the changed endpoint leads to the same bucket")
	f.BoolVar(&r.UnusedBucket, "unused-bucket", false, "the cluster has never written to the former bucket, so it may change")
}

var errEmptyDir = errors.New("--dir is empty: expected a folder for the cluster's files")

// newClusterFlags give the first contents of cluster.yaml.
type newClusterFlags struct {
	address, bucket, region, endpoint string
	machines, zones, sets             []string
}

// cluster is nil if none of the flags is given.
func (f newClusterFlags) cluster() (*plan.Cluster, error) {
	settings := plan.Settings{plan.BucketKey: f.bucket, plan.RegionKey: f.region, plan.EndpointKey: f.endpoint}
	maps.DeleteFunc(settings, func(_, value string) bool { return value == "" })
	for _, set := range f.sets {
		key, value, ok := strings.Cut(set, "=")
		if !ok {
			return nil, fmt.Errorf("--set %s: expected key=value", set)
		}
		settings[key] = value
	}
	switch {
	case f.address == "" && len(f.machines)+len(f.zones)+len(settings) == 0:
		return nil, nil
	case f.address == "" || len(f.machines) == 0:
		return nil, errors.New("a new cluster needs --machines and --address; to change an existing one, edit its " + plan.ClusterFile)
	case f.region+f.endpoint != "" && settings[plan.BucketKey] == "":
		return nil, errors.New("--region and --endpoint need --bucket")
	}
	c, err := plan.NewCluster(f.address, f.machines, f.zones, settings)
	return &c, err
}
