package remotestate

import (
	"cmp"
	"maps"
	"slices"

	"chancery.example/chancery.git/services/cluster/statemachine"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/remotelog"
	"chancery.example/chancery.git/services/kafka/uuid"
)

// A shard's log grows with each copy and each deletion, and a new owner must replay all of it. This file keeps it short, by writing the
// items that still exist again, such as segments and indexes, so that the older records can be trimmed.

// A rewrite repeats all that the shard knew at one offset, after which the log can be trimmed to that offset or to any before it.
//
// That rests on one property of the records: each either sets or drops items whatever was there, or updates an item and is ignored
// without it. A replay that begins anywhere therefore has a subset of the true items, each in its true state, and the rewrite adds the
// others. It goes in steps between other writes, and a crash leaves only repetitions.

// Rewrite takes the next step of a rewrite, if one is due or has begun. The answer is a Progress, once the step is durable.
type Rewrite struct{}

// Trim asks for the TrimOffset as an int64. The answer follows an append, which fails if the shard has another owner, or if its log
// has lost records.
type Trim struct{}

func (Rewrite) command() {}
func (Trim) command()    {}

// Progress is the answer to Rewrite.
type Progress struct {
	// More asks for another step.
	More bool
	// TrimOffset is where the last complete rewrite began; 0 if this machine has made none.
	TrimOffset int64
}

const (
	// A rewrite is due when the log has more than twice the items that exist, and rewriteSlack on top.
	rewriteSlack = 64
	// stepItems bounds a step, and so each record, to about 50 KiB.
	stepItems = 1024
)

// rewrite is a rewrite in progress.
type rewrite struct {
	// offset is where the log ended when it began, and obsolete how many items it had.
	offset, obsolete int64
	// views are the partitions that are left, and ids the items that are left of the first, once it has been begun.
	views []*View
	ids   []uuid.UUID
	// last is the final record, once it is on its way.
	last remotelog.Record
}

// itemsOf is a record's share of the log.
func itemsOf(r remotelog.Record) int64 {
	switch r := r.(type) {
	case *remotelog.Change:
		return int64(max(1, len(r.Segments)+len(r.Indexes)))
	case *remotelog.Past:
		return int64(max(1, len(r.Holders)+len(r.Removed)))
	}
	return 1
}

func (m *Machine) isRewriteDue() bool {
	items := len(m.removed) + len(m.claims.Highest)
	for _, p := range m.partitions {
		items += 1 + len(p.segments) + len(p.indexes)
	}
	return m.logged > int64(2*items+rewriteSlack)
}

// stepRewrite begins a rewrite if one is due, and repeats up to stepItems items. After the last partition it writes the Past records. The
// rewrite is complete when count sees the last of those durable.
func (m *Machine) stepRewrite(nowMs int64, out *statemachine.Effects[remotelog.Record, Reply]) Progress {
	if m.rewrite == nil && m.isRewriteDue() {
		m.rewrite = &rewrite{offset: m.endOffset, obsolete: m.logged, views: m.Views()}
	}
	w := m.rewrite
	if w == nil {
		return Progress{TrimOffset: m.trimOffset}
	}
	out.Split()
	for room := stepItems; room > 0 && len(w.views) > 0; {
		if w.ids == nil {
			w.ids = idsOf(w.views[0].Segments)
		}
		count := min(room, len(w.ids))
		m.repeat(nowMs, w.views[0].Partition, w.ids[:count], out)
		room -= max(1, count)
		w.ids = w.ids[count:]
		if len(w.ids) == 0 {
			w.views[0] = nil
			w.views = w.views[1:]
			w.ids = nil
		}
	}
	if len(w.views) == 0 && w.last == nil {
		for _, past := range m.past() {
			out.Append(past)
			w.last = past
		}
	}
	return Progress{More: true, TrimOffset: m.trimOffset}
}

func idsOf(segments Segments) (ids []uuid.UUID) {
	for e := range segments.All() {
		ids = append(ids, e.ID)
	}
	for _, x := range segments.indexes {
		ids = append(ids, x.ID)
	}
	return ids
}

// repeat writes some items of a partition again, as they are after the records that are on their way. It keeps their times.
func (m *Machine) repeat(nowMs int64, k kafka.TopicIDPartition, ids []uuid.UUID, out *statemachine.Effects[remotelog.Record, Reply]) {
	p := m.partitions[k].latest(ids)
	change := &remotelog.Change{Topic: p.topic, Partition: k}
	for _, id := range ids {
		if e, ok := p.segments[id]; ok {
			change.Segments = append(change.Segments, e)
		} else if x := p.index(id); x != nil {
			change.Indexes = append(change.Indexes, x)
		}
	}
	if len(change.Segments)+len(change.Indexes) > 0 {
		out.Append(change)
	}
	if len(p.suspects) > 0 {
		out.Append(&remotelog.Suspects{Topic: p.topic, Partition: k, Segments: p.suspects})
	}
	if len(p.leftBehind) > 0 {
		out.Append(&remotelog.LeftBehind{Topic: p.topic, Partition: k, Epochs: p.leftBehind})
	}
	// This follows the segments, which dirty it in a replay that has not seen them before.
	if p.compaction != (remotelog.CompactionState{}) {
		out.Append(&remotelog.Compaction{Topic: p.topic, Partition: k, CompactionState: p.compaction})
	}
	if p.deleting {
		out.Append(&remotelog.PartitionDelete{Topic: p.topic, Partition: k, EventTimestampMs: nowMs, State: p.deleted})
	}
}

// past returns at least one record with all that belongs to no partition's segments, as it is after the records that are on
// their way.
func (m *Machine) past() []*remotelog.Past {
	latest := m.claims.clone()
	if p := m.partitions[kafka.TopicIDPartition{}]; p != nil {
		for _, r := range p.pending {
			latest.note(r)
		}
	}
	records := []*remotelog.Past{{Claim: latest.last, Prefix: latest.Home, Prefixes: latest.Prefixes}}
	withRoom := func() *remotelog.Past {
		if itemsOf(records[len(records)-1]) >= stepItems {
			records = append(records, &remotelog.Past{})
		}
		return records[len(records)-1]
	}
	for _, token := range slices.SortedFunc(maps.Keys(latest.Highest), compareIDs) {
		r := withRoom()
		r.Holders = append(r.Holders, remotelog.Claim{Number: latest.Highest[token], Token: token})
	}
	isSegment := func(r remotelog.Record) bool {
		_, ok := r.(*remotelog.Segment)
		return ok
	}
	for _, k := range slices.SortedFunc(maps.Keys(m.removed), comparePartitions) {
		if p := m.partitions[k]; p == nil || !slices.ContainsFunc(p.pending, isSegment) {
			r := withRoom()
			r.Removed = append(r.Removed, k)
		}
	}
	return records
}

// count notes a durable record.
func (m *Machine) count(offset int64, r remotelog.Record) {
	m.endOffset = offset + 1
	m.logged += itemsOf(r)
	if w := m.rewrite; w != nil && w.last == r {
		m.trimOffset = w.offset
		m.logged -= w.obsolete
		m.rewrite = nil
	}
}

func compareIDs(a, b uuid.UUID) int { return slices.Compare(a[:], b[:]) }

func comparePartitions(a, b kafka.TopicIDPartition) int {
	return cmp.Or(compareIDs(a.TopicID, b.TopicID), cmp.Compare(a.Partition, b.Partition))
}
