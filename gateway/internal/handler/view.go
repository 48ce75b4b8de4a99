package handler

import (
	"slices"

	"chancery.example/chancery.git/gateway/internal/inbound"
	"chancery.example/chancery.git/gateway/internal/routing"
	"chancery.example/chancery.git/services/lib/metadata"
)

// rotate narrows the nodes in a log directory tool's metadata refresh to the one whose turn it is; see routing.Rotation.
func rotate(img metadata.Reader, r *Request, nodes []routing.Node) []routing.Node {
	if !rotates(r) || routing.OwnPorts(nodes) {
		return nodes
	}
	id, _ := routing.NodeInTurn(img, r.CorrelationID)
	return slices.DeleteFunc(slices.Clone(nodes), func(n routing.Node) bool { return n.ID != id })
}

func rotates(r *Request) bool {
	return routing.Rotates(r.Conn.SoftwareName, r.Conn.SoftwareVersion, r.ClientIDString())
}

// addressedNodes returns the node that a request about "this node" means, or all live nodes if that cannot be known.
func addressedNodes(img metadata.Reader, r *Request) []int32 {
	if r.Conn.NodeID != inbound.UnknownNode {
		return []int32{r.Conn.NodeID}
	}
	if id, ok := r.Conn.Rotation.Node(img); ok && rotates(r) {
		return []int32{id}
	}
	return routing.Brokers(img)
}
