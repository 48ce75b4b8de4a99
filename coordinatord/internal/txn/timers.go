package txn

import (
	"time"

	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/recordbatch"
)

// This file is what a shard of transactions does by the clock: it aborts the transactions that have timed out, and deletes idle
// transactional ids. It also looks after the parked commands. Those have arrived while their producer's previous transaction was still
// writing its markers, and wait a while for that to end before they get CONCURRENT_TRANSACTIONS.

// Due is when Tick has something to do.
func (m *Machine) Due() time.Time {
	var due time.Time
	for _, at := range []time.Time{m.abortDue, m.expireDue, m.parkDue, m.completionDue, m.resumeDue} {
		if !at.IsZero() && (due.IsZero() || at.Before(due)) {
			due = at
		}
	}
	return due
}

// Tick does what is due.
func (m *Machine) Tick(now time.Time, out *Effects) {
	if isDue(m.resumeDue, now) {
		m.resumeEnded(now, out)
	}
	if isDue(m.parkDue, now) {
		m.unpark(now, out)
	}
	if isDue(m.completionDue, now) {
		m.completeAgain(now, out)
	}
	if isDue(m.abortDue, now) {
		m.abortDue = now.Add(m.config.AbortInterval)
		if m.lookAgain.After(now) {
			m.lookForOverdue(m.lookAgain)
		}
		m.abortTimedOut(now)
		m.removeDeletedTenants(out)
	}
	if isDue(m.expireDue, now) {
		m.expireDue = now.Add(m.config.ExpireInterval)
		m.expire(now, out)
		clear(m.evictAfter)
	}
}

func isDue(at, now time.Time) bool { return !at.IsZero() && !at.After(now) }

// resumeEnded executes the commands whose transactions have ended.
func (m *Machine) resumeEnded(now time.Time, out *Effects) {
	ended := m.ended
	m.ended = nil
	m.resumeDue = time.Time{}
	for _, id := range ended {
		m.resume(now, id, out)
	}
}

// unpark answers the commands that have waited long enough.
func (m *Machine) unpark(now time.Time, out *Effects) {
	m.parkDue = time.Time{}
	for id, waiting := range m.parked {
		for len(waiting) > 0 && !waiting[0].until.After(now) {
			out.Answer(waiting[0].ticket, concurrent(waiting[0].command))
			waiting = waiting[1:]
		}
		if len(waiting) == 0 {
			delete(m.parked, id)
			continue
		}
		m.parked[id] = waiting
		if m.parkDue.IsZero() || waiting[0].until.Before(m.parkDue) {
			m.parkDue = waiting[0].until
		}
	}
}

// concurrent is the answer to a command for which the transaction has not ended in time.
func concurrent(c Command) Reply {
	if _, ok := c.(*Add); ok {
		return errcode.ConcurrentTransactions
	}
	return refusal(errcode.ConcurrentTransactions)
}

// completeAgain retries completions whose append failed.
func (m *Machine) completeAgain(now time.Time, out *Effects) {
	m.completionDue = time.Time{}
	out.Split()
	for id := range m.written {
		if t := m.newest(id); t != nil && t.State.ending() {
			m.complete(now, t, out)
		}
	}
}

// isOverdue reports whether an ongoing transaction must be aborted. One in a fenced topic cannot write the rest of its records.
func (m *Machine) isOverdue(s *slot, now time.Time) bool {
	t := s.newest
	switch {
	case m.ofDeletedTenant(t.ID):
		return true
	case t.TimeoutMs == noTimeout:
		return false
	case s.age(now).Milliseconds() > int64(t.TimeoutMs):
		return true
	}
	for p := range t.Partitions {
		if m.config.StandsStill != nil && m.config.StandsStill(p.Topic, now) {
			return true
		}
	}
	return false
}

// lookForOverdue makes sure that abortTimedOut runs at a time. If its next run is later, that is brought forward. If it is sooner, Tick
// schedules another run by lookAgain.
func (m *Machine) lookForOverdue(at time.Time) {
	if at.After(m.lookAgain) {
		m.lookAgain = at
	}
	if at.Before(m.abortDue) {
		m.abortDue = at
	}
}

// abortTimedOut looks for transactions whose time is over.
func (m *Machine) abortTimedOut(now time.Time) {
	var list []Abandon
	for id, s := range m.ids {
		t := s.newest
		if t == nil || t != s.durable || t.State != Ongoing || !m.isOverdue(s, now) {
			continue
		}
		list = append(list, Abandon{ID: id, Producer: Producer{t.ProducerID, t.Epoch}, NewProducerID: recordbatch.NoProducerID})
	}
	if len(list) > 0 {
		m.config.Host.Abandon(list)
	}
}

// expire deletes transactional ids that have been idle for too long.
func (m *Machine) expire(now time.Time, out *Effects) {
	if m.config.TimeInDoubt != nil && m.config.TimeInDoubt() {
		return
	}
	out.Split()
	expiration := m.config.Expiration()
	spared := func(id string) bool {
		return m.config.WasSuspended != nil && m.config.WasSuspended(id, now, expiration)
	}
	oldest := now.Add(-expiration).UnixMilli()
	before := len(out.Records())
	for id, s := range m.ids {
		if m.isUnused(s) && s.newest.UpdatedMs <= oldest && !spared(id) && !m.ofDeletedTenant(id) {
			out.Append(&Record{id: id})
		}
	}
	if n := len(out.Records()) - before; n > 0 {
		m.config.Logger.Info("deleting expired transactional ids", "ids", n)
	}
}

func (m *Machine) ofDeletedTenant(id string) bool {
	return m.config.OfDeletedTenant != nil && m.config.OfDeletedTenant(id)
}

// removeDeletedTenants deletes the ids of deleted tenants. One with an open transaction is overdue, and goes once that is aborted.
func (m *Machine) removeDeletedTenants(out *Effects) {
	deleted := 0
	for id, s := range m.ids {
		if m.ofDeletedTenant(id) && m.isUnused(s) {
			out.Split()
			out.Append(&Record{id: id})
			deleted++
		}
	}
	if deleted > 0 {
		m.config.Logger.Info("deleting the transactional ids of deleted tenants", "ids", deleted)
	}
}
