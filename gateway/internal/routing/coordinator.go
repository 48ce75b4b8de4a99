package routing

import (
	"slices"

	"chancery.example/chancery.git/services/cluster/metadata"
)

// Coordinator names a client's coordinator, given the leader of the key's partition. That is normally the leader itself.
//
// franz-go ignores the address in a FindCoordinator response if it knows the node. It would go on dialing a gateway that has been
// fenced until its next metadata refresh. So if the leader had such a gateway's address, a node that did not stands in for it.
func (a *Addresses) Coordinator(img metadata.Reader, listener string, client Client, leader int32) (Node, bool) {
	view := a.View(img, listener, client)
	live := a.candidates(img, listener, client)
	safe := view.Nodes
	pool := a.Whose(img, listener, client).Pool
	for _, s := range img.Services(metadata.Gateway) {
		if s.Pool != pool {
			continue
		}
		l, offered := s.Listener(listener)
		lost := newCandidate(s, l, client)
		if view.Folded() || !offered || !s.Fenced && !a.omits(s) || slices.ContainsFunc(live, func(c candidate) bool { return c.address == lost.address }) {
			continue
		}
		for _, n := range assign(img, append(slices.Clone(live), lost), client, false) {
			if at := lost.addressOf(img, n.ID); n.Host == at.Host && n.Port == at.Port {
				safe = slices.DeleteFunc(slices.Clone(safe), func(m Node) bool { return m.ID == n.ID })
			}
		}
	}
	n, ok := view.Node(leader)
	if _, stays := find(safe, n.ID); !ok || stays || len(safe) == 0 {
		return n, ok
	}
	return safe[int(leader)%len(safe)], true
}
