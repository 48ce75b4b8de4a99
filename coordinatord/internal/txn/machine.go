package txn

import (
	"slices"
	"time"

	"chancery.example/chancery.git/coordinatord/internal/budget"
	"chancery.example/chancery.git/services/cluster/statemachine"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/tenant"
)

var _ statemachine.Machine[Command, *Record, Reply] = (*Machine)(nil)

// Effects is what the machine wants done.
type Effects = statemachine.Effects[*Record, Reply]

// Ticket is a caller that waits for an answer.
type Ticket = statemachine.Ticket

const (
	// parkTime is how long a command waits for the end of the transaction before it is answered with CONCURRENT_TRANSACTIONS.
	parkTime = 100 * time.Millisecond
	// completionPause is the backoff between attempts to write a transaction's completion.
	completionPause = time.Second
)

// Host does the machine's IO other than its log. Its methods must not block.
type Host interface {
	// WriteMarkers writes a transaction's markers, retrying indefinitely, and then submits MarkersWritten. A write in progress for
	// the same transaction continues.
	WriteMarkers(t *Transaction, resumed bool)
	// Abandon aborts the transactions that have timed out, by submitting an Abandon command for each.
	Abandon(list []Abandon)
}

// Config is the settings of transactions, and what the machine cannot do by itself.
type Config struct {
	Host Host
	// Version is transaction.version, the level of the feature.
	Version func() int16
	// StandsStill, if set, reports whether a topic is fenced for another cluster, whose promotion waits for its transactions to end.
	StandsStill func(topic string, now time.Time) bool
	// WasSuspended, if set, reports whether an id's tenant has been suspended within a period.
	WasSuspended func(id string, now time.Time, period time.Duration) bool
	// OfDeletedTenant, if set, reports whether the deletion of an id's tenant is on record.
	OfDeletedTenant func(id string) bool
	// AbortInterval is how often the machine looks for transactions that have timed out.
	AbortInterval time.Duration
	// Expiration is how long a transactional id is kept after its last use, ExpireInterval how often such ids are looked for.
	Expiration     func() time.Duration
	ExpireInterval time.Duration
	// MaxBatchBytes is the largest record batch that the log takes.
	MaxBatchBytes func() int
	// Budget counts and limits what tenants keep.
	Budget budget.Book
	Logger statemachine.Logger
	// TimeInDoubt, if set, reports whether deletions by age must wait.
	TimeInDoubt func() bool
}

// Machine is the transactions of one shard.
type Machine struct {
	config  Config
	ids     map[string]*slot
	serving bool

	// parked are the commands that wait for the end of a transaction, by its id.
	parked map[string][]parked
	// written are the transactions whose markers are written but whose completion is not in the log yet.
	written map[string]bool
	// ended are the ids whose parked commands can resume, because the completion of their transaction has just been written.
	ended []string
	// evictAfter is when a tenant's idle ids may be looked for again.
	evictAfter map[tenant.Prefix]time.Time

	abortDue, expireDue, parkDue, completionDue, resumeDue time.Time
	// lookAgain is the latest time that a LookForOverdue has named.
	lookAgain time.Time
}

// slot holds two views of a transactional id. Commands are decided by the newest view, which includes records that are not durable yet.
// Listings show the durable view.
type slot struct {
	newest, durable *Transaction
	// began is the durable StartMs by the monotonic clock, so that a jump of the date neither ends a transaction nor prolongs it.
	began time.Time
}

// setDurable sets the durable view, and began if a new transaction has started. A start in the future counts as now, because the date must
// have gone back since.
func (s *slot) setDurable(now time.Time, t *Transaction) {
	if t != nil && (s.durable == nil || s.durable.StartMs != t.StartMs) {
		age := now.Sub(time.UnixMilli(t.StartMs))
		s.began = now.Add(-max(age, 0))
	}
	s.durable = t
}

// age returns how long ago the newest transaction began; 0 while its start is not durable.
func (s *slot) age(now time.Time) time.Duration {
	if s.durable == nil || s.durable.StartMs != s.newest.StartMs {
		return 0
	}
	return now.Sub(s.began)
}

// parked is a command that waits.
type parked struct {
	ticket  Ticket
	command Command
	until   time.Time
}

// New creates an empty machine.
func New(c Config) *Machine {
	return &Machine{
		config: c, ids: map[string]*slot{}, parked: map[string][]parked{}, written: map[string]bool{},
		evictAfter: map[tenant.Prefix]time.Time{},
	}
}

// Decide executes a command.
func (m *Machine) Decide(now time.Time, t Ticket, c Command, out *Effects) {
	switch c := c.(type) {
	case *Init:
		m.decideOrPark(now, t, c.ID, c, out)
	case *Add:
		m.decideOrPark(now, t, c.ID, c, out)
	case *End:
		m.decideOrPark(now, t, c.ID, c, out)
	case *Verify:
		out.Answer(t, m.verify(c))
	case *LookForOverdue:
		m.lookForOverdue(c.At)
		out.AnswerNow(t, nil)
	case *Abandon:
		out.Answer(t, m.abandon(now, c, out))
	case *MarkersWritten:
		m.markersWritten(now, c, out)
		out.Answer(t, nil)
	case *List:
		out.AnswerNow(t, m.list(now, c))
	case *Describe:
		var found *Transaction
		if s := m.ids[c.ID]; s != nil {
			found = s.durable
		}
		out.AnswerNow(t, found)
	case *Count:
		out.AnswerNow(t, m.count())
	}
}

// decideOrPark executes a command of a producer, or lets it wait while its transaction is being ended.
func (m *Machine) decideOrPark(now time.Time, t Ticket, id string, c Command, out *Effects) {
	reply := m.decide(now, c, out)
	s := m.newest(id)
	if s == nil || !s.State.ending() || !isConcurrent(reply) || isConfined(c) {
		out.Answer(t, reply)
		return
	}
	until := now.Add(parkTime)
	m.parked[id] = append(m.parked[id], parked{t, c, until})
	if m.parkDue.IsZero() {
		m.parkDue = until
	}
}

// isConfined reports whether a command may only abort one transaction. If it waited for that abort, it would then be refused.
func isConfined(c Command) bool {
	command, isInit := c.(*Init)
	return isInit && command.OnlyStartMs != nil
}

// isConcurrent reports whether a reply is CONCURRENT_TRANSACTIONS.
func isConcurrent(reply Reply) bool {
	switch r := reply.(type) {
	case ProducerReply:
		return r.Code == errcode.ConcurrentTransactions
	case errcode.Code:
		return r == errcode.ConcurrentTransactions
	}
	return false
}

// decide executes a command of a producer.
func (m *Machine) decide(now time.Time, c Command, out *Effects) Reply {
	switch c := c.(type) {
	case *Init:
		return m.init(now, c, out)
	case *Add:
		return m.add(now, c, out)
	case *End:
		return m.end(now, c, out)
	}
	return nil
}

// resume executes the commands that have waited for a transaction's end. It stops after a command that writes a record, because the next
// command must see that record. Commit calls it again.
func (m *Machine) resume(now time.Time, id string, out *Effects) {
	waiting := m.parked[id]
	for len(waiting) > 0 && !writes(out, id) {
		if t := m.newest(id); t != nil && t.State.ending() {
			break
		}
		p := waiting[0]
		waiting = waiting[1:]
		out.Answer(p.ticket, m.decide(now, p.command, out))
	}
	if len(waiting) == 0 {
		delete(m.parked, id)
		return
	}
	m.parked[id] = waiting
}

// writes reports whether the effects have a record of an id, which is not applied yet.
func writes(out *Effects, id string) bool {
	return slices.ContainsFunc(out.Records(), func(r *Record) bool { return r.id == id })
}

// Apply changes the newest view.
func (m *Machine) Apply(r *Record) {
	s := m.ids[r.id]
	if s == nil {
		s = &slot{}
		m.ids[r.id] = s
	}
	m.setNewest(s, r.state)
}

// Commit changes the durable view. Once a decision to commit or abort is durable, it starts the writing of the markers. It then resumes
// parked commands.
func (m *Machine) Commit(now time.Time, _ int64, r *Record, out *Effects) {
	s := m.ids[r.id]
	s.setDurable(now, r.state)
	if s.newest == nil && s.durable == nil {
		delete(m.ids, r.id)
	}
	if !m.serving {
		return
	}
	if r.state != nil && r.state.State.ending() {
		m.finish(now, r.state, false, out)
	} else {
		delete(m.written, r.id)
	}
	m.resume(now, r.id, out)
}

// finish requests a transaction's markers, or completes it if it has no partitions.
func (m *Machine) finish(now time.Time, t *Transaction, resumed bool, out *Effects) {
	if len(t.Partitions) > 0 {
		m.config.Host.WriteMarkers(t, resumed)
		return
	}
	m.complete(now, t, out)
}

// complete records that a transaction's markers are written. Parked commands resume as soon as that is applied; their replies
// wait for the log anyway.
func (m *Machine) complete(now time.Time, t *Transaction, out *Effects) {
	m.written[t.ID] = true
	m.write(t.completed(now.UnixMilli()), out)
	if len(m.parked[t.ID]) > 0 {
		m.ended = append(m.ended, t.ID)
		m.resumeDue = now
	}
}

// Rollback reverts the records that were applied but not committed.
func (m *Machine) Rollback(now time.Time, records []*Record, _ []errcode.Code, _ *Effects) {
	for _, r := range records {
		s := m.ids[r.id]
		if s == nil {
			continue
		}
		m.setNewest(s, s.durable)
		if s.newest == nil {
			delete(m.ids, r.id)
		}
		if m.written[r.id] && m.completionDue.IsZero() {
			m.completionDue = now.Add(completionPause)
		}
	}
}

// Loaded resumes the transactions that were being ended.
func (m *Machine) Loaded(now time.Time, out *Effects) {
	m.serving = true
	m.abortDue = now.Add(m.config.AbortInterval)
	m.expireDue = now.Add(m.config.ExpireInterval)
	out.Split()
	for _, s := range m.ids {
		if s.durable.State.ending() {
			m.finish(now, s.durable, true, out)
		}
	}
}

// newest is the newest view of a transactional id; nil when it is not known.
func (m *Machine) newest(id string) *Transaction {
	if s := m.ids[id]; s != nil {
		return s.newest
	}
	return nil
}

// write appends the record of a transaction's new state.
func (m *Machine) write(t *Transaction, out *Effects) {
	r := &Record{id: t.ID, state: t}
	if m.config.Version() >= 1 {
		r.version = 1
	}
	out.Append(r)
}

// markersWritten completes a transaction.
func (m *Machine) markersWritten(now time.Time, c *MarkersWritten, out *Effects) {
	t := m.newest(c.ID)
	if t == nil || !t.State.ending() || t.ProducerID != c.Producer.ID || t.Epoch != c.Producer.Epoch {
		return
	}
	m.complete(now, t, out)
}

func (m *Machine) count() Counts {
	c := Counts{IDs: len(m.ids)}
	for _, s := range m.ids {
		switch {
		case s.durable == nil:
		case s.durable.State == Ongoing:
			c.Ongoing++
		case s.durable.State.ending():
			c.Ending++
		}
	}
	return c
}
