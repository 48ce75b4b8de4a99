package handler

import (
	"slices"

	"chancery.example/chancery.git/gateway/internal/inbound"
	"chancery.example/chancery.git/gateway/internal/wire"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/uuid"
)

// response encodes the ShareFetch response by hand, so that records are sent from where they are. The message takes them over.
func (f *shareFetching) response() *wire.Message {
	m := f.h.NewMessage(f.r)
	m.B = wire.AppendInt32(m.B, 0) // throttle time
	m.B = wire.AppendInt16(m.B, int16(errcode.None))
	m.B = wire.AppendNullableString(m.B, nil, true)
	m.B = wire.AppendInt32(m.B, f.lockTimeoutMs())
	topics := groupBy(f.reported(), func(r *shareResult) uuid.UUID { return r.key.TopicID })
	m.B = wire.AppendCount(m.B, len(topics), true)
	for _, results := range topics {
		m.B = wire.AppendCount(append(m.B, results[0].key.TopicID[:]...), len(results), true)
		for _, r := range results {
			f.appendPartition(m, r)
		}
		m.B = append(m.B, 0)
	}
	m.B = inbound.AppendNodes(m.B, f.endpoints)
	m.B = append(m.B, 0)
	return m
}

// reported returns the partitions with news, and all that were acknowledged.
func (f *shareFetching) reported() []shareResult {
	results := slices.DeleteFunc(f.results, func(r shareResult) bool { return !r.report && r.code == errcode.None && len(r.acquired) == 0 })
	listed := make([]bool, len(f.acks))
	for i := range results {
		if at, ok := f.ackIndex[results[i].key]; ok {
			listed[at] = true
		}
	}
	for i := range f.acks {
		if !listed[i] {
			results = append(results, shareResult{key: f.acks[i].key})
		}
	}
	return results
}

func (f *shareFetching) appendPartition(m *wire.Message, r *shareResult) {
	var ack shareAck
	if i, ok := f.ackIndex[r.key]; ok {
		ack = f.acks[i]
	}
	leader := f.leaderHint(r.key, r.code, ack.code)
	b := wire.AppendInt32(m.B, r.key.Partition)
	b = wire.AppendNullableString(wire.AppendInt16(b, int16(r.code)), nil, true)
	b = wire.AppendNullableString(wire.AppendInt16(b, int16(ack.code)), wire.NullIfEmpty(f.r.Conn.Tenant.CutFromText(ack.message)), true)
	b = append(wire.AppendInt32(wire.AppendInt32(b, leader.ID), leader.Epoch), 0)
	m.B = wire.AppendCount(b, r.records.Len(), true)
	m.AddRecords(r.records)
	b = wire.AppendCount(m.B, len(r.acquired), true)
	for _, a := range r.acquired {
		b = wire.AppendInt64(wire.AppendInt64(b, a.FirstOffset), a.LastOffset)
		b = append(wire.AppendInt16(b, a.DeliveryCount), 0)
	}
	m.B = append(b, 0)
}
