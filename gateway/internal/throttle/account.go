package throttle

import (
	"context"
	"math"
	"slices"
	"time"

	"chancery.example/chancery.git/services/base/lifecycle"
	"chancery.example/chancery.git/services/quota/quotashare"
	"chancery.example/chancery.git/services/quota/tenantusage"
)

// An Account has one flow for each limit that applies to its connection. A flow is the connection's part in a limiter, which all
// connections under that limit share. Handlers charge the account for what a request has used. A flow that has used more than its share
// owes: the connection must then wait, and its client is told a throttle time.

const (
	// fetchSeconds is how much of a connection's rate one fetch may take.
	fetchSeconds = 0.5
	// leastFetchBytes keeps response headers from eating a quota that many connections share.
	leastFetchBytes = 32 << 10
)

// Account binds a connection to its limits. Its methods are safe for concurrent use, and those that handlers call accept nil.
type Account struct {
	m   *Manager
	who Identity
	// offset is that of the image from which the limits were read.
	offset int64
	usage  *usage
	flows  []*flow
	tally  *tenantusage.Tally
	// nearlyFullRate is the lower rate at which a tenant that has almost used up its storage may produce, as tally gave it at the time of
	// binding.
	nearlyFullRate int64
}

// Bind returns the account for a connection's next request: previous, which may be nil, or one that replaces it. Requests in
// flight may go on using the previous one.
func (m *Manager) Bind(previous *Account, who Identity) *Account {
	image := m.deps.Image()
	if previous != nil && previous.offset == image.Offset() && previous.who == who && previous.nearlyFullRate == previous.tally.NearlyFullRate() {
		return previous
	}
	now := m.deps.Now()
	a := &Account{m: m, who: who, offset: image.Offset(), usage: m.history.open(now, who), tally: m.Tally(who.Tenant)}
	a.nearlyFullRate = a.tally.NearlyFullRate()
	for _, limit := range m.limitsOf(image, who, a.nearlyFullRate) {
		f := previous.find(limit.Key)
		if f == nil {
			f = m.attach(now, limit)
		}
		f.update(now, limit, a.offset)
		a.flows = append(a.flows, f)
	}
	previous.closeExcept(a.flows)
	return a
}

func (a *Account) all() []*flow {
	if a == nil {
		return nil
	}
	return a.flows
}

func (a *Account) find(key Key) *flow {
	for _, f := range a.all() {
		if f.key == key {
			return f
		}
	}
	return nil
}

// Close releases the last account of a connection.
func (a *Account) Close() { a.closeExcept(nil) }

func (a *Account) closeExcept(kept []*flow) {
	if a == nil {
		return
	}
	a.usage.connections.Add(-1)
	for _, f := range a.flows {
		if !slices.Contains(kept, f) {
			f.close(a.m.deps.Now())
			a.m.detach(f)
		}
	}
}

// Limited reports whether any limit applies.
func (a *Account) Limited() bool { return len(a.all()) > 0 }

// Charge records usage, whether or not it is limited.
func (a *Account) Charge(now time.Time, r Resource, amount int64) {
	if a == nil {
		return
	}
	a.usage.unsampled[r].Add(amount)
	a.bill(r, amount)
	for _, f := range a.flows {
		if f.resource == r {
			f.charge(now, float64(amount), a.m)
		}
	}
}

// Impose adopts the controller's throttle time for a mutation.
func (a *Account) Impose(now time.Time, d time.Duration) {
	for _, f := range a.all() {
		if f.resource == Mutations {
			f.mu.Lock()
			f.chargedAt = now
			f.until = now.Add(d)
			f.owes.Store(true)
			f.mu.Unlock()
		}
	}
}

// Set is a set of resources.
type Set uint8

// The sets that connections wait for.
const (
	All   = ^coldReads
	Reads = Set(1 << Fetched)
	// coldReads never mute a connection, which would hold up its local partitions.
	coldReads = Set(1 << ColdRead)
)

// Owes reports whether the connection may have to wait.
func (a *Account) Owes(of Set) bool {
	return slices.ContainsFunc(a.all(), func(f *flow) bool { return of&(1<<f.resource) != 0 && f.owes.Load() })
}

// longest returns the flow with the longest wait, or nil if none has to wait. tell is the longest throttle time to announce, which may be
// shorter than wait.
func (a *Account) longest(now time.Time, of Set) (worst *flow, wait, tell time.Duration) {
	for _, f := range a.all() {
		if of&(1<<f.resource) == 0 || !f.owes.Load() {
			continue
		}
		w, t := f.delay(now, a.m)
		tell = max(tell, t)
		if w > wait {
			worst = f
			wait = w
		}
	}
	return worst, wait, tell
}

// ThrottleTime returns the wait to announce to the client.
func (a *Account) ThrottleTime(now time.Time, of Set) time.Duration {
	_, _, tell := a.longest(now, of)
	return tell
}

// Pause sleeps for a part of the current wait, short enough to notice a changed limit. It returns false if there is no wait or
// ctx is done.
func (a *Account) Pause(ctx context.Context, of Set) bool {
	if !a.Owes(of) {
		return false
	}
	began := a.m.deps.Now()
	f, wait, _ := a.longest(began, of)
	return f != nil && a.sleep(ctx, f, began, wait)
}

func (a *Account) sleep(ctx context.Context, f *flow, began time.Time, wait time.Duration) bool {
	a.m.waiting.Add(1)
	err := lifecycle.Sleep(ctx, min(wait, quotashare.ReportInterval))
	a.m.waiting.Add(-1)
	f.mu.Lock()
	defer f.mu.Unlock()
	f.waitedSeconds += a.m.deps.Now().Sub(began).Seconds()
	return err == nil
}

// FetchBytes bounds the size of the next fetch. It is 0 while the connection must wait.
func (a *Account) FetchBytes() int32 { return a.readBytes(Reads) }

// readBytes returns how many bytes the next read may have under the limits in a set, or 0 while the connection must wait.
func (a *Account) readBytes(of Set) int32 {
	bound := float64(math.MaxInt32)
	for _, f := range a.all() {
		if of&(1<<f.resource) == 0 {
			continue
		}
		f.mu.Lock()
		// A read gets the connection's share of what the limit allows in fetchSeconds. It gets at least leastFetchBytes, but never more
		// than the whole.
		whole := f.perSecond * fetchSeconds
		bound = min(bound, whole, max(leastFetchBytes, whole*min(f.share, 1/float64(max(1, f.users)))))
		f.mu.Unlock()
		if !f.started.Load() {
			f.join(a.m)
		}
	}
	if a.Owes(of) && a.ThrottleTime(a.m.deps.Now(), of) > 0 {
		return 0
	}
	return max(1, int32(bound))
}

// AwaitFetch is FetchBytes after waiting for up to maxWait.
func (a *Account) AwaitFetch(ctx context.Context, maxWait time.Duration) int32 {
	return a.awaitRead(ctx, Reads, maxWait)
}

func (a *Account) awaitRead(ctx context.Context, of Set, maxWait time.Duration) int32 {
	if n := a.readBytes(of); n > 0 {
		return n
	}
	ctx, cancel := context.WithTimeout(ctx, maxWait)
	defer cancel()
	for {
		if !a.Pause(ctx, of) {
			return a.readBytes(of)
		}
	}
}
