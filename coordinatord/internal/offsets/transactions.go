package offsets

import (
	"iter"

	"chancery.example/chancery.git/services/kafka"
)

// This file keeps the offsets that are committed in transactions. Such an offset is pending until its transaction's marker is in the log,
// and then either becomes the group's offset or is dropped. A group's partition is open meanwhile. Any record can be rolled back before
// it is durable, so each step has one that undoes it.

// AddPending adds the offset that a transaction of a producer will commit, and returns the one that it replaces; nil for none.
func (t *Table) AddPending(producerID int64, group string, k kafka.TopicPartition, v *Value) *Value {
	key := pendingKey{group, k}
	offsets := t.pending[producerID]
	if offsets == nil {
		offsets = map[pendingKey]*Value{}
		t.pending[producerID] = offsets
	}
	before := offsets[key]
	if before == nil {
		t.open[key]++
	}
	t.charge(group, k, before, v)
	offsets[key] = v
	return before
}

// Pending returns the offset that the open transaction of a producer has for a partition; nil for none.
func (t *Table) Pending(producerID int64, group string, k kafka.TopicPartition) *Value {
	return t.pending[producerID][pendingKey{group, k}]
}

// RestorePending undoes an AddPending that returned before. Later additions must have been undone first.
func (t *Table) RestorePending(producerID int64, group string, k kafka.TopicPartition, before *Value) {
	key := pendingKey{group, k}
	offsets := t.pending[producerID]
	if offsets[key] == nil {
		return
	}
	if before != nil {
		t.charge(group, k, offsets[key], before)
		offsets[key] = before
		return
	}
	t.forgetPending(producerID, key)
}

func (t *Table) forgetPending(producerID int64, key pendingKey) {
	t.close(key, t.pending[producerID][key])
	delete(t.pending[producerID], key)
	if len(t.pending[producerID]) == 0 {
		delete(t.pending, producerID)
	}
}

// DropPending forgets what open transactions have for a partition, because its offset was deleted after them. What they get
// later, and is not durable yet, stays.
func (t *Table) DropPending(group string, k kafka.TopicPartition) {
	key := pendingKey{group, k}
	if t.open[key] == 0 {
		return
	}
	for producerID, offsets := range t.pending {
		if v := offsets[key]; v != nil && v.RecordOffset >= 0 {
			t.forgetPending(producerID, key)
		}
	}
	for e := range t.endings {
		if v := e.offsets[key]; v != nil && v.RecordOffset >= 0 {
			delete(e.offsets, key)
			t.close(key, v)
		}
	}
}

// Ending is a transaction whose marker is being appended. Its partitions stay open until Settle.
type Ending struct {
	producerID int64
	offsets    map[pendingKey]*Value
}

// BeginEnd takes the open transaction of a producer out of the way of its next one. Settle or CancelEnd follows.
func (t *Table) BeginEnd(producerID int64) *Ending {
	e := &Ending{producerID: producerID, offsets: t.pending[producerID]}
	delete(t.pending, producerID)
	t.endings[e] = true
	return e
}

// CancelEnd undoes BeginEnd. Later calls must have been undone first.
func (t *Table) CancelEnd(e *Ending) {
	delete(t.endings, e)
	if len(e.offsets) > 0 {
		t.pending[e.producerID] = e.offsets
	}
}

// Settle ends a transaction. With commit its offsets become the newest and the durable ones, unless a later commit outside the
// transaction is there: the position in the log decides, so that compaction of the log cannot change the outcome.
func (t *Table) Settle(e *Ending, commit bool) {
	delete(t.endings, e)
	for key, v := range e.offsets {
		t.close(key, v)
		if !commit {
			continue
		}
		e := t.findOrMake(key.group, key.key)
		if e.durable != nil && e.durable.RecordOffset > v.RecordOffset {
			continue
		}
		// A commit or a deletion that is in progress comes after the marker in the log.
		if e.underWay == 0 {
			t.setNewest(key.group, key.key, e, v)
		}
		t.makeDurable(e, v)
	}
}

func (t *Table) close(key pendingKey, v *Value) {
	t.charge(key.group, key.key, v, nil)
	t.open[key]--
	if t.open[key] == 0 {
		delete(t.open, key)
	}
}

// IsOpen reports whether an open transaction has an offset for a partition.
func (t *Table) IsOpen(group string, k kafka.TopicPartition) bool {
	return len(t.open) > 0 && t.open[pendingKey{group, k}] > 0
}

// HasOpen reports whether an open transaction has offsets of a group.
func (t *Table) HasOpen(group string) bool {
	for range t.AllOpen(group) {
		return true
	}
	return false
}

// AllOpen are the partitions of a group for which open transactions have offsets, in no order.
func (t *Table) AllOpen(group string) iter.Seq[kafka.TopicPartition] {
	return func(yield func(kafka.TopicPartition) bool) {
		for key := range t.open {
			if key.group == group && !yield(key.key) {
				return
			}
		}
	}
}

// Having iterates over the groups and partitions whose newest or pending offset satisfies a predicate, each once. It
// searches the newest offsets of the selected groups only.
func (t *Table) Having(in func(group string) bool, holds func(topic string, v *Value) bool) iter.Seq2[string, kafka.TopicPartition] {
	found := map[pendingKey]struct{}{}
	look := func(offsets map[pendingKey]*Value) {
		for key, v := range offsets {
			if holds(key.key.Topic, v) {
				found[key] = struct{}{}
			}
		}
	}
	for group := range t.groups {
		if !in(group) {
			continue
		}
		for k, v := range t.AllNewest(group) {
			if holds(k.Topic, v) {
				found[pendingKey{group, k}] = struct{}{}
			}
		}
	}
	for _, offsets := range t.pending {
		look(offsets)
	}
	for e := range t.endings {
		look(e.offsets)
	}
	return func(yield func(string, kafka.TopicPartition) bool) {
		for key := range found {
			if !yield(key.group, key.key) {
				return
			}
		}
	}
}
