package flows

import (
	"sync"
	"time"

	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka"
)

const (
	// answersForDeal is how many answers there must be for each flow, before their bytes say anything about the partitions' rates.
	answersForDeal = 8
	// quietTime is how long a partition without records keeps its session while the others are busy.
	quietTime = 5 * time.Minute
)

// Sessions divides the partitions of a fetch session. A session has one poll in flight, and so fills one flow at most. While it is
// busy it therefore becomes several, which are numbered like their flows. It is safe for concurrent use.
type Sessions struct {
	meter Meter

	mu      sync.Mutex
	homes   *Homes
	answers int
	// due has the sessions that have yet to compare their partitions with the homes.
	due []bool
	// lastBytes has the size of each session's last answer.
	lastBytes []int
}

// NewSessions creates the sessions of a rule's flows. All partitions begin in the first.
func NewSessions(rule Rule) *Sessions {
	count := rule.Count()
	return &Sessions{meter: Meter{Rule: rule}, homes: NewHomes(count), due: make([]bool, count), lastBytes: make([]int, count)}
}

// Of returns the session in which a partition belongs.
func (s *Sessions) Of(key kafka.TopicIDPartition) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.homes.Of(key)
}

// Share returns a session's part of the bytes that all of them may ask for in one round trip. The sessions that bring records get equal
// parts. While they catch up, those that have nearly filled theirs divide the whole among themselves, or the last one would copy its
// backlog at a fraction of the rate of an undivided session. A session that keeps up gets no more, because producers wait for its answers.
func (s *Sessions) Share(session, totalBytes int, catchingUp bool) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	equal := totalBytes / max(s.homes.inUse(), 1)
	nearlyAll := equal - equal/4
	if !catchingUp || s.lastBytes[session] < nearlyAll {
		return equal
	}
	filled := 0
	for _, bytes := range s.lastBytes {
		if bytes >= nearlyAll {
			filled++
		}
	}
	return max(totalBytes/filled, equal)
}

// Note adds the result of a session's poll. It reports whether the session must now hand over the partitions that belong in another.
func (s *Sessions) Note(session int, res *storage.FetchResult, sentAt, now time.Time) (due bool) {
	ended := s.meter.Note(res, sentAt, now)
	spreads := s.meter.Spreads()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.lastBytes[session] = Bytes(res)
	if spreads {
		s.count(res, now)
	}
	if ended && len(s.homes.of) > 0 {
		s.review(spreads, now)
	}
	due = s.due[session]
	s.due[session] = false
	return due
}

func (s *Sessions) count(res *storage.FetchResult, now time.Time) {
	s.answers++
	for i := range res.Partitions {
		p := &res.Partitions[i]
		if bytes := p.Records.Buffers.Len(); bytes > 0 {
			s.homes.Add(kafka.TopicIDPartition{TopicID: p.TopicID, Partition: p.Partition}, bytes, now)
		}
	}
}

func (s *Sessions) review(spreads bool, now time.Time) {
	switch {
	case !spreads:
		s.homes = NewHomes(len(s.due))
	case s.answers >= answersForDeal*len(s.due):
		s.answers = 0
		s.homes.Forget(now.Add(-quietTime))
		s.homes.Deal()
	}
	for i := range s.due {
		s.due[i] = true
	}
}
