package servers

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/term"

	"chancery.example/chancery.git/services/cli/flags"
	"chancery.example/chancery.git/services/cli/session"
	"chancery.example/chancery.git/services/cli/tieringadmin"
	"chancery.example/chancery.git/services/extensions/tenantname"
	"chancery.example/chancery.git/services/rpc/tieringclient"
)

// This file declares the subcommands of 'chancery tiering', whose work is in package tieringadmin. Most of them ask the admin ports of
// the tiering instances. Only one cluster may write to and delete from an object store, and it proves that with a claim in the store.
// take-over gives a restored cluster that ownership, and unblock lets a cluster delete when the store is too full to take its claim.

const (
	instancesUsage   = "admin `HOST:PORT` of each tiering instance (admin.listeners)"
	findingInstances = "A context with the admin certificate finds the instances. Otherwise name them with --admin, and make a change\n" +
		"on their own machines, or with --keystore."
)

// askingInstances makes a command ask the admin ports of tiering instances. changes says whether this run will change something, which
// must be confirmed in a protected context.
func askingInstances(env session.Env, c *cobra.Command, changes func() bool, run func(context.Context, io.Writer, tieringadmin.Instances) error) *cobra.Command {
	ports := env.PortCommand(c, session.Tiering, instancesUsage, nil)
	ports.MayAsk()
	asJSON := c.Flags().Bool("json", false, "print JSON")
	c.Args = session.NoArgs
	c.RunE = func(c *cobra.Command, _ []string) error {
		err := ports.Find(c.Context())
		if err == nil && changes() {
			err = ports.Confirm(c.Context())
		}
		if err != nil {
			return session.Failed(err)
		}
		return session.Failed(run(c.Context(), c.OutOrStdout(), instancesAt(ports, *asJSON)))
	}
	return c
}

func instancesAt(p *session.PortCommand, asJSON bool) tieringadmin.Instances {
	return tieringadmin.Instances{Addresses: p.Addresses, Keystore: p.Keystore, Truststore: p.Truststore, JSON: asJSON, Progress: p.Cmd.ErrOrStderr()}
}

func tieringStatusCommand(env session.Env) *cobra.Command {
	c := &cobra.Command{
		Use:   "status [-b HOST:PORT | --context NAME | --admin HOST:PORT,...] [--json]",
		Short: "Show each tiered partition's remote segments, backlog and failures",
		Long: "Show each tiered partition's remote segments, backlog and failures. With -b or a context it covers all tiering instances.\n" +
			"Only their admin ports, which --admin or a context with the admin certificate leads to, also show the offsets of unreadable segments,\n" +
			"and what a take-over would delete. Without any of these it asks this machine's admin port, and if no tiering instance answers there,\n" +
			"the same cluster as the other commands.",
		Args: session.NoArgs,
	}
	cluster := env.ClusterOf(c, "admin", "keystore")
	format := flags.Format(c.Flags())
	ports := env.PortCommand(c, session.Tiering, instancesUsage, &cluster)
	asJSON := c.Flags().Bool("json", false, "print JSON")
	c.RunE = func(c *cobra.Command, _ []string) error {
		return session.Failed(tieringStatus(c, cluster, ports, *asJSON || *format == "json"))
	}
	return c
}

// tieringStatus chooses whom to ask. The admin ports tell more than the cluster does through Kafka's protocol, but may be out of reach:
//   - Ports that the user has typed are asked.
//   - Ports that a context has found are asked if they all answer, and otherwise the cluster is.
//   - A cluster that the user has named is asked.
//   - Otherwise this machine's port is asked if it answers, and the default cluster if not.
func tieringStatus(c *cobra.Command, cluster session.Cluster, ports *session.PortCommand, asJSON bool) error {
	ctx := c.Context()
	askCluster := func() error {
		return cluster.Run(ctx, func(ctx context.Context, client *kgo.Client, tenants *tenantname.Tenants) error {
			return tieringadmin.ClusterStatus(ctx, c.OutOrStdout(), client, tenants, asJSON)
		})
	}
	typed := c.Flags().Changed("admin") || c.Flags().Changed("keystore")
	err := ports.Find(ctx)
	of := instancesAt(ports, asJSON)
	switch {
	case typed && err != nil:
		return err
	case typed:
	case err != nil:
		return askCluster()
	case ports.Found:
		if errors.Join(ports.Probe(ctx, ports.Addresses, "/livez")...) != nil { // A firewall may admit only Kafka's clients.
			return askCluster()
		}
	case cluster.Named():
		return askCluster()
	default:
		if portErr := of.Answer(ctx); portErr != nil {
			err := askCluster()
			if err != nil && !cluster.Implied() { // Either of the two defaults may have been meant.
				c.PrintErrln("warning:", portErr)
			}
			return err
		}
		if cluster.Implied() && !asJSON {
			c.PrintErrf("This is the tiering instance at %s. For a whole cluster, add -b or --context.\n", of.Addresses[0])
		}
	}
	return tieringadmin.Status(ctx, c.OutOrStdout(), of)
}

func tieringCheckCommand(env session.Env) *cobra.Command {
	var dryRun bool
	var o tieringclient.CheckOptions
	c := askingInstances(env, &cobra.Command{
		Use: "fsck [--admin HOST:PORT,...] [--repair] [--accept-older] [--forget-missing] [--forget-damaged] [--forget-orphans] " +
			"[--older-than 24h] [--verify] [--topic TOPIC ...] [--former-prefix PREFIX ...] [--json]",
		Short: "Compare the object store with the metadata, and repair differences",
		Long: "Compare the object store with the metadata. Each tiering instance answers for the partitions that it manages, so it asks all of them.\n" +
			"Without --repair, --accept-older or --forget-* nothing is changed.\n" + findingInstances + "\n\n" +
			"What it finds:\n" +
			"  orphan      an object that the metadata does not know; --repair adopts it if its partition lacks its offsets,\n" +
			"              deletes it if its records are deleted or in other segments, and otherwise keeps it\n" +
			"  missing     a segment without its object; --repair restores it from a replica, --forget-missing discards it\n" +
			"  short       an object smaller than its segment; treated as damaged\n" +
			"  damaged     an object with wrong checksums (--verify); --repair restores it from a replica, --forget-damaged discards it\n" +
			"              --repair rebuilds a missing or damaged index object from its segments\n" +
			"  archived    an object that has to be restored from the store's archive before it can be read\n" +
			"  unreadable  an object that the store refuses to serve\n" +
			"  unfinished  a copy that nobody finishes; the next pass over the partition deletes it\n" +
			"  undeleted   a segment that the store keeps refusing to delete; see 'chancery tiering status'\n" +
			"  foreign     an object that is neither a segment nor an index object; it is left alone, and does not count\n\n" +
			"The state points-only marks an object that only recovery points need. It counts until it is put back, or given up\n" +
			"with --forget-missing or --forget-damaged.\n" +
			"A cluster that does not own the store deletes nothing, and that counts as a difference.\n" +
			"The relay's objects are only counted: nothing refers to them, and tiering instances delete them after relay.retention.ms.\n" +
			"Orphans below an earlier rsm.config.prefix are only looked for with --former-prefix.\n\n" +
			"Exit code: 0 when nothing is left to be repaired, 3 when there are differences, 1 when not everything could be compared or done, 2 for a wrong command line.",
	}, func() bool { return !dryRun && o.Changes() }, func(ctx context.Context, out io.Writer, of tieringadmin.Instances) error {
		if dryRun {
			o.Repair = false
			o.ForgetMissing = false
			o.ForgetDamaged = false
			o.ForgetOrphans = false
			o.AcceptOlder = false
		}
		return tieringadmin.Check(ctx, out, of, o)
	})
	c.Flags().BoolVar(&o.Repair, "repair", false,
		"adopt or delete orphans, abort unfinished uploads, and restore missing and damaged segments from replicas")
	c.Flags().BoolVar(&o.AcceptOlder, "accept-older", false,
		"serve a compacted topic's lost segments from older objects: keys that were deleted since may return, and later changes are lost")
	c.Flags().BoolVar(&o.ForgetMissing, "forget-missing", false, "discard missing segments that no replica has: consumers skip their offsets")
	c.Flags().BoolVar(&o.ForgetDamaged, "forget-damaged", false, "discard and delete damaged segments that no replica has: consumers skip their offsets")
	c.Flags().BoolVar(&o.ForgetOrphans, "forget-orphans", false, "delete the orphans that --repair keeps, which may hold the only copy")
	flags.Duration(c.Flags(), &o.OlderThan, "older-than", 24*time.Hour, "only delete what is older")
	c.Flags().BoolVar(&o.Verify, "verify", false, "read every segment and compare it with its checksums (within remote.log.manager.fetch.max.bytes.per.second)")
	c.Flags().StringArrayVar(&o.Topics, "topic", nil, "compare only the segments of this `TOPIC`; repeatable")
	c.Flags().StringArrayVar(&o.FormerPrefixes, "former-prefix", nil, "also compare objects below a `PREFIX` that rsm.config.prefix was once (\"\" for none); repeatable")
	return withDryRun(c, &dryRun)
}

func tieringConvertCommand(env session.Env) *cobra.Command {
	var dryRun bool
	c := askingInstances(env, &cobra.Command{
		Use:   "convert [--admin HOST:PORT] [--json]",
		Short: "Confirm that the metadata of old segments is kept in the object store",
		Long: "Confirm that the cluster keeps the metadata of old remote segments in the object store, and trims __remote_log_metadata.\n" +
			"The controller converts an upgraded or restored cluster by itself, so the command changes nothing.\n" +
			"Any one instance can be asked.\n" + findingInstances,
	}, func() bool { return !dryRun }, func(ctx context.Context, out io.Writer, of tieringadmin.Instances) error {
		if dryRun {
			return tieringadmin.PreviewConvert(ctx, out, of)
		}
		return tieringadmin.Convert(ctx, out, of)
	})
	return withDryRun(c, &dryRun)
}

func tieringUnblockCommand(env session.Env) *cobra.Command {
	var dryRun bool
	var o tieringadmin.UnblockOptions
	c := askingInstances(env, &cobra.Command{
		Use:   "unblock [--admin HOST:PORT,...] [--discard-recovery-points] [--execute] [--json]",
		Short: "Let the cluster delete from a full object store",
		Long: "Let tiering instances delete expired objects although the store has refused their claims since they started.\n" +
			"With --execute you confirm that this cluster is not a copy of another one's disks. That holds until an instance restarts.\n" +
			findingInstances,
	}, func() bool { return o.Execute && !dryRun }, func(ctx context.Context, out io.Writer, of tieringadmin.Instances) error {
		o.Execute = o.Execute && !dryRun
		return tieringadmin.Unblock(ctx, out, of, o)
	})
	c.Flags().BoolVar(&o.DiscardPoints, "discard-recovery-points", false, "also delete all recovery points, and the expired segments that they keep")
	c.Flags().BoolVar(&o.Execute, "execute", false, "make the change")
	return withDryRun(c, &dryRun)
}

func tieringTakeOverCommand(env session.Env) *cobra.Command {
	c := &cobra.Command{
		Use:   "take-over [--admin HOST:PORT,...] [--dry-run] [--json]",
		Short: "Make a restored cluster the owner of its objects in the store",
		Long: "Make this cluster the owner of its objects in the store, so that it copies and deletes segments again.\n" +
			"Any other cluster with the same cluster id stops doing so, and loses the records that this one deletes.\n" +
			"This cluster's retention applies from then on, also to the former owner's recovery points. --dry-run shows what that deletes.\n" +
			"Never run it in a drill.\n" + findingInstances,
	}
	var dryRun bool
	return askingInstances(env, withDryRun(c, &dryRun), func() bool { return !dryRun }, func(ctx context.Context, out io.Writer, of tieringadmin.Instances) error {
		if dryRun {
			return tieringadmin.PreviewTakeOver(ctx, out, of)
		}
		return tieringadmin.TakeOver(ctx, out, of, func(text string) error { return warnOfTakeOver(c, text) })
	})
}

// warnOfTakeOver lets a person at a terminal stop the take-over. A script goes on.
func warnOfTakeOver(c *cobra.Command, warning string) error {
	fmt.Fprintf(c.ErrOrStderr(), "Warning: %s.\n", warning)
	for _, stream := range []any{c.InOrStdin(), c.OutOrStdout(), c.ErrOrStderr()} {
		if file, ok := stream.(*os.File); !ok || !term.IsTerminal(int(file.Fd())) {
			return nil
		}
	}
	fmt.Fprint(c.ErrOrStderr(), "Take the store over? [y/N] ")
	answers := make(chan string, 1)
	go func() {
		line, _ := bufio.NewReader(c.InOrStdin()).ReadString('\n') // No answer means no.
		answers <- strings.ToLower(strings.TrimSpace(line))
	}()
	select {
	case answer := <-answers:
		if answer == "y" || answer == "yes" {
			return nil
		}
	case <-c.Context().Done():
	}
	return errors.New("nothing was taken over")
}
