package routing

import (
	"cmp"
	"slices"

	"chancery.example/chancery.git/services/cluster/metadata"
)

// View is the cluster as one client is shown it.
type View struct {
	// Nodes are the brokers that the client may connect to, ordered by id.
	Nodes []Node

	// standIns are those of Nodes that also stand for the storage nodes which the client is not shown; see fold.
	standIns []Node
	img      metadata.Reader
	// unserved means that the client's pool has no gateway for it.
	unserved bool
}

// View returns the live storage nodes. Only where they share an address does it depend on the client's software.
func (a *Addresses) View(img metadata.Reader, listener string, client Client) View {
	if a.isUnserved(img, listener, client) {
		return View{img: img, unserved: true}
	}
	gateways := a.candidates(img, listener, client)
	view := View{Nodes: assign(img, gateways, client, false), img: img}
	if client.KeysByAddress {
		view.fold(gateways, client)
	}
	return view
}

// Folded means that a node may stand in for others, so that one connection carries the partitions of several.
func (v View) Folded() bool { return len(v.standIns) > 0 }

func find(nodes []Node, id int32) (int, bool) {
	return slices.BinarySearchFunc(nodes, id, func(n Node, id int32) int { return cmp.Compare(n.ID, id) })
}

// Node returns the node that the client uses to reach a storage node; false if that one is unknown or fenced.
func (v View) Node(id int32) (Node, bool) {
	b := v.img.Broker(id)
	if b == nil || b.Fenced || v.unserved {
		return Node{}, false
	}
	if i, shown := find(v.Nodes, id); shown {
		return v.Nodes[i], true
	}
	return v.standInFor(b), true
}

// Leader returns the id that the client is shown for a partition's leader.
func (v View) Leader(id int32) int32 {
	if !v.Folded() && !v.unserved {
		return id
	}
	if n, ok := v.Node(id); ok {
		return n.ID
	}
	return -1
}
