package storagerpc

import (
	"cmp"
	"slices"
	"time"

	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/rpc/flows"
)

// This file chooses the connection on which an append goes to a storage node. A lane is one connection with its queue. Small appends use
// the shared lane, and large ones, or floods of small ones, use the bulk lanes, so that they do not delay the others. Each partition has
// one bulk lane as its home.
//
// Appends on different lanes can overtake each other, but those of one partition must arrive in order. So a partition is pinned to its
// lane while it has unanswered appends there. To move it to another lane, its new appends are held back until all earlier ones are
// answered.
//
// To a far node, a move costs a long round trip, and a new connection several. So small appends go on using the lane that they have
// while the other one connects, and a partition begins a move only right after an answer. A producer's requests travel in flights, so
// the other answers of that flight are then about to arrive.

const (
	// returnAfter is how long a partition's appends must have been small before it leaves a bulk lane. A producer of mixed sizes would
	// otherwise wait for a move before each.
	returnAfter = 100 * time.Millisecond
	// stalledAfter is how long a partition may go without an answer before it ceases to move. It probably waits for a follower then, and
	// the node can take its records, which would otherwise stay in the sender's memory.
	stalledAfter = time.Second
	// farRoundTrip is the least time to an answer, with no queue before it, at which a node counts as far.
	farRoundTrip = 20 * time.Millisecond
)

// pin ties a partition to a lane while it has unanswered appends there. Invariant: all of the partition's queued and in-flight
// appends are on this lane; those in held are on none.
type pin struct {
	lane       *appendLane
	unanswered int
	// next is set while the partition moves. held lists its later appends, in order, which go there once the earlier ones are answered.
	next *appendLane
	held []*part
	// bulkAt is when an append last belonged on a bulk lane, and heardAt when the pin began or last had an answer.
	bulkAt, heardAt time.Time
	// justAnswered means that the partition has sent nothing since its last answer.
	justAnswered bool
}

// route pins each partition of an append, and returns its lane, or nil if it must be held. The list is valid until the next call.
func (a *appender) route(whole *part, now time.Time) []*appendLane {
	a.routes = a.routes[:0]
	for i := range whole.req.Partitions {
		key := keyOf(&whole.req.Partitions[i])
		p := a.pins[key]
		if p == nil {
			p = &pin{heardAt: now}
			a.pins[key] = p
		}
		wanted := a.wantedLane(key, p, whole, whole.req.Partitions[i].Records.Len(), now)
		a.routes = append(a.routes, a.follow(p, wanted, whole.small, now))
	}
	return a.routes
}

// wantedLane returns the lane that would suit a partition with so many bytes in an append, regardless of its pin. The thresholds are
// those of package flows. A partition floods if its unanswered appends together are large.
func (a *appender) wantedLane(key kafka.TopicIDPartition, p *pin, whole *part, bytes int, now time.Time) *appendLane {
	shared := a.lanes[0]
	if whole.small && !a.rule.Busy(a.smallBytes) {
		return shared
	}
	home := a.lanes[1+a.homes.Of(key)]
	floods := p.unanswered*bytes > bulkBytes
	if !floods && a.rule.Stays(whole.bytes, shared.bytes, home.bytes) {
		return shared
	}
	if !a.rule.Busy(a.bytes) {
		return home
	}
	flow := a.homes.Add(key, bytes, now)
	// A large append takes the shortest queue if its partition has no unanswered appends, because a move costs nothing then. Behind
	// another partition's large batch, this one would hold up all later answers to its client, while other lanes run dry.
	if p.lane == nil && !whole.small && len(whole.req.Partitions) == 1 {
		flow = a.shortestQueue(flow)
		a.homes.Move(key, flow)
	}
	return a.lanes[1+flow]
}

// shortestQueue returns the bulk flow that has the least on its way. Among equals, it prefers the given one.
func (a *appender) shortestQueue(flow int) int {
	bulk := a.lanes[1:]
	for other, lane := range bulk {
		if lane.bytes < bulk[flow].bytes {
			flow = other
		}
	}
	return flow
}

// follow returns the lane on which an append keeps its partition's order, or nil if the partition moves first.
func (a *appender) follow(p *pin, wanted *appendLane, small bool, now time.Time) *appendLane {
	shared := a.lanes[0]
	if wanted != shared {
		p.bulkAt = now
	}
	far := a.roundTrip >= farRoundTrip
	if far && small && wanted != shared && wanted.stream == nil {
		wanted.connect()
		wanted = cmp.Or(p.lane, shared)
	}
	switch {
	case p.lane == nil: // The partition has no unanswered appends, so any lane keeps its order.
		p.lane = wanted
	case p.next != nil: // It is moving already.
		if wanted != shared {
			p.next = wanted
		}
	case wanted == p.lane:
	case !small && p.lane == shared: // A large append must not delay the small ones of others, even if its partition has stalled.
		p.next = wanted
	case wanted == shared && now.Sub(p.bulkAt) < returnAfter, p.stalled(now): // The partition stays where it is.
	case far && !p.justAnswered: // The move would take a whole round trip.
	default:
		p.next = wanted
	}
	if p.next != nil {
		return nil
	}
	p.unanswered++
	p.justAnswered = false
	return p.lane
}

func (p *pin) stalled(now time.Time) bool { return now.Sub(p.heardAt) >= stalledAfter }

// release sends the held appends on a lane, which must be the pin's own unless it has none unanswered.
func (p *pin) release(lane *appendLane) {
	p.lane = lane
	p.unanswered += len(p.held)
	p.justAnswered = false
	for _, h := range p.held {
		lane.enqueue(h)
	}
	p.next = nil
	p.held = nil
}

// unpin records an answer for a partition. With the last one the partition moves, or is free.
func (a *appender) unpin(key kafka.TopicIDPartition, now time.Time) {
	p := a.pins[key]
	p.heardAt = now
	p.justAnswered = true
	p.unanswered--
	switch {
	case p.unanswered > 0:
	case p.next != nil:
		p.release(p.next)
	default:
		delete(a.pins, key)
	}
}

// review runs each second. It evens out the partitions' homes, and gives up the moves of stalled partitions, whose held appends then go
// on their old lanes. A move is kept if giving it up would put large appends on the shared lane.
func (a *appender) review(now time.Time) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.homes.Forget(now.Add(-flows.Linger))
	a.homes.Deal()
	isBulk := func(h *part) bool { return !h.small }
	for _, p := range a.pins {
		if p.next != nil && p.stalled(now) && (p.lane != a.lanes[0] || !slices.ContainsFunc(p.held, isBulk)) {
			p.release(p.lane)
		}
	}
}
