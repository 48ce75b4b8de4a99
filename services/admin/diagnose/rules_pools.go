package diagnose

import (
	"strings"

	"chancery.example/chancery.git/services/base/phrase"
	"chancery.example/chancery.git/services/extensions/report"
)

func checkPools(f *facts, c *findings) {
	if len(f.pools) < 2 || f.narrowed() {
		return
	}
	for _, p := range f.pools {
		checkPool(&p, c)
	}
	for _, p := range f.pinned {
		c.add(Finding{
			Severity: Warning, Check: "pool-server-name", Summary: "A tenant's server name leads to another pool's gateways",
			Cause: "Gateways cannot move clients that select their tenant by its server name.",
			Next:  "Point the name at the address of the tenant's pool.", Commands: []string{"chancery pools list"},
		}, "", "%s of tenant %s came through %s to pool %s instead of %s", phrase.Count(p.Connections, "connection"), plain(p.Tenant),
			plain(p.ServerName), plain(p.GatewayPool.String()), plain(p.TenantPool.String()))
	}
}

func checkPool(p *report.Pool, c *findings) {
	name := plain(p.Name.String())
	list := []string{"chancery pools list"}
	if p.LiveGateways == 0 && len(p.GatewayTenants) > 0 {
		c.add(Finding{
			Severity: Critical, Check: "pool-without-gateways", Summary: "Tenants have no gateway", Commands: list,
			Cause: "No gateway of their pool takes clients, and those of other pools do not stand in.",
			Next:  "Start a gateway with that node.pool, or give the tenants another gateway.pool.",
		}, "", "pool %s: %s", name, plain(strings.Join(p.GatewayTenants, ", ")))
	}
	isUsed := len(p.StorageTenants) > 0 || p.InternalTopics
	if isUsed && len(p.Nodes) < max(p.MaxReplicationFactor, 1) {
		c.add(Finding{
			Severity: Warning, Check: "pool-too-small", Summary: "A pool has too few storage nodes", Commands: list,
			Cause: "New topics and partitions go only to their own pool.",
			Next:  "Start nodes with that node.pool, or assign another pool.",
		}, "", "pool %s has %s, and needs %d", name, phrase.Count(len(p.Nodes), "node"), max(p.MaxReplicationFactor, 1))
	}
	if p.Misplaced > 0 {
		c.add(Finding{
			Severity: Info, Check: "pool-misplaced", Summary: "Replicas are not in their pool yet",
			Cause: "Their topics were given to another pool, or restored without it. Until they have moved, they depend on both pools.",
			Next:  "Nothing needs doing while the balancer moves them.", Commands: []string{"chancery balancer status"},
		}, "", "pool %s lacks %s", name, phrase.Count(p.Misplaced, "replica"))
	}
}
