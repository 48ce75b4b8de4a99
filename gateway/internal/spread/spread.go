// Package spread decides when a gateway closes aged connections, so that their clients connect to other gateways.
//
// Each gateway decides for itself, from the numbers of connections that all have. Uneven numbers alone must never close anything: a
// load balancer may intend them, and a close disturbs. kafka-go rebalances its group, and librdkafka may report that all brokers are down.
//
// Spreading begins when a gateway joins, or gets its first clients after the others. If the load balancer begins to use a gateway only after
// spreading has ended, spreading resumes with the first client that stays there.
package spread

import (
	"math"
	"time"
)

// fruitlessAges is how long a gateway is waited for while it gains nothing. Its load balancer may be slow to use it, or sticky.
const fruitlessAges = 3

// Peer is another gateway that takes clients.
type Peer struct {
	// Epoch is that of its registration, so a gateway that has restarted is a new one.
	Epoch       int64
	Connections int
	// Silent means that it has not answered. It keeps its last number, which is 0 for a new one.
	Silent bool
}

// count follows the connections of one gateway.
type count struct {
	latest int
	// lasting is the lower of the last two numbers, which leaves out a command that connects for a moment.
	lasting int
}

func (c count) next(connections int) count {
	return count{latest: connections, lasting: min(c.latest, connections)}
}

type peer struct {
	count
	// reached is the lasting number at its last clear gain, or what a loss has left it.
	reached int
	// awaitedUntil is when spreading to it is given up. It is zero while nothing spreads to it.
	awaitedUntil time.Time
}

func (p peer) isAwaited() bool { return !p.awaitedUntil.IsZero() }

// Machine is the state of one gateway.
type Machine struct {
	// MaxAge is connection.max.age.ms.
	MaxAge time.Duration

	own   count
	peers map[int64]peer
}

// Observe takes the current numbers of connections.
func (m *Machine) Observe(now time.Time, own int, others []Peer) {
	mostBefore := m.most().lasting
	known := m.peers
	m.own = m.own.next(own)
	m.peers = make(map[int64]peer, len(others))
	for _, other := range others {
		p := known[other.Epoch]
		if !other.Silent {
			p.count = p.next(other.Connections)
		}
		m.peers[other.Epoch] = p
	}

	most := m.most().latest
	deadline := now.Add(fruitlessAges * min(m.MaxAge, math.MaxInt64/fruitlessAges))
	for epoch, p := range m.peers {
		_, wasKnown := known[epoch]
		switch {
		case !wasKnown:
			// It has joined. If no clients are connected, the check below ends the wait at once.
			p.awaitedUntil = deadline
		case p.hasLostClients(most):
			// The load balancer may have taken it for dead.
			p.reached = p.latest
			p.awaitedUntil = deadline
		case p.hasGained():
			// Either spreading works, or the load balancer has begun to use a gateway that it had left out.
			if p.isAwaited() || p.wasLeftOut(mostBefore) {
				p.awaitedUntil = deadline
			}
			p.reached = p.lasting
		}
		if !isClearlyMore(most, p.latest) || !now.Before(p.awaitedUntil) {
			p.awaitedUntil = time.Time{}
		}
		m.peers[epoch] = p
	}
}

// IsSpreading reports whether some gateway still waits for its share.
func (m *Machine) IsSpreading() bool {
	for _, p := range m.peers {
		if p.isAwaited() {
			return true
		}
	}
	return false
}

// Closes reports whether this gateway closes the connections that reach their age.
//
// It compares itself with the gateways that wait, and not with the mean. Beside one new gateway, twenty are hardly above the mean,
// and those of a quiet zone are below it.
func (m *Machine) Closes() bool {
	for _, p := range m.peers {
		if p.isAwaited() && isClearlyMore(m.own.latest, p.latest) {
			return true
		}
	}
	return false
}

// most returns the highest numbers of any gateway.
func (m *Machine) most() count {
	most := m.own
	for _, p := range m.peers {
		most.latest = max(most.latest, p.latest)
		most.lasting = max(most.lasting, p.lasting)
	}
	return most
}

// hasLostClients is false if all gateways have lost theirs, and for one that never had more than a few.
func (p peer) hasLostClients(most int) bool {
	return 2*p.latest < p.reached && isFew(p.latest, most) && !isFew(p.reached, most)
}

// wasLeftOut allows for a monitor that dials the gateway itself. One with more connections may only have a low weight.
func (p peer) wasLeftOut(most int) bool {
	const ofMonitor = 2
	return p.reached <= ofMonitor && isFew(p.reached, most)
}

// hasGained asks for a tenth more each time, so that numbers which only go up and down cannot prolong the spreading.
func (p peer) hasGained() bool { return p.lasting > p.reached+p.reached/10 }

// isClearlyMore allows for a tenth, and for one connection, which cannot be divided.
func isClearlyMore(connections, than int) bool { return connections > than+than/10+1 }

func isFew(connections, most int) bool { return 4*connections < most }
