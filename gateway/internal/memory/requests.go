package memory

import (
	"context"
	"slices"
	"sync/atomic"
)

// Nobody knows in advance which requests will be stuck, so no group of them may take all the memory. A request is read only if it
// leaves room for others, and until then it holds nothing:
//
//   - While half of the memory is free, it gets spare memory, which it may hold for as long as that is convenient.
//   - Otherwise it must give its memory back once its party has taken the bytes. What a party has not taken is that party's queue,
//     which may be only a small part of what is free.
//   - It leaves room for requests that are smaller, or for another party, or of another owner.
//
// Each rule applies at two levels: the whole gateway, and the request's owner, which is a tenant or one principal on one host.
//
// For example, storage node 3 hangs. Produce requests for it use spare memory until half of the memory is taken. Further ones queue
// for node 3, until that queue is an eighth of the free memory. The next ones stay in their sockets, while requests for other nodes
// are still read.

const (
	// A party's queue is full at 1/queueDivisor of the free memory. While a request waits because the level has no room for it, a queue is
	// full at 1/shortQueueDivisor, so that the queues shrink and make that room.
	queueDivisor, shortQueueDivisor = 8, 64
	// A tenant that holds less than 1/modestDivisor of the free memory for a party may pass that party's full queue.
	modestDivisor = 64
	// headroomFactor is how many times its own size a request or a response leaves free, up to 1/headroomDivisor of the limit.
	headroomFactor, headroomDivisor = 4, 8
)

// Party is who a request waits for, as far as is known before it is read: a storage node for Produce, and otherwise the API's service.
type Party struct {
	API  int16
	Node int32
}

// Request describes a request that has not been read yet, or several that are read together.
type Request struct {
	Party Party
	// Bytes is its size, and BufferBytes the memory that it takes.
	Bytes, BufferBytes int64
}

// requestLevel is a level's part in the accounting of requests; the budget's mutex for requests guards it.
type requestLevel struct {
	// wholeBytes is the memory of all requests. heldBytes is the same sum, except that no request counts as more than mostBytes: three
	// eighths of an owner's limit, or seven eighths of the gateway's. Admission goes by heldBytes, so that even the largest request is
	// served, and others beside it.
	wholeBytes, heldBytes, mostBytes int64
	// ordinaryBytes leaves out the requests above mostBytes.
	ordinaryBytes int64
	parties       map[Party]*share
	// lacking counts the requests that wait because the level has no room.
	lacking int
}

// share is what a level holds for a party.
type share struct {
	heldBytes, queuedBytes int64
	// waiters are in order of arrival. Only an owner's shares have them.
	waiters []*Lease
}

// charge is a request's part of a level.
type charge struct {
	level *level
	share *share
	// queuedBytes of its bytes count towards the party's queue.
	bytes, queuedBytes int64
}

// Lease is the memory that one request holds.
type Lease struct {
	// Spare means that the request may keep its bytes while it waits for the relay, or for an answer that may call for a retry.
	Spare bool
	// Delayed means that the request had to wait for answers to the connection's earlier ones.
	Delayed bool

	account        *Account
	owner, gateway charge
	// windowBytes is its part of what the connection may have unanswered.
	windowBytes, wholeBytes int64
	holding                 atomic.Bool
	// The budget's mutex for requests guards the rest. behindQueue means that its party had a queue when the request began to wait;
	// lacks is the level that has no room for it.
	behindQueue bool
	lacks       *level
	granted     chan struct{}
}

func (l *level) charge(r Request) charge {
	s := l.parties[r.Party]
	if s == nil {
		s = new(share)
		l.parties[r.Party] = s
	}
	return charge{level: l, share: s, bytes: min(r.BufferBytes, l.mostBytes)}
}

// left is what would be free after the charge.
func (c charge) left() int64 { return c.level.limitBytes - c.level.heldBytes - c.bytes }

func (c charge) queueIsFull() bool {
	divisor := int64(queueDivisor)
	if c.level.lacking > 0 {
		divisor = shortQueueDivisor
	}
	return c.share.queuedBytes*divisor > c.level.limitBytes-c.level.heldBytes
}

// fits reports whether the request leaves enough memory free. It must leave its headroom, unless its party holds less than that: then it
// leaves what the party holds, plus an eighth of its own size. So a party that holds little can use the headroom that the others have left.
func (c charge) fits() bool {
	return c.left() >= min(c.share.heldBytes+c.bytes/headroomDivisor, c.level.headroom(c.bytes))
}

// isScarce reports whether less than a quarter of the memory would be free. No tenant passes a full queue then.
func (c charge) isScarce() bool { return c.left() < c.level.limitBytes/4 }

func (c charge) isSpare() bool { return c.left() >= c.level.limitBytes/2 && c.level.lacking == 0 }

// headroom returns how much memory a request or a response of some size leaves free for smaller ones.
func (l *level) headroom(bytes int64) int64 {
	return min(headroomFactor*bytes, l.limitBytes/headroomDivisor)
}

// Acquire waits for the memory of a request, and fills in the lease. Call Release afterwards, unless it fails.
func (a *Account) Acquire(ctx context.Context, r Request, l *Lease) (err error) {
	p := a.budget
	window, ok := a.window.TryAcquire(r.Bytes)
	l.Delayed = !ok
	if l.Delayed {
		p.waiting.Add(1)
		window, err = a.window.Acquire(ctx, r.Bytes)
		p.waiting.Add(-1)
		if err != nil {
			return err
		}
	}
	l.account = a
	l.windowBytes = window
	l.wholeBytes = r.BufferBytes
	p.requests.Lock()
	l.owner = a.owner.charge(r)
	l.gateway = p.gateway.charge(r)
	line := l.owner.share
	if len(line.waiters) == 0 && !l.queueIsFull() && l.lackingLevel() == nil {
		l.take()
		p.requests.Unlock()
		return nil
	}
	if len(line.waiters) == 0 {
		p.lines = append(p.lines, line)
	}
	l.granted, line.waiters = make(chan struct{}), append(line.waiters, l)
	l.behindQueue = l.gateway.share.queuedBytes > 0
	p.admitRequests()
	p.requests.Unlock()
	return l.await(ctx)
}

func (l *Lease) await(ctx context.Context) error {
	p := l.account.budget
	p.waiting.Add(1)
	defer p.waiting.Add(-1)
	select {
	case <-l.granted:
		return nil
	case <-ctx.Done():
	}
	p.requests.Lock()
	defer p.requests.Unlock()
	if l.holding.Load() {
		return nil
	}
	p.leaveLine(l)
	l.account.window.Release(l.windowBytes)
	return ctx.Err()
}

// queueIsFull reports whether the request must wait because its party's queue is full at either level.
//
// A tenant that holds little for the party passes the gateway's queue, which other tenants' backlogs have filled. Fair sharing then lets it
// pass those backlogs at the node too. While a large request lacks room, nobody passes: the queues must shrink to make that room.
func (l *Lease) queueIsFull() bool {
	modest := l.account.key.Tenant != "" && l.owner.share.heldBytes*modestDivisor < l.gateway.left()
	passes := modest && !l.gateway.isScarce() && l.gateway.level.lacking == 0
	return l.owner.queueIsFull() || (l.gateway.queueIsFull() && !passes)
}

// lackingLevel returns the level that has no room for the request, or nil.
func (l *Lease) lackingLevel() *level {
	// A request must leave as much of the gateway's memory free as its owner already holds, so that no set of owners shuts out the next.
	// What the owner holds in requests above mostBytes counts only if this request is above mostBytes too.
	own := l.owner.level.ordinaryBytes
	if l.owner.bytes < l.wholeBytes {
		own = l.owner.level.wholeBytes
	}
	switch {
	case !l.owner.fits():
		return l.owner.level
	case !l.gateway.fits(), own > l.gateway.left():
		return l.gateway.level
	}
	return nil
}

func (l *Lease) setLacks(lacks *level) {
	if l.lacks != nil {
		l.lacks.lacking--
	}
	l.lacks = lacks
	if lacks != nil {
		lacks.lacking++
	}
}

func (l *Lease) take() {
	l.Spare = l.owner.isSpare() && l.gateway.isSpare()
	l.holding.Store(true)
	l.addHeld(1)
}

func (l *Lease) addHeld(sign int64) {
	for _, c := range [...]charge{l.owner, l.gateway} {
		c.level.wholeBytes += sign * l.wholeBytes
		c.level.heldBytes += sign * c.bytes
		c.share.heldBytes += sign * c.bytes
		if c.bytes == l.wholeBytes {
			c.level.ordinaryBytes += sign * c.bytes
		}
	}
}

// setQueued counts the request towards its party's queues, with at most 1/divisor of each level's limit.
func (l *Lease) setQueued(bytes, divisor int64) {
	for _, c := range [...]*charge{&l.owner, &l.gateway} {
		queued := min(bytes, c.bytes, c.level.limitBytes/divisor)
		c.share.queuedBytes += queued - c.queuedBytes
		c.queuedBytes = queued
	}
}

// admitRequests admits the waiting requests that fit now. A line is the waiters of one owner for one party, and the lines are served
// round-robin: leaveLine moves a served line to the end, which is why i then stays.
func (p *Budget) admitRequests() {
	for i := 0; i < len(p.lines); {
		if l := p.lines[i].next(); l != nil {
			p.leaveLine(l)
			l.take()
			if l.behindQueue && !l.Spare {
				// The request counts towards its party's queue before it has been read. Otherwise the queue would stay short, and one free
				// place would let the whole line in. It counts only in part, because its upload may be slow.
				l.setQueued(l.wholeBytes, shortQueueDivisor)
			}
			close(l.granted)
		} else {
			i++
		}
	}
}

// next returns the first waiter that fits. A full queue stops them all, at the cost of one check.
func (s *share) next() *Lease {
	if s.waiters[0].queueIsFull() {
		return nil
	}
	for _, l := range s.waiters {
		l.setLacks(l.lackingLevel())
		if l.lacks == nil {
			return l
		}
	}
	return nil
}

// leaveLine removes a waiter, and puts the rest of its line last.
func (p *Budget) leaveLine(l *Lease) {
	line := l.owner.share
	l.setLacks(nil)
	line.waiters = slices.DeleteFunc(line.waiters, func(x *Lease) bool { return x == l })
	p.lines = slices.DeleteFunc(p.lines, func(x *share) bool { return x == line })
	if len(line.waiters) > 0 {
		p.lines = append(p.lines, line)
	}
}

// Queue says that the request has been read, and now waits for its party to take the bytes.
func (l *Lease) Queue() {
	if l.Spare {
		return
	}
	p := l.account.budget
	p.requests.Lock()
	defer p.requests.Unlock()
	l.setQueued(l.wholeBytes, 1)
}

// Free returns the memory of a request whose bytes are gone. It may be called more than once.
func (l *Lease) Free() {
	if !l.holding.Swap(false) {
		return
	}
	p := l.account.budget
	p.requests.Lock()
	defer p.requests.Unlock()
	l.addHeld(-1)
	l.setQueued(0, 1)
	p.admitRequests()
}

// Release ends the lease of a request that has been answered or dropped.
func (l *Lease) Release() {
	l.Free()
	l.account.window.Release(l.windowBytes)
}

// BlocksRequests reports whether other connections wait for room in the memory that this one's requests take.
func (a *Account) BlocksRequests() bool {
	a.budget.requests.Lock()
	defer a.budget.requests.Unlock()
	return a.owner.lacking > 0 || a.budget.gateway.lacking > 0
}
