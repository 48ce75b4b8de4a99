package memory

// minResponseBytes is what a connection may always have unsent, and a fetch may always return.
const minResponseBytes = 64 << 10

func (l *level) freeBytes() int64 { return l.limitBytes - l.unsent.Load() }

func (l *level) scarce() bool { return l.freeBytes() < l.limitBytes/4 }

// allowance is the connection's limit for responses: a quarter of what is free, since others ask at the same time.
func (a *Account) allowance() int64 { return min(a.owner.freeBytes(), a.pool.gateway.freeBytes()) / 4 }

// AddUnsent charges a finished response. A negative size releases one that was sent or dropped.
func (a *Account) AddUnsent(bytes int64) {
	a.unsent.Add(bytes)
	a.owner.unsent.Add(bytes)
	a.pool.gateway.unsent.Add(bytes)
}

// Backlogged reports whether the client must read responses before another of its requests starts.
func (a *Account) Backlogged() bool {
	unsent := a.unsent.Load()
	return unsent > minResponseBytes && unsent > a.allowance()
}

// BlocksResponses reports whether the connection holds response memory that is running out.
func (a *Account) BlocksResponses() bool {
	return a.unsent.Load() > minResponseBytes && (a.owner.scarce() || a.pool.gateway.scarce())
}

// ReserveFetch returns how many of the wanted bytes a fetch may return; pass the result to ReleaseFetch afterwards. The
// reservation limits only this connection's other fetches, because most long polls return next to nothing. A nil account has no limit.
func (a *Account) ReserveFetch(wanted int32) int32 {
	if a == nil || wanted <= 0 {
		return wanted
	}
	for {
		reserved := a.reserved.Load()
		granted := min(int64(wanted), max(a.allowance()-a.unsent.Load()-reserved, minResponseBytes))
		if a.reserved.CompareAndSwap(reserved, reserved+granted) {
			return int32(granted)
		}
	}
}

// ReleaseFetch ends a reservation.
func (a *Account) ReleaseFetch(granted int32) {
	if a != nil && granted > 0 {
		a.reserved.Add(-int64(granted))
	}
}
