package session

import (
	"context"
	"errors"
	"slices"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kgo"

	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/cli/connect"
	"chancery.example/chancery.git/services/cli/flags"
	"chancery.example/chancery.git/services/cli/output"
	"chancery.example/chancery.git/services/extensions/tenantname"
)

// Cluster is the cluster that the flags or the context name, for a command that is defined outside this package.
type Cluster struct{ s *Session }

// ClusterOf gives a command the flags that name a cluster. They cannot be combined with its flags for another way there.
func (e Env) ClusterOf(c *cobra.Command, otherWay ...string) Cluster {
	s := &Session{Env: e, Cmd: c}
	s.addClusterFlags(c.Flags())
	c.SetUsageFunc(writeUsage)
	c.PreRunE = func(*cobra.Command, []string) error { return s.withoutClusterFlags(otherWay...) }
	return Cluster{s}
}

// Named reports whether the command line names a cluster.
func (c Cluster) Named() bool { return slices.ContainsFunc(clusterFlags, c.s.Cmd.Flags().Changed) }

// Implied reports whether the environment or the current context names a cluster.
func (c Cluster) Implied() bool {
	contexts, err := connect.LoadContexts(c.s.Getenv)
	return c.s.Getenv("CHANCERY_BOOTSTRAP_SERVER") != "" || err == nil && contexts.CurrentName(c.s.Getenv) != ""
}

// Run connects, and explains the error of run as the other commands do.
func (c Cluster) Run(ctx context.Context, run func(context.Context, *kgo.Client, *tenantname.Tenants) error) error {
	spec := Command{Run: func(ctx context.Context, s *Session, _ []string) error { return run(ctx, s.Client, s.ShownTenants) }}
	return c.s.run(ctx, spec, nil)
}

// withoutClusterFlags refuses any of the flags together with one that names a cluster. A context with the admin certificate is for both ways.
func (s *Session) withoutClusterFlags(flags ...string) error {
	others := clusterFlags
	if _, c, _ := s.contextForPorts(); c.Admin.Keystore != "" {
		others = lists.Filter(others, func(flag string) bool { return flag != "context" })
	}
	return errors.Join(output.Map(flags, func(flag string) error { return s.Exclusive(append([]string{flag}, others...)...) })...)
}

// clusterFlags name the cluster, or the way to it.
var clusterFlags = []string{"bootstrap-server", "command-config", "property", "context"}

func (s *Session) addClusterFlags(f *pflag.FlagSet) {
	ConnectionFlags(f, &s.connection)
	s.addContextFlag(f)
	flags.Duration(f, &s.Timeout, "timeout", defaultTimeout, "how long to wait for the cluster")
	markCommon(f, "bootstrap-server", "command-config", "property", "context", "timeout")
}

func (s *Session) addContextFlag(f *pflag.FlagSet) {
	f.StringVar(&s.contextName, "context", "", "use the context `NAME` instead of the current one")
}

// ConnectionFlags declares the flags that say where a cluster is, and how to log in.
func ConnectionFlags(f *pflag.FlagSet, c *connect.Context) {
	f.SetNormalizeFunc(ownFlagName)
	c.Properties = connect.Properties{}
	f.StringVarP(&c.BootstrapServers, "bootstrap-server", "b", "", "`HOST:PORT,...` of the cluster (default "+connect.DefaultServer+")")
	f.StringVar(&c.CommandConfig, "command-config", "", "a Kafka client's properties `FILE`, for TLS and authentication")
	flags.Pairs(f, c.Properties, "property", "X", "a client property as `KEY=VALUE`")
}
