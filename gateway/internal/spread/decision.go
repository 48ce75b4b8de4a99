package spread

import (
	"slices"
	"time"
)

// Where gateways run beside storage nodes, the load balancer may send a broker's port to the gateway beside that node. The numbers of
// connections then say little: they differ as the nodes' do, however often connections are closed, and they can be even while many
// connections take a detour. So there each arrival of a gateway closes a connection at most once, and always closes those that belong to it.
//
// For example, the gateway beside node 1 restarts, and its clients go to the one beside node 2. After its return, that one closes the
// connections to node 1's port which are older than the return. If they come back all the same, they stay.

// Decision says which connections a gateway closes when they reach their age. It is immutable, and the zero value closes none.
type Decision struct {
	// lacking has the arrival of each gateway that waits for its share, and has clearly fewer connections than this one.
	lacking []time.Time
	// besideNode has since when the gateway beside each storage node is used, by the node's id, unless it is this gateway.
	besideNode map[int32]time.Time
	// closesOnce spares the connections that were opened after an arrival.
	closesOnce bool
}

// Decide takes the epoch of the gateway beside each storage node that has one, by the node's id.
//
// A gateway compares itself with those that wait, and not with the mean. Beside one new gateway, twenty are hardly above the mean,
// and those of a quiet zone are below it.
func (m *Machine) Decide(beside map[int32]int64) Decision {
	d := Decision{besideNode: map[int32]time.Time{}, closesOnce: len(beside) > 0}
	for _, p := range m.peers {
		if p.isAwaited() && isClearlyMore(m.own.latest, p.latest) {
			d.lacking = append(d.lacking, p.arrival)
		}
	}
	for node, epoch := range beside {
		if p, isPeer := m.peers[epoch]; isPeer {
			d.besideNode[node] = p.usedSince
		}
	}
	return d
}

// Closes judges a connection by when it was opened, and by the storage node for which its port stands, if any.
func (d Decision) Closes(now, opened time.Time, node int32) bool {
	if !d.closesOnce {
		return len(d.lacking) > 0
	}
	hasMissed := func(arrival time.Time) bool { return opened.Before(arrival) && !now.Before(arrival) }
	return hasMissed(d.besideNode[node]) || slices.ContainsFunc(d.lacking, hasMissed)
}
