package replicaset

import (
	"sync"
	"sync/atomic"

	"chancery.example/chancery.git/storaged/internal/replica"
)

// quietReviews is how many reviews a replica stays recent after a change. Its log needs two to age.
const quietReviews = 3

// recent holds the replicas that have changed lately or have work left. Frequent tasks visit only these, so idle ones cost nothing.
// A replica is recent for three seconds after it has published a view, and for as long as it has work left, such as records that wait for
// followers. Only after a new image does a heartbeat compare every log with the metadata.
type recent struct {
	// changedIn maps each replica to the number of reviews before its last change.
	changedIn sync.Map
	reviews   atomic.Int64
}

// Changed implements replica.Host.
func (s *Set) Changed(r *replica.Replica) { s.recent.changedIn.Store(r, s.recent.reviews.Load()) }

// each also yields replicas that have been removed.
func (c *recent) each(yield func(r *replica.Replica, changedIn int64) bool) {
	c.changedIn.Range(func(key, value any) bool {
		r, _ := key.(*replica.Replica)
		changedIn, _ := value.(int64)
		return yield(r, changedIn)
	})
}

func (s *Set) hosts(r *replica.Replica) bool { return s.Lookup(r.Key()) == r }

// eachRecent yields the recent replicas that are still here.
func (s *Set) eachRecent(yield func(*replica.Replica) bool) {
	for r := range s.recent.each {
		if s.hosts(r) && !yield(r) {
			return
		}
	}
}

// review runs once a second. It ages the recent logs, and lets go of the replicas that have come to rest.
func (s *Set) review() {
	number := s.recent.reviews.Add(1)
	for r, changedIn := range s.recent.each {
		r.ExpectChange()
		here := s.hosts(r)
		if l := r.Log(); here && l != nil {
			l.Age()
		}
		if number-changedIn >= quietReviews && (!here || !s.hasWorkLeft(r)) {
			s.producers.recount(r, here)
			s.recent.changedIn.CompareAndDelete(r, changedIn)
		}
	}
}

func (s *Set) hasWorkLeft(r *replica.Replica) bool {
	_, reported := r.ReportLog(s.Applied())
	return reported || awaitsFollowers(r) || r.LacksHistory()
}
