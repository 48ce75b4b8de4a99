package deploy

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/cluster/clustersettings"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/operations/clusterdir/plan"
)

// This file asks the running cluster for what the plan must know of it: its members, where the replicas are, and which features a
// rollback would break.

// drainMark tells the drains of this command from those that an operator has begun, which it never ends.
const drainMark = "deploy"

// facts returns all or nothing, because a partial answer would look like a cluster that lacks the rest. target is the version that is
// to run.
func (c *cluster) facts(ctx context.Context, target string) (*plan.Facts, error) {
	f := &plan.Facts{Nodes: map[int]plan.Member{}, Voters: map[int]plan.Member{}}
	err := c.do(ctx, func(ctx context.Context, admin *kafkaadmin.Admin) error {
		for _, read := range []func(context.Context, *kafkaadmin.Admin, *plan.Facts) error{readMembers, readPartitions} {
			if err := read(ctx, admin, f); err != nil {
				return err
			}
		}
		processes, err := report.Processes.Get(ctx, c.client, report.Query{})
		if err != nil {
			return err
		}
		f.Versions = lists.Map(processes.Rows, func(p report.Process) string { return p.Version })
		f.Pools, err = admin.Pools(ctx)
		if err != nil {
			return err
		}
		f.Newer, err = c.newerFeatures(ctx, admin, target)
		return err
	})
	if err != nil {
		return nil, err
	}
	return f, nil
}

// hostACLs is not among the facts, because only the plan needs it, and a run that leaves the gateways' view alone can do without.
func (c *cluster) hostACLs(ctx context.Context) (described []string, isKnown bool) {
	err := c.do(ctx, func(ctx context.Context, admin *kafkaadmin.Admin) error {
		rules, err := admin.HostACLs(ctx)
		described = lists.Map(rules, func(r kafkaadmin.ACL) string {
			return fmt.Sprintf("%s %q from %q", kafkaadmin.Word(r.Permission), r.Principal, r.Host)
		})
		return err
	})
	return described, err == nil
}

// overrides returns the dynamic configs of the cluster and of its live storage nodes.
func (c *cluster) overrides(ctx context.Context) (all []plan.Override, _ error) {
	add := func(node int, source string, configs []kafkaadmin.Config) {
		for key, value := range kafkaadmin.Values(lists.Filter(configs, func(c kafkaadmin.Config) bool { return c.Source == source })) {
			all = append(all, plan.Override{Node: node, Key: key, Value: value})
		}
	}
	err := c.do(ctx, func(ctx context.Context, admin *kafkaadmin.Admin) error {
		ofCluster, clusterErr := admin.Configs(ctx, kafkaadmin.Resource{Kind: kafkaadmin.ClusterResource})
		add(0, kafkaadmin.ClusterResource, ofCluster)
		nodes, err := admin.LiveNodes(ctx)
		if err != nil {
			return err
		}
		byNode, err := admin.ChangedConfigsOf(ctx, kafkaadmin.NodeResource, nodes)
		for name, configs := range byNode {
			id, _ := strconv.Atoi(name) // It is a node's id.
			add(id, kafkaadmin.NodeResource, configs)
		}
		return errors.Join(clusterErr, err)
	})
	return all, err
}

func readMembers(ctx context.Context, admin *kafkaadmin.Admin, f *plan.Facts) error {
	nodes, err := admin.Nodes(ctx)
	if err != nil {
		return err
	}
	quorum, quorumErr := admin.Quorum(ctx)
	balancer, balancerErr := admin.Balancer(ctx, nil, 1)
	for _, n := range nodes {
		f.Nodes[int(n.ID)] = plan.Member{Live: !n.Fenced}
	}
	for _, n := range balancer.Nodes {
		if m, isKnown := f.Nodes[int(n.ID)]; isKnown && n.LeavingBy == drainMark {
			m.DrainedByDeploy = true
			f.Nodes[int(n.ID)] = m
		}
	}
	for _, m := range lists.Filter(quorum, func(m kafkaadmin.QuorumMember) bool { return m.Role != "observer" }) {
		f.Voters[int(m.ID)] = plan.Member{Live: !m.Silent(), Leads: m.Role == "leader"}
	}
	return errors.Join(quorumErr, balancerErr)
}

func readPartitions(ctx context.Context, admin *kafkaadmin.Admin, f *plan.Facts) error {
	const key = "min.insync.replicas"
	partitions, err := admin.Partitions(ctx)
	if err != nil || len(partitions) == 0 {
		return err
	}
	topics := lists.Distinct(lists.Map(partitions, func(p kafkaadmin.Partition) string { return p.Topic }))
	configs, err := admin.ConfigsOf(ctx, kafkaadmin.TopicResource, topics, key)
	if err != nil {
		return err
	}
	for _, p := range partitions {
		least, err := strconv.Atoi(kafkaadmin.Values(configs[p.Topic])[key])
		if err != nil { // The topic was deleted meanwhile.
			continue
		}
		f.Partitions = append(f.Partitions, plan.Partition{Name: fmt.Sprintf("%s:%d", p.Topic, p.Partition), Replicas: p.Replicas, ISR: p.ISR, MinISR: least})
	}
	return nil
}

// rollbackCheck describes how the cluster uses a feature that a rollback must not drop, and how to end each use.
type rollbackCheck struct {
	feature clustersettings.Feature
	uses    func(context.Context, *kafkaadmin.Admin) ([]string, error)
}

// rollbackChecks has a row for each such feature that the last release lacks.
func (c *cluster) rollbackChecks() []rollbackCheck {
	return []rollbackCheck{
		{clustersettings.BackupConfirmation, func(ctx context.Context, _ *kafkaadmin.Admin) ([]string, error) {
			restores, err := report.RestoredBackup.Get(ctx, c.client, report.Query{})
			return unconfirmedBackups(restores.Rows, err)
		}},
		{clustersettings.Trials, func(ctx context.Context, admin *kafkaadmin.Admin) ([]string, error) {
			tenants, err := admin.MirroredTenants(ctx, "", "")
			return lists.Pick(tenants, func(t report.MirroredTenant) (string, bool) {
				return "tenant " + t.Name + " is in a trial: end it with 'chancery mirrors discard'", t.Trial != ""
			}), err
		}},
	}
}

// unconfirmedBackups describes a restore whose retention an older release would apply at once. A gateway that lacks the report has that
// release already: either the cluster has never left it, or a rollback has passed this check.
func unconfirmedBackups(restores []report.BackupRestore, err error) ([]string, error) {
	if errors.Is(err, report.ErrUnsupported) {
		return nil, nil
	}
	if slices.Contains(restores, report.BackupRestore{Confirmed: false}) {
		return []string{"the restore of its metadata is not confirmed: check the retention with 'chancery recovery confirm', and confirm it"}, nil
	}
	return nil, err
}

// newerFeatures describes what the cluster uses, and a version lacks.
func (c *cluster) newerFeatures(ctx context.Context, admin *kafkaadmin.Admin, version string) (all []string, _ error) {
	for _, check := range c.rollbackChecks() {
		if !check.feature.IsMissingIn(version) {
			continue
		}
		uses, err := check.uses(ctx, admin)
		if err != nil {
			return nil, err
		}
		all = append(all, uses...)
	}
	return all, nil
}
