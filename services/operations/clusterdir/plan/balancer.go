package plan

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/kafka/nodepool"
)

// This file plans the changes of the load balancers in front of the gateways. Each pool of gateways has an address of its own, and
// HAProxy on one or more hosts. A deployment replaces HAProxy's file only on the hosts that are its own to manage, since the address
// may also be that of a cloud's load balancer.

// entrance is how clients reach the gateways of one pool.
type entrance struct {
	pool nodepool.Name
	Pool
}

// entrances are those of the pools that have gateways, the default one first.
func (c Cluster) entrances() []entrance {
	all := lists.Map(append([]nodepool.Name{nodepool.Default}, c.poolNames()...), c.entranceOf)
	return lists.Filter(all, func(e entrance) bool { return e.pool == nodepool.Default || e.Address != "" })
}

func (c Cluster) entranceOf(pool nodepool.Name) entrance {
	if pool == nodepool.Default {
		return entrance{pool, Pool{c.Address, c.Balancers}}
	}
	return entrance{pool, c.Pools[pool]}
}

// balancers are the hosts that may run the folder's HAProxy.
func (e entrance) balancers() []string {
	if e.Balancers == nil {
		return []string{e.Address}
	}
	return *e.Balancers
}

var anyHAProxyFile = regexp.MustCompile(`^haproxy(-.*)?\.cfg$`)

// file is the name of HAProxy's in the folder.
func (e entrance) file() string {
	if e.pool == nodepool.Default {
		return "haproxy.cfg"
	}
	return "haproxy-" + e.pool.String() + ".cfg"
}

// section names the part of ClusterFile that describes it.
func (e entrance) section() string {
	if e.pool == nodepool.Default {
		return ClusterFile
	}
	return "the pool " + e.pool.String() + " in " + ClusterFile
}

func (e entrance) validate() error {
	if err := checkHost(e.Address); err != nil {
		return fmt.Errorf("address %q: %w", e.Address, err)
	}
	for _, host := range e.balancers() {
		if err := checkHost(host); err != nil {
			return fmt.Errorf("balancer %q: %w", host, err)
		}
	}
	return nil
}

// servingSection begins a part of HAProxy's file that somebody relies on.
var servingSection = regexp.MustCompile(`(?m)^\s*(listen|frontend)\s`)

// isOwn reports whether the deployment may replace HAProxy's file on a host. That is so if HAProxy is installed, and its file is a
// generated one or serves nobody yet, or the operator has listed the host under balancers. Some distributions' sample has a frontend, which
// serves nobody unless HAProxy runs or is enabled.
func (r *rollout) isOwn(e entrance, host string) bool {
	b := r.site.Balancers[host]
	isFree := IsGenerated([]byte(b.Config)) || !servingSection.MatchString(b.Config) || !b.Running && !b.Enabled
	return b.Config != "" && (isFree || e.Balancers != nil)
}

func (r *rollout) ownBalancers(e entrance) []string {
	return lists.Filter(e.balancers(), func(host string) bool { return r.isOwn(e, host) })
}

// missedBalancers are the hosts that the deployment should manage but cannot: those that the operator has listed, and those that an
// earlier run has managed and that do not answer. A host that has never answered may be a cloud's load balancer, which has no ssh.
func (r *rollout) missedBalancers(e entrance) []string {
	return lists.Filter(without(e.balancers(), r.ownBalancers(e)), func(host string) bool {
		return e.Balancers != nil || !r.answers(host) && slices.Contains(r.last.Managed, host)
	})
}

// hasWrongLine reports whether HAProxy and a gateway's file disagree on the PROXY protocol. Such a gateway serves nobody.
func (r *rollout) hasWrongLine(p Process) bool {
	wrong := serverLine(p.Host, !r.next.usesProxyProtocol(p.Host))
	hasIt := func(host string) bool {
		kafka, _, _ := strings.Cut(r.site.Balancers[host].Config, consolesSection)
		return strings.Contains(kafka, wrong)
	}
	return p.IsGateway() && slices.ContainsFunc(r.ownBalancers(r.next.Cluster.entranceOf(p.Pool)), hasIt)
}

// pendingSwitches are the hosts of gateways that are about to turn the PROXY protocol on or off, but still run with their former file.
// HAProxy keeps its former line for each until that gateway restarts.
func (r *rollout) pendingSwitches() []string {
	return hostsOf(lists.Filter(r.wanted, func(p Process) bool { return r.hasWrongLine(p) && r.isStale(p) && !r.needsStart(p) }))
}

func (r *rollout) reloads() []Step { return lists.Flat(r.next.Cluster.entrances(), r.reload) }

// reload returns the step for a pool's load balancers that lack the wanted file, do not run or serve, or were left in the middle of a change. If
// one has clients, their connections must be spread afterward, because HAProxy no longer checks the gateways of older connections.
func (r *rollout) reload(e entrance) []Step {
	config := string(r.next.haproxy(e, r.pendingSwitches()))
	hosts := lists.Filter(r.ownBalancers(e), func(host string) bool {
		b := r.site.Balancers[host]
		return b.Config != config || b.Unfinished || !b.Running || b.Failure != ""
	})
	if len(hosts) == 0 {
		return nil
	}
	hasClients := func(host string) bool {
		b := r.site.Balancers[host]
		return b.Running && servingSection.MatchString(b.Config)
	}
	return []Step{{Kind: Reload, Pool: e.pool, Hosts: hosts, Config: config, Spreads: slices.ContainsFunc(hosts, hasClients)}}
}
