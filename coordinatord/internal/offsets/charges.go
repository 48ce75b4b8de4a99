package offsets

import (
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// Bytes is what an offset counts towards max.offset.bytes; 0 for nil.
func Bytes(group string, k kafka.TopicPartition, v *Value) int64 {
	if v == nil {
		return 0
	}
	return int64(len(group) + len(k.Topic) + len(v.Metadata))
}

// charge counts that a newest or pending value replaces another. Either may be nil.
func (t *Table) charge(group string, k kafka.TopicPartition, before, after *Value) {
	switch {
	case before == nil && after != nil:
		t.budget.Add(group, tenant.Offsets, 1)
	case before != nil && after == nil:
		t.budget.Add(group, tenant.Offsets, -1)
	}
	t.budget.Add(group, tenant.OffsetBytes, Bytes(group, k, after)-Bytes(group, k, before))
}

func (t *Table) setNewest(group string, k kafka.TopicPartition, e *entry, v *Value) {
	t.charge(group, k, e.newest, v)
	e.newest = v
}
