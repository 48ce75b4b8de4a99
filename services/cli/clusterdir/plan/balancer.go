package plan

import (
	"regexp"
	"slices"
	"strings"

	"chancery.example/chancery.git/services/base/lists"
)

// balancers are the hosts that may run the folder's HAProxy.
func (c Cluster) balancers() []string {
	if c.Balancers == nil {
		return []string{c.Address}
	}
	return *c.Balancers
}

// servingSection begins a part of HAProxy's file that somebody relies on.
var servingSection = regexp.MustCompile(`(?m)^\s*(listen|frontend)\s`)

// isOwn reports whether a load balancer's file is ours, or serves nobody yet. The operator may also have named its host.
func (r *rollout) isOwn(host string) bool {
	config := r.site.Balancers[host].Config
	isFree := IsGenerated([]byte(config)) || !servingSection.MatchString(config)
	return config != "" && (isFree || r.next.Cluster.Balancers != nil)
}

func (r *rollout) ownBalancers() []string { return lists.Filter(r.next.Cluster.balancers(), r.isOwn) }

// missedBalancers are ours to change, and cannot be changed. One that has never answered may be a cloud's, which has no ssh.
func (r *rollout) missedBalancers() []string {
	return lists.Filter(without(r.next.Cluster.balancers(), r.ownBalancers()), func(host string) bool {
		return r.next.Cluster.Balancers != nil || !r.answers(host) && slices.Contains(r.last.Managed, host)
	})
}

// hasWrongLine reports whether HAProxy and a gateway's file disagree on the PROXY protocol. Such a gateway serves nobody.
func (r *rollout) hasWrongLine(p Process) bool {
	wrong := serverLine(p.Host, !r.next.usesProxyProtocol(p.Host))
	hasIt := func(host string) bool {
		kafka, _, _ := strings.Cut(r.site.Balancers[host].Config, consolesSection)
		return strings.Contains(kafka, wrong)
	}
	return p.IsGateway() && slices.ContainsFunc(r.ownBalancers(), hasIt)
}

// pendingSwitches are the hosts of gateways that keep their former line until they restart.
func (r *rollout) pendingSwitches() []string {
	return hostsOf(lists.Filter(r.wanted, func(p Process) bool { return r.hasWrongLine(p) && r.isStale(p) && !r.needsStart(p) }))
}

func (r *rollout) reload(pending []string) []Step {
	config := string(r.next.haproxy(pending))
	hosts := lists.Filter(r.ownBalancers(), func(host string) bool {
		b := r.site.Balancers[host]
		return b.Config != config || b.Unfinished || !b.Running
	})
	if len(hosts) == 0 {
		return nil
	}
	hasClients := func(host string) bool {
		b := r.site.Balancers[host]
		return b.Running && servingSection.MatchString(b.Config)
	}
	return []Step{{Kind: Reload, Hosts: hosts, Config: config, Spreads: slices.ContainsFunc(hosts, hasClients)}}
}
