package clustersettings

import (
	"net"

	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/report"
)

// GatewaysBeside returns, by the id of each storage node, the id of the one live gateway on the same machine.
//
// A machine is known by the host of its admin ports, or else by its own name. Neither will do alone: a node may advertise a name where the
// gateway gives an IP address, and cloned machines share their name. A node for which both are ambiguous is left out.
func (c *Cluster) GatewaysBeside() map[int32]int32 {
	described := lists.Filter(declared(c.image), func(p process) bool { return p.File != nil && p.Setup != nil })
	gateways := lists.Filter(described, func(p process) bool { return p.Kind == metadata.Gateway && !p.fenced })
	beside := map[int32]int32{}
	// The later one decides.
	for _, machineOf := range []func(*report.Setup) string{nameOfMachine, hostOfAdminPort} {
		byMachine := lists.Group(gateways, func(p process) string { return machineOf(p.Setup) })
		delete(byMachine, "")
		for _, p := range described {
			if there := byMachine[machineOf(p.Setup)]; p.Kind == metadata.Storage && len(there) == 1 {
				beside[p.ID] = there[0].ID
			}
		}
	}
	return beside
}

func nameOfMachine(s *report.Setup) string { return s.Machine }

func hostOfAdminPort(s *report.Setup) string {
	host, _, _ := net.SplitHostPort(s.AdminAddress) // Without a port it is empty.
	return host
}
