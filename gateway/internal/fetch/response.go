package fetch

import (
	"encoding/binary"

	"chancery.example/chancery.git/gateway/internal/fetchsession"
	"chancery.example/chancery.git/gateway/internal/inbound"
	"chancery.example/chancery.git/gateway/internal/wire"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka/errcode"
)

// This file encodes the Fetch response by hand, so that the records become part of the message without being copied. In a flexible version,
// each struct ends with its number of tagged fields, which is the 0 that is appended in several places.

// response builds the response, which takes the records over.
func (f *fetching) response(answer fetchsession.Answer) *wire.Message {
	v := f.r.Version
	m := f.h.NewMessage(f.r)
	m.B = wire.AppendInt32(m.B, 0) // throttle time
	if v >= 7 {
		m.B = wire.AppendInt16(m.B, int16(answer.Error))
		m.B = wire.AppendInt32(m.B, answer.SessionID)
	}
	f.appendTopics(m, answer.Include)
	f.release() // the records of partitions that were left out
	if v >= 12 {
		m.B = f.h.AppendNodeEndpoints(m.B, f.r, f.leaders, v >= 16 && f.q.fromConsumer())
	}
	return m
}

// topicRun returns where the consecutive partitions of the topic at i end, and how many of them are in the response.
func (f *fetching) topicRun(i int, include []bool) (end, included int) {
	first := f.reads[i].Key
	for end = i; end < len(f.reads); end++ {
		k := f.reads[end].Key
		if k.TopicID != first.TopicID || k.Topic != first.Topic {
			break
		}
		if include == nil || include[end] {
			included++
		}
	}
	return end, included
}

func (f *fetching) appendTopics(m *wire.Message, include []bool) {
	flexible := f.r.Version >= 12
	topics := 0
	for i := 0; i < len(f.reads); {
		end, included := f.topicRun(i, include)
		if included > 0 {
			topics++
		}
		i = end
	}
	m.B = wire.AppendCount(m.B, topics, flexible)
	for i := 0; i < len(f.reads); {
		end, included := f.topicRun(i, include)
		if included > 0 {
			f.appendTopic(m, i, end, included, include)
		}
		i = end
	}
}

func (f *fetching) appendTopic(m *wire.Message, i, end, included int, include []bool) {
	flexible := f.r.Version >= 12
	key := f.reads[i].Key
	if f.r.Version >= 13 {
		m.B = append(m.B, key.TopicID[:]...)
	} else {
		m.B = wire.AppendString(m.B, f.r.Conn.Tenant.Cut(key.Topic), flexible)
	}
	m.B = wire.AppendCount(m.B, included, flexible)
	for ; i < end; i++ {
		if include == nil || include[i] {
			f.appendPartition(m, i)
		}
	}
	if flexible {
		m.B = append(m.B, 0)
	}
}

func (f *fetching) appendPartition(m *wire.Message, i int) {
	v := f.r.Version
	flexible := v >= 12
	res := &f.results[i]
	code := res.Error
	if code == errcode.KafkaStorageError && v <= 5 {
		// Clients of that age do not know the code, and would give up.
		code = errcode.NotLeaderOrFollower
	}
	b := m.B
	b = wire.AppendInt32(b, f.reads[i].Partition)
	b = wire.AppendInt16(b, int16(code))
	b = wire.AppendInt64(b, res.HighWatermark)
	b = wire.AppendInt64(b, res.LastStableOffset)
	if v >= 5 {
		b = wire.AppendInt64(b, res.LogStartOffset)
	}
	b = f.appendAborted(b, i)
	if v >= 11 {
		b = wire.AppendInt32(b, res.PreferredReadReplica)
	}
	n := res.Records.Len()
	if flexible {
		b = binary.AppendUvarint(b, uint64(n)+1)
	} else {
		b = wire.AppendInt32(b, int32(n))
	}
	m.B = b
	m.AddRecords(res.Records)
	res.Records = storage.Records{}
	if flexible {
		f.appendTags(m, i)
	}
}

// appendAborted appends the aborted transactions: an empty list, not null, for whoever reads committed, and for what is unknown.
func (f *fetching) appendAborted(b []byte, i int) []byte {
	flexible := f.r.Version >= 12
	res := &f.results[i]
	committed := f.q.isolation == storage.ReadCommitted && res.Error == errcode.None
	if !committed && !f.places[i].unknown {
		return wire.AppendNullCount(b, flexible)
	}
	b = wire.AppendCount(b, len(res.AbortedTransactions), flexible)
	for _, t := range res.AbortedTransactions {
		b = wire.AppendInt64(b, t.ProducerID)
		b = wire.AppendInt64(b, t.FirstOffset)
		if flexible {
			b = append(b, 0)
		}
	}
	return b
}

// appendTags appends the tagged fields of a partition.
func (f *fetching) appendTags(m *wire.Message, i int) {
	res := &f.results[i]
	diverging := res.Diverging != storage.NoDivergence
	leader := storage.NoLeader
	if f.r.Version >= 16 && (res.Error == errcode.NotLeaderOrFollower || res.Error == errcode.FencedLeaderEpoch) {
		leader = f.leaderOf(i)
	}
	count := byte(0)
	if diverging {
		count++
	}
	if leader != storage.NoLeader {
		count++
	}
	b := append(m.B, count)
	if diverging {
		b = append(b, 0, 13) // Tag 0 is DivergingEpoch, and 13 is its size.
		b = wire.AppendInt32(b, res.Diverging.Epoch)
		b = wire.AppendInt64(b, res.Diverging.EndOffset)
		b = append(b, 0)
	}
	if leader != storage.NoLeader {
		b = inbound.AppendCurrentLeader(b, 1, leader)
	}
	m.B = b
}

// leaderOf is the newest that is known of a partition's leader: by the node or by the image.
func (f *fetching) leaderOf(i int) storage.CurrentLeader {
	leader := f.results[i].Leader
	read := &f.reads[i]
	_, p := inbound.PartitionOf(f.r.Topics(f.h.Image()), read.TopicID, read.Topic, read.Partition)
	if p != nil && p.LeaderEpoch >= leader.Epoch {
		leader = storage.CurrentLeader{ID: p.Leader, Epoch: p.LeaderEpoch}
	}
	if leader.ID >= 0 {
		leader.ID = f.h.View(f.h.Image(), f.r).Leader(leader.ID)
		f.leaders = append(f.leaders, leader.ID)
	}
	return leader
}

// postponed is the empty response to a connection that must wait before it reads anything. It leaves no session.
func (f *fetching) postponed() *wire.Message {
	if f.q.sessionEpoch > 0 {
		return f.response(fetchsession.Answer{Error: errcode.InvalidFetchSessionEpoch})
	}
	return f.response(fetchsession.Answer{})
}
