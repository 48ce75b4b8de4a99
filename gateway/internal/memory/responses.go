package memory

// A response takes memory until its client has read it. This file counts those unsent bytes for the connection, for its owner and for the
// gateway; the last two are levels. When memory gets short, fetches are given smaller limits, and a connection with too much unsent is
// backlogged: it starts no request until its client reads.

// minResponseBytes is what a connection may always have unsent, and a fetch may always return.
const minResponseBytes = 64 << 10

const (
	// smallFetchBytes is the part of a fetch that counts only once it is there, because most long polls return next to nothing.
	smallFetchBytes = 1 << 20
	// fetchGrowth is how much more than its last fetch a connection may ask for while many fetches are in flight.
	fetchGrowth = 4
)

func (l *level) freeBytes() int64 { return l.limitBytes - l.unsent.Load() }

func (l *level) scarce() bool { return l.freeBytes() < l.limitBytes/4 }

// allowance is the connection's limit for responses: a quarter of what is free, since others ask at the same time.
func (a *Account) allowance() int64 {
	return min(a.owner.freeBytes(), a.budget.gateway.freeBytes()) / 4
}

// AddUnsent charges a finished response. A negative size releases one that was sent or dropped.
func (a *Account) AddUnsent(bytes int64) {
	a.unsent.Add(bytes)
	a.addShared(bytes)
}

func (a *Account) addShared(bytes int64) {
	p := a.budget
	a.owner.unsent.Add(bytes)
	p.gateway.unsent.Add(bytes)
	if bytes < 0 && p.waitingReaders.Load() > 0 {
		p.fetches.Lock()
		defer p.fetches.Unlock()
		p.admitReaders()
	}
}

// Backlogged reports whether the client must read responses before another of its requests starts.
func (a *Account) Backlogged() bool {
	unsent := a.unsent.Load()
	return unsent > minResponseBytes && unsent > a.allowance()
}

// BlocksResponses reports whether the connection holds response memory that is running out.
func (a *Account) BlocksResponses() bool {
	short := a.owner.scarce() || a.budget.gateway.scarce() || a.contended()
	return a.unsent.Load() > minResponseBytes && (short || a.blocksWork())
}

// ReserveFetch returns how many of the wanted bytes a fetch may return; pass the result to ReleaseFetch afterwards. A nil account has
// no limit.
func (a *Account) ReserveFetch(wanted int32) int32 {
	if a == nil || wanted <= 0 {
		return wanted
	}
	a.budget.fetches.Lock()
	defer a.budget.fetches.Unlock()
	granted := min(int64(wanted), max(a.allowance()-a.unsent.Load()-a.reserved.Load(), minResponseBytes))
	for _, l := range [...]*level{a.owner, a.budget.gateway} {
		// Idle consumers can hold half of the memory. The rest is for those that have shown that they fill their fetches.
		if fetching := l.fetching.Load(); fetching > l.limitBytes/2 {
			granted = min(granted, max(smallFetchBytes, min(fetchGrowth*a.fetched.Load(), (l.freeBytes()-fetching)/4)))
		}
	}
	a.addFetching(granted, 1)
	return int32(granted)
}

// ReleaseFetch ends the reservation of a fetch that has found so many bytes of records.
func (a *Account) ReleaseFetch(granted int32, fetchedBytes int) {
	if a != nil && granted > 0 {
		a.fetched.Store(int64(fetchedBytes))
		a.addFetching(int64(granted), -1)
	}
}

func (a *Account) addFetching(granted, sign int64) {
	a.reserved.Add(sign * granted)
	if large := granted - smallFetchBytes; large > 0 {
		a.owner.fetching.Add(sign * large)
		a.budget.gateway.fetching.Add(sign * large)
	}
}

// Keep charges records that are held for a later fetch, unless they would take more than half of what is free. Since the client
// cannot read them yet, they do not make the connection backlogged.
func (a *Account) Keep(bytes int64) bool {
	if a == nil {
		return true
	}
	a.budget.fetches.Lock()
	defer a.budget.fetches.Unlock()
	if bytes > min(a.owner.freeBytes(), a.budget.gateway.freeBytes())/2 {
		return false
	}
	a.addShared(bytes)
	return true
}

// Share charges what only saves work, such as records for several readers. It never takes what a fetch waits for, nor the
// last half of its owner's memory. Of the gateway's it leaves a half too, or for a tenant a quarter, since one other tenant with huge
// records can fill more than half.
func (a *Account) Share(bytes int64) bool {
	gateway := a.budget.gateway
	reserve := gateway.limitBytes / 2
	if a.key.Tenant != "" {
		reserve = gateway.limitBytes / 4
	}
	spare := min(a.owner.limitBytes/2-a.owner.unsent.Load(), gateway.freeBytes()-reserve)
	if bytes > 0 && (bytes > spare || a.contended()) {
		return false
	}
	a.addShared(bytes)
	return true
}

// ReleaseKept reverses Keep and Share.
func (a *Account) ReleaseKept(bytes int64) {
	if a != nil {
		a.addShared(-bytes)
	}
}

// Refer charges only the connection, for records in memory from Records.Detach. A client that does not read them thus
// becomes backlogged, and blocks responses, as if they were its own. A negative size reverses that.
func (a *Account) Refer(bytes int64) { a.unsent.Add(bytes) }
