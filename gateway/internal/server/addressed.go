package server

import (
	"slices"

	"chancery.example/chancery.git/gateway/internal/inbound"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/report"
)

// Port says which storage node the clients of an endpoint mean.
type Port struct {
	// Node is the one that node.ports names, or inbound.UnknownNode.
	Node int32
	// Index is the port's place in broker.ports, or NoIndex.
	Index int32
}

// NoIndex is the index of a port outside broker.ports.
const NoIndex int32 = -1

// addressedNode returns the node that the client's port or server name stands for. One that stands for no registered node is as good
// as the listener's own address, so clients can bootstrap from it.
func (c *conn) addressedNode() int32 {
	port := c.s.config.Ports[c.client.Endpoint]
	image := c.s.deps.Handlers.Image()
	if port.Node != inbound.UnknownNode {
		return port.Node
	}
	node, ok := c.client.NamedNode()
	if port.Index != NoIndex {
		node, ok = metadata.PortOwners(image)[port.Index]
	}
	if !ok || image.Broker(node) == nil {
		return inbound.UnknownNode
	}
	return node
}

// maxAffectedClients bounds a report's examples.
const maxAffectedClients = 10

// AffectedClients returns some of a listener's clients that see the cluster differently because nodes share its address.
func (s *Server) AffectedClients(listener string) (clients []report.AffectedClient) {
	for _, c := range s.connections() {
		effect := c.info.Workarounds.Effect()
		who := c.meter.identity.Load()
		if effect == "" || who == nil || c.client.Listener != listener {
			continue
		}
		if client := (report.AffectedClient{Identity: *who, Effect: effect}); !slices.Contains(clients, client) {
			clients = append(clients, client)
		}
		if len(clients) == maxAffectedClients {
			break
		}
	}
	return clients
}
