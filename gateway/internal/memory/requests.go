package memory

import (
	"context"
	"sync/atomic"

	"chancery.example/chancery.git/services/lib/ratelimit"
)

// Requests wait in lanes with separate memory, so that a huge request delays no ordinary one, and produce requests stuck behind a
// slow storage node delay no heartbeat or fetch.
const (
	otherLane = iota
	produceLane
	largeLane
	laneCount
)

const (
	// largeBytes is the cost above which a request is large: twice what producers send at most by default.
	largeBytes = 2 << 20
	// decodedFactor makes requests other than Produce count for more, which bounds how many of them wait for work memory.
	decodedFactor = 8
)

// queue hands out bytes in order of arrival. A request for more than the queue has runs alone.
type queue struct {
	*ratelimit.Budget
	waiting atomic.Int32
}

func newQueue(bytes int64) *queue { return &queue{Budget: ratelimit.NewBudget(max(bytes, 1))} }

// Request describes a request that has not been read yet.
type Request struct {
	Bytes   int32
	Produce bool
	// Batch means several small requests, which are not a large one however much they add up to.
	Batch bool
}

// Lease is the memory that one request holds.
type Lease struct {
	lane  int32
	cost  int64
	taken [3]int64
	// inReserve means that it holds the reserves of its tenant and of the gateway instead of the gateway's lane.
	inReserve bool
}

// queues lists the narrowest level first, so that a client over its own limit takes no place in the gateway's queue.
func (a *Account) queues(lane int32) [3]*queue {
	return [3]*queue{a.requests, a.owner.lanes[lane], a.pool.gateway.lanes[lane]}
}

// Acquire waits for the memory of a request.
func (a *Account) Acquire(ctx context.Context, r Request) (Lease, error) {
	l := Lease{lane: produceLane}
	cost, total := int64(r.Bytes), a.pool.gateway.limitBytes
	if !r.Produce {
		// The cap keeps an estimate from taking a whole lane.
		l.lane, cost = otherLane, max(cost, min(cost*decodedFactor, total/decodedFactor))
	}
	if !r.Batch && cost > min(largeBytes, total/connectionDivisor) {
		l.lane = largeLane
	}
	for i, q := range a.queues(l.lane) {
		bytes := cost
		if q == a.pool.gateway.lanes[l.lane] && a.key.Tenant != "" {
			// A request that exceeds the tenant's lane runs alone there. It must not also take the gateway's from the others.
			bytes = min(cost, 2*l.taken[i-1])
			if taken, ok := q.TryAcquire(bytes); ok {
				l.taken[i] = taken
				break
			}
			if l.inReserve = a.takeReserve(cost); l.inReserve {
				break
			}
		}
		taken, err := a.take(ctx, q, bytes)
		if err != nil {
			a.Release(l)
			return Lease{}, err
		}
		l.taken[i] = taken
	}
	l.cost = cost
	a.pool.requests.Add(cost)
	a.lane.Store(l.lane)
	return l, nil
}

// takeReserve takes bytes from the reserves of the tenant and of the gateway, if both have them.
func (a *Account) takeReserve(bytes int64) bool {
	if bytes > a.pool.gateway.limitBytes/tenantReserveDivisor {
		return false
	}
	if _, ok := a.owner.reserve.TryAcquire(bytes); !ok {
		return false
	}
	_, ok := a.pool.gateway.reserve.TryAcquire(bytes)
	if !ok {
		a.owner.reserve.Release(bytes)
	}
	return ok
}

// take takes bytes from a queue, and counts the connection as waiting if it has to.
func (a *Account) take(ctx context.Context, q *queue, bytes int64) (int64, error) {
	if taken, ok := q.TryAcquire(bytes); ok {
		return taken, nil
	}
	q.waiting.Add(1)
	defer q.waiting.Add(-1)
	a.pool.waiting.Add(1)
	defer a.pool.waiting.Add(-1)
	return q.Acquire(ctx, bytes)
}

// Release returns the memory of a request.
func (a *Account) Release(l Lease) {
	if l == (Lease{}) {
		return
	}
	a.pool.requests.Add(-l.cost)
	if l.inReserve {
		a.owner.reserve.Release(l.cost)
		a.pool.gateway.reserve.Release(l.cost)
	}
	for i, q := range a.queues(l.lane) {
		q.Release(l.taken[i])
	}
}

// BlocksRequests reports whether other connections are waiting for the memory that this one's latest request took.
func (a *Account) BlocksRequests() bool {
	lane := a.lane.Load()
	return a.owner.lanes[lane].waiting.Load() > 0 || a.pool.gateway.lanes[lane].waiting.Load() > 0
}
