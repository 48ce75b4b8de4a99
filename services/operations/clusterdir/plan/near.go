package plan

import (
	"fmt"
	"slices"
	"strings"

	"chancery.example/chancery.git/services/base/lists"
)

// Any gateway serves any broker's port, but only the gateway beside that storage node does so without sending each record to another
// machine. This file writes HAProxy's rules for that preference. For a node with a gateway beside it, the first rule that applies decides:
//
//  1. While that gateway takes clients, the port leads to it, and to the machines with only a gateway for their share.
//  2. Otherwise it leads to the other gateways of that zone, while there are any.
//  3. Otherwise it leads to all gateways, as any other port does.
//
// A node's ports are a guess, because the controller gives out another if two ids want the same. A wrong guess costs only the hop.

// mostWeight is HAProxy's limit.
const mostWeight = 256

// nearRoutes returns the rules for a pool's frontend, and their backends. tracking returns the line for a gateway's host in a backend.
func (s *state) nearRoutes(e entrance, tracking func(host, options string) string) (rules, backends string) {
	machines := lists.Filter(s.Cluster.Machines, func(m Machine) bool { return m.Pool == e.pool && m.runs(gateway) })
	withNode := lists.Filter(machines, func(m Machine) bool { return m.runs(storaged) })
	withoutNode := lists.Filter(machines, func(m Machine) bool { return !m.runs(storaged) })
	if len(machines) < 2 || len(withNode) == 0 {
		return "", ""
	}
	byZone := lists.Group(machines, func(m Machine) string { return m.Zone })
	zones := lists.Filter(sortedKeys(byZone), func(zone string) bool { return len(byZone) > 1 && len(byZone[zone]) > 1 })
	rules = "  # A broker's port leads to the gateway beside its storage node, or else to one of that zone, or else to any.\n"
	for _, m := range withNode {
		index := s.IDs[nodeOn(m.Host).File()] % s.BrokerPorts
		ports := fmt.Sprintf("{ dst_port %d %d }", operators.firstBrokerPort+index, tenants.firstBrokerPort+index)
		rules += fmt.Sprintf("  use_backend beside-%s if %s { nbsrv(only-%[1]s) gt 0 }\n", m.Host, ports)
		if zone := slices.Index(zones, m.Zone); zone >= 0 {
			rules += fmt.Sprintf("  use_backend zone-%d if %s { nbsrv(zone-%[1]d) gt 0 }\n", zone+1, ports)
		}
		backends += "\nbackend beside-" + m.Host + "\n"
		if len(withoutNode) == 0 {
			// The second one takes the connections that the first refuses, in the seconds until the checks have noticed a crash.
			backends += "  balance first\n" + tracking(m.Host, "") + tracking(standIn(m, byZone[m.Zone], machines).Host, "")
			continue
		}
		// With three nodes and one such machine, it gets a quarter of each of three ports, and each other gateway three quarters of one.
		backends += tracking(m.Host, fmt.Sprintf(" weight %d", min(len(withNode), mostWeight)))
		backends += strings.Join(lists.Map(withoutNode, func(other Machine) string { return tracking(other.Host, "") }), "")
	}
	for i, zone := range zones {
		backends += fmt.Sprintf("\nbackend zone-%d\n", i+1)
		backends += strings.Join(lists.Map(byZone[zone], func(m Machine) string { return tracking(m.Host, "") }), "")
	}
	return rules, backends
}

// standIn returns the next machine of the zone, or of all if the zone has no other.
func standIn(m Machine, ofZone, all []Machine) Machine {
	if len(ofZone) > 1 {
		all = ofZone
	}
	at := slices.IndexFunc(all, func(other Machine) bool { return other.Host == m.Host })
	return all[(at+1)%len(all)]
}
