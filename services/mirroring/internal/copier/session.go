package copier

import (
	"math"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/kafka/uuid"
)

// sourceKey is a partition as a Fetch response names it: by id or by name.
type sourceKey struct {
	id     uuid.UUID
	name   string
	number int32
}

// read is what a broker was last told about a partition.
type read struct {
	claim
	id                     uuid.UUID
	offset                 int64
	fenceEpoch, fetchEpoch int32
}

// session is our side of a fetch session (KIP-227). A request costs time only for the partitions that have changed.
type session struct {
	// id is 0 until the broker has opened one. A broker that declines gets all partitions each time.
	id, epoch int32
	reads     map[sourceKey]read
	// touched has the partitions that may differ from their read, and keys where each one's read is.
	touched map[*partition]struct{}
	keys    map[*partition]sourceKey
}

func newSession() session {
	return session{reads: map[sourceKey]read{}, touched: map[*partition]struct{}{}, keys: map[*partition]sourceKey{}}
}

// request returns the next request without its limits, or nil if there is nothing to read. An incremental request lists only the partitions whose
// read has changed, and those that the broker is to forget. A full one, at epoch 0, lists all.
//
// wanted says which partitions belong in the session, and joined is called for each that enters it.
func (s *session) request(byName bool, partitionBytes func(*partition) int32, wanted func(*partition) bool, joined func(*partition)) *kmsg.FetchRequest {
	req := kmsg.NewPtrFetchRequest()
	forgotten := map[sourceKey]read{}
	changed := map[sourceKey]read{}
	for p := range s.touched {
		key := sourceKey{id: p.topic.sourceID, number: p.number}
		if byName {
			key = sourceKey{name: p.topic.sourceName, number: p.number}
		}
		old, present := s.keys[p]
		if present && (old != key || !wanted(p)) {
			forgotten[old] = s.reads[old]
			delete(s.reads, old)
			delete(s.keys, p)
		}
		if now := (read{claim{p, p.generation}, p.topic.sourceID, p.next, p.fenceEpoch, p.fetchEpoch}); wanted(p) && now != s.reads[key] {
			changed[key] = now
		}
	}
	clear(s.touched)
	for key, r := range changed {
		if _, present := s.keys[r.partition]; !present {
			joined(r.partition)
		}
		delete(s.keys, s.reads[key].partition)
		s.reads[key] = r
		s.keys[r.partition] = key
		delete(forgotten, key)
	}
	if len(s.reads) == 0 {
		s.restart()
		return nil
	}
	req.SessionID = s.id
	req.SessionEpoch = s.epoch
	if s.epoch == 0 {
		changed = s.reads
		forgotten = nil
	}
	// The order of a map is random, so that no partition is always last in a full request.
	index := map[sourceKey]int{}
	for key, r := range changed {
		of := sourceKey{id: key.id, name: key.name}
		if _, ok := index[of]; !ok {
			index[of] = len(req.Topics)
			req.Topics = append(req.Topics, kmsg.FetchRequestTopic{Topic: r.topic.sourceName, TopicID: r.id})
		}
		entry := kmsg.NewFetchRequestTopicPartition()
		entry.Partition = key.number
		entry.FetchOffset = r.offset
		entry.PartitionMaxBytes = partitionBytes(r.partition)
		entry.CurrentLeaderEpoch = r.fenceEpoch
		entry.LastFetchedEpoch = r.fetchEpoch
		req.Topics[index[of]].Partitions = append(req.Topics[index[of]].Partitions, entry)
	}
	for key, r := range forgotten {
		req.ForgottenTopics = append(req.ForgottenTopics, kmsg.FetchRequestForgottenTopic{Topic: r.topic.sourceName, TopicID: r.id, Partitions: []int32{key.number}})
	}
	return req
}

// answered takes the session id of a response without an error.
func (s *session) answered(id int32) {
	s.id = id
	switch {
	case id == 0:
		s.epoch = 0
	case s.epoch == math.MaxInt32:
		s.epoch = 1
	default:
		s.epoch++
	}
}

// restart makes the next request a full one, which also closes the old session at the broker.
func (s *session) restart() { s.epoch = 0 }
