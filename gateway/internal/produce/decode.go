package produce

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"chancery.example/chancery.git/gateway/internal/inbound"
	"chancery.example/chancery.git/gateway/internal/wire"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/recordbatch"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/kafka/uuid"
)

// prepare decodes the request, and reports whether it is well-formed.
func (p *produce) prepare() bool {
	r := p.r
	if !p.decode(r) {
		return false
	}
	p.mergeTopics()
	p.dropRepeated()
	if p.transactional && (!p.hasTransactionalID || r.Access.DeniesTransaction(p.transactionalID)) {
		for i := range p.parts {
			p.fail(&p.parts[i], errcode.TransactionalIdAuthorizationFailed)
		}
	}
	p.deadline = r.Arrived.Add(time.Duration(max(p.timeoutMs, 0)) * time.Millisecond)
	return true
}

// decode reads the request. The records stay where they are.
func (p *produce) decode(r *inbound.Request) bool {
	flexible := r.Version >= 9
	in := wire.NewReader(r.Body)
	var id []byte
	id, p.hasTransactionalID = in.NullableString(flexible)
	if len(id) > 0 {
		p.transactionalID = r.Conn.Tenant.Add(string(id))
	}
	p.acks = in.Int16()
	p.timeoutMs = in.Int32()
	for range in.Count(flexible, 2) {
		t := p.conn.decodeTopic(&in, r.Conn.Tenant, r.Version)
		t.parts = in.Count(flexible, 5)
		p.topics = append(p.topics, t)
		for range t.parts {
			part := producePart{topic: int32(len(p.topics) - 1), partition: in.Int32()}
			part.at, part.size = in.Span(flexible)
			in.SkipTags(flexible)
			if in.Failed() {
				return false
			}
			if part.size >= recordbatch.HeaderSize {
				first := recordbatch.Header(r.Body[part.at:])
				part.id, part.nextID = batchIDs(first)
				p.transactional = p.transactional || first.Magic() == recordbatch.Magic && first.IsTransactional()
			}
			p.parts = append(p.parts, part)
		}
		in.SkipTags(flexible)
		if in.Failed() {
			return false
		}
	}
	in.SkipTags(flexible)
	return !in.Failed()
}

// decodeTopic reads a topic's id or its stored name. It allocates only if the name differs from the last one.
func (c *Conn) decodeTopic(in *wire.Reader, prefix tenant.Prefix, version int16) produceTopic {
	if version >= 13 {
		return produceTopic{id: in.Uuid()}
	}
	name := in.String(version >= 9)
	if rest, ok := strings.CutPrefix(c.lastTopic, string(prefix)); !ok || rest != string(name) {
		c.lastTopic = prefix.Add(string(name))
	}
	return produceTopic{name: c.lastTopic}
}

// produceKey identifies a partition as the request does: by topic name or by topic id.
type produceKey struct {
	name      string
	id        uuid.UUID
	partition int32
}

func (p *produce) key(part *producePart) produceKey {
	t := &p.topics[part.topic]
	return produceKey{t.name, t.id, part.partition}
}

// mergeTopics moves the partitions of a topic that is named twice to its first entry, so that the response names it once.
func (p *produce) mergeTopics() {
	if len(p.topics) < 2 {
		return
	}
	first := make(map[produceKey]int32)
	for i := range p.parts {
		part := &p.parts[i]
		t := &p.topics[part.topic]
		key := produceKey{name: t.name, id: t.id}
		if at, seen := first[key]; seen {
			t.parts--
			p.topics[at].parts++
			part.topic = at
		} else {
			first[key] = part.topic
		}
	}
	if len(first) < len(p.topics) {
		slices.SortStableFunc(p.parts, func(a, b producePart) int { return cmp.Compare(a.topic, b.topic) })
	}
}

// dropRepeated keeps the last of what a request has for one partition, as Kafka does: the others are neither written nor answered.
func (p *produce) dropRepeated() {
	if len(p.parts) < 2 {
		return
	}
	last := make(map[produceKey]int, len(p.parts))
	for i := range p.parts {
		last[p.key(&p.parts[i])] = i
	}
	if len(last) == len(p.parts) {
		return
	}
	kept := p.parts[:0]
	for i, part := range p.parts {
		t := &p.topics[part.topic]
		if last[p.key(&part)] == i {
			kept = append(kept, part)
		} else {
			t.parts--
		}
	}
	p.parts = kept
}
