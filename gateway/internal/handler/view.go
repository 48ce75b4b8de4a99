package handler

import (
	"slices"

	"chancery.example/chancery.git/gateway/internal/routing"
	"chancery.example/chancery.git/services/lib/metadata"
)

// client identifies the sender of a request for routing.
func (h *Handlers) client(r *Request) routing.Client {
	c := routing.Client{ID: r.clientID(), Host: r.Conn.Host, KeysByAddress: r.Conn.keysByAddress, ServerName: r.Conn.TenantHost}
	if r.Conn.SoftwareName == "" {
		// Software names and flexible versions both date from Kafka 2.4; the nameless clients at risk are older.
		c.KeysByAddress = !h.byKey[r.Key].Flexible(r.Version)
	}
	return c
}

// view is the cluster as the sender of a request is shown it.
func (h *Handlers) view(img metadata.Reader, r *Request) routing.View {
	return h.Addresses.View(img, r.Conn.Listener, h.client(r))
}

// withdrawn reports whether the sender of a request should go to another gateway.
func (h *Handlers) withdrawn(r *Request) bool { return h.Addresses.Withdrawn() && !r.Conn.Local }

// folded reports whether the sender of a request reaches several nodes through its one connection.
func (h *Handlers) folded(img metadata.Reader, r *Request) bool {
	return h.client(r).KeysByAddress && h.view(img, r).Folded
}

// rotate narrows the nodes in a log directory tool's metadata refresh to the one whose turn it is; see routing.Rotation.
func rotate(img metadata.Reader, r *Request, nodes []routing.Node) []routing.Node {
	if !rotates(r) || routing.OwnPorts(nodes) {
		return nodes
	}
	id, _ := routing.NodeInTurn(img, r.CorrelationID)
	return slices.DeleteFunc(slices.Clone(nodes), func(n routing.Node) bool { return n.ID != id })
}

func rotates(r *Request) bool {
	return routing.Rotates(r.Conn.SoftwareName, r.Conn.SoftwareVersion, r.clientID())
}

// addressedNodes returns the node that a request about "this node" means, or all live nodes if that cannot be known.
func addressedNodes(img metadata.Reader, r *Request) []int32 {
	if r.Conn.NodeID != UnknownNode {
		return []int32{r.Conn.NodeID}
	}
	if id, ok := r.Conn.Rotation.Node(img); ok && rotates(r) {
		return []int32{id}
	}
	return routing.Brokers(img)
}
