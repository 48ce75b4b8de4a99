package plan

import (
	"slices"

	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/kafka/nodepool"
)

// portsForEachGateway bounds the brokers' ports on the way to one gateway, or the connections would grow with the square of the machines.
const portsForEachGateway = 8

// Way is how a client on the host of a load balancer reaches gateways through its HAProxy.
type Way struct {
	Balancer string
	pool     nodepool.Name
	// Gateway is the only one that can answer there. For the zero Process it is whichever HAProxy chooses.
	Gateway Process
	// Operators and Tenants are the addresses of the two listeners.
	Operators, Tenants []string
}

// MayLeadTo reports whether a gateway can answer on the way.
func (w Way) MayLeadTo(gateway Process) bool {
	return gateway.File() == w.Gateway.File() || !w.Gateway.IsGateway() && gateway.Pool == w.pool
}

// Ways returns the one to any gateway through an HAProxy with some file, and the one to each gateway if the file has those.
// Until isFinal, some gateways may lack the longer range of the brokers' ports.
func (p *Plan) Ways(balancer, config string, isFinal bool) []Way {
	s := p.planner.next
	e, found := lists.Find(s.Cluster.entrances(), func(e entrance) bool { return slices.Contains(e.balancers(), balancer) })
	if !found || !IsGenerated([]byte(config)) {
		return nil
	}
	span := usualBrokerPorts
	if isFinal {
		span = s.BrokerPorts
	}
	offsets := lists.Distinct(lists.Pick(s.members(), func(p Process) (int, bool) { return p.ID % span, p.IsNode() }))
	way := func(gateway Process, host string, offsets []int) Way {
		addresses := func(l listener) []string {
			return append(lists.Map(offsets, func(offset int) string { return hostPort(host, l.firstBrokerPort+offset) }), hostPort(host, l.port))
		}
		return Way{balancer, e.pool, gateway, addresses(operators), addresses(tenants)}
	}
	local := ifLoopback(e.Address)
	if local == "" {
		local = "127.0.0.1"
	}
	ways := []Way{way(Process{}, local, offsets)}
	routes := routesIn(config)
	for _, g := range lists.Filter(s.members(), func(p Process) bool { return p.IsGateway() && routes[p.Host] != "" }) {
		ways = append(ways, way(g, routes[g.Host], offsets[max(0, len(offsets)-portsForEachGateway):]))
	}
	return ways
}

// Managed returns the files of the load balancers that the deployment manages, by their hosts.
func (p *Plan) Managed(site *Site) map[string]string {
	r := &rollout{planner: p.planner, site: site}
	hosts := lists.Flat(r.next.Cluster.entrances(), r.ownBalancers)
	return lists.Index(hosts, func(host string) (string, string) { return host, site.Balancers[host].Config })
}
