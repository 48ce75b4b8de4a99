package sharewindow

import (
	"testing"
	"time"

	"pgregory.net/rapid"

	"chancery.example/chancery.git/services/base/backoff"
	"chancery.example/chancery.git/services/kafka/sharestate"
)

// record is the model's view of one offset.
type record struct {
	state    sharestate.DeliveryState
	count    int16
	owner    *Owner
	deadline time.Duration
	unsaved  bool
}

// model keeps a record for each offset of a log with batches of three, and plays the coordinator.
type model struct {
	w        *Window
	now      time.Duration
	logStart int64
	records  [45]record
	stored   sharestate.State
	// inFlight is the write under way, earlier those that may still arrive a second time.
	inFlight *sharestate.State
	earlier  []sharestate.State
}

func TestWindowMatchesModel(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		m := &model{w: New(0, sharestate.State{}, Limits{
			LockDuration: 10, DeliveryCountLimit: rapid.Int16Range(2, 4).Draw(t, "limit"), MaxLocks: 12,
			DeadLetters: rapid.Bool().Draw(t, "dead letters"), Renewable: true,
			Backoff: backoff.Policy{Base: time.Duration(rapid.IntRange(0, 4).Draw(t, "backoff")), Max: 12},
		})}
		for range 4 {
			t.Repeat(rapid.StateMachineActions(m))
		}
	})
}

func drawOwner(t *rapid.T) *Owner { return rapid.SampledFrom([]*Owner{alice, bob}).Draw(t, "owner") }

func (r *record) free() bool { return r.state == sharestate.Available && !r.unsaved && r.deadline == 0 }

// due is when a record may be delivered again that fails now. Delays as short as these are not rounded.
func (m *model) due(count int16) time.Duration {
	if count == 0 || m.w.Limits.Backoff.Base == 0 {
		return 0
	}
	return m.now + min(m.w.Limits.Backoff.Base<<(count-1), 12)
}

func (m *model) Revoke(t *rapid.T) {
	owner := drawOwner(t)
	match := func(o *Owner) bool { return o == owner }
	held := int64(0)
	for i := range m.records {
		if r := &m.records[i]; r.owner == owner {
			held++
			r.count = min(r.count, m.w.Limits.DeliveryCountLimit-1)
			r.become(sharestate.Available)
		}
	}
	locked := m.w.IsLockedBy(match)
	if got := m.w.Revoke(match); got != held || locked != (held > 0) {
		t.Fatalf("revoked %d locks, and IsLockedBy was %v; the owner held %d", got, locked, held)
	}
}

func (r *record) become(s sharestate.DeliveryState) {
	*r = record{state: s, count: r.count, unsaved: true}
}

func (m *model) apply(r *record, t AckType) {
	exhausted := t == Release && r.count >= m.w.Limits.DeliveryCountLimit
	switch {
	case t == Renew:
		r.deadline = m.now + 10
	case (t == Reject || exhausted) && m.w.Limits.DeadLetters:
		r.become(sharestate.Archiving)
	case t == Reject || exhausted || t == Gap:
		r.become(sharestate.Archived)
	case t == Release:
		r.become(sharestate.Available)
		r.deadline = m.due(r.count)
	default:
		r.become(sharestate.Acknowledged)
	}
}

func (m *model) Acquire(t *rapid.T) {
	d := Demand{Owner: drawOwner(t), MaxRecords: rapid.Int64Range(1, 8).Draw(t, "max"), Exact: rapid.Bool().Draw(t, "exact")}
	a := m.w.Acquire(m.now, d)
	for offset := a.Next(); offset < m.logStart; offset++ {
		if r := m.records[offset]; r.state == sharestate.Available && !r.unsaved {
			m.records[offset].become(sharestate.Archived)
		}
	}
	a.Skip(m.logStart)
	possible := a.Next() < int64(len(m.records))
	for a.Next() < int64(len(m.records)) {
		a.Offer(a.Next()/3*3, a.Next()/3*3+2)
	}
	ranges, n := a.Finish()
	if possible != (n > 0) || n > d.MaxRecords+2 || d.Exact && n > d.MaxRecords {
		t.Fatalf("acquired %d records for %+v; records were available: %v", n, d, possible)
	}
	for _, got := range ranges {
		for offset := got.FirstOffset; offset <= got.LastOffset; offset++ {
			r := &m.records[offset]
			if !r.free() || offset < m.logStart || got.DeliveryCount != r.count+1 || got.DeliveryCount > m.w.Limits.DeliveryCountLimit {
				t.Fatalf("acquired offset %d with count %d, but the model has %+v", offset, got.DeliveryCount, *r)
			}
			*r = record{sharestate.Acquired, got.DeliveryCount, d.Owner, m.now + 10, false}
		}
	}
}

func (m *model) Acknowledge(t *rapid.T) {
	first := min(rapid.Int64Range(max(0, m.w.start-1), m.w.end).Draw(t, "first"), int64(len(m.records))-3)
	owner := drawOwner(t)
	types := rapid.SliceOfN(rapid.ByteMax(Renew), 1, 3).Draw(t, "types")
	start := m.w.start
	last := first + int64(len(types)) - 1
	held := true
	for offset := max(first, start); offset <= last; offset++ {
		held = held && m.records[offset].owner == owner
	}
	if _, err := m.w.Acknowledge(m.now, owner.Member, []Ack{{first, last, types}}); held != (err == nil) {
		t.Fatalf("Acknowledge = %v, but the member holds all records: %v", err, held)
	}
	for offset := max(first, start); held && offset <= last; offset++ {
		m.apply(&m.records[offset], types[offset-first])
	}
}

func (m *model) PassTime(t *rapid.T) {
	m.now += time.Duration(rapid.IntRange(1, 10).Draw(t, "duration"))
	m.logStart += rapid.Int64Range(0, 4).Draw(t, "retention") / 4 * min(2, int64(len(m.records))-m.logStart)
	m.w.Expire(m.now)
	for i := range m.records {
		if r := &m.records[i]; r.owner != nil && r.deadline <= m.now {
			m.apply(r, Release)
		} else if r.deadline <= m.now {
			r.deadline = 0
		}
	}
}

func (m *model) store(change sharestate.State) {
	m.stored.StartOffset = max(m.stored.StartOffset, change.StartOffset)
	m.stored.Batches = sharestate.Merge(m.stored.Batches, change.Batches, m.stored.StartOffset)
}

// BeginWrite also stands for the retry of a write that has failed.
func (m *model) BeginWrite(*rapid.T) {
	m.inFlight = new(m.w.BeginWrite())
	m.earlier = append(m.earlier, *m.inFlight)
}

func (m *model) EndWrite(t *rapid.T) {
	if m.inFlight == nil {
		m.BeginWrite(t)
	}
	m.store(*m.inFlight)
	m.store(rapid.SampledFrom(m.earlier).Draw(t, "late write"))
	for _, b := range m.inFlight.Batches {
		for offset := b.FirstOffset; offset <= b.LastOffset; offset++ {
			m.records[offset].unsaved = false
		}
	}
	m.inFlight = nil
	m.w.Written()
}

func (m *model) ForwardDeadLetters(t *rapid.T) {
	letters := m.w.DeadLetters(4)
	end := rapid.Int64Range(m.w.start, m.w.end).Draw(t, "end")
	for _, l := range letters {
		for offset := l.FirstOffset; offset <= l.LastOffset && offset < end; offset++ {
			if r := m.records[offset]; r.state != sharestate.Archiving || r.unsaved {
				t.Fatalf("offset %d is a dead letter, but the model has %+v", offset, r)
			}
			m.records[offset].become(sharestate.Archived)
		}
	}
	m.w.Archive(letters, end)
}

func recordAt(w *Window, offset int64) record {
	switch {
	case offset < w.start:
		return record{state: sharestate.Acknowledged}
	case offset >= w.end:
		return record{}
	}
	r := w.runs[w.find(offset)]
	return record{r.state, r.count, r.owner, r.deadline, r.durability != durable}
}

// Check compares the window, and the one that a new leader would load, with the model.
func (m *model) Check(t *rapid.T) {
	loaded := New(m.now, m.stored, m.w.Limits)
	locks := int64(0)
	next := NoOffset
	for i, want := range m.records {
		offset := int64(i)
		if want.state.Terminal() && !want.unsaved {
			want = record{state: sharestate.Acknowledged}
		}
		if got := recordAt(m.w, offset); got != want {
			t.Fatalf("offset %d is %+v, want %+v", offset, got, want)
		}
		if want.count > 0 && !want.free() {
			locks++
		}
		if want.free() && (want.count > 0 || m.w.Summary().Locks < m.w.Limits.MaxLocks) {
			next = min(next, offset)
		}
		if want.owner != nil {
			want = record{count: want.count - 1}
		}
		if want.state == sharestate.Available {
			want.deadline = m.due(want.count)
		}
		if got := recordAt(loaded, offset); !want.unsaved && got != want {
			t.Fatalf("a new leader would load offset %d as %+v, want %+v", offset, got, want)
		}
	}
	if end := int64(len(m.records)); m.w.Summary().Locks != locks || min(m.w.Next(), end) != min(next, end) {
		t.Fatalf("%d locks and next offset %d, want %d and %d", m.w.Summary().Locks, m.w.Next(), locks, next)
	}
}
