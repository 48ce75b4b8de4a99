package plan

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"chancery.example/chancery.git/services/base/lists"
)

// This file refuses a new machine on which the services could not start, before anything is changed there. Only what a machine has said
// counts: one that lacks the tools to answer is taken as it is.

// leastSystemd is the first version that looks for the unit's program in the PATH.
const leastSystemd = 239

// Network is what a machine says of its surroundings.
type Network struct {
	// Hosts says how it finds some hosts of the cluster.
	Hosts map[string]Reach
	// Listeners are the addresses at which something listens there.
	Listeners []netip.AddrPort
	// Systemd is its version of that, or 0.
	Systemd int
}

// Reach is how a machine finds a host.
type Reach string

// A Remote host is an IP address on which the machine cannot listen. The zero Reach is unknown, or says that nothing is wrong.
const (
	Remote   Reach = "remote"
	NoRoute  Reach = "no-route"
	NoRecord Reach = "no-record"
)

// ToFind returns the hosts that a machine must be asked about: all for a new machine, and the new ones for the others.
func (s Survey) ToFind(host string, site *Site) []string {
	r := &rollout{planner: s.planner, site: site}
	hosts := lists.Filter(r.next.Cluster.hosts(), r.answers)
	if !slices.Contains(hosts, host) {
		return nil
	}
	return lists.Filter(hosts, func(other string) bool { return !r.trustsUs(host) || !r.trustsUs(other) })
}

func (r *rollout) refuseUnfit(host string) error {
	n := r.site.Networks[host]
	var errs []error
	for _, other := range sortedKeys(n.Hosts) {
		switch reach := n.Hosts[other]; {
		case other == host && (reach == Remote || reach == NoRoute):
			return fmt.Errorf("%s cannot listen on that address, because none of its interfaces has it, as behind NAT: "+
				"write the address at which the other machines reach it into %s, and give ssh the public one as HostName", host, ClusterFile)
		case reach == NoRoute:
			errs = append(errs, fmt.Errorf("%s has no route to %s: correct the address in %s, or the machine's network", host, other, ClusterFile))
		case reach == NoRecord:
			errs = append(errs, fmt.Errorf("%s cannot resolve the name %s: add it to DNS or to /etc/hosts there, or write an IP address into %s", host, other, ClusterFile))
		}
	}
	if r.trustsUs(host) {
		return errors.Join(errs...)
	}
	if n.Systemd > 0 && n.Systemd < leastSystemd {
		errs = append(errs, fmt.Errorf("%s has systemd %d: expected %d or later", host, n.Systemd, leastSystemd))
	}
	for _, p := range lists.Filter(r.wanted, func(p Process) bool { return p.Host == host }) {
		if taken := lists.Filter(n.Listeners, func(other netip.AddrPort) bool { return r.next.collides(p, other) }); len(taken) > 0 {
			errs = append(errs, fmt.Errorf("%s needs the port of %s, where something listens: stop that, which 'ss -ltnp' there names",
				p, strings.Join(lists.Distinct(lists.Map(taken, netip.AddrPort.String)), ", ")))
		}
	}
	return errors.Join(errs...)
}

// collides reports whether a process could not listen beside another listener.
func (s *state) collides(p Process, other netip.AddrPort) bool {
	own := serviceOf(p.Service)
	bind := ifIP(p.Host)
	switch port := int(other.Port()); {
	case port == own.adminPort:
		bind = ifLoopback(p.Host)
	case port == own.grpcPort, p.IsController() && port == quorumPort:
	case p.IsGateway() && (operators.has(port, s.BrokerPorts) || tenants.has(port, s.BrokerPorts)):
	default:
		return false
	}
	return bind == "" || other.Addr().IsUnspecified() || canonicalHost(bind) == other.Addr().Unmap().String()
}
