package gateway

import (
	"context"

	"chancery.example/chancery.git/services/extensions/report"
)

// sharedAddresses is this gateway's part of report.SharedAddresses.
func (g *Gateway) sharedAddresses(context.Context, report.Query) (out report.Result[report.SharedAddress]) {
	image := g.deps.Image()
	for _, e := range g.settings.listeners {
		nodes := g.addresses.Sharing(image, e.Name)
		if len(nodes) == 0 {
			continue
		}
		own := g.own[e.Name]
		out.Rows = append(out.Rows, report.SharedAddress{
			Gateway: g.config.NodeID, Listener: e.Name, Nodes: nodes, Clients: g.server.AffectedClients(e.Name),
			WantsOwn: own.Ports.Length > 0 || own.HostPrefix != "" || len(own.NodePorts) > 0,
		})
	}
	return out
}
