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

	"chancery.example/chancery.git/services/cluster/statemachine"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/recordbatch"
	"chancery.example/chancery.git/services/kafka/remotelog"
	"chancery.example/chancery.git/services/kafka/uuid"
)

// Command is a request to a shard: Write, Get, List, LastClaim, AllClaims, Removed, Rewrite or Trim.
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
	// Prefixes are the values of rsm.config.prefix that they were made with, sorted. Home is the prefix of the last claim; nil if that names none.
	Prefixes []string
	Home     *string
	// Highest has each holder's last number, by its token.
	Highest map[uuid.UUID]int64
}

// Has reports whether a claim is one of them.
func (h History) Has(c remotelog.Claim) bool { return c.Number <= h.Highest[c.Token] }

// claims is what a shard knows of its claims.
type claims struct {
	History
	last remotelog.Claim
}

func (c claims) clone() claims {
	c.Prefixes = slices.Clone(c.Prefixes)
	c.Highest = maps.Clone(c.Highest)
	return c
}

func (c *claims) note(r remotelog.Record) {
	switch r := r.(type) {
	case *remotelog.PartitionDelete:
		c.setLast(r.Claim, r.Prefix)
		if r.Prefix != nil {
			c.addPrefix(*r.Prefix)
		}
	case *remotelog.Past:
		c.setLast(r.Claim, r.Prefix)
		for _, holder := range r.Holders {
			c.Highest[holder.Token] = holder.Number
		}
		for _, prefix := range r.Prefixes {
			c.addPrefix(prefix)
		}
	}
}

func (c *claims) setLast(claim remotelog.Claim, prefix *string) {
	if claim.Number > 0 {
		c.last = claim
		c.Home = prefix
		c.Highest[claim.Token] = claim.Number
	}
}

func (c *claims) addPrefix(prefix string) {
	if at, found := slices.BinarySearch(c.Prefixes, prefix); !found {
		c.Prefixes = slices.Insert(c.Prefixes, at, prefix)
	}
}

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

// Entry is a segment in its latest state.
type Entry = remotelog.Entry

// View is an immutable, consistent snapshot of a partition's state.
type View struct {
	Topic     string
	Partition kafka.TopicIDPartition
	Segments  Segments
	// Suspects may name segments that have gone since.
	Suspects []remotelog.Suspect
	// Deleting records whether the partition's deletion has started, and its progress.
	Deleting bool
	Delete   remotelog.DeleteState
}

// Machine is the state of a shard. It is a statemachine.Machine.
type Machine struct {
	partitions map[kafka.TopicIDPartition]*partition
	// removed is the evidence on which objects that turn up after their partition's deletion are deleted too.
	removed map[kafka.TopicIDPartition]bool
	claims  claims

	// endOffset follows the last durable record, and logged counts the items that the log has from trimOffset on.
	endOffset, trimOffset, logged int64
	// rewrite is nil unless one has begun.
	rewrite *rewrite
}

type partition struct {
	topic    string
	segments map[uuid.UUID]Entry
	// indexes are sorted, and shared with views.
	indexes    []*remotelog.Index
	suspects   []remotelog.Suspect
	leftBehind LeftBehind
	compaction remotelog.CompactionState
	deleting   bool
	deleted    remotelog.DeleteState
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
		claims: claims{History: History{Highest: map[uuid.UUID]int64{}}},
	}
}

var _ statemachine.Machine[Command, remotelog.Record, Reply] = (*Machine)(nil)

// Decide implements statemachine.Machine.
func (m *Machine) Decide(now time.Time, t statemachine.Ticket, command Command, out *statemachine.Effects[remotelog.Record, Reply]) {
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
		out.AnswerNow(t, m.Views())
	case LastClaim:
		out.AnswerNow(t, m.claims.last)
	case AllClaims:
		out.AnswerNow(t, m.History())
	case Removed:
		out.AnswerNow(t, m.removed[c.Partition])
	case Rewrite:
		out.Answer(t, m.stepRewrite(now.UnixMilli(), out))
	case Trim:
		out.Append(&remotelog.Past{})
		out.Answer(t, m.trimOffset)
	}
}

// Views returns all partitions.
func (m *Machine) Views() []*View {
	views := make([]*View, 0, len(m.partitions))
	for k, p := range m.partitions {
		if !p.isEmpty() {
			views = append(views, p.look(k))
		}
	}
	return views
}

// History sums up the durable claims.
func (m *Machine) History() History { return m.claims.clone().History }

// Segments returns a partition's segments, for a caller that has replayed a log itself.
func (m *Machine) Segments(k kafka.TopicIDPartition) Segments {
	if p := m.partitions[k]; p != nil {
		return p.look(k).Segments
	}
	return Segments{}
}

// Suspects returns a partition's suspects, for such a caller.
func (m *Machine) Suspects(k kafka.TopicIDPartition) []remotelog.Suspect {
	if p := m.partitions[k]; p != nil {
		return p.suspects
	}
	return nil
}

// mayFollow reports whether a record may be written after all that are there and on their way.
func (m *Machine) mayFollow(r remotelog.Record) bool {
	switch r := r.(type) {
	case *remotelog.Segment:
		p := m.partitions[r.Of()].latest([]uuid.UUID{r.ID})
		e, known := p.segments[r.ID]
		begins := !known && r.State == remotelog.CopyStarted
		adopts := (!known || e.State == remotelog.CopyStarted) && r.State == remotelog.CopyFinished && r.CustomMetadata != nil
		return !p.deleting && (begins || adopts)
	case *remotelog.SegmentUpdate:
		e, known := m.partitions[r.Of()].latest([]uuid.UUID{r.ID}).segments[r.ID]
		return known && r.State.MayFollow(e.State)
	case *remotelog.Change:
		return m.partitions[r.Of()].latest(r.Dropped).admits(r)
	case *remotelog.Suspects, *remotelog.LeftBehind:
		p := m.partitions[r.Of()]
		return p != nil && !p.deleting
	case *remotelog.Compaction:
		p := m.partitions[r.Of()]
		return p == nil || !p.deleting
	case *remotelog.PartitionDelete:
		return true
	}
	return false
}

// admits reports whether a change may be written. It refuses one that was made from an outdated view: each id that the change drops must be
// that of a finished copy or of a current index, and an index gets a new id whenever it changes. A partition that is being deleted admits only
// segments and indexes that are marked for deletion.
func (p *partition) admits(c *remotelog.Change) bool {
	for _, id := range c.Dropped {
		e, isSegment := p.segments[id]
		if isSegment && e.State != remotelog.CopyFinished {
			return false
		}
		if !isSegment && p.index(id) == nil {
			return false
		}
	}
	lives := func(x *remotelog.Index) bool { return x.State != remotelog.DeleteStarted }
	segmentLives := func(e Entry) bool { return e.State != remotelog.DeleteStarted }
	if !p.deleting {
		return true
	}
	return !slices.ContainsFunc(c.Segments, segmentLives) && !slices.ContainsFunc(c.Indexes, lives)
}

// latest returns a copy of the partition as it will be once its pending records are durable. p may be nil. To stay cheap, the copy has only
// those durable segments that ids or a pending Change names.
func (p *partition) latest(ids []uuid.UUID) *partition {
	next := &partition{segments: map[uuid.UUID]Entry{}}
	if p == nil {
		return next
	}
	next.topic = p.topic
	next.indexes = p.indexes
	next.deleting = p.deleting
	next.deleted = p.deleted
	next.suspects = p.suspects
	next.leftBehind = p.leftBehind
	next.compaction = p.compaction
	ids = slices.Clip(ids)
	for _, r := range p.pending {
		if c, ok := r.(*remotelog.Change); ok { // Without its segments, commit would take a copy that c finishes for an adopted one.
			for _, e := range c.Segments {
				ids = append(ids, e.ID)
			}
		}
	}
	for _, id := range ids {
		if e, ok := p.segments[id]; ok {
			next.segments[id] = e
		}
	}
	for _, r := range p.pending {
		next.commit(r)
	}
	return next
}

func (p *partition) index(id uuid.UUID) *remotelog.Index {
	if at := slices.IndexFunc(p.indexes, func(x *remotelog.Index) bool { return x.ID == id }); at >= 0 {
		return p.indexes[at]
	}
	return nil
}

func (p *partition) isEmpty() bool {
	return len(p.segments) == 0 && len(p.indexes) == 0 && len(p.suspects) == 0 && len(p.leftBehind) == 0 && !p.deleting &&
		p.compaction == remotelog.CompactionState{}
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
func (m *Machine) Commit(_ time.Time, offset int64, r remotelog.Record, _ *statemachine.Effects[remotelog.Record, Reply]) {
	p := m.partitions[r.Of()]
	p.pending[0] = nil
	p.pending = p.pending[1:]
	if len(p.pending) == 0 {
		p.pending = nil
	}
	switch r := r.(type) {
	case *remotelog.Segment:
		delete(m.removed, r.Partition)
	case *remotelog.PartitionDelete:
		if r.State == remotelog.PartitionStarted {
			m.removed[r.Partition] = true
		}
	case *remotelog.Past:
		for _, k := range r.Removed {
			m.removed[k] = true
		}
	}
	m.claims.note(r)
	p.commit(r)
	m.count(offset, r)
	if p.isEmpty() && len(p.pending) == 0 {
		delete(m.partitions, r.Of())
	}
}

func (p *partition) commit(r remotelog.Record) {
	switch r := r.(type) {
	case *remotelog.Segment:
		p.topic = r.Topic
		p.noteChange(r.ID)
		p.segments[r.ID] = EntryOf(r)
		p.noteChange(r.ID)
		p.compaction = DirtiedAt(p.compaction, r.StartOffset)
	case *remotelog.SegmentUpdate:
		p.noteChange(r.ID)
		p.update(r)
	case *remotelog.Change:
		p.change(r)
	case *remotelog.Suspects:
		p.view = nil
		p.changed = nil
		p.topic = r.Topic
		p.suspects = r.Segments
	case *remotelog.LeftBehind:
		p.view = nil
		p.changed = nil
		p.topic = r.Topic
		p.leftBehind = r.Epochs
	case *remotelog.Compaction:
		p.view = nil
		p.changed = nil
		p.topic = r.Topic
		p.compaction = r.CompactionState
	case *remotelog.PartitionDelete:
		p.view = nil
		p.changed = nil
		p.topic = r.Topic
		p.deleting = r.State != remotelog.PartitionFinished
		p.deleted = r.State
		if r.State == remotelog.PartitionFinished {
			// as if it had never existed
			p.deleted = 0
			p.indexes = nil
			p.suspects = nil
			p.leftBehind = nil
			p.compaction = remotelog.CompactionState{}
			clear(p.segments)
		}
	}
}

func (p *partition) change(c *remotelog.Change) {
	p.topic = c.Topic
	p.view = nil
	p.changed = nil
	for _, e := range c.Segments {
		if _, known := p.segments[e.ID]; !known && e.State == remotelog.CopyFinished {
			p.compaction = DirtiedAt(p.compaction, e.StartOffset)
		}
	}
	gone := make(map[uuid.UUID]bool, len(c.Dropped)+len(c.Indexes))
	for _, id := range c.Dropped {
		gone[id] = true
		delete(p.segments, id)
	}
	if len(c.Dropped) > len(p.segments) { // A map never shrinks, and neither does its clone.
		p.segments = maps.Collect(maps.All(p.segments))
	}
	for _, e := range c.Segments {
		p.segments[e.ID] = e
	}
	for _, x := range c.Indexes {
		gone[x.ID] = true
	}
	kept := slices.DeleteFunc(slices.Clone(p.indexes), func(x *remotelog.Index) bool { return gone[x.ID] })
	p.indexes = append(kept, c.Indexes...)
	slices.SortFunc(p.indexes, compareIndexes)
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
	e.State = r.State
	e.EventTimestampMs = r.EventTimestampMs
	if r.BrokerID == GivenUpBy {
		e = GivenUp(e)
	}
	if r.CustomMetadata != nil {
		e.CustomMetadata = r.CustomMetadata
	}
	p.segments[r.ID] = e
}

// Rollback implements statemachine.Machine.
func (m *Machine) Rollback(_ time.Time, records []remotelog.Record, _ []errcode.Code, _ *statemachine.Effects[remotelog.Record, Reply]) {
	m.rewrite = nil // Its steps may be among the records, or may have relied on them.
	for _, r := range records {
		if p := m.partitions[r.Of()]; p != nil {
			p.pending = nil
			if p.isEmpty() {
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
		p.view = nil
		p.changed = nil
	}
}

// look returns the view of what is durable.
func (p *partition) look(k kafka.TopicIDPartition) *View {
	if p.view != nil && len(p.changed) == 0 {
		return p.view
	}
	v := &View{Topic: p.topic, Partition: k, Suspects: p.suspects, Deleting: p.deleting, Delete: p.deleted}
	if p.view == nil {
		v.Segments = SegmentsOf(slices.AppendSeq(make([]Entry, 0, len(p.segments)), maps.Values(p.segments)))
	} else {
		v.Segments = p.applyChanges(p.view.Segments)
	}
	v.Segments.indexes = p.indexes
	v.Segments.leftBehind = p.leftBehind
	v.Segments.compaction = p.compaction
	p.view = v
	p.changed = nil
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
