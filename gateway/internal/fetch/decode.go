package fetch

import (
	"chancery.example/chancery.git/gateway/internal/fetchsession"
	"chancery.example/chancery.git/gateway/internal/inbound"
	"chancery.example/chancery.git/gateway/internal/wire"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// replicaStateTag is the tagged field that holds the replica id from version 15 on.
const replicaStateTag = 1

// fetchRequest is a decoded request.
type fetchRequest struct {
	replicaID    int32
	maxWaitMs    int32
	minBytes     int32
	maxBytes     int32
	isolation    int8
	sessionID    int32
	sessionEpoch int32
	wanted       []fetchsession.Read
	forgotten    []fetchsession.Key
	rack         string
}

// fromConsumer is false for a client that claims to be a replica, as Kafka's tools for verifying replicas do.
func (q *fetchRequest) fromConsumer() bool { return q.replicaID < 0 }

// Independent reports whether a fetch may run beside others, as those without a session do.
func Independent(r *inbound.Request) bool {
	if r.Quota.Limited() {
		return false // Each response must be charged before the next fetch reads.
	}
	if r.Version < 7 {
		return true
	}
	in := wire.NewReader(r.Body)
	if r.Version < 15 {
		in.Int32() // the replica id
	}
	in.Bytes(13) // max wait, min bytes, max bytes and isolation
	in.Int32()   // the session's id
	return in.Int32() == fetchsession.FinalEpoch && !in.Failed()
}

func decodeFetch(r *inbound.Request) (*fetchRequest, bool) {
	v := r.Version
	flexible := v >= 12
	ids := v >= 13
	q := &fetchRequest{replicaID: storage.ConsumerReplicaID, sessionEpoch: fetchsession.FinalEpoch}
	in := wire.NewReader(r.Body)
	if v < 15 {
		q.replicaID = in.Int32()
	}
	q.maxWaitMs = in.Int32()
	q.minBytes = in.Int32()
	q.maxBytes = in.Int32()
	q.isolation = in.Int8()
	if v >= 7 {
		q.sessionID = in.Int32()
		q.sessionEpoch = in.Int32()
	}
	for range in.Count(flexible, 2) {
		key := decodeTopic(&in, r.Conn.Tenant, flexible, ids)
		n := in.Count(flexible, 16)
		if q.wanted == nil && n > 0 {
			q.wanted = make([]fetchsession.Read, 0, n)
		}
		for range n {
			q.wanted = append(q.wanted, decodeFetchPartition(&in, v, key))
			if in.Failed() {
				return nil, false
			}
		}
		in.SkipTags(flexible)
	}
	if v >= 7 {
		decodeForgotten(&in, r.Conn.Tenant, q, flexible, ids)
	}
	if v >= 11 {
		q.rack = string(in.String(flexible))
	}
	if flexible {
		in.Tags(func(tag uint32, value []byte) {
			if tag != replicaStateTag {
				return
			}
			state := wire.NewReader(value)
			q.replicaID = state.Int32()
			if state.Failed() || v < 15 {
				in.Fail()
			}
		})
	}
	return q, !in.Failed()
}

// decodeTopic reads the name or id of a topic.
func decodeTopic(in *wire.Reader, prefix tenant.Prefix, flexible, ids bool) fetchsession.Key {
	if ids {
		return fetchsession.Key{TopicID: in.Uuid()}
	}
	return fetchsession.Key{Topic: prefix.Add(string(in.String(flexible)))}
}

func decodeFetchPartition(in *wire.Reader, v int16, key fetchsession.Key) fetchsession.Read {
	p := fetchsession.Read{Key: key, LeaderEpoch: -1, LastFetchedEpoch: -1, LogStartOffset: -1}
	p.Partition = in.Int32()
	if v >= 9 {
		p.LeaderEpoch = in.Int32()
	}
	p.FetchOffset = in.Int64()
	if v >= 12 {
		p.LastFetchedEpoch = in.Int32()
	}
	if v >= 5 {
		p.LogStartOffset = in.Int64()
	}
	p.MaxBytes = in.Int32()
	in.SkipTags(v >= 12)
	return p
}

func decodeForgotten(in *wire.Reader, prefix tenant.Prefix, q *fetchRequest, flexible, ids bool) {
	for range in.Count(flexible, 2) {
		key := decodeTopic(in, prefix, flexible, ids)
		for range in.Count(flexible, 4) {
			key.Partition = in.Int32()
			q.forgotten = append(q.forgotten, key)
		}
		in.SkipTags(flexible)
		if in.Failed() {
			return
		}
	}
}
