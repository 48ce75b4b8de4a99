// Package remotestate tracks a tiering instance's remote segments: the state machine of a __remote_log_metadata shard, and
// what is derived from it for a partition: which segments belong to a leader's history and which have expired.
//
// It owns these rules, all of them pure. It must never move data: package keeper acts on the results.
package remotestate

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/recordbatch"
	"chancery.example/chancery.git/services/kafka/remotelog"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/services/lib/statemachine"
)

// Command is a request to a shard: Write, Get, List, LastClaim, AllClaims or Removed.
type Command interface{ command() }

// Write writes a record if it is a valid state transition. The reply is nil once it is durable.
type Write struct{ Record remotelog.Record }

// Get requests a partition's state. The reply is a *View, nil if there is none.
type Get struct{ Partition kafka.TopicIDPartition }

// List asks for all partitions: the answer is a []*View.
type List struct{}

// LastClaim asks for the last durable claim: the answer is a remotelog.Claim.
type LastClaim struct{}

// AllClaims asks for a summary of the durable claims: the answer is a History.
type AllClaims struct{}

// History sums a shard's claims up.
type History struct {
	// Prefixes are the values of rsm.config.prefix that they were made with.
	Prefixes []string
	// Highest has each holder's last number, by its token.
	Highest map[uuid.UUID]int64
}

// Has reports whether a claim is one of them.
func (h History) Has(c remotelog.Claim) bool { return c.Number <= h.Highest[c.Token] }

// Removed asks whether the shard has deleted all of a partition's segments, and has had none since: the answer is a bool.
type Removed struct{ Partition kafka.TopicIDPartition }

func (AllClaims) command() {}
func (LastClaim) command() {}
func (Removed) command()   {}
func (Write) command()     {}
func (Get) command()       {}
func (List) command()      {}

// Reply is the answer that a command names.
type Reply any

// Entry is a segment in its latest state. It is immutable.
type Entry struct {
	*remotelog.Segment
	// State, EventTimestampMs and CustomMetadata come from the newest record about the segment.
	State            remotelog.SegmentState
	EventTimestampMs int64
	CustomMetadata   []byte
}

// View is an immutable, consistent snapshot of a partition's state.
type View struct {
	Topic     string
	Partition kafka.TopicIDPartition
	Segments  Segments
	// Deleting records whether the partition's deletion has started, and its progress.
	Deleting bool
	Delete   remotelog.DeleteState
}

// Machine is the state of a shard. It is a statemachine.Machine.
type Machine struct {
	partitions map[kafka.TopicIDPartition]*partition
	// removed is the evidence on which objects that turn up after their partition's deletion are deleted too.
	removed map[kafka.TopicIDPartition]bool
	claim   remotelog.Claim
	history History
}

type partition struct {
	topic    string
	segments map[uuid.UUID]Entry
	deleting bool
	deleted  remotelog.DeleteState
	// pending are the records that are not durable yet, the oldest first.
	pending []remotelog.Record
	// view is built on demand. changed are the segments that have been added, updated or deleted since.
	view    *View
	changed []*remotelog.Segment
}

// New creates an empty machine.
func New() *Machine {
	return &Machine{
		partitions: map[kafka.TopicIDPartition]*partition{}, removed: map[kafka.TopicIDPartition]bool{},
		history: History{Highest: map[uuid.UUID]int64{}},
	}
}

var _ statemachine.Machine[Command, remotelog.Record, Reply] = (*Machine)(nil)

// Decide implements statemachine.Machine.
func (m *Machine) Decide(_ time.Time, t statemachine.Ticket, command Command, out *statemachine.Effects[remotelog.Record, Reply]) {
	switch c := command.(type) {
	case Write:
		if !m.mayFollow(c.Record) {
			out.Fail(t, errcode.InvalidRequest)
			return
		}
		out.Append(c.Record)
		out.Answer(t, nil)
	case Get:
		if p := m.partitions[c.Partition]; p != nil {
			out.AnswerNow(t, p.look(c.Partition))
		} else {
			out.AnswerNow(t, (*View)(nil))
		}
	case List:
		views := make([]*View, 0, len(m.partitions))
		for k, p := range m.partitions {
			if v := p.look(k); v.Segments.Len() > 0 || v.Deleting {
				views = append(views, v)
			}
		}
		out.AnswerNow(t, views)
	case LastClaim:
		out.AnswerNow(t, m.claim)
	case AllClaims:
		out.AnswerNow(t, History{Prefixes: slices.Clone(m.history.Prefixes), Highest: maps.Clone(m.history.Highest)})
	case Removed:
		out.AnswerNow(t, m.removed[c.Partition])
	}
}

// Segments returns a partition's segments, for a caller that has replayed a log itself.
func (m *Machine) Segments(k kafka.TopicIDPartition) Segments {
	if p := m.partitions[k]; p != nil {
		return p.look(k).Segments
	}
	return Segments{}
}

// mayFollow reports whether a record may be written after all that are there and on their way.
func (m *Machine) mayFollow(r remotelog.Record) bool {
	p := m.partitions[r.Of()]
	if p == nil {
		p = &partition{}
	}
	switch r := r.(type) {
	case *remotelog.Segment:
		state, known := p.stateOf(r.ID)
		begins := !known && r.State == remotelog.CopyStarted
		adopts := (!known || state == remotelog.CopyStarted) && r.State == remotelog.CopyFinished && r.CustomMetadata != nil
		return !p.isDeleting() && (begins || adopts)
	case *remotelog.SegmentUpdate:
		state, known := p.stateOf(r.ID)
		return known && r.State.MayFollow(state)
	case *remotelog.PartitionDelete:
		return true
	}
	return false
}

// isDeleting reports whether the partition's deletion has begun.
func (p *partition) isDeleting() bool {
	goes := p.deleting
	for _, r := range p.pending {
		if d, ok := r.(*remotelog.PartitionDelete); ok {
			goes = d.State != remotelog.PartitionFinished
		}
	}
	return goes
}

// stateOf returns the newest state of a segment, durable or not.
func (p *partition) stateOf(id uuid.UUID) (state remotelog.SegmentState, known bool) {
	if e, ok := p.segments[id]; ok {
		state, known = e.State, true
	}
	for _, r := range p.pending {
		switch r := r.(type) {
		case *remotelog.Segment:
			if r.ID == id {
				state, known = r.State, true
			}
		case *remotelog.SegmentUpdate:
			if r.ID == id {
				state = r.State
			}
		}
	}
	return state, known
}

// Apply implements statemachine.Machine.
func (m *Machine) Apply(r remotelog.Record) {
	p := m.partitions[r.Of()]
	if p == nil {
		p = &partition{segments: map[uuid.UUID]Entry{}}
		m.partitions[r.Of()] = p
	}
	p.pending = append(p.pending, r)
}

// Commit implements statemachine.Machine.
func (m *Machine) Commit(_ time.Time, _ int64, r remotelog.Record, _ *statemachine.Effects[remotelog.Record, Reply]) {
	p := m.partitions[r.Of()]
	p.pending[0] = nil
	if p.pending = p.pending[1:]; len(p.pending) == 0 {
		p.pending = nil
	}
	switch r := r.(type) {
	case *remotelog.Segment:
		delete(m.removed, r.Partition)
		p.topic = r.Topic
		p.noteChange(r.ID)
		p.segments[r.ID] = Entry{Segment: r, State: r.State, EventTimestampMs: r.EventTimestampMs, CustomMetadata: r.CustomMetadata}
		p.noteChange(r.ID)
	case *remotelog.SegmentUpdate:
		p.noteChange(r.ID)
		p.update(r)
	case *remotelog.PartitionDelete:
		if r.Claim.Number > 0 {
			m.claim = r.Claim
			m.history.Highest[r.Claim.Token] = r.Claim.Number
		}
		if r.Prefix != nil && !slices.Contains(m.history.Prefixes, *r.Prefix) {
			m.history.Prefixes = append(m.history.Prefixes, *r.Prefix)
		}
		if r.State == remotelog.PartitionStarted {
			m.removed[r.Partition] = true
		}
		p.view, p.changed = nil, nil
		p.topic, p.deleting, p.deleted = r.Topic, r.State != remotelog.PartitionFinished, r.State
		if r.State == remotelog.PartitionFinished {
			p.deleted = 0 // as if it had never existed
			clear(p.segments)
		}
	}
	if len(p.segments) == 0 && !p.deleting && len(p.pending) == 0 {
		delete(m.partitions, r.Of())
	}
}

// update applies a segment's next state. It ignores invalid transitions, which an instance may write before noticing that
// it has lost its shard.
func (p *partition) update(r *remotelog.SegmentUpdate) {
	e, ok := p.segments[r.ID]
	if !ok || !r.State.MayFollow(e.State) {
		return
	}
	if r.State == remotelog.DeleteFinished {
		delete(p.segments, r.ID)
		return
	}
	e.State, e.EventTimestampMs = r.State, r.EventTimestampMs
	if r.CustomMetadata != nil {
		e.CustomMetadata = r.CustomMetadata
	}
	p.segments[r.ID] = e
}

// Rollback implements statemachine.Machine.
func (m *Machine) Rollback(_ time.Time, records []remotelog.Record, _ []errcode.Code, _ *statemachine.Effects[remotelog.Record, Reply]) {
	for _, r := range records {
		if p := m.partitions[r.Of()]; p != nil {
			p.pending = nil
			if len(p.segments) == 0 && !p.deleting {
				delete(m.partitions, r.Of())
			}
		}
	}
}

// Loaded implements statemachine.Machine.
func (m *Machine) Loaded(time.Time, *statemachine.Effects[remotelog.Record, Reply]) {}

// Due implements statemachine.Machine: nothing is done by time.
func (m *Machine) Due() time.Time { return time.Time{} }

// Tick implements statemachine.Machine.
func (m *Machine) Tick(time.Time, *statemachine.Effects[remotelog.Record, Reply]) {}

// noteChange records that a segment's place in the view is out of date.
func (p *partition) noteChange(id uuid.UUID) {
	if p.view == nil {
		return
	}
	if e, ok := p.segments[id]; ok {
		p.changed = append(p.changed, e.Segment)
	}
	// Each change copies whole nodes, so after many it is cheaper to start over.
	if len(p.changed) > fanout+len(p.segments)/fanout {
		p.view, p.changed = nil, nil
	}
}

// look returns the view of what is durable.
func (p *partition) look(k kafka.TopicIDPartition) *View {
	if p.view != nil && len(p.changed) == 0 {
		return p.view
	}
	v := &View{Topic: p.topic, Partition: k, Deleting: p.deleting, Delete: p.deleted}
	if p.view == nil {
		v.Segments = SegmentsOf(slices.AppendSeq(make([]Entry, 0, len(p.segments)), maps.Values(p.segments)))
	} else {
		v.Segments = p.applyChanges(p.view.Segments)
	}
	p.view, p.changed = v, nil
	return v
}

func (p *partition) applyChanges(segments Segments) Segments {
	for _, s := range slices.Compact(p.changed) {
		if now, ok := p.segments[s.ID]; ok && compareSegments(now.Segment, s) == 0 {
			segments = segments.replace(s, now)
		} else {
			segments = segments.replace(s)
		}
	}
	return segments
}

// Codec is the statemachine.Codec of the records.
type Codec struct{}

// Encode implements statemachine.Codec; the records have no keys.
func (Codec) Encode(dst []byte, r remotelog.Record) ([]byte, int, bool) {
	at := len(dst)
	return remotelog.Append(dst, r), at, true
}

// Decode implements statemachine.Codec.
func (Codec) Decode(batch recordbatch.Header, record *recordbatch.Record) (remotelog.Record, bool, error) {
	if batch.IsControl() || record.Value == nil {
		return nil, false, nil
	}
	r, err := remotelog.Decode(record.Value)
	if err != nil {
		return nil, false, fmt.Errorf("record at offset %d: %w", record.Offset, err)
	}
	return r, r != nil, nil
}
