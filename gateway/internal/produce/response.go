package produce

import (
	"fmt"

	"chancery.example/chancery.git/gateway/internal/inbound"
	"chancery.example/chancery.git/gateway/internal/wire"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// response builds the response, whose topics and partitions are in the order of the request. A topic without partitions is left
// out, as by Kafka.
func (p *produce) response() *wire.Message {
	v := p.r.Version
	flexible := v >= 9
	m := p.h.NewMessage(p.r)
	topics := 0
	for i := range p.topics {
		if p.topics[i].parts > 0 {
			topics++
		}
	}
	b := wire.AppendCount(m.B, topics, flexible)
	next := 0
	var leaders []int32
	p.r.Faultless = true
	for i := range p.topics {
		t := &p.topics[i]
		if t.parts == 0 {
			continue
		}
		if v >= 13 {
			b = append(b, t.id[:]...)
		} else {
			b = wire.AppendString(b, p.r.Conn.Tenant.Cut(t.name), flexible)
		}
		b = wire.AppendCount(b, t.parts, flexible)
		for j := next; j < next+t.parts; j++ {
			part := &p.parts[j]
			if part.result.Error != errcode.None {
				p.r.Faultless = false
			}
			p.nameLeader(part)
			if part.result.Leader.ID >= 0 {
				leaders = append(leaders, part.result.Leader.ID)
			}
			b = appendProducePart(b, v, p.r.Conn.Tenant, part)
		}
		next += t.parts
		if flexible {
			b = append(b, 0)
		}
	}
	b = wire.AppendInt32(b, 0) // throttle time
	if flexible {
		b = p.h.AppendNodeEndpoints(b, p.r, leaders, v >= 10)
	}
	m.B = b
	return m
}

// nameLeader adds the current leader to a leadership error, and maps transport errors to NOT_LEADER_OR_FOLLOWER.
func (p *produce) nameLeader(part *producePart) {
	res := &part.result
	if !leadershipLost(res.Error) {
		res.Leader = storage.NoLeader
		return
	}
	res.Error = errcode.NotLeaderOrFollower
	res.BaseOffset = -1
	if _, partition := p.find(p.h.Image(), part); partition != nil && partition.LeaderEpoch >= res.Leader.Epoch {
		res.Leader = storage.CurrentLeader{ID: partition.Leader, Epoch: partition.LeaderEpoch}
	}
	res.Leader.ID = p.h.View(p.h.Image(), p.r).Leader(res.Leader.ID)
}

func appendProducePart(b []byte, v int16, prefix tenant.Prefix, part *producePart) []byte {
	flexible := v >= 9
	res := &part.result
	b = wire.AppendInt32(b, part.partition)
	b = wire.AppendInt16(b, int16(res.Error))
	b = wire.AppendInt64(b, res.BaseOffset)
	b = wire.AppendInt64(b, res.LogAppendTimeMs)
	if v >= 5 {
		b = wire.AppendInt64(b, res.LogStartOffset)
	}
	if v >= 8 {
		b = wire.AppendCount(b, len(res.RecordErrors), flexible)
		for _, e := range res.RecordErrors {
			b = wire.AppendInt32(b, e.BatchIndex)
			b = wire.AppendNullableString(b, wire.NullIfEmpty(prefix.CutFromText(e.Message)), flexible)
			if flexible {
				b = append(b, 0)
			}
		}
		b = wire.AppendNullableString(b, wire.NullIfEmpty(prefix.CutFromText(res.ErrorMessage)), flexible)
	}
	if !flexible {
		return b
	}
	if v < 10 || res.Leader == storage.NoLeader {
		return append(b, 0)
	}
	return inbound.AppendCurrentLeader(append(b, 1), 0, res.Leader)
}

// errorOfAcksZero returns the error that closes the connection, which makes the client refresh its metadata. A client with a folded
// view would learn nothing from that while the partition has a leader, and would lose the records that it has sent to other nodes.
func (p *produce) errorOfAcksZero() error {
	for i := range p.parts {
		part := &p.parts[i]
		code := part.result.Error
		if code == errcode.None {
			continue
		}
		if img := p.h.Image(); !leadershipLost(code) || p.leaderless(img, part) || !p.h.Folded(img, p.r) {
			return fmt.Errorf("a produce request with acks=0 failed: %s", code.Name())
		}
	}
	return nil
}
