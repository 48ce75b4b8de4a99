package memory

import (
	"context"
	"slices"
)

// A fetch returns its first batch whatever its limit, and a long poll cannot know what will come. So records are charged as they
// arrive, and dropped if there is no room. The connection's next fetch then waits, holding nothing, until it has room for as many.
// Share fetches and reads from the remote tier cannot drop what they get, so their sources withhold a large first batch and name its size.

// OrdinaryBatchBytes is the first batch that such a source may always return. It covers the default of max.message.bytes.
const OrdinaryBatchBytes = 1<<20 + minResponseBytes

// oversizeDivisor gives the part of its owner's memory that any fetch may count against. What a fetch has beyond that and beyond its
// limit is excess: it counts only against the gateway, so that readers of a huge record do not shrink their owner's other fetches.
const oversizeDivisor = 16

// Records is the memory of a fetch, from its first records until its response is sent. Only Grow and Detach may be called concurrently.
type Records struct {
	Account *Account

	// heldBytes is charged, ownerBytes of it to the owner; arrivedBytes of it is in use.
	allowedBytes, arrivedBytes, heldBytes, ownerBytes int64
	// ahead means that the client cannot read the records yet, so that they do not make its connection backlogged.
	ahead bool
}

// recordsWaiter is a fetch that waits to hold bytes.
type recordsWaiter struct {
	records *Records
	bytes   int64
	granted chan struct{}
	// lacks is the level that has no room for it.
	lacks *level
}

func (w *recordsWaiter) setLacks(lacks *level) {
	// In this order, a count that is read without the mutex is never too low.
	if lacks != nil {
		lacks.lackingReaders.Add(1)
	}
	if w.lacks != nil {
		w.lacks.lackingReaders.Add(-1)
	}
	w.lacks = lacks
}

// Allow sets the limit with which the fetch asks its nodes.
func (r *Records) Allow(bytes int32) { r.allowedBytes = int64(bytes) }

// Forget says that the records have been released. Their memory stays charged, for the next read or the response.
func (r *Records) Forget() { r.arrivedBytes = 0 }

// Grow implements storage.Room. It charges more bytes that arrive from a node, which has delivered has bytes before. If there is no room,
// it returns false and stops counting those earlier bytes too, since the caller drops all of that node's records.
func (r *Records) Grow(has, more int) bool {
	p := r.Account.budget
	p.fetches.Lock()
	defer p.fetches.Unlock()
	bytes := r.arrivedBytes + int64(more)
	if bytes > max(r.heldBytes, minResponseBytes) {
		// A fetch must not take memory as excess while other fetches wait for it.
		overtakes := bytes > r.ownersPart(bytes) && r.Contended()
		// One node's records must get through whatever their size, but not those of several at once.
		tooMany := bytes > p.mostRecordBytes() && r.arrivedBytes > int64(has)
		if overtakes || tooMany || r.lackingLevel(bytes) != nil {
			r.arrivedBytes -= int64(has)
			if r.arrivedBytes == 0 {
				r.set(0)
				p.admitReaders()
			}
			return false
		}
		r.set(bytes)
	}
	r.arrivedBytes = bytes
	return true
}

// ownersPart returns how many of a fetch's bytes count against its owner. The rest is excess; see oversizeDivisor.
func (r *Records) ownersPart(bytes int64) int64 {
	return min(bytes, max(r.allowedBytes, r.Account.owner.limitBytes/oversizeDivisor))
}

// mostRecordBytes is the most that a fetch needs to find free.
func (p *Budget) mostRecordBytes() int64 { return p.gateway.limitBytes / 4 * 3 }

// lackingLevel returns the level that has no room for the fetch to hold bytes, or nil. A fetch must leave room for smaller ones, and
// for the excess of other owners.
func (r *Records) lackingLevel(bytes int64) *level {
	owner := r.Account.owner
	gateway := r.Account.budget.gateway
	part := r.ownersPart(bytes)
	left := gateway.freeBytes() + r.heldBytes - min(bytes, r.Account.budget.mostRecordBytes())
	otherExcess := owner.excessBytes - (r.heldBytes - r.ownerBytes)
	switch {
	case bytes > part && otherExcess > 0 && otherExcess+bytes-part > left:
		return owner
	case owner.freeBytes()+r.ownerBytes-part < owner.headroom(part):
		return owner
	case left < gateway.headroom(bytes):
		return gateway
	}
	return nil
}

// set changes the fetch's charge to bytes at all levels. The budget's mutex for fetches must be held.
func (r *Records) set(bytes int64) {
	a := r.Account
	part := r.ownersPart(bytes)
	more := bytes - r.heldBytes
	ownerMore := part - r.ownerBytes
	if !r.ahead {
		a.unsent.Add(more)
	}
	a.budget.gateway.unsent.Add(more)
	a.owner.unsent.Add(ownerMore)
	a.owner.excessBytes += more - ownerMore
	r.heldBytes = bytes
	r.ownerBytes = part
}

// Lacked notes how much room the fetch would have needed to drop nothing.
func (r *Records) Lacked(bytes int) { r.Account.lacked.Store(int64(bytes)) }

// AwaitRoom waits for the memory that the connection's last fetch lacked, if any. It reports false if that takes too long.
func (r *Records) AwaitRoom(ctx context.Context) bool {
	bytes := r.Account.lacked.Swap(0)
	if bytes == 0 || r.await(ctx, bytes) {
		return true
	}
	r.Account.lacked.Store(bytes)
	return false
}

// ReserveAhead waits for the memory of a read that may outlast its fetch, and holds it until the context ends or a fetch takes it over.
// It returns nil if that takes too long.
func (a *Account) ReserveAhead(ctx context.Context, bytes int32) *Records {
	r := &Records{Account: a, ahead: true}
	if !r.await(ctx, int64(bytes)) {
		return nil
	}
	context.AfterFunc(ctx, func() { r.resize(0) })
	return r
}

// Contended reports whether a fetch waits for the room that these records take.
func (r *Records) Contended() bool { return r.Account.contended() }

// contended reports whether a fetch waits for the memory of this owner or of the gateway. Another owner's limit is that owner's affair.
func (a *Account) contended() bool {
	return a.owner.lackingReaders.Load() > 0 || a.budget.gateway.lackingReaders.Load() > 0
}

// TakeOver moves the charge of a read to the fetch that delivers it.
func (r *Records) TakeOver(read *Records) {
	p := r.Account.budget
	p.fetches.Lock()
	defer p.fetches.Unlock()
	r.set(r.heldBytes + read.heldBytes)
	read.set(0)
}

// Detach returns memory of the fetch's owner for records that may outlast the connection, or nil if there is no room. With waited, it
// uses the room that the fetch has waited for. The caller settles the result and closes its account.
func (r *Records) Detach(bytes int64, waited bool) *Records {
	detached := &Records{Account: r.Account.budget.Open(r.Account.key)}
	if waited {
		detached.TakeOver(r)
	}
	if !detached.Grow(0, int(bytes)) {
		detached.Account.Close()
		return nil
	}
	return detached
}

// await waits until the fetch is charged bytes, and reports false if that takes too long.
func (r *Records) await(ctx context.Context, bytes int64) bool {
	p := r.Account.budget
	waiter := &recordsWaiter{records: r, bytes: bytes, granted: make(chan struct{})}
	p.waitingReaders.Add(1)
	defer p.waitingReaders.Add(-1)
	p.fetches.Lock()
	p.readers = append(p.readers, waiter)
	p.admitReaders()
	p.fetches.Unlock()
	p.await(ctx, waiter.granted)
	p.fetches.Lock()
	defer p.fetches.Unlock()
	i := slices.Index(p.readers, waiter)
	if i >= 0 {
		waiter.setLacks(nil)
		p.readers = slices.Delete(p.readers, i, i+1)
	}
	return i < 0
}

// ReservedBytes is the memory that the fetch holds. With any, it must not wait for records.
func (r *Records) ReservedBytes() int32 { return int32(r.heldBytes) }

// admitReaders charges and wakes each waiting fetch for which there is room. The budget's mutex for fetches must be held.
func (p *Budget) admitReaders() {
	p.readers = slices.DeleteFunc(p.readers, func(w *recordsWaiter) bool {
		w.setLacks(w.records.lackingLevel(w.bytes))
		fits := w.lacks == nil
		if fits {
			w.records.set(w.bytes)
			close(w.granted)
		}
		return fits
	})
}

// Settle makes the charge that of the finished response, or 0 once it is sent. It reports false, and does nothing, if nothing is held.
func (r *Records) Settle(bytes int64) bool {
	if r.heldBytes == 0 {
		return false
	}
	r.resize(bytes)
	return true
}

func (r *Records) resize(bytes int64) {
	p := r.Account.budget
	p.fetches.Lock()
	defer p.fetches.Unlock()
	r.set(bytes)
	p.admitReaders()
}
