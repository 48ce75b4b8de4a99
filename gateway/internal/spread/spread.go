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

// noticeTime is how long a load balancer may take to see that a gateway is ready. The generated HAProxy checks every 2 s.
const noticeTime = 5 * time.Second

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
	// usedSince is from when the load balancer has probably sent it clients, after it last lacked them. It may lie ahead. arrival is the
	// same, but stays if the lack may be the effect of closes, since those must not set off more closes of all connections.
	usedSince, arrival time.Time
}

func (p peer) isAwaited() bool { return !p.awaitedUntil.IsZero() }

// Machine is the state of one gateway.
type Machine struct {
	// MaxAge is connection.max.age.ms.
	MaxAge time.Duration

	own count
	// ownArrival is when this gateway last got its first clients.
	ownArrival time.Time
	peers      map[int64]peer
}

// Observe takes the current numbers of connections.
func (m *Machine) Observe(now time.Time, own int, others []Peer) {
	mostBefore := m.most().lasting
	known := m.peers
	if m.own.latest <= ofMonitor && own > ofMonitor {
		m.ownArrival = now
	}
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
	isMoving := m.isMoving(now)
	for epoch, p := range m.peers {
		_, wasKnown := known[epoch]
		switch {
		case !wasKnown:
			// It has joined. If no clients are connected, the check below ends the wait at once.
			p.awaitedUntil = deadline
			p.usedSince = now.Add(noticeTime)
			p.arrival = p.usedSince
		case p.hasLostClients(most):
			// The load balancer may have taken it for dead.
			p.reached = p.latest
			p.awaitedUntil = deadline
			p.usedSince = now.Add(noticeTime)
			if !isMoving { // Otherwise it may have given back the clients of a gateway that has returned.
				p.arrival = p.usedSince
			}
		case p.hasGained():
			// Either spreading works, or the load balancer has begun to use a gateway that it had left out.
			if p.wasLeftOut(mostBefore) && now.After(p.usedSince) {
				p.usedSince = now
			}
			isLate := !p.isAwaited() || now.Sub(p.arrival) > m.MaxAge
			if isLate && p.wasLeftOut(mostBefore) { // Whatever was closed for it so far, was closed in vain.
				p.arrival = now
			}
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

// isMoving reports whether the numbers may still show the closes for an arrival. Those take one age, and are counted a little later.
func (m *Machine) isMoving(now time.Time) bool {
	isRecent := func(arrival time.Time) bool { return now.Sub(arrival)-m.MaxAge < m.MaxAge/4 }
	for _, p := range m.peers {
		if isRecent(p.arrival) {
			return true
		}
	}
	return isRecent(m.ownArrival)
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

// ofMonitor is how many connections a gateway may have from a monitor that dials it past the load balancer.
const ofMonitor = 2

// wasLeftOut is false for a gateway with more connections than a monitor's, which may only have a low weight.
func (p peer) wasLeftOut(most int) bool { return p.reached <= ofMonitor && isFew(p.reached, most) }

// hasGained asks for a tenth more each time, so that numbers which only go up and down cannot prolong the spreading.
func (p peer) hasGained() bool { return p.lasting > p.reached+p.reached/10 }

// isClearlyMore allows for a tenth, and for one connection, which cannot be divided.
func isClearlyMore(connections, than int) bool { return connections > than+than/10+1 }

func isFew(connections, most int) bool { return 4*connections < most }
