package fetcher

import (
	"time"

	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/rpc/flows"
)

// A worker has one fetch in flight, which fills one connection at most. While it is busy, it therefore shares its replicas with further
// workers. They differ only in the flow of their ids, and have one flows.Sessions.

// workerOfLocked returns the worker for a replica, given the id of the first.
func (s *Set) workerOfLocked(id workerID, k kafka.TopicIDPartition) *worker {
	if s.workers[id] == nil {
		s.workers[id] = newWorker(s, id, flows.NewSessions(s.config.Flows))
	}
	sessions := s.workers[id].sessions
	id.flow = sessions.Of(k)
	if s.workers[id] == nil {
		s.workers[id] = newWorker(s, id, sessions)
	}
	return s.workers[id]
}

// responseMaxBytes divides replica.fetch.response.max.bytes among the workers, so that together they need about the memory of one.
func (w *worker) responseMaxBytes() int {
	c := w.config
	return max(w.sessions.Share(w.flow, c.ResponseMaxBytes, w.catchingUp), min(c.PartitionMaxBytes, c.ResponseMaxBytes))
}

// isCatchingUp reports whether a response has records below a high watermark, which an in-sync replica has already. parts has the
// partition of each entry, or nil.
func isCatchingUp(res *storage.FetchResult, parts []*part) bool {
	for i, p := range parts {
		if p != nil && p.position.FetchOffset < res.Partitions[i].HighWatermark {
			return true
		}
	}
	return false
}

// measure notes a response, and reports whether handOver must follow its round.
func (w *worker) measure(res *storage.FetchResult, began time.Time) (due bool) {
	w.expected.Note(flows.Bytes(res))
	return w.sessions.Note(w.flow, res, began, time.Now())
}

// handOver gives away the replicas that belong to another flow. It runs between two rounds, so nothing is fetched twice.
func (s *Set) handOver(w *worker) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for k := range w.parts {
		if w.sessions.Of(k) != w.flow {
			s.regroupLocked(k)
		}
	}
}
