package routing

import (
	"cmp"
	"maps"

	"chancery.example/chancery.git/services/cluster/metadata"
)

// candidate is a gateway to which a client may be sent.
type candidate struct {
	service *metadata.Service // nil for this gateway while it is not registered
	// address is that of the listener, with the client's server name if it has one.
	address  Address
	listener metadata.Listener
	taken    int
}

func newCandidate(gateway *metadata.Service, l metadata.Listener, client Client) candidate {
	return candidate{service: gateway, address: Address{Host: cmp.Or(client.ServerName, l.Host), Port: l.Port}, listener: l}
}

func (a *Addresses) candidates(img metadata.Reader, listener string, client Client) []candidate {
	out := make([]candidate, 0, len(img.Services(metadata.Gateway))+1)
	whose := a.Whose(img, listener, client)
	for s := range metadata.GatewaysFor(img, whose) {
		if l, ok := s.Listener(listener); ok && !a.omits(s) {
			out = append(out, newCandidate(s, l, client))
		}
	}
	if own, ok := a.own[listener]; ok && len(out) == 0 && whose.Pool == a.pool {
		out = append(out, newCandidate(nil, own, client))
	}
	keepCommon(out)
	return nearClient(out, client)
}

// keepCommon leaves each gateway only what all gateways at its address offer. A load balancer may pick any of them, and while their
// settings are being changed, some would refuse the connection.
func keepCommon(gateways []candidate) {
	common := make(map[Address]metadata.Listener, 1)
	for _, g := range gateways {
		if others, seen := common[g.address]; seen {
			g.listener = intersect(others, g.listener)
		}
		common[g.address] = g.listener
	}
	for i, g := range gateways {
		gateways[i].listener = common[g.address]
	}
}

func intersect(a, b metadata.Listener) metadata.Listener {
	a.Ports.Length = min(a.Ports.Length, b.Ports.Length)
	if a.Ports.First != b.Ports.First {
		a.Ports = metadata.PortRange{}
	}
	if a.HostPrefix != b.HostPrefix {
		a.HostPrefix = ""
	}
	a.NodePorts = maps.Clone(a.NodePorts)
	maps.DeleteFunc(a.NodePorts, func(node, port int32) bool { return b.NodePorts[node] != port })
	return a
}

// Own returns where this gateway serves a node, even if no client is sent there until all gateways have the same settings.
func (a *Addresses) Own(img metadata.Reader, listener string, node int32) Address {
	own := newCandidate(nil, a.own[listener], Client{})
	return own.addressOf(img, node)
}

// addressOf returns where the gateway serves a node: at an address for that node alone, or else at that of the listener.
func (c *candidate) addressOf(img metadata.Reader, node int32) Address {
	if port, ok := c.listener.NodePorts[node]; ok {
		return Address{Host: c.address.Host, Port: port}
	}
	if prefix := c.listener.HostPrefix; prefix != "" {
		return Address{Host: prefix.Add(node, c.address.Host), Port: c.address.Port}
	}
	if ports := c.listener.Ports; ports.Length > 0 {
		if index, ok := metadata.PortIndex(img, node); ok && index < ports.Length {
			return Address{Host: c.address.Host, Port: ports.First + index}
		}
	}
	return c.address
}

func (c *candidate) id() int32 {
	if c.service == nil {
		return -1
	}
	return c.service.ID
}

func (c *candidate) sameRack(b *metadata.Broker) bool {
	return b.Rack != nil && c.service != nil && c.service.Rack != nil && *b.Rack == *c.service.Rack
}
