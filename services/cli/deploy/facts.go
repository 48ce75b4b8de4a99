package deploy

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/cli/clusterdir/plan"
	"chancery.example/chancery.git/services/cluster/clustersettings"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/nodepool"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// drainMark tells the drains of this command from those that an operator has begun, which it never ends.
const drainMark = "deploy"

// facts returns all or nothing, because a part would pass for a cluster that lacks the rest. target is the version that is to run.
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
		f.Newer, err = c.newerFeatures(ctx, admin, target, processes.Rows)
		return err
	})
	if err != nil {
		return nil, err
	}
	return f, nil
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

// newerFeatures describes what the cluster uses, and a version lacks. A feature that a rollback must not drop gets its check here.
func (c *cluster) newerFeatures(ctx context.Context, admin *kafkaadmin.Admin, version string, processes []report.Process) (uses []string, _ error) {
	for _, p := range processes {
		if p.Demoted && clustersettings.Demotion.IsMissingIn(version) {
			uses = append(uses, fmt.Sprintf("node %d is demoted: run 'chancery nodes undemote %[1]d'", p.ID))
		}
	}
	claims, claimsErr := c.usesOfClaims(ctx, version)
	pools, poolsErr := c.usesOfPools(ctx, version)
	tables, tablesErr := usesOfRemoteCompaction(ctx, admin, version)
	return slices.Concat(uses, claims, pools, tables), errors.Join(claimsErr, poolsErr, tablesErr)
}

func (c *cluster) usesOfPools(ctx context.Context, version string) (uses []string, _ error) {
	if !clustersettings.Pools.IsMissingIn(version) {
		return nil, nil
	}
	pools, err := report.Pools.Get(ctx, c.client, report.Query{})
	if errors.Is(err, report.ErrUnsupported) { // The gateway has been rolled back already.
		return nil, nil
	}
	for _, p := range pools.Rows {
		if p.Name != nodepool.Default {
			uses = append(uses, fmt.Sprintf("the pool %s exists: assign its tenants and the internal topics to default, and remove its nodes and gateways", p.Name))
		}
	}
	return uses, err
}

func (c *cluster) usesOfClaims(ctx context.Context, version string) (uses []string, _ error) {
	if !clustersettings.FormerClaims.IsMissingIn(version) {
		return nil, nil
	}
	tenants, err := report.Tenants.Get(ctx, c.client, report.Query{})
	if err == nil && clustersettings.TenantLinks.IsMissingIn(version) {
		uses, err = c.tenantLinkUses(ctx, tenants.Rows)
	}
	for _, t := range tenants.Rows {
		if lost := slices.Concat(t.FormerPrincipals, t.FormerListeners); len(lost) > 0 {
			uses = append(uses, fmt.Sprintf("the tenant %s keeps out %s: revoke their credentials, and run 'chancery tenants release'", t.Name, strings.Join(lost, ", ")))
		}
		if t.Configs[tenant.ClosedKey] == "true" {
			uses = append(uses, fmt.Sprintf("the tenant %s is closed: give it a principal, and run 'chancery tenants open %[1]s'", t.Name))
		}
	}
	return uses, err
}
