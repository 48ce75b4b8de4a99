package fetch

import (
	"slices"

	"chancery.example/chancery.git/gateway/internal/fetchsession"
	"chancery.example/chancery.git/gateway/internal/inbound"
	"chancery.example/chancery.git/gateway/internal/wire"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/uuid"
)

// Fetches that no ordinary consumer sends. The error codes are Kafka's, including UNKNOWN_SERVER_ERROR for values out of range.

// ValidIsolation reports whether an isolation level exists.
func ValidIsolation(level int8) bool {
	return level == storage.ReadUncommitted || level == storage.ReadCommitted
}

// failAll fails the request as a whole. Before version 13 the error is repeated for each partition.
func (f *fetching) failAll(code errcode.Code) *wire.Message {
	answer := fetchsession.Answer{Error: code, SessionID: f.q.sessionID}
	if f.r.Version >= 13 {
		f.reads = nil
	}
	for i := range f.results {
		f.results[i] = failedResult(code)
		f.places[i].unknown = true
	}
	return f.response(answer)
}

// check returns the error for the i-th partition if the request may not read it.
func (f *fetching) check(i int, p *metadata.Partition) errcode.Code {
	replica := f.q.replicaID
	epoch := f.reads[i].LeaderEpoch
	switch {
	case i == 0 && f.q.maxBytes < 0:
		// The later partitions are read with a limit of zero.
		return errcode.UnknownServerError
	case replica < 0 || replica != p.Leader && slices.Contains(p.Replicas, replica):
		return errcode.None
	case epoch < 0:
		return errcode.NotLeaderOrFollower
	case epoch < p.LeaderEpoch:
		return errcode.FencedLeaderEpoch
	}
	return errcode.UnknownLeaderEpoch
}

// failNegativeSizes fails the partitions that have a negative size limit and records to which it would apply.
func (f *fetching) failNegativeSizes() {
	for i := range f.reads {
		if read, res := &f.reads[i], &f.results[i]; read.MaxBytes < 0 && res.Error == errcode.None && read.FetchOffset < res.HighWatermark {
			res.Records.Release()
			*res = failedResult(errcode.UnknownServerError)
		}
	}
}

// unknownIDCode is the error for a topic id that does not exist. A session that knew the topic says what became of its name.
func unknownIDCode(img metadata.Reader, read *fetchsession.Read) errcode.Code {
	if read.KnownAs == "" {
		return errcode.UnknownTopicId
	}
	if _, p := inbound.PartitionOf(img, uuid.Zero, read.KnownAs, read.Partition); p != nil {
		return errcode.InconsistentTopicId
	}
	return errcode.UnknownTopicOrPartition
}
