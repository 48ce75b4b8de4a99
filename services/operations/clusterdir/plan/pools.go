package plan

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/nodepool"
)

// A pool is a set of storage nodes and gateways that serve only the tenants assigned to it. Machines that name no pool are in the
// default one. This file checks the pools in ClusterFile, and refuses the changes that would take a pool's machines from its tenants.

const poolKey = "node.pool"

// Pool is a further pool. Its fields mean what the cluster's do for the default one, and are only for a pool with gateways.
type Pool struct {
	Address   string    `yaml:"address,omitempty" json:"address,omitempty"`
	Balancers *[]string `yaml:"balancers,omitempty" json:"balancers,omitempty"`
}

func hasPools(service string) bool { return service == storaged || service == gateway }

// poolOf returns the pool of one of the machine's services. Most services serve all pools.
func (m Machine) poolOf(service string) nodepool.Name {
	if hasPools(service) {
		return m.Pool
	}
	return nodepool.Default
}

func (c Cluster) hostsIn(pool nodepool.Name, service string) []string {
	return lists.Pick(c.Machines, func(m Machine) (string, bool) { return m.Host, m.runs(service) && m.poolOf(service) == pool })
}

func (c Cluster) poolNames() []nodepool.Name { return slices.Sorted(maps.Keys(c.Pools)) }

// ofPool continues a noun, unless the pool is the default one.
func ofPool(pool nodepool.Name) string {
	if pool == nodepool.Default {
		return ""
	}
	return " of the pool " + pool.String()
}

func (c Cluster) validatePools() error {
	for _, m := range c.Machines {
		_, isListed := c.Pools[m.Pool]
		switch {
		case m.Pool == nodepool.Default:
		case !isListed:
			return fmt.Errorf("machine %q: pools has no %q: correct the name, or add the pool there", m.Host, m.Pool)
		case !slices.ContainsFunc(m.Services, hasPools):
			return fmt.Errorf("machine %q: only storaged and gateway belong to a pool, and it runs neither", m.Host)
		}
	}
	for _, name := range c.poolNames() {
		if err := c.validatePool(name); err != nil {
			return fmt.Errorf("pool %q: %w", name, err)
		}
	}
	users := map[string]nodepool.Name{}
	for _, e := range c.entrances() {
		for _, host := range append([]string{e.Address}, e.balancers()...) {
			if other, isUsed := users[canonicalHost(host)]; isUsed && other != e.pool {
				return fmt.Errorf("the pools %s and %s both have %s: each needs an address and load balancers of its own", other, e.pool, host)
			}
			users[canonicalHost(host)] = e.pool
		}
	}
	return nil
}

func (c Cluster) validatePool(name nodepool.Name) error {
	if _, err := nodepool.Parse(name.String()); err != nil {
		return err
	}
	pool := c.Pools[name]
	switch hasGateways := len(c.hostsIn(name, gateway)) > 0; {
	case name == nodepool.Default:
		return errors.New("it needs no entry: it has the cluster's address, and the machines without a pool")
	case !hasGateways && len(c.hostsIn(name, storaged)) == 0:
		return fmt.Errorf("no machine has 'pool: %s': add that to its machines, or remove the pool", name)
	case !hasGateways && pool != Pool{}:
		return errors.New("it has a load balancer, but no gateway: add one, or remove its address and balancers")
	case !hasGateways:
		return nil
	}
	return entrance{name, pool}.validate()
}

// refuseOtherPool keeps a lost or misspelt line from taking a process, and with it replicas or clients, to other tenants.
func (p *planner) refuseOtherPool(process Process, before Settings) error {
	was := nodepool.Of(before[poolKey])
	is := nodepool.Of(p.next.Settings[process.File()][poolKey])
	if before == nil || !p.next.runs(process) || was == is {
		return nil
	}
	return fmt.Errorf("%s is in the pool %s, and %s puts it into %s: write 'pool: %[2]s' for that machine; to move it, "+
		"remove %[5]s from its services in one run, and add it with the new pool in the next", process, was, ClusterFile, is, process.Service)
}

// refuseAbandonedPools keeps the last storage node or gateway of a pool that is in use.
func (r *rollout) refuseAbandonedPools() error {
	if r.site.Cluster == nil {
		return nil
	}
	var errs []error
	for _, pool := range r.site.Cluster.Pools {
		if r.losesAll(pool.Name, storaged) {
			errs = append(errs, refuseAbandoned(pool, storaged, "storage.pool", pool.StorageTenants))
		}
		if r.losesAll(pool.Name, storaged) && pool.InternalTopics {
			errs = append(errs, fmt.Errorf("the pool %s would have no storaged, but has the internal topics: first change internal.topics.pool", pool.Name))
		}
		if r.losesAll(pool.Name, gateway) {
			errs = append(errs, refuseAbandoned(pool, gateway, "gateway.pool", pool.GatewayTenants))
		}
	}
	return errors.Join(errs...)
}

func refuseAbandoned(pool report.Pool, service, key string, tenants []string) error {
	if len(tenants) == 0 {
		return nil
	}
	return fmt.Errorf("the pool %s would have no %s, but serves %s: keep its machines in %s, or first run 'chancery tenants alter %s %s=default'",
		pool.Name, service, strings.Join(tenants, ", "), ClusterFile, tenants[0], key)
}

// losesAll reports whether the run removes the last processes of a service from a pool. A removal that the operator has vouched for
// does not count.
func (p *planner) losesAll(pool nodepool.Name, service string) bool {
	leaves := func(process Process) bool {
		return process.Service == service && process.Pool == pool && !process.Emptied
	}
	return len(p.next.Cluster.hostsIn(pool, service)) == 0 && slices.ContainsFunc(p.next.Leaving, leaves)
}

func (p *planner) poolNotes() (notes []string) {
	for _, name := range p.next.Cluster.poolNames() {
		if n := len(p.next.Cluster.hostsIn(name, storaged)); n > 0 && n < replicas {
			notes = append(notes, fmt.Sprintf("Warning: the pool %s has too few storage nodes for topics with %d replicas.", name, replicas))
		}
	}
	for _, e := range p.last.Cluster.entrances() {
		if len(p.next.Cluster.hostsIn(e.pool, gateway)) == 0 && !p.last.isNew() {
			notes = append(notes, fmt.Sprintf("The pool %s loses its gateways, so no tenant may have it as its gateway.pool. Afterwards, stop its load balancer at %s.", e.pool, e.Address))
		}
	}
	return notes
}
